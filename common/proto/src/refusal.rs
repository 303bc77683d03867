//! Refusals and other errors of calls.
//!
//! A refusal is a deterministic "no", which is replicated with its change. This module alone
//! decides the errno for each of them.

use serde::{Deserialize, Serialize};

use crate::{AccessDenial, BadPolicy, NodeId};

/// The used errno values of Linux. They are here because pure crates must not use libc.
pub mod errno {
    pub const EPERM: i32 = 1;
    pub const ENOENT: i32 = 2;
    pub const EIO: i32 = 5;
    pub const EAGAIN: i32 = 11;
    pub const EACCES: i32 = 13;
    pub const EBUSY: i32 = 16;
    pub const EEXIST: i32 = 17;
    pub const EXDEV: i32 = 18;
    pub const ENOTDIR: i32 = 20;
    pub const EISDIR: i32 = 21;
    pub const EINVAL: i32 = 22;
    pub const EFBIG: i32 = 27;
    pub const ENOSPC: i32 = 28;
    pub const EROFS: i32 = 30;
    pub const EMLINK: i32 = 31;
    pub const ENAMETOOLONG: i32 = 36;
    pub const ENOTEMPTY: i32 = 39;
    pub const ENODATA: i32 = 61;
    pub const EPROTO: i32 = 71;
    pub const EOPNOTSUPP: i32 = 95;
    pub const ESTALE: i32 = 116;
    pub const ETIMEDOUT: i32 = 110;
    pub const EDQUOT: i32 = 122;
}

/// A deterministic "no". The position of a variant is its number in messages, so new ones go to the
/// end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("no such file or directory")]
    NotFound,
    #[error("the name already exists")]
    Exists,
    #[error("not a directory")]
    NotDirectory,
    /// Must not be a directory.
    #[error("is a directory")]
    IsDirectory,
    #[error("the directory is not empty")]
    NotEmpty,
    #[error("the inode belongs to another shard")]
    WrongShard,
    /// The cookie is not that of this transient file.
    #[error("the write cookie does not match the transient file")]
    BadCookie,
    /// The file is not, or no longer, transient.
    #[error("the file is not being written")]
    NotTransient,
    /// The transient file's deadline has passed.
    #[error("the file expired before its writer published it")]
    Expired,
    /// The extent does not start at the end of the file, or its sizes do not match.
    #[error("the extent does not fit: {0}")]
    BadExtent(ExtentProblem),
    /// A proof is missing, forged, or for another block.
    #[error("the proof for block {index} of the extent is invalid")]
    BadProof {
        /// Position of the block in the extent.
        index: u8,
    },
    #[error("the writer has not yet proved that all blocks of the file are stored")]
    NotCertified,
    /// Too few healthy disks of the class in distinct failure domains.
    #[error("no space: {healthy} disks in suitable failure domains have room, {needed} are needed")]
    NoSpace {
        /// Failure domains that could take a block.
        healthy: u16,
        /// Failure domains needed at least.
        needed: u16,
    },
    /// A transaction of the CDC has locked the dentry. Try again.
    #[error("a rename or removal in progress has locked the name; try again")]
    Locked,
    #[error("the change spans shards, so the client must send it to the coordinator")]
    NeedsCoordinator,
    /// A directory would become its own ancestor.
    #[error("a directory cannot be moved below itself")]
    Loop,
    #[error("only servers and holders of the cluster secret may send this request")]
    Forbidden,
    #[error("invalid argument: {0}")]
    Invalid(InvalidArgument),
    #[error("not supported")]
    Unsupported,
    /// The policy is not valid.
    #[error("the policy is not valid: {0}")]
    BadPolicy(#[from] BadPolicy),
    /// The dentry names another inode than the caller expected.
    #[error("the file or its name was changed concurrently")]
    Changed,
    /// The old version does not exist, or its state does not allow this: it is being collected, or
    /// its inode has another name.
    #[error("the old version does not exist, is being garbage-collected, or was renamed")]
    NoVersion,
    #[error("no such extended attribute")]
    NoAttribute,
    /// The inode cannot have more extended attributes, or not as large ones.
    #[error("the extended attributes would exceed the limit of the inode")]
    AttributesFull,
    /// The metadata disks are nearly full. Changes that need space are refused until there is
    /// enough.
    #[error("the metadata disks are full")]
    MetadataFull,
    /// All names of a file must be in one directory, on the shard of the file.
    #[error("this operation does not support hard links in different directories")]
    CrossDirectory,
    /// The file has `LINKS_MAX` names.
    #[error("the file has too many hard links")]
    TooManyLinks,
    /// A quota of the directory, or of one above it, has no room for this.
    #[error("the quota of the directory is exceeded")]
    QuotaExceeded,
    /// The identity of the client has no right to this. It never goes through the log.
    #[error("{0}")]
    Denied(Box<AccessDenial>),
    /// A client asked for a retention policy with a lower limit than the present one.
    #[error("only an operator may shorten the retention of old versions")]
    ShortensRetention,
    /// A retention lock protects the content, or its own period.
    #[error("a retention lock forbids this")]
    RetentionLocked,
    /// A rename or link would cross the border of a retention lock, or lead to less retention.
    #[error("the other directory has a shorter retention or other retention locks")]
    CrossesRetention,
    /// The inode belongs to a snapshot, or is a directory `.snapshots`.
    #[error("snapshots are read-only; `eggscli snapshot clone` makes a writable tree")]
    ReadOnly,
    /// The snapshot does not exist, or it has expired before it was complete.
    #[error("no such snapshot; `eggscli snapshot list` shows those that exist")]
    NoSnapshot,
    /// Another client records a snapshot of the same directory, or a mirror holds the snapshot.
    #[error("a snapshot of this directory is being recorded or mirrored; try again later")]
    SnapshotBusy,
    #[error("a snapshot cannot be named like a digest; choose another name")]
    SnapshotName,
    /// The directory has `SNAPSHOTS_MAX` snapshots.
    #[error("too many snapshots hold this directory or file; delete some")]
    TooManySnapshots,
    /// A directory with snapshots cannot be removed or replaced.
    #[error("the directory has snapshots; delete them with `eggscli snapshot delete`")]
    HasSnapshots,
    /// The directory has an ordinary entry `.snapshots`, which would hide its snapshots.
    #[error("the directory has an entry named .snapshots; rename that first")]
    CatalogHidden,
    /// Disks are away, and an extent of this form would not survive the loss of a further failure
    /// domain. Only for `Placement::Ruled`.
    #[error("too many disks are away to store the file safely with its scheme")]
    UnsafePlacement,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ExtentProblem {
    /// It does not begin where the file ends.
    #[error("it does not begin where the file ends")]
    NotAtEnd,
    /// Size, layout and number of blocks do not go together.
    #[error("its size does not match its layout")]
    Sizes,
    #[error("the file has no extent at that offset")]
    Missing,
    /// More inline bytes than any policy may allow.
    #[error("it is too large to be inline")]
    InlineTooLarge,
    /// The blocks are in a state that does not allow this.
    #[error("its blocks are not in a state that allows this")]
    State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum InvalidArgument {
    /// The request does not decode.
    #[error("the request does not decode")]
    Encoding,
    /// A symlink's target is empty or too long.
    #[error("a symlink target needs 1 to 4095 bytes without NUL")]
    Target,
    /// The inode is of a kind for which the request makes no sense.
    #[error("the inode has the wrong file type")]
    Kind,
    #[error("a list is too long")]
    List,
    /// Mode bits that do not exist.
    #[error("unknown mode bits")]
    Mode,
    #[error("a number is out of range")]
    Range,
    /// An ACL is not valid, or the inode cannot have one.
    #[error(
        "an ACL needs the owner, the group, others and, with names, a mask, in at most 511 entries; only a directory takes a default one, and a symlink none"
    )]
    Acl,
}

impl Refusal {
    /// Whether only a faulty or hostile client can get this refusal.
    pub const fn is_suspicious(&self) -> bool {
        // `Denied` is not among them, because the audit log records it.
        matches!(
            self,
            Self::WrongShard
                | Self::BadCookie
                | Self::BadProof { .. }
                | Self::Forbidden
                | Self::Invalid(_)
        )
    }

    /// The errno for system calls.
    pub const fn errno(&self) -> i32 {
        match self {
            Self::NotFound | Self::NoVersion | Self::NoSnapshot => errno::ENOENT,
            Self::Exists | Self::CatalogHidden => errno::EEXIST,
            Self::NotDirectory => errno::ENOTDIR,
            Self::IsDirectory => errno::EISDIR,
            Self::NotEmpty | Self::HasSnapshots => errno::ENOTEMPTY,
            Self::WrongShard | Self::NeedsCoordinator => errno::EPROTO,
            Self::BadCookie | Self::Forbidden | Self::ShortensRetention | Self::RetentionLocked => {
                errno::EPERM
            }
            Self::NotTransient | Self::ReadOnly => errno::EROFS,
            Self::Expired | Self::Changed => errno::ESTALE,
            Self::BadExtent(_) | Self::BadProof { .. } | Self::NotCertified => errno::EIO,
            Self::NoSpace { .. } | Self::UnsafePlacement => errno::ENOSPC,
            Self::Locked | Self::SnapshotBusy => errno::EBUSY,
            Self::Loop | Self::SnapshotName | Self::Invalid(_) | Self::BadPolicy(_) => {
                errno::EINVAL
            }
            Self::Unsupported => errno::EOPNOTSUPP,
            Self::NoAttribute => errno::ENODATA,
            Self::AttributesFull | Self::MetadataFull => errno::ENOSPC,
            Self::CrossDirectory | Self::CrossesRetention => errno::EXDEV,
            Self::TooManyLinks | Self::TooManySnapshots => errno::EMLINK,
            Self::QuotaExceeded => errno::EDQUOT,
            Self::Denied(_) => errno::EACCES,
        }
    }
}

/// Why a call failed. Only `Refused` is a decision of the group. All others concern the process
/// that was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum CallError {
    /// A deterministic "no".
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// Another process leads the group.
    #[error("not the leader of the group")]
    NotLeader { leader: Option<NodeId> },
    /// The process does not host that group or disk.
    #[error("this process does not host the group or disk")]
    NotHosted,
    /// Too many requests are waiting. Try again later.
    #[error("overloaded")]
    Overloaded,
    /// The deadline has passed. The change may have taken effect. A retry with the same id returns
    /// the outcome.
    #[error("the deadline passed")]
    Deadline,
    /// The process cannot serve right now.
    #[error("not available: {0}")]
    Unavailable(String),
    #[error("the message does not decode")]
    Malformed,
    #[error("the credential of this connection does not permit the request")]
    Forbidden,
}

impl CallError {
    /// See [`Refusal::is_suspicious`].
    pub const fn is_suspicious(&self) -> bool {
        match self {
            Self::Malformed | Self::Forbidden => true,
            Self::Refused(refusal) => refusal.is_suspicious(),
            Self::NotLeader { .. }
            | Self::NotHosted
            | Self::Overloaded
            | Self::Deadline
            | Self::Unavailable(_) => false,
        }
    }
}

/// The body of every answer.
pub type CallResult<T> = Result<T, CallError>;
