//! Checks the table of snapshots: each row against the rows that it names.
//!
//! Entries that lead to other shards are checked by the client, which walks the snapshots.

use eggs_machine::{Fault, StoredNumber, from_bytes};
use eggs_proto::fsck::{Finding, FindingCode};
use eggs_proto::{InodeId, Name, Time};

use super::cursor::FsckStage;
use super::walk::FsckWalk;
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::records::InodeRecord;
use crate::records::snapshot::{
    CatalogRecord, CopyRecord, EntryRecord, FrozenBody, FrozenRecord, HeldSums, HoldList,
    MemberRecord, TrackerList,
};
use crate::state::{FoundEntry, KeyRange, entry_keys, held_sums, part_ranges};

impl FsckWalk<'_> {
    /// Finds a held file that no snapshot holds, or whose space is not listed.
    pub(super) fn check_held(&mut self, id: InodeId, record: &InodeRecord) -> Result<(), Fault> {
        let Some((tree, sums)) = held_sums(record) else {
            return Ok(());
        };
        let is_held = self.read.holds(id)?.iter().any(|hold| hold.tree == tree);
        self.demand(is_held, id, "no snapshot holds this held file");
        let listed = self
            .read
            .get(SNAPSHOTS, &SnapshotSection::Space.key(&[tree, id]))?;
        self.demand(listed == Some(sums), id, "its held space is not listed");
        Ok(())
    }

    /// `unclaimed` is the number of references that frozen files count, minus those found so far.
    pub(super) fn check_snapshots(
        &mut self,
        from: Vec<u8>,
        mut unclaimed: i64,
        began: Time,
    ) -> Result<FsckStage, Fault> {
        let range = KeyRange::starting_at(SNAPSHOTS, from);
        let rest = self.scan_range(&range, |walk, key, value| {
            walk.spend_budget(0);
            unclaimed = unclaimed.wrapping_add(walk.check_snapshot_row(key, value)?);
            Ok(())
        })?;
        if let Some(from) = rest {
            return Ok(FsckStage::Snapshots { from, unclaimed });
        }
        if unclaimed != 0 && self.read.counters()?.now == began {
            let shard = self.read.shard;
            let detail = format!("frozen files of shard {shard} miscount {unclaimed} references");
            self.add_finding(Finding::new(FindingCode::SnapshotIndex, detail));
        }
        Ok(FsckStage::End)
    }

    /// Returns the number of references that the row counts, or -1 if it is one.
    fn check_snapshot_row(&mut self, row: &[u8], value: &[u8]) -> Result<i64, Fault> {
        let ([id], _) = key::parse_inodes(row)?;
        match SnapshotSection::of_key(row)? {
            SnapshotSection::Catalogs => self.check_catalog(id, from_bytes(value)?)?,
            SnapshotSection::Frozen => return self.check_frozen(id, &from_bytes(value)?),
            SnapshotSection::Members => {
                let member: MemberRecord = from_bytes(value)?;
                if member.unswept.is_none() {
                    self.demand_frozen(member.frozen)?;
                    let ((range, source), frozen) = (key::parse_member(row)?, member.frozen);
                    let is_copy = self.read.own_copy(range.first, source)?
                        == Some(CopyRecord { frozen, range });
                    self.demand(is_copy, frozen, "its source does not list this member");
                }
                return Ok(-i64::from(!member.frozen.is_directory()));
            }
            SnapshotSection::Copies => {
                let ([_, source], _) = key::parse_inodes(row)?;
                let CopyRecord { frozen, range } = from_bytes(value)?;
                let is_member = self
                    .read
                    .member(range, source)?
                    .is_some_and(|it| it.frozen == frozen);
                let is_copy = self
                    .read
                    .find_frozen(frozen)?
                    .is_some_and(|it| it.image.attributes.inode == source);
                self.demand(
                    is_member && is_copy,
                    frozen,
                    "it is listed as the copy of another inode",
                );
                let since = self.read.tracked_since(id)?;
                let is_tracked = since.is_none_or(|since| range.first.number() < since)
                    || (self.read.trackers(source)?.iter()).any(|it| it.tree == id);
                self.demand(is_tracked, source, "a snapshot would miss its changes");
            }
            section @ (SnapshotSection::Entries | SnapshotSection::Sorted) => {
                return self.check_entry(section, row, from_bytes(value)?);
            }
            SnapshotSection::Periods => {
                let is_scheduled = self.read.schedule(id)?.is_some();
                self.demand(is_scheduled, id, "it has periods, but no schedule");
            }
            SnapshotSection::EdgesSince => {
                let ([tree, source], _) = key::parse_inodes(row)?;
                let has_copy = self.read.newest_copy(tree, source)?.is_some();
                self.demand(has_copy, source, "it notes edges, but has no copy");
            }
            SnapshotSection::Starts | SnapshotSection::Ends => {
                let has_entry = self.read.entry_of_edge(row)?.is_some();
                self.demand(
                    has_entry,
                    id,
                    "one of its snapshots has an edge without an entry",
                );
            }
            SnapshotSection::Trackers => {
                for tracker in from_bytes::<TrackerList>(value)?.0 {
                    let is_due = self.read.newest_copy(tracker.tree, id)?.is_some()
                        && self.read.tracked_since(tracker.tree)?.is_some();
                    self.demand(is_due, id, "it has a tracker that no snapshot needs");
                }
            }
            SnapshotSection::TrackedSince | SnapshotSection::Dirty => {
                let StoredNumber(_) = from_bytes(value)?;
                let has_members = self.read.end_of_members(id)? > 0;
                self.demand(has_members, id, "it tracks changes, but has no members");
            }
            SnapshotSection::Holds => {
                for hold in from_bytes::<HoldList>(value)?.0 {
                    let body = self.read.find_frozen(hold.frozen)?.map(|it| it.body);
                    let holds = matches!(body, Some(FrozenBody::File { parts, .. })
                        if parts.iter().any(|part| part.inode == id));
                    self.demand(holds, id, "a frozen file in its list does not hold it");
                }
            }
            SnapshotSection::Space => {
                let ([tree, id], _) = key::parse_inodes(row)?;
                let listed: HeldSums = from_bytes(value)?;
                let held = self.read.inode(id)?.as_ref().and_then(held_sums);
                self.demand(held == Some((tree, listed)), id, "it is listed as held");
            }
        }
        Ok(0)
    }

    fn check_catalog(&mut self, tree: InodeId, record: CatalogRecord) -> Result<(), Fault> {
        let exists = self.read.inode(tree)?.is_some();
        self.demand(exists, tree, "the directory of this catalog does not exist");
        let mut published = record.0.published();
        published.try_for_each(|info| self.demand_frozen(info.id.root))
    }

    fn check_frozen(&mut self, id: InodeId, record: &FrozenRecord) -> Result<i64, Fault> {
        let source = record.image.attributes;
        match &record.body {
            FrozenBody::Directory { snapshot, .. } => {
                let copy = self.read.own_copy(*snapshot, source.inode)?;
                self.demand(
                    copy.is_some_and(|it| it.frozen == id),
                    id,
                    "its snapshot does not list it",
                );
                Ok(0)
            }
            FrozenBody::File {
                parts, references, ..
            } => {
                let has_start = parts.first().is_some_and(|first| first.start == 0);
                self.demand(has_start, id, "it lacks the beginning of its content");
                for (content, range) in part_ranges(parts, source.size) {
                    self.check_part(id, content, range.end.saturating_sub(range.start))?;
                }
                Ok((*references).into())
            }
        }
    }

    /// The frozen file `id` has the first `bytes` of the inode `content`.
    fn check_part(&mut self, id: InodeId, content: InodeId, bytes: u64) -> Result<(), Fault> {
        let is_whole = matches!(self.read.inode(content)?, Some(InodeRecord::File(file))
            if file.size() >= bytes && (file.lifecycle.is_published() || file.draft().is_some()));
        if !is_whole {
            let detail = format!("its content {content} is gone or about to be erased");
            let finding = Finding::new(FindingCode::SnapshotDamaged, detail);
            self.add_finding(finding.with_inode(id));
        }
        let holds = self.read.holds(content)?;
        let is_listed = (holds.iter()).any(|hold| (hold.frozen, hold.bytes) == (id, bytes));
        self.demand(is_listed, id, "its content does not list it");
        Ok(())
    }

    /// Compares an entry with its row in the other order.
    fn check_entry(
        &mut self,
        section: SnapshotSection,
        row: &[u8],
        record: EntryRecord,
    ) -> Result<i64, Fault> {
        let (series, position, first) = key::parse_entry(row)?;
        let is_hashed = section == SnapshotSection::Entries;
        let name = match is_hashed {
            true => key::parse_hashed(position)?.1,
            false => key::parse_sort_key(position)?,
        };
        let [hashed, sorted] = entry_keys(series, &name, FoundEntry { first, record });
        let (own, other) = match is_hashed {
            true => (hashed, sorted),
            false => (sorted, hashed),
        };
        let other: Option<EntryRecord> = self.read.get(SNAPSHOTS, &other)?;
        let is_equal = other.is_some_and(|it| (it.end, it.inode) == (record.end, record.inode));
        if is_hashed {
            self.check_edges(series, &name, FoundEntry { first, record })?;
        }
        if own != row || !is_equal {
            let finding = Finding::new(FindingCode::SnapshotDamaged, "its two listings differ");
            self.add_finding(finding.with_name(series.source, name));
        }
        if record.source.is_some() {
            self.demand_frozen(record.inode)?;
        }
        Ok(-i64::from(record.source.is_some()))
    }

    /// Finds an entry that the release of its last copy would overlook.
    fn check_edges(
        &mut self,
        series: CopySeries,
        name: &Name,
        entry: FoundEntry,
    ) -> Result<(), Fault> {
        let Some(since) = self.read.edges_since(series)? else {
            return Ok(());
        };
        for edge @ (_, number) in entry.edges().filter(|(_, number)| *number > since) {
            let oldest = self.read.copies_from(series, since, 1)?.pop();
            let is_needed = oldest.is_some_and(|it| it.range.first.number() < number);
            let row = key::edge(series, edge, name, entry.first);
            let is_listed = !is_needed || self.read.store.get(SNAPSHOTS, &row)?.is_some();
            self.demand(
                is_listed,
                series.source,
                "an entry of its snapshots lacks an edge",
            );
        }
        Ok(())
    }

    fn demand_frozen(&mut self, id: InodeId) -> Result<(), Fault> {
        if self.read.find_frozen(id)?.is_none() {
            let finding =
                Finding::new(FindingCode::SnapshotDamaged, "this frozen inode is missing");
            self.add_finding(finding.with_inode(id));
        }
        Ok(())
    }

    fn demand(&mut self, is_true: bool, id: InodeId, otherwise: &str) {
        if !is_true {
            self.add_finding(Finding::new(FindingCode::SnapshotIndex, otherwise).with_inode(id));
        }
    }
}
