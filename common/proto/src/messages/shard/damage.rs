//! Marks of damaged blocks, and the way from a damaged file to its names (ADR 74).

use serde::{Deserialize, Serialize};

use crate::cdc::EntryName;
use crate::{BlockId, InodeId};

/// Servers only: records what a check of the blocks of one extent found. The file is linked or a
/// draft. The shard ignores blocks that the extent does not have any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkBlocks {
    /// The file.
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
    /// Blocks that are corrupt or absent.
    pub damaged: Vec<BlockId>,
    /// Blocks that are intact after all.
    pub intact: Vec<BlockId>,
}

/// Where the names of a file are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOwners {
    /// Whether the file has a current name.
    pub stage: FileStage,
    /// Directories that have a name or an old version of the file, or had one lately.
    pub dirs: Vec<InodeId>,
}

/// Whether a file has a current name, as far as its own shard knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileStage {
    /// It has one.
    Named,
    /// Only old versions own the file.
    Removed,
    /// The file has moved to a directory of another shard. Only that directory knows.
    Moved,
    /// The file is a draft for this name.
    Draft(EntryName),
}
