//! Decides when a pass looks at the snapshots of a shard.
//!
//! A catalog on any shard can end a snapshot of which this shard keeps a part. So the parts are due
//! whenever the sum of all shards' counts changes. The catalogs depend only on their own shard.

use std::collections::BTreeMap;

use eggs_proto::shard::Usage;
use eggs_proto::snapshot::{SnapshotCatalog, SnapshotId, SnapshotSchedule, SnapshotStage};
use eggs_proto::{InodeId, Time};

use super::versions::earliest;

/// Schedules by their directories.
pub type KnownSchedules = BTreeMap<InodeId, SnapshotSchedule>;

/// What the last passes have learned about the snapshots of a shard.
#[derive(Clone, Debug, Default)]
pub struct SnapshotMemory {
    /// The count of the shard before its catalogs were read without a failure.
    pub catalogs_count: Option<u64>,
    /// The count of the cluster before all parts were checked and, if due, released.
    pub parts_count: Option<u64>,
    /// The earliest deadline of an unfinished snapshot.
    pub next_deadline: Option<Time>,
    pub schedules: KnownSchedules,
}

/// What a pass reads about the snapshots of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotScope {
    pub catalogs: bool,
    /// The list of the snapshots of which it keeps a part.
    pub parts: bool,
}

impl SnapshotMemory {
    /// Decides what to read. A shard that has never had a snapshot needs no question.
    pub fn wanted_scope(&self, usage: &Usage, cluster_count: u64) -> SnapshotScope {
        let count = usage.counts.snapshots;
        let is_due = self.next_deadline.is_some_and(|time| usage.now >= time);
        SnapshotScope {
            catalogs: count > 0 && (self.catalogs_count != Some(count) || is_due),
            parts: count > 0 && self.parts_count != Some(cluster_count),
        }
    }

    /// Notes a catalog. Returns its unfinished snapshot if that has expired at `now`.
    pub fn note_catalog(
        &mut self,
        tree: InodeId,
        catalog: &SnapshotCatalog,
        now: Time,
    ) -> Option<SnapshotId> {
        self.schedules.extend(catalog.schedule.map(|it| (tree, it)));
        let last = catalog.snapshots.last()?;
        match last.stage {
            SnapshotStage::Published => None,
            SnapshotStage::Recording { deadline } => {
                self.next_deadline = earliest(self.next_deadline, Some(deadline));
                (deadline <= now).then_some(last.id)
            }
        }
    }
}
