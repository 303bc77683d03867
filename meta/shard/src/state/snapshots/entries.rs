//! The entries of frozen directories. The copies of a directory share them: each entry is valid for
//! a range of snapshots.
//!
//! **Invariant:** the ranges of one name do not overlap. Only the newest copy changes entries, and
//! only at its own number, so no other copy sees a change.
//!
//! **Invariant:** each entry is in the range of a copy, unless a release has yet to sweep it.

use std::ops::ControlFlow;

use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::{InodeId, Name, Refusal};

use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::records::snapshot::{EntryRecord, FrozenBody, FrozenRecord};
use crate::result::OpResult;
use crate::state::{KeyRange, ShardState, StateReader, visit_range};

/// Most rows of one name that a scan steps over. After that, a seek is cheaper.
const STEPS_MAX: usize = if cfg!(test) { 1 } else { 16 };

/// A frozen directory, as far as its entries are concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrozenDirectory {
    pub(crate) series: CopySeries,
    /// The number of the snapshot that has made the copy.
    pub(crate) number: u64,
    /// The position in the chain at which it is read. Its subdirectories have the same one.
    pub(crate) chain_position: u64,
}

/// An entry with the number of its first snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FoundEntry {
    pub(crate) first: u64,
    pub(crate) record: EntryRecord,
}

impl FrozenDirectory {
    /// Refuses a frozen file.
    pub(crate) const fn from_record(id: InodeId, record: &FrozenRecord) -> Result<Self, Refusal> {
        let FrozenBody::Directory { snapshot, .. } = record.body else {
            return Err(Refusal::NotDirectory);
        };
        let (tree, source) = (snapshot.tree, record.image.attributes.inode);
        Ok(Self {
            series: CopySeries { tree, source },
            number: snapshot.number(),
            chain_position: id.chain_position(),
        })
    }

    /// An entry as the readers of this directory see it, if they do.
    pub(crate) fn select_entry(self, mut entry: FoundEntry) -> Option<FoundEntry> {
        entry.record.inode = entry.record.inode.at_position(self.chain_position);
        entry
            .record
            .is_in(entry.first, self.number)
            .then_some(entry)
    }
}

impl StateReader<'_> {
    pub(crate) fn frozen_directory(self, id: InodeId) -> OpResult<FrozenDirectory> {
        Ok(FrozenDirectory::from_record(id, &self.frozen(id)?)?)
    }

    /// The newest entry of a name that began in the snapshot `number` or before. It may have ended.
    pub(crate) fn last_entry(
        self,
        series: CopySeries,
        name: &Name,
        number: u64,
    ) -> Result<Option<FoundEntry>, Fault> {
        let (section, position) = (SnapshotSection::Entries, series.hashed_position(name));
        let range = KeyRange {
            until: Some(series.bound(section, &key::after_position(&position))),
            ..KeyRange::starting_at(SNAPSHOTS, series.entry(section, &position, number))
        };
        let mut found = range.read_rows(self.store, 1, |key, value| {
            let (first, record) = (key::parse_entry(key)?.2, from_bytes(value)?);
            Ok(FoundEntry { first, record })
        })?;
        Ok(found.pop())
    }

    /// Returns true if a series has no entry from one position to another, both included.
    pub(crate) fn lacks_entries(
        self,
        series: CopySeries,
        [from, to]: [&[u8]; 2],
    ) -> Result<bool, Fault> {
        let section = SnapshotSection::Entries;
        let range = KeyRange {
            until: Some(series.bound(section, &key::after_position(to))),
            ..KeyRange::starting_at(SNAPSHOTS, series.bound(section, from))
        };
        Ok(!range.has_rows(self.store)?)
    }

    /// Passes the entries of a frozen directory to `visit` with their positions, in the order of a
    /// section and from a position on.
    pub(crate) fn visit_entries(
        self,
        dir @ FrozenDirectory { series, number, .. }: FrozenDirectory,
        section: SnapshotSection,
        from: &[u8],
        mut visit: impl FnMut(&[u8], FoundEntry) -> Result<ControlFlow<()>, Fault>,
    ) -> Result<(), Fault> {
        let (prefix, mut start) = (series.prefix(section), Some(series.bound(section, from)));
        while let Some(from) = start.take() {
            let (mut stepped_over, mut steps) = (Vec::new(), 0);
            let range = KeyRange::with_prefix(SNAPSHOTS, &prefix, from);
            visit_range(self.store, &range, |key, value| {
                let (_, position, first) = key::parse_entry(key)?;
                if first <= number {
                    let record: EntryRecord = from_bytes(value)?;
                    if let Some(entry) = dir.select_entry(FoundEntry { first, record }) {
                        return visit(position, entry);
                    }
                }
                if position != stepped_over {
                    (stepped_over, steps) = (position.to_vec(), 0);
                }
                steps += 1;
                if steps <= STEPS_MAX {
                    return Ok(ControlFlow::Continue(()));
                }
                start = Some(match first > number {
                    true => series.entry(section, position, number),
                    false => series.bound(section, &key::after_position(position)),
                });
                Ok(ControlFlow::Break(()))
            })?;
        }
        Ok(())
    }
}

impl ShardState<'_> {
    /// Writes an entry in both orders. It has the reference to a file of this shard.
    pub(crate) fn put_entry(&mut self, series: CopySeries, name: &Name, entry: FoundEntry) {
        let [hashed, sorted] = entry_keys(series, name, entry);
        self.put(SNAPSHOTS, &hashed, &entry.record);
        let source = None;
        let short = EntryRecord {
            source,
            ..entry.record
        };
        self.put(SNAPSHOTS, &sorted, &short);
    }

    /// Removes an entry, and drops its reference.
    pub(crate) fn remove_entry(
        &mut self,
        series: CopySeries,
        name: &Name,
        entry: FoundEntry,
    ) -> Result<(), Fault> {
        for key in entry_keys(series, name, entry) {
            self.store.delete(SNAPSHOTS, &key);
        }
        for edge in entry.edges() {
            self.store
                .delete(SNAPSHOTS, &key::edge(series, edge, name, entry.first));
        }
        match entry.record.source {
            Some(_) => self.release_frozen_file(entry.record.inode),
            None => Ok(()),
        }
    }

    /// Removes the entries that no copy has, after the release of the copy `number`. It continues
    /// at the key `from`, if there is one. Each row takes one from `budget`. Returns the key to
    /// continue from, if the budget has run out.
    pub(crate) fn sweep_entries(
        &mut self,
        (series, number): (CopySeries, u64),
        from: Option<Vec<u8>>,
        budget: &mut usize,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let read = self.read();
        let copies = read.copies_from(series, 0, usize::MAX)?;
        let mut kept = Vec::from_iter(copies.iter().map(|it| it.range.first.number()));
        if planted(Bug::SharedEntryReleased) {
            kept.pop();
        }
        let next_kept = |from: u64| kept.get(kept.partition_point(|it| *it < from)).copied();
        let from = from.map_or_else(|| read.first_to_sweep(series, number, &kept), Ok)?;
        let section = SnapshotSection::of_key(&from)?;
        let mut range = KeyRange::with_prefix(SNAPSHOTS, &series.prefix(section), from);
        if let Some(next) = next_kept(number).filter(|_| section == SnapshotSection::Ends) {
            range.until = Some(series.bound(section, &(next + 1).to_be_bytes()));
        }
        let (mut unused, mut rest) = (Vec::new(), None);
        visit_range::<Fault>(read.store, &range, |key, value| {
            if *budget == 0 {
                rest = Some(key.to_vec());
                return Ok(ControlFlow::Break(()));
            }
            *budget -= 1;
            let found = if section == SnapshotSection::Entries {
                let ((_, position, first), record) = (key::parse_entry(key)?, from_bytes(value)?);
                Some((key::parse_hashed(position)?.1, FoundEntry { first, record }))
            } else {
                read.entry_of_edge(key)?
            };
            unused.extend(found.filter(|(_, FoundEntry { first, record })| {
                !next_kept(*first).is_some_and(|next| record.is_in(*first, next))
            }));
            Ok(ControlFlow::Continue(()))
        })?;
        for (name, entry) in unused {
            self.remove_entry(series, &name, entry)?;
        }
        if copies.is_empty() {
            self.store
                .delete(SNAPSHOTS, &series.prefix(SnapshotSection::EdgesSince));
        }
        Ok(rest)
    }
}

/// The keys of an entry in the order of hashes and in that of sort keys.
pub(crate) fn entry_keys(series: CopySeries, name: &Name, entry: FoundEntry) -> [Vec<u8>; 2] {
    let hashed = series.hashed_position(name);
    let sorted = key::sort_key(name, entry.record.inode);
    [
        series.entry(SnapshotSection::Entries, &hashed, entry.first),
        series.entry(SnapshotSection::Sorted, &sorted, entry.first),
    ]
}
