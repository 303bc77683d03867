//! Lists frozen directories and directories `.snapshots`.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::shard::{
    DirectoryCursor, EntryDetails, FrozenEntry, FrozenPage, FrozenSelection, ListEntry, ListFrozen,
    SortedEntry, SortedListing,
};
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use eggs_proto::{
    Attributes, InodeId, InvalidArgument, Name, NameHash, Refusal, SORT_BOUND_BYTES_MAX, Time,
};

use super::catalog::{root_dentry, shown_catalog};
use super::frozen::{describe_entry, take_xattr};
use super::image_bytes;
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{self as key, SnapshotSection};
use crate::queries::list_sorted::first_bound;
use crate::queries::page::ReplyPage;
use crate::records::snapshot::{EntryRecord, FrozenRecord};
use crate::result::OpResult;
use crate::state::{FoundEntry, StateReader};

/// Approximate size of an entry without its name and extended attributes, in bytes.
const ENTRY_BYTES: usize = 100;
/// Most entries that a page of `ListFrozen` leaves out.
const SKIPPED_MAX: usize = if cfg!(test) { 2 } else { 16 * FROZEN_BATCH_MAX };
/// Most frozen inodes that are read at once. This limits the memory for those that do not fit into
/// the page. The inodes of a page lie side by side in another order, so smaller batches would each
/// read all their blocks.
const INODES_AT_ONCE: usize = FROZEN_BATCH_MAX;

/// The position at which a listing continues after a cursor.
pub(super) fn position_after(after: Option<&DirectoryCursor>) -> Vec<u8> {
    match after {
        None => Vec::new(),
        Some(DirectoryCursor { hash, name: None }) => key::hashed_position(*hash, None),
        Some(DirectoryCursor { hash, name }) => {
            key::after_position(&key::hashed_position(*hash, name.as_ref()))
        }
    }
}

/// The entries for `List`, as if the directory had no hash beyond `last`.
pub(crate) fn read_hashed(
    read: StateReader<'_>,
    id: InodeId,
    after: Option<&DirectoryCursor>,
    last: NameHash,
    limit: u32,
) -> OpResult<ReplyPage<ListEntry>> {
    let (mut page, from) = (ReplyPage::new(limit), position_after(after));
    let wanted = page.entries_left() + 1;
    let mut found = Vec::new();
    if let Some(tree) = id.catalog_owner() {
        for info in shown_catalog(read, tree)?.published() {
            let (hash, name) = (info.name.hash_in(id), info.name.clone());
            if key::hashed_position(hash, Some(&name)) >= from && hash <= last {
                found.push((hash, name, root_dentry(read, info)?));
            }
        }
        found.sort_by(|a, b| (a.0, &a.1).cmp(&(b.0, &b.1)));
    } else {
        let (dir, mut rows) = (read.frozen_directory(id)?, Vec::new());
        read.visit_entries(dir, SnapshotSection::Entries, &from, |position, entry| {
            let (hash, name) = key::parse_hashed(position)?;
            if hash > last {
                return Ok(ControlFlow::Break(()));
            }
            rows.push(((hash, name), entry.record));
            Ok(continue_if(rows.len() < wanted))
        })?;
        for ((hash, name), record) in rows {
            found.push((hash, name, describe_entry(read, record)?));
        }
    }
    let _full = found.into_iter().try_for_each(|(hash, name, dentry)| {
        let bytes = ENTRY_BYTES + name.as_bytes().len();
        page.add_entry(ListEntry { hash, name, dentry }, bytes)
    });
    Ok(page)
}

/// The entries for `ListSorted`.
pub(super) fn list_sorted(
    read: StateReader<'_>,
    listing: &SortedListing,
) -> OpResult<ReplyPage<SortedEntry>> {
    if listing.prefix.len().max(listing.from.len()) > SORT_BOUND_BYTES_MAX {
        return Err(InvalidArgument::List.into());
    }
    let (mut page, from) = (ReplyPage::new(listing.limit), first_bound(listing));
    let wanted = page.entries_left() + 1;
    let mut rows: Vec<(Name, EntryRecord)> = Vec::new();
    let mut snapshot_times = BTreeMap::new();
    if let Some(tree) = listing.dir.catalog_owner() {
        for info in shown_catalog(read, tree)?.published() {
            let (end, inode, source) = (None, info.id.root, None);
            let position = key::sort_key(&info.name, inode);
            if position >= from && position.starts_with(&listing.prefix) {
                rows.push((info.name.clone(), EntryRecord { end, inode, source }));
                snapshot_times.insert(inode, info.created);
            }
        }
        rows.sort_by_cached_key(|(name, entry)| key::sort_key(name, entry.inode));
    } else {
        let dir = read.frozen_directory(listing.dir)?;
        read.visit_entries(dir, SnapshotSection::Sorted, &from, |position, entry| {
            if !position.starts_with(&listing.prefix) {
                return Ok(ControlFlow::Break(()));
            }
            rows.push((key::parse_sort_key(position)?, entry.record));
            Ok(continue_if(rows.len() < wanted))
        })?;
    }
    add_details(read, rows, |name, inode, record| {
        let dentry = Some(eggs_proto::shard::Dentry {
            inode,
            created: snapshot_times.get(&inode).copied().unwrap_or(Time(0)),
            attributes: record.as_ref().map(|record| record.to_stat(inode)),
        });
        let xattr = record.and_then(|record| take_xattr(record.image, &listing.xattr));
        let bytes = ENTRY_BYTES + name.as_bytes().len() + xattr.as_ref().map_or(0, Vec::len);
        let entry = SortedEntry {
            name,
            dentry,
            xattr,
        };
        page.add_entry(entry, bytes)
    })?;
    Ok(page)
}

impl Query for ListFrozen {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let (id, from, selection) = (self.dir, &self.from[..], self.selection);
        if from.len() > SORT_BOUND_BYTES_MAX || from.contains(&0) {
            return Err(InvalidArgument::List.into());
        }
        let dir = read.frozen_directory(id)?;
        let other = match selection {
            FrozenSelection::UnlessIn(other) => Some(read.frozen_directory(other)?),
            FrozenSelection::All | FrozenSelection::Digests => None,
        };
        let other = other.filter(|other| other.series == dir.series);
        // A change gives each directory above it a new copy (ADR 113).
        if other.is_some_and(|other| other.number == dir.number) {
            let (entries, next) = (Vec::new(), None);
            return Ok(FrozenPage { entries, next });
        }
        let is_shared = |FoundEntry { first, record }: FoundEntry| {
            !record.inode.is_directory()
                && other.is_some_and(|other| record.is_in(first, other.number))
        };
        let (mut rows, mut skipped, mut next) = (Vec::new(), 0, None);
        read.visit_entries(dir, SnapshotSection::Sorted, from, |position, entry| {
            if rows.len() == FROZEN_BATCH_MAX || skipped == SKIPPED_MAX {
                next = Some(position.to_vec());
            } else if is_shared(entry) {
                skipped += 1;
            } else {
                rows.push((key::parse_sort_key(position)?, entry.record));
            }
            Ok(continue_if(next.is_none()))
        })?;
        let mut page = ReplyPage::new(u32::MAX);
        add_details(read, rows, |name, inode, record| {
            let (details, bytes) = match record {
                None => (EntryDetails::Elsewhere, size_of::<InodeId>()),
                Some(FrozenRecord {
                    digest: Some(digest),
                    ref image,
                    ..
                }) if selection == FrozenSelection::Digests
                    && image.xattrs.is_empty()
                    && image.attributes.links <= 1 =>
                {
                    let Attributes {
                        mode,
                        uid,
                        gid,
                        mtime,
                        ..
                    } = image.attributes;
                    let details = EntryDetails::Hashed {
                        uid,
                        gid,
                        mtime,
                        mode,
                        digest,
                    };
                    (details, ENTRY_BYTES)
                }
                Some(record) => {
                    let bytes = image_bytes(&record.image);
                    let details = Box::new(record.into_details(inode));
                    (EntryDetails::Whole(details), bytes)
                }
            };
            let bytes = bytes + name.as_bytes().len();
            let entry = FrozenEntry {
                name,
                inode,
                details,
            };
            page.add_entry(entry, bytes)
        })?;
        if let Some(last) = page.entries.last().filter(|_| page.more) {
            next = Some(key::after_position(&key::sort_key(&last.name, last.inode)));
        }
        let entries = page.entries;
        Ok(FrozenPage { entries, next })
    }
}

/// Passes each entry to `add` until it breaks, with the record of a file of this shard.
fn add_details(
    read: StateReader<'_>,
    rows: Vec<(Name, EntryRecord)>,
    mut add: impl FnMut(Name, InodeId, Option<FrozenRecord>) -> ControlFlow<()>,
) -> OpResult<()> {
    let is_here = |inode: InodeId| !inode.is_directory() && inode.shard() == read.shard;
    let mut rows = rows.into_iter();
    while rows.len() > 0 {
        let batch = rows.as_slice().iter().take(INODES_AT_ONCE);
        let files = batch
            .map(|(_, entry)| entry.inode)
            .filter(|id| is_here(*id));
        let keys: Vec<_> = files.map(|id| SnapshotSection::Frozen.key(&[id])).collect();
        let mut values = read.store.get_many(SNAPSHOTS, &keys)?.into_iter();
        for (name, EntryRecord { inode, .. }) in rows.by_ref().take(INODES_AT_ONCE) {
            let value = is_here(inode).then(|| values.next().flatten().ok_or(Refusal::NotFound));
            let record: Result<_, Fault> =
                value.transpose()?.as_deref().map(from_bytes).transpose();
            if add(name, inode, record?).is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
}

pub(super) const fn continue_if(wants_more: bool) -> ControlFlow<()> {
    match wants_more {
        true => ControlFlow::Continue(()),
        false => ControlFlow::Break(()),
    }
}
