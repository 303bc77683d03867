//! Why a blocking call failed.

use std::io;

use eggs_proto::errno;

use crate::error::ClientError;

/// Interrupted system call, in Linux.
const EINTR: i32 = 4;

/// The error of a blocking call.
#[derive(Debug, thiserror::Error)]
pub enum BlockingError {
    /// The cluster refused, or did not answer in time.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The check of [`super::BlockingClient::connect_interruptible`] ended the call. A change may
    /// have happened or not.
    #[error("the call was interrupted")]
    Interrupted,
    /// The file belongs to a writer of the parent process.
    #[error("the file is being written by another process: open it after the fork")]
    Forked,
    /// The threads of the runtime could not be started.
    #[error("cannot start the runtime: {0}")]
    Runtime(#[source] io::Error),
}

impl BlockingError {
    /// The errno for this error.
    pub fn errno(&self) -> i32 {
        match self {
            Self::Client(error) => error.errno(),
            Self::Interrupted => EINTR,
            Self::Forked => errno::EINVAL,
            Self::Runtime(error) => error.raw_os_error().unwrap_or(errno::EIO),
        }
    }
}

impl From<BlockingError> for io::Error {
    /// Keeps the kind of the errno, and the text of the error.
    fn from(error: BlockingError) -> Self {
        let kind = Self::from_raw_os_error(error.errno()).kind();
        Self::new(kind, error)
    }
}
