//! Errors as the trait has them.

use eggs_client::{ClientError, Refusal};
use object_store::Error;

use crate::ObjectError;

const STORE: &str = "EggsFS";

impl From<ObjectError> for Error {
    fn from(error: ObjectError) -> Self {
        let source = Box::new(error.clone());
        match error {
            ObjectError::NotFound { key: path } => Error::NotFound { path, source },
            ObjectError::Exists { key: path } => Error::AlreadyExists { path, source },
            ObjectError::Changed { key: path } => Error::Precondition { path, source },
            ObjectError::BadAttribute { .. } => Error::NotSupported { source },
            ObjectError::Failed {
                key: path,
                cause: ClientError::Unauthorized { .. },
            } => Error::Unauthenticated { path, source },
            ObjectError::Failed {
                key: path,
                cause: ClientError::Refused(Refusal::ReadOnly),
            }
            | ObjectError::Linked { key: path } => Error::PermissionDenied { path, source },
            ObjectError::InTheWay { .. }
            | ObjectError::Kept { .. }
            | ObjectError::Contended { .. }
            | ObjectError::NoTree { .. }
            | ObjectError::BadKey { .. }
            | ObjectError::NoUpload { .. }
            | ObjectError::NoPart { .. }
            | ObjectError::Failed { .. } => Error::Generic {
                store: STORE,
                source,
            },
        }
    }
}
