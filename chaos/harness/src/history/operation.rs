//! Operations of the workloads.

use serde::{Deserialize, Serialize};

/// One operation. Numbers name objects of the workload. `docs/develop/histories.md` lists their
/// paths.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case")]
pub enum ClientOperation {
    /// Creates the file of a register. The file must not exist.
    Create {
        key: u64,
        /// Content; unique in a history.
        value: u64,
    },
    /// Creates or replaces the file of a register, in one step of its shard.
    Replace {
        key: u64,
        /// Content; unique in a history.
        value: u64,
    },
    /// Renames a file with a unique name over the file of a register.
    RenameOver {
        key: u64,
        /// Content; unique in a history.
        value: u64,
    },
    /// Deletes the file of a register if there is one. S3 does not tell whether there was.
    Clear { key: u64 },
    /// Deletes the file of a register.
    Delete { key: u64 },
    /// Reads the file of a register.
    Read { key: u64 },
    /// Creates an entry in a directory. The name must not exist.
    Add { set: u64, element: u64 },
    /// Removes an entry of a directory.
    Remove { set: u64, element: u64 },
    /// Lists a directory, page by page.
    List { set: u64 },
    /// Creates the name of the next number of a counter. The name must not exist.
    Take { counter: u64, number: u64 },
    /// Lists the numbers of a counter.
    Count { counter: u64 },
    /// Creates a token in a directory. This is the first operation on the token.
    Place { token: u64, at: u64 },
    /// Renames a token from one directory to another.
    Move {
        token: u64,
        /// The expected current directory.
        from: u64,
        to: u64,
    },
    /// Looks up a token in one directory.
    Look { token: u64, at: u64 },
    /// Makes a tree of directories. Directory 0 is its root and never moves.
    Plant {
        tree: u64,
        /// Parent of each directory. The root is its own parent.
        parents: Vec<u8>,
    },
    /// Renames a directory of a tree below another one.
    Graft {
        tree: u64,
        dir: u8,
        /// The expected current parent.
        from: u8,
        to: u8,
    },
    /// Looks up a directory of a tree in another one.
    Peek {
        tree: u64,
        dir: u8,
        /// The possible parent.
        at: u8,
    },
    /// Walks a whole tree after the load.
    Survey { tree: u64 },
}

impl ClientOperation {
    /// Name of the operation in reports.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Create { .. } => "create",
            Self::Replace { .. } => "replace",
            Self::RenameOver { .. } => "rename-over",
            Self::Clear { .. } => "clear",
            Self::Delete { .. } => "delete",
            Self::Read { .. } => "read",
            Self::Add { .. } => "add",
            Self::Remove { .. } => "remove",
            Self::List { .. } => "list",
            Self::Take { .. } => "take",
            Self::Count { .. } => "count",
            Self::Place { .. } => "place",
            Self::Move { .. } => "move",
            Self::Look { .. } => "look",
            Self::Plant { .. } => "plant",
            Self::Graft { .. } => "graft",
            Self::Peek { .. } => "peek",
            Self::Survey { .. } => "survey",
        }
    }

    /// Whether the operation never changes state. Without an answer, such a call reveals nothing.
    pub const fn only_reads(&self) -> bool {
        match self {
            Self::Read { .. }
            | Self::List { .. }
            | Self::Count { .. }
            | Self::Look { .. }
            | Self::Peek { .. }
            | Self::Survey { .. } => true,
            Self::Create { .. }
            | Self::Replace { .. }
            | Self::RenameOver { .. }
            | Self::Clear { .. }
            | Self::Delete { .. }
            | Self::Add { .. }
            | Self::Remove { .. }
            | Self::Take { .. }
            | Self::Place { .. }
            | Self::Move { .. }
            | Self::Plant { .. }
            | Self::Graft { .. } => false,
        }
    }
}
