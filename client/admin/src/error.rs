//! Errors of the library.

use std::fmt::Display;
use std::io;
use std::path::Path;

use eggs_client::ClientError;
use eggs_cluster::GroupError;
use eggs_rpc::{BadCredential, CredentialsError};

pub type AdminResult<T> = Result<T, AdminError>;

/// Why an administrative operation failed.
#[derive(Debug, thiserror::Error)]
pub enum AdminError {
    #[error("cannot {action}: {source}")]
    Cluster {
        /// The attempted action, such as "list /data".
        action: String,
        source: ClientError,
    },
    /// An operation on a local file failed.
    #[error("cannot {action}: {source}")]
    Io {
        /// The attempted action, such as "read /backup/manifest".
        action: String,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The client has connected without the cluster secret.
    #[error("this needs the cluster secret; give it with --cluster-secret-file")]
    NeedsClusterSecret,
    /// A precondition or safety check failed. The message names the cause and the remedy.
    #[error("{0}")]
    Rejected(String),
    /// The operation stopped after some of its steps. Repeating it continues from there.
    #[error("{0}")]
    Incomplete(String),
    /// The operation took effect, but left the cluster in a state that needs an operator.
    #[error("{0}")]
    Degraded(String),
    /// The arguments are invalid or contradict each other. Nothing was changed.
    #[error("{0}")]
    InvalidArgument(String),
}

impl AdminError {
    pub(crate) fn for_file(verb: &str, path: &Path, source: io::Error) -> Self {
        let action = format!("{verb} {}", path.display());
        Self::Io { action, source }
    }

    pub(crate) fn incomplete(cause: String) -> Self {
        Self::Incomplete(cause + "; repeat the command to continue")
    }
}

impl From<CredentialsError> for AdminError {
    fn from(error: CredentialsError) -> Self {
        Self::Rejected(error.to_string())
    }
}

impl From<BadCredential> for AdminError {
    fn from(error: BadCredential) -> Self {
        Self::Rejected(error.to_string())
    }
}

/// Returns from the function with [`AdminError::Rejected`] and a formatted message.
macro_rules! reject {
    ($($message:tt)*) => {
        return Err($crate::error::AdminError::Rejected(format!($($message)*)))
    };
}
pub(crate) use reject;

/// Adds the attempted action to the error of a request or of a local file.
pub trait ErrorContext<T> {
    /// Wraps the error. `action` completes the words "cannot ...".
    fn context(self, action: impl Display) -> AdminResult<T>;
}

impl<T> ErrorContext<T> for Result<T, ClientError> {
    fn context(self, action: impl Display) -> AdminResult<T> {
        self.map_err(|source| AdminError::Cluster {
            action: action.to_string(),
            source,
        })
    }
}

impl<T> ErrorContext<T> for io::Result<T> {
    fn context(self, action: impl Display) -> AdminResult<T> {
        self.map_err(|source| AdminError::Io {
            action: action.to_string(),
            source,
        })
    }
}

impl<T> ErrorContext<T> for Result<T, GroupError> {
    fn context(self, action: impl Display) -> AdminResult<T> {
        self.map_err(ClientError::from).context(action)
    }
}
