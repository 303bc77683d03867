//! Errors of opening a disk and of operations on it.

use std::io;
use std::path::{Path, PathBuf};

use eggs_proto::block::BlockRefusal;

/// Why a disk cannot be opened, as one sentence for the operator.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// A call to the system failed.
    #[error("{action} {path}: {source}{}", advise(.source))]
    Io {
        action: &'static str,
        /// Its file or directory.
        path: PathBuf,
        source: io::Error,
    },
    #[error("disk {0} is in use by another process: stop that one first")]
    InUse(PathBuf),
    #[error("{0} is not an EggsFS disk: it holds no file `label`")]
    NotADisk(PathBuf),
    /// The directory for a new disk is not empty.
    #[error("{0} cannot be made an EggsFS disk: it is not empty")]
    NotEmpty(PathBuf),
    #[error(
        "the label of disk {path} is damaged ({reason}): restore it from a copy, its key is nowhere else"
    )]
    DamagedLabel { path: PathBuf, reason: String },
    #[error(
        "disk {path} has format version {found}, but this program writes version {newest}: install the eggsblocks that has written it"
    )]
    Version {
        path: PathBuf,
        found: u32,
        newest: u32,
    },
    #[error("disk {path} is labelled {labelled} but was given as {given}")]
    Class {
        path: PathBuf,
        labelled: eggs_proto::StorageClass,
        /// Class in the options.
        given: eggs_proto::StorageClass,
    },
}

/// A new file system belongs to root, and the server runs as another user.
fn advise(error: &io::Error) -> &'static str {
    match error.kind() == io::ErrorKind::PermissionDenied {
        true => "; give the disk to the user of eggsblocks, as in `chown -R eggsfs: DIRECTORY`",
        false => "",
    }
}

impl OpenError {
    /// Returns true if the disk is missing or broken. Otherwise the options are wrong.
    pub const fn is_disk_fault(&self) -> bool {
        match self {
            Self::Io { .. } | Self::NotADisk { .. } | Self::DamagedLabel { .. } => true,
            Self::InUse { .. }
            | Self::NotEmpty { .. }
            | Self::Version { .. }
            | Self::Class { .. } => false,
        }
    }

    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io {
            action,
            path,
            source,
        }
    }
}

/// Why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The disk works and refuses the request.
    #[error(transparent)]
    Refused(#[from] BlockRefusal),
    /// The disk failed. The error is counted, and a failed fsync or change fences the disk.
    #[error("{action}: {source}")]
    Io {
        action: &'static str,
        source: io::Error,
    },
    /// An earlier fsync or change failed, so the disk acknowledges no writes.
    #[error(
        "the disk is fenced after a failed write or fsync; restart eggsblocks after checking the disk"
    )]
    Fenced,
    /// The path of the disk no longer leads to it.
    #[error("the disk is missing: it was unmounted, renamed, emptied or replaced")]
    Missing,
}

impl From<StoreError> for BlockRefusal {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Refused(refusal) => refusal,
            StoreError::Io { .. } | StoreError::Fenced | StoreError::Missing => {
                Self::DiskFailed(error.to_string())
            }
        }
    }
}
