//! Errors of the library.

use eggs_cluster::GroupError;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BadName, DiskId, GroupId, InodeId, Refusal, ShardId, errno};

/// Linux errno: too many levels of symbolic links.
const ELOOP: i32 = 40;

/// Why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// A shard or the coordinator refused the request. Repeating it gives the same answer, unless
    /// [`ClientError::is_retryable`] says otherwise.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A disk refused the request.
    #[error("disk {disk_id}: {refusal}")]
    Block {
        /// The disk.
        disk_id: DiskId,
        /// Its reason.
        refusal: BlockRefusal,
    },
    /// No server that could answer was reachable before the time-out.
    #[error("{what} cannot be reached: {cause}")]
    Unreachable {
        /// The group, process or disk that was asked.
        what: String,
        /// The last failure.
        cause: String,
    },
    /// A server was reachable but did not answer before the time-out. A change may still happen.
    #[error("no answer from {what} in time")]
    Deadline {
        /// The group, process or disk that was asked.
        what: String,
    },
    /// The credential has expired, was revoked, or belongs to another cluster.
    #[error("access denied: {cause}")]
    Unauthorized {
        /// The failure of the handshake.
        cause: String,
    },
    /// The cluster map has no such disk, or no address of its process.
    #[error("disk {0} is not known to the cluster")]
    UnknownDisk(DiskId),
    /// A reply breaks the protocol. This is a bug or an incompatible version.
    #[error("{what} sent {problem}; check that client and servers run the same release")]
    Protocol {
        /// The group, process or disk that was asked.
        what: String,
        /// What it sent, such as "an empty page".
        problem: &'static str,
    },
    /// More pages are corrupt than parity can repair.
    #[error(
        "file {file} is damaged at byte {offset} beyond what parity can repair; `eggscli gc damaged` lists such files"
    )]
    Damaged {
        /// The file.
        file: InodeId,
        /// The approximate position of the damage, in bytes.
        offset: u64,
    },
    /// A directory of a snapshot lacks entries.
    #[error("directory {dir} of a snapshot is damaged; `eggscli fsck` tells more")]
    SnapshotDamaged {
        /// The frozen directory.
        dir: InodeId,
    },
    /// Too few disks are reachable to read or write the extent.
    #[error(
        "file {file} at byte {offset}: only {found} of the {needed} blocks needed are available; \
         `eggscli status` shows the disks, and `eggscli gc damaged` the affected files"
    )]
    TooFewBlocks {
        /// The file.
        file: InodeId,
        /// The approximate position, in bytes.
        offset: u64,
        /// Number of blocks that were read or written.
        found: usize,
        /// Number of blocks needed.
        needed: usize,
    },
    /// The name is empty, too long, `.` or `..`, or contains a separator.
    #[error(transparent)]
    Name(#[from] BadName),
    /// The path has more than 40 symlinks, probably in a loop.
    #[error("too many levels of symbolic links")]
    TooManyLinks,
    /// The writer accepts no more data.
    #[error("cannot write to the file: {0}")]
    Closed(ClosedReason),
}

impl From<GroupError> for ClientError {
    fn from(error: GroupError) -> Self {
        match error {
            GroupError::Refused(refusal) => Self::Refused(refusal),
            GroupError::Forbidden => Self::Refused(Refusal::Forbidden),
            GroupError::Unreachable { what, cause } => Self::Unreachable { what, cause },
            GroupError::Deadline { what } => Self::Deadline { what },
            GroupError::Unauthorized { cause } => Self::Unauthorized { cause },
            GroupError::Protocol { what, problem } => Self::Protocol { what, problem },
        }
    }
}

impl ClientError {
    /// Returns [`ClientError::Protocol`] for what a shard has sent.
    pub fn from_shard(shard: ShardId, problem: &'static str) -> Self {
        GroupError::protocol(GroupId::of_shard(shard), problem).into()
    }

    /// Returns [`ClientError::Protocol`] for what a disk has sent.
    pub fn from_disk(disk_id: DiskId, problem: &'static str) -> Self {
        GroupError::protocol(format_args!("disk {disk_id}"), problem).into()
    }
}

/// Why a [`FileWriter`](crate::FileWriter) accepts no more data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClosedReason {
    /// The file is published, so the writer takes no more.
    #[error("it is already published")]
    Published,
    /// The writer was aborted.
    #[error("it was aborted")]
    Aborted,
    /// The file has reached the maximum size of 2^60 bytes.
    #[error("it has reached the maximum size of 2^60 bytes")]
    TooLarge,
    /// Bytes that waited in the spool directory cannot be read back.
    #[error("its bytes in the spool directory cannot be read; check the disk of that directory")]
    SpoolFailed,
}

impl ClientError {
    /// Returns the Linux errno that a system call would report for this error.
    pub const fn errno(&self) -> i32 {
        match self {
            Self::Refused(refusal) => refusal.errno(),
            Self::Block { refusal, .. } => match refusal {
                BlockRefusal::NoSpace => errno::ENOSPC,
                BlockRefusal::Forbidden => errno::EPERM,
                BlockRefusal::Denied(_) => errno::EACCES,
                BlockRefusal::NotFound
                | BlockRefusal::WrongDisk
                | BlockRefusal::BadCapability
                | BlockRefusal::Expired
                | BlockRefusal::BadPayload
                | BlockRefusal::WasErased
                | BlockRefusal::BadRange
                | BlockRefusal::DiskFailed(_)
                | BlockRefusal::Damaged
                | BlockRefusal::Overloaded
                | BlockRefusal::Malformed
                | BlockRefusal::Unreadable => errno::EIO,
                BlockRefusal::Unsupported => errno::EOPNOTSUPP,
            },
            Self::Unreachable { .. } | Self::Deadline { .. } => errno::ETIMEDOUT,
            Self::Unauthorized { .. } => errno::EACCES,
            Self::Protocol { .. } => errno::EPROTO,
            Self::UnknownDisk(_)
            | Self::Damaged { .. }
            | Self::SnapshotDamaged { .. }
            | Self::TooFewBlocks { .. } => errno::EIO,
            Self::Name(BadName::TooLong) => errno::ENAMETOOLONG,
            Self::Name(BadName::Empty) => errno::ENOENT,
            Self::Name(BadName::Dots | BadName::Separator) => errno::EINVAL,
            Self::TooManyLinks => ELOOP,
            Self::Closed(ClosedReason::Published | ClosedReason::Aborted) => errno::EROFS,
            Self::Closed(ClosedReason::TooLarge) => errno::EFBIG,
            Self::Closed(ClosedReason::SpoolFailed) => errno::EIO,
        }
    }

    /// Returns true if the same call may succeed later without any change by a user or operator.
    pub const fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Deadline { .. }
            | Self::TooFewBlocks { .. }
            | Self::UnknownDisk(_)
            | Self::Refused(
                Refusal::Locked
                | Refusal::NoSpace { .. }
                | Refusal::UnsafePlacement
                | Refusal::MetadataFull,
            ) => true,
            Self::Block { refusal, .. } => {
                matches!(refusal, BlockRefusal::Overloaded | BlockRefusal::NoSpace)
            }
            Self::Refused(_)
            | Self::Unauthorized { .. }
            | Self::Protocol { .. }
            | Self::Damaged { .. }
            | Self::SnapshotDamaged { .. }
            | Self::Name(_)
            | Self::TooManyLinks
            | Self::Closed(_) => false,
        }
    }

    /// The error of a cancelled background task. That happens only when its runtime shuts down.
    pub(crate) fn shutting_down() -> Self {
        let what = "the client, which is shutting down".to_owned();
        Self::Deadline { what }
    }

    /// Returns true if a read has failed because too many blocks of the file are lost or away.
    pub const fn is_unreadable(&self) -> bool {
        matches!(self, Self::Damaged { .. } | Self::TooFewBlocks { .. })
    }

    /// Returns true if the name or inode does not exist.
    pub fn is_not_found(&self) -> bool {
        *self == Self::Refused(Refusal::NotFound)
    }
}
