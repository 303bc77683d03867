//! Why an operation on an object failed.

use std::fmt;

use eggs_client::{ClientError, Refusal};

use crate::BadKey;

/// Why an operation on an object failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ObjectError {
    #[error("there is no object '{key}'")]
    NotFound { key: String },
    /// The key was to be created, and is taken.
    #[error("object '{key}' already exists")]
    Exists { key: String },
    /// The object is another version than the caller has seen.
    #[error("object '{key}' does not have the expected version; read it again")]
    Changed { key: String },
    #[error("other clients keep changing '{key}' or its directory; try again")]
    Contended { key: String },
    #[error("the directory of {tree} no longer exists")]
    NoTree { tree: String },
    /// EggsFS cannot hold both `a` and `a/b`.
    #[error(
        "'{key}' cannot be written: a prefix of it is an object, or it is a directory with objects"
    )]
    InTheWay { key: String },
    /// A directory would have to go, but a person has set or put something there.
    #[error(
        "'{path}' stays, because it has its own owner, mode, attributes, settings or snapshots, or is no regular file; remove it on a mount"
    )]
    Kept { path: String },
    /// The change would reach the target of a symlink, which has another key.
    #[error("'{key}' leads through a symlink; change the key of its target instead")]
    Linked { key: String },
    #[error("the key '{key}' is invalid: {why}")]
    BadKey { key: String, why: BadKey },
    /// An attribute that EggsFS does not keep.
    #[error("object '{key}' cannot have the attribute {attribute}")]
    BadAttribute { key: String, attribute: String },
    /// The upload was completed or given up, or never begun for this key.
    #[error("there is no upload {upload} of '{key}'")]
    NoUpload { key: String, upload: String },
    /// A part was not uploaded, or uploaded again since.
    #[error("part {number} of the upload of '{key}' was not uploaded, or was replaced")]
    NoPart { key: String, number: u32 },
    /// EggsFS failed, or refused.
    #[error("'{key}': {cause}")]
    Failed {
        /// The key, or what else it was about.
        key: String,
        cause: ClientError,
    },
}

/// For `map_err`: what EggsFS said about a key.
pub(crate) fn key_error(key: &dyn fmt::Display) -> impl Fn(ClientError) -> ObjectError + use<> {
    let key = key.to_string();
    move |cause| ObjectError::Failed {
        key: key.clone(),
        cause,
    }
}

/// Whether a way ended early: a name is missing, or is no directory.
pub(crate) fn is_missing_path(error: &ClientError) -> bool {
    matches!(
        error,
        ClientError::Refused(Refusal::NotFound | Refusal::NotDirectory)
    )
}
