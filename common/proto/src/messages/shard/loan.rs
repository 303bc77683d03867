//! Loans of directories (ADR 85).
//!
//! The holder of a loan creates, removes and renames files in its memory, and sends these changes
//! in ordered batches. A request of another client makes the leader recall the loan, and waits
//! until it has ended. A silent holder delays such a request by at most
//! [`LOAN_MS`](crate::LOAN_MS).

use serde::{Deserialize, Serialize};

use super::{NewContent, Publish, PublishTarget, RenameDentry, Replace, ShardChange, UnlinkFile};
use crate::{FileTime, InodeId, Name, NewAttributes, Time};

/// Begins, renews or ends a loan, and applies changes of its holder: all of them, or none.
///
/// The shard refuses `Begin` with `Changed` while another client has a loan or a draft there. It
/// refuses the other stages with `Expired` if the loan has ended. A loan ends after its deadline
/// only when another client changes the directory. Restricted clients get no loans.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoanBatch {
    /// The directory, on this shard.
    pub dir: InodeId,
    /// The client that answers recalls, as in the ids of its changes.
    pub holder: u64,
    /// What happens to the loan.
    pub stage: LoanStage,
    /// At most [`LOAN_CHANGES_MAX`](crate::LOAN_CHANGES_MAX), no two with the same name.
    pub changes: Vec<LentChange>,
}

/// What a batch does to its loan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LoanStage {
    /// The loan begins.
    Begin,
    /// The loan gets a new deadline.
    Continue,
    /// The holder returns the directory.
    End,
}

/// A change that the holder of a loan has made in its memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LentChange {
    /// A transient file gets a name. A file that has this name becomes an old version.
    Publish {
        /// The name.
        name: Name,
        /// The file.
        file: FinishedFile,
    },
    /// A file or symlink loses its name.
    Unlink {
        /// The name.
        name: Name,
    },
    /// A file or symlink gets another name. A file that has this name becomes an old version.
    Rename {
        /// The old name.
        source: Name,
        /// The new name.
        target: Name,
        /// The inode of the old name.
        inode: InodeId,
    },
}

/// A transient file whose blocks are stored, with all that it needs to get a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishedFile {
    /// The file, and the last part of its content.
    pub content: NewContent,
    /// Its attributes.
    pub attributes: NewAttributes,
    /// When content or attributes were last changed.
    pub ctime: FileTime,
}

/// The reply to a [`LoanBatch`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedBatch {
    /// For each change, the time of its names.
    pub times: Vec<Time>,
    /// The number of names that open files have reserved. Lookups do not show them. So unless it is
    /// zero, the holder has to ask the shard for a name that must be free.
    pub reserved: u64,
}

impl LentChange {
    /// The names that it changes, each with its inode afterwards.
    pub fn names(&self) -> impl Iterator<Item = (&Name, Option<InodeId>)> {
        let (freed, taken) = match self {
            Self::Publish { name, file } => (None, Some((name, Some(file.content.file)))),
            Self::Unlink { name } => (Some((name, None)), None),
            Self::Rename {
                source,
                target,
                inode,
            } => (Some((source, None)), Some((target, Some(*inode)))),
        };
        freed.into_iter().chain(taken)
    }

    /// The request that makes the same change without a loan.
    pub fn into_request(self, dir: InodeId) -> ShardChange {
        let replace = Replace::Files;
        match self {
            Self::Publish { name, file } => ShardChange::Publish(Publish {
                file: file.content.file,
                cookie: file.content.cookie,
                content: file.content.last,
                target: PublishTarget::Name { dir, name, replace },
                attributes: file.attributes,
                ctime: Some(file.ctime),
                quota: crate::QuotaRule::Accepted,
            }),
            Self::Unlink { name } => ShardChange::Unlink(UnlinkFile {
                dir,
                name,
                expected: None,
            }),
            Self::Rename { source, target, .. } => ShardChange::Rename(RenameDentry {
                dir,
                source,
                target,
                replace,
            }),
        }
    }
}
