//! Rebuilding damaged blocks (ADR 74), and giving extents another scheme or storage class (ADR 75).

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest, StartedFile};
use crate::cdc::EntryName;
use crate::{BlockId, Cookie, DiskId, InodeId, MacTag};

/// The blocks of a published file that have to be rebuilt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairTarget {
    pub file: InodeId,
    /// The extent.
    pub offset: u64,
    /// Positions in the extent, 1 to `REPAIR_BLOCKS_MAX` different ones.
    pub indexes: Vec<u8>,
    /// All blocks of the extent; the change is refused with `Changed` if they have changed.
    pub seen: Vec<BlockId>,
}

/// Allocates replacements for missing, lost or damaged blocks of one extent. They belong to a
/// transient file of their own until `FinishRepair`. Fewer are placed where failure domains ran
/// out. The reply has the positions in the extent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BeginRepair {
    pub target: RepairTarget,
    /// Disks that placement must avoid.
    pub exclude: Vec<DiskId>,
}

impl ChangeRequest for BeginRepair {
    type Reply = StartedFile;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Swaps rebuilt blocks into their extent, and moves the old blocks to the garbage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FinishRepair {
    /// The transient file of `BeginRepair`; this change removes it.
    pub scratch: InodeId,
    pub cookie: Cookie,
    /// Which blocks: the positions as answered by `BeginRepair`.
    pub target: RepairTarget,
    /// One for each position; blocks without one stay as they are.
    pub proofs: Vec<Option<MacTag>>,
}

impl ChangeRequest for FinishRepair {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Gives an extent of a published file the class HDD. Its blocks stay where they are until they are
/// repaired. Refused with `NoSpace` unless hard disks could take all of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AssignToHdd {
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
}

impl ChangeRequest for AssignToHdd {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Replaces the blocks of one extent of a published file with another encoding of the same bytes.
/// The file keeps its version and its times. Old blocks that no file keeps go to the garbage.
///
/// Refused with `Changed` if the extent has other blocks or another size by now, and with
/// `NotCertified` unless all new blocks are stored. A refusal leaves the transient file as it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConvertExtent {
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
    /// The blocks that the sender has read, in order.
    pub seen: Vec<BlockId>,
    /// The directory whose policies the new encoding follows. Files that share the extent get the
    /// new blocks too, if they belong to no other directory.
    pub dir: InodeId,
    /// A transient file whose only extent is the new encoding. This change removes it.
    pub scratch: InodeId,
    pub cookie: Cookie,
}

impl ChangeRequest for ConvertExtent {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters_file(self.file)
    }
}

/// Servers only: records what a check of the blocks of one extent found. The file is published or a
/// draft. The shard ignores blocks that the extent does not have any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkBlocks {
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
    /// Blocks that are corrupt or absent.
    pub damaged: Vec<BlockId>,
    pub intact: Vec<BlockId>,
}

impl ChangeRequest for MarkBlocks {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Where the names of a file are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileOwners {
    /// Whether the file has a current name.
    pub stage: FileStage,
    /// Directories that have a name or an old version of the file, or had one lately.
    pub dirs: Vec<InodeId>,
    /// The inodes that have the content, in order. That is the file itself, unless it is frozen.
    pub content: Vec<ContentPart>,
    /// The directories whose snapshots hold the content.
    pub trees: Vec<InodeId>,
}

/// An inode that has a part of the content of a file. The part ends where the next one starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentPart {
    /// The offset in the file of the inode's first byte.
    pub start: u64,
    pub inode: InodeId,
}

impl ContentPart {
    /// The only part of a file whose content is in one inode.
    pub const fn whole(inode: InodeId) -> Self {
        Self { start: 0, inode }
    }
}

/// Whether a file has a current name, as far as its own shard knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileStage {
    Named,
    /// Only old versions own the file.
    Removed,
    /// The file has moved to a directory of another shard. Only that directory knows.
    Moved,
    Draft(EntryName),
    /// Only snapshots hold the file.
    Held,
}
