//! Snapshots: catalogs, frozen inodes, their entries, and the content that they hold (ADR 93).
//!
//! **Invariant:** a frozen inode exists only while a member or an entry of this shard refers to it.
//! So the shard decides alone what it still needs.

mod dirty;
mod edges;
mod entries;
mod holds;
mod members;

use eggs_machine::Fault;
use eggs_proto::snapshot::{CHAIN_LENGTH, KeptPeriods, SnapshotCatalog, ThinnedSchedule};
use eggs_proto::{InodeId, InodeKind, Refusal};

pub(crate) use dirty::{ALL_NAMES, DIRTY_ROWS_MAX};
pub(crate) use entries::{FoundEntry, FrozenDirectory, entry_keys};
pub(crate) use holds::{held_sums, part_ranges};

use super::{ShardState, StateReader};
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::SnapshotSection;
use crate::records::snapshot::{CatalogRecord, FrozenRecord, PeriodsRecord};
use crate::result::OpResult;

impl StateReader<'_> {
    /// The catalog of a directory. It is empty if the directory has none, or does not exist.
    pub(crate) fn catalog(self, tree: InodeId) -> Result<SnapshotCatalog, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Catalogs.key(&[tree]))?;
        Ok(stored.map_or_else(SnapshotCatalog::default, |CatalogRecord(it)| it))
    }

    /// The schedule of a directory, with its periods.
    pub(crate) fn schedule(self, tree: InodeId) -> Result<Option<ThinnedSchedule>, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Periods.key(&[tree]))?;
        let periods = stored.map_or_else(KeptPeriods::default, |PeriodsRecord(it)| it);
        let schedule = self.catalog(tree)?.schedule;
        Ok(schedule.map(|schedule| ThinnedSchedule { schedule, periods }))
    }

    /// A frozen inode of this shard, if it exists.
    pub(crate) fn find_frozen(self, id: InodeId) -> Result<Option<FrozenRecord>, Fault> {
        match self.get(SNAPSHOTS, &SnapshotSection::Frozen.key(&[id]))? {
            None if id.is_directory() => self.inherited_directory(id),
            found => Ok(found),
        }
    }

    pub(crate) fn frozen(self, id: InodeId) -> OpResult<FrozenRecord> {
        self.check_shard(id)?;
        Ok(self.find_frozen(id)?.ok_or(Refusal::NotFound)?)
    }
}

impl ShardState<'_> {
    /// Writes the catalog of a directory.
    pub(crate) fn put_catalog(
        &mut self,
        tree: InodeId,
        catalog: SnapshotCatalog,
    ) -> Result<(), Fault> {
        let key = SnapshotSection::Catalogs.key(&[tree]);
        if catalog.schedule.is_none() {
            self.set_periods(tree, KeptPeriods::default());
        }
        if catalog == SnapshotCatalog::default() {
            self.store.delete(SNAPSHOTS, &key);
        } else {
            self.put(SNAPSHOTS, &key, &CatalogRecord(catalog));
        }
        self.note_snapshot_change()
    }

    /// Writes the periods for which the schedule of a directory keeps snapshots.
    pub(crate) fn set_periods(&mut self, tree: InodeId, periods: KeptPeriods) {
        let record = (periods != KeptPeriods::default()).then_some(PeriodsRecord(periods));
        self.set_snapshot_row(&SnapshotSection::Periods.key(&[tree]), record.as_ref());
    }

    /// Returns true if a lost state may have used the further numbers of a frozen directory.
    pub(crate) const fn precedes_restore(&self, dir: InodeId) -> bool {
        dir.counter() < self.counters.restored_frozen_directory
    }

    /// Reserves the numbers of a frozen directory for a whole chain. Returns the first one.
    pub(crate) fn reserve_chain(&mut self) -> Result<InodeId, Refusal> {
        let first = self
            .counters
            .next_frozen_directory
            .next_multiple_of(CHAIN_LENGTH);
        let id = InodeId::new(InodeKind::Directory, self.shard, first).to_frozen();
        if id.counter() != first {
            return Err(Refusal::TooManySnapshots);
        }
        self.counters.next_frozen_directory = first + CHAIN_LENGTH;
        Ok(id)
    }

    /// Writes or removes a frozen inode.
    pub(crate) fn set_frozen(&mut self, id: InodeId, record: Option<&FrozenRecord>) {
        self.set_snapshot_row(&SnapshotSection::Frozen.key(&[id]), record);
    }

    fn set_snapshot_row<T: eggs_machine::Stored>(&mut self, key: &[u8], value: Option<&T>) {
        match value {
            Some(value) => self.put(SNAPSHOTS, key, value),
            None => self.store.delete(SNAPSHOTS, key),
        }
    }
}
