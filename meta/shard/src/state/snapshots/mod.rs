//! Snapshots: catalogs, frozen inodes, their entries, and the content that they hold (ADR 93).
//!
//! **Invariant:** a frozen inode exists only while a member or an entry of this shard refers to it.
//! So the shard decides alone what it still needs.

mod entries;
mod holds;

use eggs_machine::Fault;
use eggs_proto::snapshot::{SnapshotCatalog, SnapshotId};
use eggs_proto::{InodeId, InodeKind, Refusal};

pub(crate) use entries::{FoundEntry, FrozenDirectory, entry_keys};
pub(crate) use holds::{held_sums, part_ranges};

use super::{KeyRange, ShardState, StateReader};
use crate::keys::snapshot::{self as key, SnapshotSection};
use crate::keys::{self, SNAPSHOTS};
use crate::records::snapshot::{CatalogRecord, FrozenRecord, MemberRecord};
use crate::result::OpResult;

impl StateReader<'_> {
    /// The catalog of a directory. It is empty if the directory has none, or does not exist.
    pub(crate) fn catalog(self, tree: InodeId) -> Result<SnapshotCatalog, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Catalogs.key(&[tree]))?;
        Ok(stored.map_or_else(SnapshotCatalog::default, |CatalogRecord(it)| it))
    }

    /// A frozen inode of this shard, if it exists.
    pub(crate) fn find_frozen(self, id: InodeId) -> Result<Option<FrozenRecord>, Fault> {
        self.get(SNAPSHOTS, &SnapshotSection::Frozen.key(&[id]))
    }

    /// A frozen inode of this shard.
    pub(crate) fn frozen(self, id: InodeId) -> OpResult<FrozenRecord> {
        self.check_shard(id)?;
        Ok(self.find_frozen(id)?.ok_or(Refusal::NotFound)?)
    }

    /// What a snapshot has made of an inode with `FreezeInodes`.
    pub(crate) fn member(
        self,
        snapshot: SnapshotId,
        source: InodeId,
    ) -> Result<Option<MemberRecord>, Fault> {
        self.get(SNAPSHOTS, &key::member(snapshot, source))
    }

    /// The first members of a snapshot, with their sources.
    pub(crate) fn members(
        self,
        snapshot: SnapshotId,
        count: usize,
    ) -> Result<Vec<(InodeId, MemberRecord)>, Fault> {
        let prefix = SnapshotSection::Members.key(&[snapshot.tree, snapshot.root]);
        KeyRange::under(SNAPSHOTS, &prefix).read_rows(self.store, count, |key, value| {
            let ([_, _, source], _) = key::parse_inodes(key)?;
            Ok((source, eggs_machine::from_bytes(value)?))
        })
    }

    /// The first snapshot after another one that has a member on this shard.
    pub(crate) fn next_snapshot(
        self,
        after: Option<SnapshotId>,
    ) -> Result<Option<SnapshotId>, Fault> {
        let section = SnapshotSection::Members.key(&[]);
        let passed = after.map(|last| SnapshotSection::Members.key(&[last.tree, last.root]));
        let from = passed.and_then(|prefix| keys::after_prefix(&prefix));
        let range = KeyRange::with_prefix(SNAPSHOTS, &section, from.unwrap_or(section.clone()));
        let mut found = range.read_rows(self.store, 1, |key, _| {
            let ([tree, root], _) = key::parse_inodes(key)?;
            Ok(SnapshotId { tree, root })
        })?;
        Ok(found.pop())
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
        if catalog == SnapshotCatalog::default() {
            self.store.delete(SNAPSHOTS, &key);
        } else {
            self.put(SNAPSHOTS, &key, &CatalogRecord(catalog));
        }
        self.note_snapshot_change()
    }

    /// Returns a new number for a frozen inode.
    pub(crate) fn fresh_frozen(&mut self, kind: InodeKind) -> InodeId {
        self.fresh_inode(kind).to_frozen()
    }

    /// Writes or removes a frozen inode.
    pub(crate) fn set_frozen(&mut self, id: InodeId, record: Option<&FrozenRecord>) {
        self.set_snapshot_row(&SnapshotSection::Frozen.key(&[id]), record);
    }

    /// Writes or removes a member of a snapshot.
    pub(crate) fn set_member(
        &mut self,
        snapshot: SnapshotId,
        source: InodeId,
        record: Option<&MemberRecord>,
    ) {
        self.set_snapshot_row(&key::member(snapshot, source), record);
    }

    fn set_snapshot_row<T: eggs_machine::Stored>(&mut self, key: &[u8], value: Option<&T>) {
        match value {
            Some(value) => self.put(SNAPSHOTS, key, value),
            None => self.store.delete(SNAPSHOTS, key),
        }
    }
}
