//! What collectors and shards tell the registry about the data.
//!
//! Reports name inodes, never paths. Paths change, and the health report is public.

use serde::{Deserialize, Serialize};

use super::LostDisks;
use crate::redundancy::{ExtentForm, Topology};
use crate::registry::TypedRequest;
use crate::{
    ClusterMap, DiskId, DiskInfo, InodeId, NodeId, Policy, Scheme, ShardId, StorageClass, Time,
};

/// Most files that the report of one shard names.
pub const SHARD_EXAMPLES_MAX: usize = 3;
/// Most files that a [`DataStatus`] names.
pub const EXAMPLES_MAX: usize = 16;

/// Events about the data, for the registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DataEvent {
    /// The damaged files of these shards were counted. Each count replaces the one before.
    Counted(Vec<(ShardId, ShardDamage)>),
    /// The scrub has reached the end of these shards.
    Scrubbed(Vec<ShardId>),
    /// A shard refused a write for lack of space.
    Refused(RefusedWrite),
    /// The root directory has these extent and class policies now.
    RootPolicies(Vec<Policy>),
    /// The extent or class policy of another directory has changed.
    OtherPolicy,
    /// A disk no longer has a block that it had stored. It may have lost others, too.
    BlockAbsent(DiskId),
    /// These block servers have not answered a collector for a while. At most [`EXAMPLES_MAX`].
    Unreachable(Vec<NodeId>),
    /// `eggscli meta clock fix` has left no dates in the future.
    DatesFixed,
    /// A shard accepted an extent with missing blocks.
    DegradedWrite,
    /// A collector scrubs everything once in so many milliseconds; `None` if it does not scrub.
    ScrubPeriod(Option<u64>),
    /// A shard has deleted a published snapshot.
    SnapshotDeleted {
        tree: InodeId,
        /// Its name. Only operators see it.
        name: crate::Name,
        /// Who has asked for it.
        by: crate::hello::PeerRole,
    },
}

impl TypedRequest for DataEvent {
    type Reply = ();
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardDamage {
    /// Files with an extent that has lost more blocks than it has parity.
    pub unreadable: u32,
    /// Other files with an extent that survives fewer losses than its scheme promises.
    pub endangered: u32,
    /// Old versions that cannot be read. They raise no alarm: deleting a file accepts its loss.
    pub old_unreadable: u32,
    /// Whether the count stopped at a limit, so that there are more.
    pub is_partial: bool,
    /// At most [`SHARD_EXAMPLES_MAX`] unreadable files, or else endangered ones.
    pub examples: Vec<InodeId>,
    /// The lost disks that the count includes.
    pub lost_disks: LostDisks,
}

/// The damaged files of the whole cluster, and its scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataStatus {
    /// See [`ShardDamage::unreadable`].
    pub unreadable: u64,
    /// See [`ShardDamage::endangered`].
    pub endangered: u64,
    /// See [`ShardDamage::old_unreadable`].
    pub old_unreadable: u64,
    /// Whether there may be more than these.
    pub is_partial: bool,
    /// At most [`EXAMPLES_MAX`] files, unreadable ones first.
    pub examples: Vec<InodeId>,
    /// Every shard was scrubbed to its end at this time or later. `None` before the first scrub.
    pub scrubbed: Option<Time>,
}

/// Why a shard refused a write with `NoSpace`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusedWrite {
    /// Too few failure domains had room for the blocks of an extent.
    NoRoom {
        scheme: Scheme,
        /// Size of each block, in bytes.
        block_bytes: u64,
    },
    /// The cluster map showed room, but the disks refused the blocks or did not answer.
    DisksFailed,
    /// A mount could not store changes that it had accepted from a program.
    ChangesLost,
}

impl RefusedWrite {
    /// Explains the refusal of a new extent with the cluster map. The scheme has one block in each
    /// failure domain.
    pub fn of_extent(map: &ClusterMap, scheme: Scheme, block_bytes: u64) -> Self {
        let (topology, form) = (Topology::from_map(map), ExtentForm::apart(scheme));
        let has_room = |class| {
            let fits = |info: &DiskInfo| info.class == class && info.has_room_for(block_bytes);
            map.count_domains(fits, scheme.blocks_min()) == scheme.blocks_min()
                && topology.of_class(class).has_room(form, form, block_bytes)
        };
        // Placement falls back to the other class.
        if has_room(StorageClass::Hdd) || has_room(StorageClass::Flash) {
            return Self::DisksFailed;
        }
        Self::NoRoom {
            scheme,
            block_bytes,
        }
    }
}
