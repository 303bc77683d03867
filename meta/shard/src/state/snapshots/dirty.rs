//! Notes which names and members have changed since a snapshot has recorded them (ADR 135).
//!
//! A tree *tracks* each inode of which it has a copy. A change of a tracked inode, or of a name in
//! a tracked directory, writes a *dirty row* with its log time. The next snapshot compares only
//! these, and removes the rows that are older than its cut.
//!
//! **Invariant:** once a snapshot is published, each name and each tracked member that differs from
//! it has a dirty row. Further rows do no harm.
//!
//! **Invariant:** a tree tracks an inode only while it has a copy of it.

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, ScanDirection, StoredNumber, from_bytes};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{DirtyRows, EntryTarget};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::{Attributes, DIRTY_NAMES, InodeId, Name, Refusal};

use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::records::snapshot::{Tracker, TrackerList, is_unchanged};
use crate::records::{FileRecord, InodeRecord};
use crate::result::OpResult;
use crate::state::{KeyRange, ShardState, StateReader};

/// Most dirty rows in one page. One change reads twice as many, because new ones come between.
pub(crate) const DIRTY_ROWS_MAX: usize = if cfg!(test) { 2 } else { FROZEN_BATCH_MAX };
/// With so many trees, only operators can make a further one track an inode. Each costs its changes
/// a row. They are the trees with snapshots above it, and those that it has left.
const TRACKERS_MAX: usize = 64;
/// The position of the row that says that the inode itself has changed.
const OWN_ATTRIBUTES: &[u8] = &[];
/// The position of the row that makes all names of a directory dirty. No name has it.
pub(crate) const ALL_NAMES: &[u8] = &[0];

impl StateReader<'_> {
    pub(crate) fn trackers(self, source: InodeId) -> Result<Vec<Tracker>, Fault> {
        let stored = self.get(SNAPSHOTS, &SnapshotSection::Trackers.key(&[source]))?;
        Ok(stored.map_or_else(Vec::new, |TrackerList(all)| all))
    }

    /// The frozen directory that had a name of a tracked inode when it was last frozen.
    pub(crate) fn tracked_parent(self, series: CopySeries) -> Result<Option<InodeId>, Fault> {
        let mut all = self.trackers(series.source)?.into_iter();
        Ok(all.find(|it| it.tree == series.tree).map(|it| it.parent))
    }

    /// Returns true if all members that a snapshot inherits on this shard are tracked.
    pub(crate) fn tracks_chain(self, snapshot: SnapshotId) -> Result<bool, Fault> {
        let since = match self.tracked_since(snapshot.tree)? {
            Some(since) => since,
            None => self.end_of_members(snapshot.tree)?,
        };
        Ok(since <= snapshot.number())
    }

    /// The number of the first chain of a tree that has no member from before feature level 2.
    pub(crate) fn tracked_since(self, tree: InodeId) -> Result<Option<u64>, Fault> {
        let since = self.get(SNAPSHOTS, &SnapshotSection::TrackedSince.key(&[tree]))?;
        Ok(since.map(|StoredNumber(number)| number))
    }

    /// The number after the last chain of a tree that has a member on this shard, or 0.
    pub(crate) fn end_of_members(self, tree: InodeId) -> Result<u64, Fault> {
        let range = KeyRange {
            direction: ScanDirection::Backward,
            ..KeyRange::under(SNAPSHOTS, &SnapshotSection::Members.key(&[tree]))
        };
        let mut last = range.read_rows(self.store, 1, |row, _| key::parse_member(row))?;
        Ok(last.pop().map_or(0, |it| it.0.first.rest_of_chain().end))
    }

    fn differs_from(self, recorded: &Attributes) -> Result<bool, Fault> {
        let live = self.inode(recorded.inode)?;
        Ok(!live.is_some_and(|it| is_unchanged(recorded, &it.attributes(recorded.inode))))
    }
}

impl ShardState<'_> {
    fn put_dirty(&mut self, series: CopySeries, position: &[u8]) {
        let row = series.bound(SnapshotSection::Dirty, position);
        self.put(SNAPSHOTS, &row, &StoredNumber(self.log_time.0));
    }

    fn set_trackers(&mut self, source: InodeId, all: Vec<Tracker>) {
        let list = (!all.is_empty()).then_some(TrackerList(all));
        self.set_snapshot_row(&SnapshotSection::Trackers.key(&[source]), list.as_ref());
    }

    /// Tracks an inode that is about to become a member, if the cluster may. `pinned` has its
    /// attributes at the cut.
    pub(crate) fn track_member(
        &mut self,
        tree: InodeId,
        parent: InodeId,
        pinned: &Attributes,
    ) -> OpResult<()> {
        if self.read().tracked_since(tree)?.is_none() {
            if !self.level.permits(&DIRTY_NAMES) {
                return Ok(());
            }
            let since = StoredNumber(self.read().end_of_members(tree)?);
            self.put(
                SNAPSHOTS,
                &SnapshotSection::TrackedSince.key(&[tree]),
                &since,
            );
        }
        let source = pinned.inode;
        let (series, mut all) = (CopySeries { tree, source }, self.read().trackers(source)?);
        let is_full = all.len() >= TRACKERS_MAX && self.caller == PeerRole::Client;
        match all.iter_mut().find(|it| it.tree == tree) {
            Some(known) => known.parent = parent,
            None if is_full => return Err(Refusal::TooManySnapshots.into()),
            None => {
                all.push(Tracker { tree, parent });
                self.note_changes_since_cut(series, pinned)?;
            }
        }
        self.set_trackers(source, all);
        Ok(())
    }

    /// Nobody has noted the changes between the cut and the first copy of an inode. New names show
    /// in the times of their directory, and changed files when their entries are recorded. But a
    /// snapshot does not record the entries that the directory has from an earlier one.
    fn note_changes_since_cut(
        &mut self,
        series: CopySeries,
        pinned: &Attributes,
    ) -> Result<(), Fault> {
        let read = self.read();
        let entries = KeyRange::under(SNAPSHOTS, &series.prefix(SnapshotSection::Entries));
        if series.source.is_directory() {
            if read.differs_from(pinned)? || entries.has_rows(read.store)? {
                self.put_dirty(series, ALL_NAMES);
            }
        } else if read.differs_from(pinned)? {
            self.put_dirty(series, OWN_ATTRIBUTES);
        }
        Ok(())
    }

    /// Notes a name that is being recorded, if it has changed since the cut.
    pub(crate) fn note_recorded_name(
        &mut self,
        series: CopySeries,
        name: &Name,
        target: &EntryTarget,
    ) -> Result<(), Fault> {
        let read = self.read();
        let is_dirty = match (target, read.dentry(series.source, name)?) {
            (EntryTarget::Gone, _) | (EntryTarget::Inode(_), Some(_)) => false,
            (EntryTarget::Inode(_) | EntryTarget::File(_), None) => true,
            (EntryTarget::File(image), Some(dentry)) => match dentry.cached.zip(dentry.inode()) {
                Some((it, inode)) => !is_unchanged(&image.attributes, &it.to_attributes(inode)),
                None => read.differs_from(&image.attributes)?,
            },
        };
        if is_dirty && !planted(Bug::ChangeAfterCutForgotten) {
            self.put_dirty(series, &series.hashed_position(name));
        }
        Ok(())
    }

    /// Notes that a dentry was written or removed. A name that comes and goes between two snapshots
    /// leaves no row, so a directory never has more rows than names and entries.
    pub(crate) fn note_name_change(
        &mut self,
        source: InodeId,
        name: &Name,
        exists: bool,
    ) -> Result<(), Fault> {
        for Tracker { tree, .. } in self.read().trackers(source)? {
            let series = CopySeries { tree, source };
            let position = series.hashed_position(name);
            let row = series.bound(SnapshotSection::Dirty, &position);
            // A name without a row is older than the last snapshot. Knowing that saves a seek.
            let is_needed = || {
                if exists || self.read().store.get(SNAPSHOTS, &row)?.is_none() {
                    return Ok(true);
                }
                let last = self.read().last_entry(series, name, u64::MAX)?;
                Ok::<_, Fault>(last.is_some_and(|it| it.record.end.is_none()))
            };
            match is_needed()? {
                true => self.put_dirty(series, &position),
                false => self.store.delete(SNAPSHOTS, &row),
            }
        }
        Ok(())
    }

    /// Notes that an inode was written, for itself and for its names on this shard.
    pub(crate) fn note_inode_change(
        &mut self,
        source: InodeId,
        old: Option<&InodeRecord>,
        new: &InodeRecord,
    ) -> Result<(), Fault> {
        let Some(old) = old else { return Ok(()) };
        if is_unchanged(&old.attributes(source), &new.attributes(source)) {
            return Ok(());
        }
        if let InodeRecord::File(file) = old {
            self.note_file_change(source, file)?;
            if !file.lifecycle.is_published() {
                return Ok(());
            }
        }
        for Tracker { tree, .. } in self.read().trackers(source)? {
            self.put_dirty(CopySeries { tree, source }, OWN_ATTRIBUTES);
        }
        Ok(())
    }

    /// A file knows only the name that caches its attributes. Any other name needs a search.
    fn note_file_change(&mut self, id: InodeId, file: &FileRecord) -> Result<(), Fault> {
        for parent in file.parents.local.iter().filter(|it| it.current > 0) {
            let (source, trackers) = (parent.dir, self.read().trackers(parent.dir)?);
            if trackers.is_empty() || planted(Bug::ChangedFileNotDirty) {
                continue;
            }
            let name = match file.cache_owner {
                Some(owner) if owner.dir == source && parent.current == 1 => {
                    self.read().owning_name(owner, id)?
                }
                Some(_) | None => None,
            };
            for Tracker { tree, .. } in trackers {
                let series = CopySeries { tree, source };
                let position = name.as_ref().map(|name| series.hashed_position(name));
                self.put_dirty(series, position.as_deref().unwrap_or(ALL_NAMES));
            }
        }
        Ok(())
    }

    /// Removes dirty rows that a snapshot has read. It may leave some to the next snapshot.
    pub(crate) fn clean_rows(&mut self, tree: InodeId, rows: &DirtyRows) -> Result<(), Fault> {
        let found = key::dirty_range(tree, &rows.from).read_rows(
            self.read().store,
            2 * DIRTY_ROWS_MAX,
            |row, value| Ok((row.to_vec(), from_bytes(value)?)),
        )?;
        for (row, StoredNumber(changed)) in found {
            if changed <= rows.until.0 {
                self.store.delete(SNAPSHOTS, &row);
            }
        }
        Ok(())
    }

    /// Stops tracking an inode if the tree has no copy of it left.
    pub(crate) fn untrack_member(&mut self, series: CopySeries) -> Result<(), Fault> {
        let CopySeries { tree, source } = series;
        let mut all = self.read().trackers(source)?;
        if all.iter().any(|it| it.tree == tree) && self.read().newest_copy(tree, source)?.is_none()
        {
            all.retain(|it| it.tree != tree);
            self.set_trackers(source, all);
        }
        Ok(())
    }

    /// Removes the dirty rows of an inode, unless it is tracked. Each takes one from `budget`.
    /// Returns true if none is left to remove.
    pub(crate) fn sweep_dirty(
        &mut self,
        series: CopySeries,
        budget: &mut usize,
    ) -> Result<bool, Fault> {
        if self.read().tracked_parent(series)?.is_some() {
            return Ok(true);
        }
        let range = KeyRange::under(SNAPSHOTS, &series.prefix(SnapshotSection::Dirty));
        let rows = range.read_rows(self.read().store, *budget + 1, |row, _| Ok(row.to_vec()))?;
        let is_swept = rows.len() <= *budget;
        *budget = budget.saturating_sub(rows.len());
        rows.iter()
            .for_each(|row| self.store.delete(SNAPSHOTS, row));
        Ok(is_swept)
    }

    /// Forgets a tree if it has no member left on this shard.
    pub(crate) fn untrack_tree(&mut self, tree: InodeId) -> Result<(), Fault> {
        let read = self.read();
        if read.tracked_since(tree)?.is_some() && read.end_of_members(tree)? == 0 {
            (self.store).delete(SNAPSHOTS, &SnapshotSection::TrackedSince.key(&[tree]));
        }
        Ok(())
    }
}
