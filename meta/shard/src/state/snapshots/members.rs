//! Members: frozen directories, and frozen files whose names are on other shards. Each is valid for
//! a range of snapshots, at first to the end of its chain (ADR 113).
//!
//! **Invariant:** the ranges of the members with one source do not overlap.

use eggs_machine::{Fault, ScanDirection, from_bytes};
use eggs_proto::InodeId;
use eggs_proto::snapshot::{SnapshotId, SnapshotRange};

use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::keys::{self, SNAPSHOTS};
use crate::records::snapshot::{CopyRecord, FrozenBody, FrozenRecord, MemberRecord};
use crate::state::{KeyRange, ShardState, StateReader};

impl StateReader<'_> {
    /// A frozen directory whose record an earlier snapshot of its chain has written.
    pub(super) fn inherited_directory(self, id: InodeId) -> Result<Option<FrozenRecord>, Fault> {
        if id.at_position(0) == id || id.shard() != self.shard {
            return Ok(None);
        }
        let earlier = KeyRange {
            until: Some(SnapshotSection::Frozen.key(&[id])),
            direction: ScanDirection::Backward,
            ..KeyRange::starting_at(SNAPSHOTS, SnapshotSection::Frozen.key(&[id.at_position(0)]))
        };
        let found = earlier
            .read_rows(self.store, 1, |_, value| from_bytes(value))?
            .pop();
        let Some(
            record @ FrozenRecord {
                body: FrozenBody::Directory { snapshot, .. },
                ..
            },
        ) = found
        else {
            return Ok(None);
        };
        let root = snapshot.root.at_position(id.chain_position());
        let copy = self.own_copy(snapshot, record.image.attributes.inode)?;
        Ok(copy
            .is_some_and(|it| root.counter() < it.range.end)
            .then_some(record))
    }

    /// The copy of an inode that this very snapshot has made.
    pub(crate) fn own_copy(
        self,
        snapshot: SnapshotId,
        source: InodeId,
    ) -> Result<Option<CopyRecord>, Fault> {
        let tree = snapshot.tree;
        self.get(
            SNAPSHOTS,
            &CopySeries { tree, source }.copy(snapshot.number()),
        )
    }

    /// The last `count` copies of an inode, the newest one first.
    pub(crate) fn last_copies(
        self,
        series: CopySeries,
        count: usize,
    ) -> Result<Vec<CopyRecord>, Fault> {
        let range = KeyRange {
            direction: ScanDirection::Backward,
            ..KeyRange::under(SNAPSHOTS, &series.prefix(SnapshotSection::Copies))
        };
        range.read_rows(self.store, count, |_, value| from_bytes(value))
    }

    /// The newest copy of an inode in the snapshots of a tree.
    pub(crate) fn newest_copy(
        self,
        tree: InodeId,
        source: InodeId,
    ) -> Result<Option<CopyRecord>, Fault> {
        Ok(self.last_copies(CopySeries { tree, source }, 1)?.pop())
    }

    /// Up to `count` copies of an inode that the snapshots from a number on have made.
    pub(crate) fn copies_from(
        self,
        series: CopySeries,
        number: u64,
        count: usize,
    ) -> Result<Vec<CopyRecord>, Fault> {
        let prefix = series.prefix(SnapshotSection::Copies);
        let range = KeyRange::with_prefix(SNAPSHOTS, &prefix, series.copy(number));
        range.read_rows(self.store, count, |_, value| from_bytes(value))
    }

    /// The member of a range with this source.
    pub(crate) fn member(
        self,
        range: SnapshotRange,
        source: InodeId,
    ) -> Result<Option<MemberRecord>, Fault> {
        self.get(SNAPSHOTS, &key::member(range, source))
    }

    /// The first members of a range, with their sources.
    pub(crate) fn members(
        self,
        range: SnapshotRange,
        count: usize,
    ) -> Result<Vec<(InodeId, MemberRecord)>, Fault> {
        KeyRange::under(SNAPSHOTS, &key::members(range)).read_rows(
            self.store,
            count,
            |key, value| Ok((key::parse_member(key)?.1, from_bytes(value)?)),
        )
    }

    /// The first range after another one that has a member on this shard.
    pub(crate) fn next_range(
        self,
        after: Option<SnapshotRange>,
    ) -> Result<Option<SnapshotRange>, Fault> {
        let section = SnapshotSection::Members.key(&[]);
        let from = after.and_then(|last| keys::after_prefix(&key::members(last)));
        let range = KeyRange::with_prefix(SNAPSHOTS, &section, from.unwrap_or(section.clone()));
        Ok(range
            .read_rows(self.store, 1, |key, _| Ok(key::parse_member(key)?.0))?
            .pop())
    }
}

impl ShardState<'_> {
    /// Lists a frozen inode as a member of its range, and as a copy of its source.
    pub(crate) fn add_member(&mut self, source: InodeId, copy: CopyRecord) {
        let (frozen, unswept) = (copy.frozen, None);
        self.set_member(copy.range, source, Some(&MemberRecord { frozen, unswept }));
        self.set_copy(copy.range.first, source, Some(&copy));
    }

    /// Takes a member out of a snapshot that has inherited it, and out of all later ones.
    pub(crate) fn end_member(&mut self, source: InodeId, copy: CopyRecord, snapshot: SnapshotId) {
        self.set_member(copy.range, source, None);
        let range = copy.range.first.until(snapshot.number());
        self.add_member(source, CopyRecord { range, ..copy });
    }

    /// Writes or removes the row of a member.
    pub(crate) fn set_member(
        &mut self,
        range: SnapshotRange,
        source: InodeId,
        record: Option<&MemberRecord>,
    ) {
        self.set_snapshot_row(&key::member(range, source), record);
    }

    /// Notes or forgets the copy that a snapshot has made.
    pub(crate) fn set_copy(
        &mut self,
        first: SnapshotId,
        source: InodeId,
        copy: Option<&CopyRecord>,
    ) {
        let tree = first.tree;
        self.set_snapshot_row(&CopySeries { tree, source }.copy(first.number()), copy);
    }
}
