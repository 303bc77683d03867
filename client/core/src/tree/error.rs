//! Errors within a tree: they name the affected entry, and a vanished entry often is no error.

use std::io;
use std::path::{Path, PathBuf};

use crate::error::ClientError;

/// A failed operation on a local path or on a path in the cluster.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {}: {cause}", path.display())]
pub struct PathError {
    /// The attempted operation, such as "read".
    pub action: &'static str,
    /// The affected path.
    pub path: PathBuf,
    /// Why the operation failed.
    pub cause: PathCause,
}

/// The cause of a [`PathError`].
#[derive(Debug, thiserror::Error)]
pub enum PathCause {
    /// A request to the cluster failed.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// A local system call failed.
    #[error(transparent)]
    Local(#[from] io::Error),
}

impl PathCause {
    /// Names the failed operation and its path.
    pub fn at_path(self, action: &'static str, path: impl AsRef<Path>) -> PathError {
        PathError {
            action,
            path: path.as_ref().to_owned(),
            cause: self,
        }
    }
}

pub(super) type PathResult<T> = Result<T, PathError>;

/// Adds a path to the error of a request or of a system call.
pub trait PathContext<T> {
    /// Names the failed operation.
    ///
    /// # Errors
    /// The original error, which now reads "cannot `action` `path`: ...".
    fn with_path(self, action: &'static str, path: impl AsRef<Path>) -> PathResult<T>;
}

impl<T, E: Into<PathCause>> PathContext<T> for Result<T, E> {
    fn with_path(self, action: &'static str, path: impl AsRef<Path>) -> PathResult<T> {
        self.map_err(|error| error.into().at_path(action, path))
    }
}

/// For requests about an entry that another client may have removed.
pub trait OptionalResult<T> {
    /// Turns `NotFound` into `None`.
    ///
    /// # Errors
    /// Any other error of the request.
    fn if_found(self) -> Result<Option<T>, ClientError>;
}

impl<T> OptionalResult<T> for Result<T, ClientError> {
    fn if_found(self) -> Result<Option<T>, ClientError> {
        match self {
            Err(error) if error.is_not_found() => Ok(None),
            found => found.map(Some),
        }
    }
}
