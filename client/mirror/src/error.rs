//! Why a mirror failed.

use std::path::PathBuf;
use std::sync::Arc;

use eggs_client::ClientError;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{Name, Refusal};
use eggs_sync::{SyncCause, SyncError, SyncSide};

pub(crate) type MirrorResult<T> = Result<T, MirrorError>;

const CHOICES: &str = "To get it back, mirror in the other direction. Or choose another target. \
    Or give --adopt, which goes on and leaves that snapshot at the target";

/// One of the two ends of a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum MirrorSide {
    /// The end that has the snapshots.
    Source,
    /// The end that receives them.
    Target,
}

/// Why a mirror failed.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    #[error("cannot {action} at the {side}: {source}")]
    Cluster {
        side: MirrorSide,
        /// A verb with its object.
        action: String,
        source: ClientError,
    },
    /// The target cluster has no room.
    #[error(
        "the target is full: {0}; add space there, raise its quota, or delete snapshots \
         (--keep does so); the same command then continues"
    )]
    TargetFull(ClientError),
    /// A request to a bucket failed.
    #[error(
        "cannot {action}: {source}; check the endpoint and the credentials, and that the bucket \
         exists and is not full; the same command then continues"
    )]
    Bucket {
        /// A verb with its object.
        action: String,
        source: Box<object_store::Error>,
    },
    /// A file or directory could not be copied, and the others would fail, too.
    #[error(transparent)]
    Entry(SyncError),
    /// Another process has deleted packs that the new snapshot may need.
    #[error("{0} has lost packs during the transfer; run the command again")]
    PacksDeleted(String),
    /// Other processes have changed the state of the bucket during each attempt.
    #[error("other programs keep writing to {0}; run the command again")]
    StateContended(String),
    /// The store ignores or refuses ranges.
    #[error(
        "{0} does not answer a ranged read with that range, so no restore would work; use another S3 service"
    )]
    NoRanges(String),
    #[error("{object} is damaged; {remedy}")]
    DamagedRecord {
        object: String,
        /// What the operator can do.
        remedy: &'static str,
    },
    /// The bucket holds data that no mirror has written.
    #[error("{0} is not empty, and is no mirror; choose an empty or a new place")]
    NotAMirror(String),
    /// The directory has entries of its own, and has never had a snapshot.
    #[error(
        "{0} is not empty, and is no mirror; choose an empty or a new directory, or give --adopt, \
         which saves its content in a snapshot and then replaces it"
    )]
    Occupied(String),
    /// The mirror makes only the last directory of the target's path.
    #[error("the directory above {0} does not exist; make it with `eggscli mkdir -p`")]
    NoParent(String),
    #[error("{0} holds no mirror, or has lost all snapshots; check the bucket and the prefix")]
    NoMirror(String),
    /// The target has a later snapshot that the source has never had.
    #[error(
        "{target} has the snapshot {name:?}, which the source does not know: the source was \
         restored or replaced, or the target is the mirror of another directory. {CHOICES}"
    )]
    Diverged {
        target: String,
        /// The newest such snapshot.
        name: Name,
    },
    /// The source has deleted or lost its newest snapshots.
    #[error(
        "{target} has the snapshot {name:?}, which is newer than all of the source. If it was \
         deleted on purpose, take a new one. {CHOICES}"
    )]
    TargetAhead { target: String, name: Name },
    /// The directory of the target has a change that no snapshot explains.
    #[error(
        "another program has changed {path:?} in {target}, or an interrupted mirror whose snapshot \
         is gone. --adopt saves the changes in a snapshot, and then overwrites them. If they are \
         the better state, take a snapshot there, and mirror it in the other direction"
    )]
    ChangedByOthers {
        target: String,
        /// One of the changed entries.
        path: PathBuf,
    },
    /// Another release has written the bucket.
    #[error(
        "{bucket} has format {format}, which this release cannot read; use the eggscli that wrote it"
    )]
    UnknownFormat { bucket: String, format: u32 },
    /// The key does not fit the bucket.
    #[error("{bucket} {problem}")]
    WrongKey {
        bucket: String,
        /// How the key differs, and what to do.
        problem: &'static str,
    },
    #[error("cannot use the key file {path}: {problem}")]
    KeyFile {
        path: String,
        /// What is wrong, and what to do.
        problem: String,
    },
    /// The source or the bucket lacks a snapshot that the caller has named.
    #[error(
        "{place} has no snapshot {name:?}; `eggscli snapshot list` and `eggscli mirror list` \
         show those that exist"
    )]
    NoSnapshot {
        /// The directory or the bucket.
        place: String,
        name: Name,
    },
    #[error("{0} has no snapshots; make one with `eggscli snapshot create`, or give --every")]
    NothingToSend(String),

    /// The copy differed from the source in each attempt.
    #[error(
        "the copy of snapshot {0:?} keeps differing from its source, so the target does not show \
         it; stop other programs that change the target directory, and check the source with \
         `eggscli fsck` or `eggscli mirror verify`"
    )]
    CopyDiffers(Name),

    #[error("{what} is too large for a mirror: {limit}")]
    TooLarge {
        what: String,
        /// The limit, and what to do.
        limit: &'static str,
    },
    /// A mirror cannot work with this combination.
    #[error("{0}")]
    Unsupported(&'static str),
}

impl MirrorError {
    /// Returns true if another attempt may succeed without an operator.
    pub(crate) fn is_transient(&self) -> bool {
        if let Self::Bucket { source, .. } = self {
            return matches!(**source, object_store::Error::Generic { .. });
        }
        if let Self::Entry(SyncError {
            cause: SyncCause::Store(source),
            ..
        }) = self
        {
            return source.downcast_ref().is_some_and(Self::is_transient);
        }
        // A cluster also has no space while too many of its disks restart.
        let (Self::Cluster { source, .. } | Self::TargetFull(source)) = self else {
            return matches!(
                self,
                Self::PacksDeleted(_)
                    | Self::StateContended(_)
                    | Self::Entry(SyncError {
                        cause: SyncCause::Changed,
                        ..
                    })
            );
        };
        // A snapshot was deleted or has expired, or another mirror was faster.
        source.is_retryable()
            || matches!(
                source,
                ClientError::Block { .. }
                    | ClientError::Refused(
                        Refusal::NotFound
                            | Refusal::NoSnapshot
                            | Refusal::NoVersion
                            | Refusal::Expired
                            | Refusal::Exists
                            | Refusal::SnapshotBusy
                            | Refusal::Changed
                            | Refusal::NotEmpty
                            | Refusal::NoAttribute
                            | Refusal::IsDirectory
                    )
            )
    }

    /// Returns true if an operator has to choose between the two sides.
    pub(crate) const fn needs_choice(&self) -> bool {
        matches!(
            self,
            Self::Diverged { .. } | Self::ChangedByOthers { .. } | Self::Occupied(_)
        )
    }
}

impl From<SyncError> for MirrorError {
    fn from(error: SyncError) -> Self {
        let side = match error.side {
            SyncSide::Source => MirrorSide::Source,
            SyncSide::Target => MirrorSide::Target,
        };
        let SyncCause::Cluster(cause) = error.cause else {
            return Self::Entry(error);
        };
        side.failed(error.side.verb(), error.path.display())(cause)
    }
}

impl From<MirrorError> for SyncCause {
    fn from(error: MirrorError) -> Self {
        Self::Store(Arc::new(error))
    }
}

/// Returns true if a failure costs only its own entry, and another attempt would not help soon.
pub(crate) const fn is_lost_entry(error: &SyncError) -> bool {
    match &error.cause {
        SyncCause::Damaged(_)
        | SyncCause::NotKept(_)
        | SyncCause::TooDeep
        | SyncCause::HasSettings(_)
        | SyncCause::LostSettings(_)
        | SyncCause::ForeignRoot
        | SyncCause::TooOpen
        | SyncCause::OtherKind => true,
        SyncCause::Cluster(
            ClientError::SnapshotDamaged { .. } | ClientError::Refused(Refusal::HasSnapshots),
        ) => true,
        SyncCause::Cluster(cause) => {
            cause.is_unreadable() && matches!(error.side, SyncSide::Source)
        }
        SyncCause::Local(_) | SyncCause::Store(_) | SyncCause::Changed | SyncCause::Nested => false,
    }
}

impl MirrorSide {
    /// Returns a function that describes the failure of a request to this side.
    pub(crate) fn failed(
        self,
        verb: &'static str,
        object: impl std::fmt::Display,
    ) -> impl FnOnce(ClientError) -> MirrorError {
        move |source| {
            let is_full = matches!(
                source,
                ClientError::Refused(
                    Refusal::NoSpace { .. }
                        | Refusal::UnsafePlacement
                        | Refusal::MetadataFull
                        | Refusal::QuotaExceeded
                        | Refusal::TooManySnapshots
                ) | ClientError::Block {
                    refusal: BlockRefusal::NoSpace,
                    ..
                }
            );
            if is_full && self == Self::Target {
                return MirrorError::TargetFull(source);
            }
            MirrorError::Cluster {
                side: self,
                action: format!("{verb} {object}"),
                source,
            }
        }
    }
}
