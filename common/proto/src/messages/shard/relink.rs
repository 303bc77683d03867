//! Changes that reconcile a shard with the disks, after its metadata went back in time (ADR 70).

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest};
use crate::{BlockFacts, BlockId, Cookie, ExtentBlock, ExtentLayout, InodeId, StorageClass};

/// Points an extent of a published file or a draft to the blocks that hold its bytes now. No old
/// block moves to the garbage. Refused with `Changed` if its blocks are no longer those that the
/// sender saw.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelinkExtent {
    pub file: InodeId,
    /// First byte of the extent.
    pub offset: u64,
    /// All blocks of the extent, as the sender saw them.
    pub seen: Vec<BlockId>,
    pub content: FoundContent,
}

impl ChangeRequest for RelinkExtent {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters_file(self.file)
    }
}

/// Where the bytes of an extent are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FoundContent {
    /// In blocks that no other file names. All files that share the extent get them, too. If the
    /// encoding is new, only those get them that use no more of the extent than this file.
    Blocks {
        class: StorageClass,
        /// The erasure scheme and the size of stripes.
        layout: ExtentLayout,
        /// The blocks in order. The shard gives each missing one a new number.
        blocks: Vec<ExtentBlock>,
        /// Transient files that name some of the blocks. The shard destroys them.
        owners: Vec<InodeId>,
    },
    /// In the only extent of a transient file, which is certified. This change removes it.
    Copy { scratch: InodeId, cookie: Cookie },
}

/// Adds blocks to the garbage that are on disks, but in no extent. A repeat does no harm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscardUnnamed {
    /// The number of relinked extents in the state that the sender has searched. Refused with
    /// `Changed` if there are more now: only a relink can name such a block again.
    pub relinks: u64,
    /// At most `LIST_ENTRIES_MAX`.
    pub blocks: Vec<BlockFacts>,
}

impl ChangeRequest for DiscardUnnamed {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}
