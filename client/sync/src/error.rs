//! Why an entry was not copied.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use eggs_client::{ClientError, DirectorySettings, Refusal};

/// One of the two trees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncSide {
    /// The tree that is read.
    Source,
    /// The tree that is changed.
    Target,
}

#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot {} {}: {cause}", side.verb(), path.display())]
pub struct SyncError {
    /// The tree that has failed.
    pub side: SyncSide,
    pub path: PathBuf,
    pub cause: SyncCause,
}

/// The cause of a [`SyncError`].
#[derive(Clone, Debug, thiserror::Error)]
pub enum SyncCause {
    /// A request to a cluster failed.
    #[error(transparent)]
    Cluster(#[from] ClientError),
    /// A local system call failed.
    #[error(transparent)]
    Local(Arc<io::Error>),
    /// A request to a bucket failed.
    #[error(transparent)]
    Store(Arc<dyn std::error::Error + Send + Sync>),
    /// Stored bytes are missing or wrong.
    #[error("{0}")]
    Damaged(String),
    /// Another program has changed or replaced the entry meanwhile.
    #[error("it has changed during the copy; repeat the command")]
    Changed,
    /// The copy exists, but lacks something.
    #[error("the copy lacks {0}")]
    NotKept(String),
    #[error("the source and the target contain each other; choose a target outside of the source")]
    Nested,
    /// A directory is where a file belongs, or the reverse.
    #[error("only one of source and target is a directory; remove the target, or give --delete")]
    OtherKind,
    /// A directory would have to go, and its settings with it.
    #[error("the directory has {0}, so it stays; `eggscli rm -r` removes it if you mean to")]
    HasSettings(DirectorySettings),
    /// A restored directory is not the one that had these settings.
    #[error(
        "its content is restored, but the original directory also had {0}; set that again, or move the original back"
    )]
    LostSettings(DirectorySettings),
    /// A restore would show the files of one directory to the identity of another one.
    #[error(
        "the root of an identity was moved to this path after the snapshot, and would get the files of another directory; move it away first"
    )]
    ForeignRoot,
    /// The copy cannot take away rights that the source does not give.
    #[error("it is open to users who cannot read its source, and only its owner may change that")]
    TooOpen,
    /// The tree is deeper than a cluster allows.
    #[error("it is more than 4,096 directories deep")]
    TooDeep,
}

impl From<io::Error> for SyncCause {
    fn from(error: io::Error) -> Self {
        Self::Local(error.into())
    }
}

impl From<rustix::io::Errno> for SyncCause {
    fn from(error: rustix::io::Errno) -> Self {
        io::Error::from(error).into()
    }
}

impl From<Refusal> for SyncCause {
    fn from(refusal: Refusal) -> Self {
        Self::Cluster(refusal.into())
    }
}

impl SyncCause {
    pub(crate) const fn exceeds_quota(&self) -> bool {
        matches!(
            self,
            Self::Cluster(ClientError::Refused(Refusal::QuotaExceeded))
        )
    }

    /// Returns true if the other entries would fail in the same way.
    pub const fn is_outage(&self) -> bool {
        use ClientError::{Deadline, Unauthorized, Unreachable};
        matches!(
            self,
            Self::Store(_)
                | Self::Cluster(Unreachable { .. } | Deadline { .. } | Unauthorized { .. })
        )
    }
}

impl SyncSide {
    /// What a copy does with this side.
    pub const fn verb(self) -> &'static str {
        match self {
            Self::Source => "read",
            Self::Target => "write",
        }
    }

    /// Returns a function that places a failure at a path of this side.
    pub fn failed_at<E: Into<SyncCause>>(self, path: &Path) -> impl FnOnce(E) -> SyncError {
        move |cause| SyncError {
            side: self,
            path: path.to_owned(),
            cause: cause.into(),
        }
    }
}

/// A failure without its path. `?` blames the target, and [`of_source`] the source.
pub(crate) struct EntryFault(pub(crate) SyncSide, pub(crate) SyncCause);

pub(crate) type EntryResult<T> = Result<T, EntryFault>;

impl<E: Into<SyncCause>> From<E> for EntryFault {
    fn from(cause: E) -> Self {
        Self(SyncSide::Target, cause.into())
    }
}

pub(crate) fn of_source(cause: impl Into<SyncCause>) -> EntryFault {
    EntryFault(SyncSide::Source, cause.into())
}
