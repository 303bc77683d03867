//! Errors of this crate.

use eggs_machine::Fault;
use eggs_proto::{GroupId, NodeId};

/// Why a node did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("bad configuration: {0}")]
    Config(String),
    /// The file system returned an error.
    #[error("{action}: {source}")]
    Io {
        action: String,
        source: std::io::Error,
    },
    #[error(
        "another process uses the store in {0}: stop that process, or choose another directory"
    )]
    InUse(std::path::PathBuf),
    /// A store cannot be opened or read.
    #[error("the {store} store failed: {cause}")]
    Store {
        /// `log` or `state`.
        store: &'static str,
        cause: String,
    },
    #[error("the {store} store is damaged: {cause}")]
    DamagedStore {
        /// `log` or `state`.
        store: &'static str,
        cause: String,
    },
    /// The log ends before the last entry that this replica acknowledged: the disk has lost data.
    /// This incarnation must never vote again.
    #[error(
        "lost disk: the Raft log lacks acknowledged entries ({0}); the process needs a new name"
    )]
    LostDisk(String),
    /// The store lacks a batch that this process had synced. It is an older copy.
    #[error("the store was reset to an older copy: it lacks batch {0}, which it had reported")]
    Reset(u64),
    /// A log record does not match its running hash, or is missing in the middle.
    #[error("the log of {group} is damaged at {index}: {cause}")]
    DamagedLog {
        group: GroupId,
        index: u64,
        cause: String,
    },
    /// A newer version wrote the stores.
    #[error(
        "{what} was written by a newer version of EggsFS: install the version that the other processes have"
    )]
    Newer {
        /// What this version cannot read.
        what: String,
    },
    /// The state is damaged or has an unknown format.
    #[error(transparent)]
    State(#[from] Fault),
    /// openraft did not start the group.
    #[error("{group} does not start: {cause}")]
    Group { group: GroupId, cause: String },
}

impl StartError {
    /// True if the replica's data is lost or damaged, so that it must never act under its old
    /// incarnation again. A [`Self::Reset`] store is intact, and may be the best that is left.
    /// Other errors are temporary, or mistakes in the configuration.
    pub const fn is_lost(&self) -> bool {
        match self {
            Self::DamagedStore { .. } | Self::LostDisk(_) | Self::DamagedLog { .. } => true,
            Self::Config(_)
            | Self::InUse(_)
            | Self::Io { .. }
            | Self::Store { .. }
            | Self::Newer { .. }
            | Self::Reset(_)
            | Self::State(_)
            | Self::Group { .. } => false,
        }
    }

    /// Converts the error of a store that was being opened or recovered.
    pub(crate) fn from_store(store: &'static str, cause: crate::storage::kv::Error) -> Self {
        let damaged = crate::storage::kv::is_corruption(&cause);
        let cause = cause.into_string();
        if damaged {
            Self::DamagedStore { store, cause }
        } else {
            Self::Store { store, cause }
        }
    }
}

/// Why a command has no reply. Except after [`ProposeError::Overloaded`] and
/// [`ProposeError::TooLarge`], the command may still be applied later. A retry with the same
/// request id returns its reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another replica leads, or there is no known leader.
    #[error("this replica does not lead")]
    NotLeader { leader: Option<NodeId> },
    /// Too many commands are waiting. This one was not accepted.
    #[error("too many commands are waiting")]
    Overloaded,
    /// The command did not finish in time.
    #[error("the deadline has passed")]
    Deadline,
    #[error("the group has stopped")]
    Stopped,
    /// The command does not fit into a log entry. It was not accepted.
    #[error("the command is too large")]
    TooLarge,
    /// The group is being restored from a backup. The command was not accepted.
    #[error("the group is being restored")]
    Restoring,
}

/// Why a read failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// Another replica leads, or there is no known leader.
    #[error("this replica does not lead")]
    NotLeader { leader: Option<NodeId> },
    /// The leadership was not confirmed, or the read index not applied, in time.
    #[error("the deadline has passed")]
    Deadline,
    #[error("too many reads are waiting")]
    Overloaded,
    #[error("the group is being restored")]
    Restoring,
    #[error("the group has stopped")]
    Stopped,
}

/// Why a peer did not respond.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransportError {
    #[error("{0} is unreachable: {1}")]
    Unreachable(NodeId, String),
    /// The peer did not respond in time.
    #[error("{0} did not answer in time")]
    Timeout(NodeId),
}
