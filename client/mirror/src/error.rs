//! Why a mirror failed.

use eggs_client::ClientError;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{Name, Refusal};

pub(crate) type MirrorResult<T> = Result<T, MirrorError>;

/// One of the two ends of a mirror.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorSide {
    /// The end that has the snapshots.
    Source,
    /// The end that receives them.
    Target,
}

impl std::fmt::Display for MirrorSide {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Source => "source",
            Self::Target => "target",
        })
    }
}

/// Why a mirror failed. The target never shows a part of a snapshot afterwards.
#[derive(Debug, thiserror::Error)]
pub enum MirrorError {
    /// A request to a cluster failed.
    #[error("cannot {action} at the {side}: {source}")]
    Cluster {
        /// The cluster.
        side: MirrorSide,
        /// A verb with its object.
        action: String,
        /// The failure.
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
        /// The failure.
        source: Box<object_store::Error>,
    },
    /// An object is missing, or does not have the content that the mirror wrote.
    #[error(
        "{object} is damaged: {problem}; `eggscli mirror verify` names the affected snapshots, \
         which you can delete and send again"
    )]
    DamagedData {
        /// The address of the object.
        object: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The marker of a bucket, or the record of a snapshot, is damaged.
    #[error("{object} is damaged; {remedy}")]
    DamagedRecord {
        /// The address of the object.
        object: String,
        /// What the operator can do.
        remedy: &'static str,
    },
    /// The place holds data that no mirror has written.
    #[error("{0} is not empty, and is no mirror; choose an empty or a new place")]
    NotAMirror(String),
    /// The mirror makes only the last directory of the target's path.
    #[error("the directory above {0} does not exist; make it with `eggscli mkdir -p`")]
    NoParent(String),
    /// The bucket has no marker.
    #[error("{0} holds no mirror; check the bucket and the prefix")]
    NoMirror(String),
    /// The place is the mirror of another directory.
    #[error(
        "{0} is the mirror of another directory; choose another place, or give --adopt if this \
         source replaces that directory"
    )]
    OtherOrigin(String),
    /// A later release has written the bucket.
    #[error("{bucket} has format {format}, which this release cannot read; upgrade eggscli")]
    UnknownFormat {
        /// Its address.
        bucket: String,
        /// The number of its format.
        format: u32,
    },
    /// The key does not fit the bucket.
    #[error("{bucket} {problem}")]
    WrongKey {
        /// Its address.
        bucket: String,
        /// How the key differs, and what to do.
        problem: &'static str,
    },
    /// The file has no usable key.
    #[error("cannot use the key file {path}: {problem}")]
    KeyFile {
        /// The file.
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
        /// The name.
        name: Name,
    },
    /// The source has nothing to send.
    #[error("{0} has no snapshots; make one with `eggscli snapshot create`, or give --every")]
    NothingToSend(String),
    /// The target uses the name for another tree.
    #[error(
        "the target has another snapshot with the name {0:?}; delete one of the two, or choose \
         other snapshots with --snapshot"
    )]
    NameTaken(Name),
    /// The copy differed from the source in each attempt.
    #[error(
        "the copy of snapshot {0:?} keeps differing from its source, so the target does not show \
         it; stop other programs that change the target directory, and check the source with \
         `eggscli fsck` or `eggscli mirror verify`"
    )]
    CopyDiffers(Name),
    /// The content of a file at the source does not have its recorded digest.
    #[error("{0} does not match its digest at the source; run `eggscli fsck` there")]
    SourceDiffers(String),
    /// The tree exceeds a limit.
    #[error("{what} is too large for a mirror: {limit}")]
    TooLarge {
        /// The directory.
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
        // A cluster also has no space while too many of its disks restart.
        let (Self::Cluster { source, .. } | Self::TargetFull(source)) = self else {
            return false;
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
                    )
            )
    }

    /// Returns true if the working tree was not as the mirror expected.
    pub(crate) const fn is_conflict(&self) -> bool {
        matches!(
            self,
            Self::Cluster {
                side: MirrorSide::Target,
                source: ClientError::Refused(
                    Refusal::NotFound
                        | Refusal::Exists
                        | Refusal::IsDirectory
                        | Refusal::NotDirectory
                        | Refusal::NotEmpty
                        | Refusal::NoAttribute
                        | Refusal::Changed
                ),
                ..
            }
        )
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
