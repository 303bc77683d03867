//! Lists one page of a directory in the order of sort keys (ADR 77).
//!
//! The shard reads a batch of names from the index, and then looks up their dentries and extended
//! attributes together. The dentries decide: a stray row of a current name yields no entry. Locked
//! dentries end a page as in [`super::list`].

use std::cmp::Ordering;
use std::ops::ControlFlow;

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_machine::{Fault, from_bytes};
use eggs_proto::shard::{Dentry, NameScope, SortedEntry, SortedListing, SortedPage};
use eggs_proto::{
    ContentTime, InodeId, InvalidArgument, Name, Refusal, SORT_BOUND_BYTES_MAX, XattrName,
};

use super::page::ReplyPage;
use crate::keys::{self, NameRow, NameSection};
use crate::records::{DentryRecord, InodeRecord, XattrRecord};
use crate::result::OpResult;
use crate::state::{KeyRange, StateReader, visit_range};

/// Approximate size of an entry without its name and extended attribute, in bytes.
const ENTRY_BYTES: usize = 100;
/// Most names in a batch. This limits the memory for values that do not fit into the page.
const BATCH_NAMES_MAX: usize = if cfg!(test) { 3 } else { 256 };
/// Most further old versions of a name that a scan steps over. After that, a seek is cheaper.
const REPEATS_MAX: usize = 16;

/// A sort key in the index.
struct IndexedName {
    name: Name,
    row: NameRow,
}

impl IndexedName {
    fn sort_key(&self) -> impl Iterator<Item = u8> {
        let slash = (self.row == NameRow::Directory).then_some(b'/');
        self.name.as_bytes().iter().copied().chain(slash)
    }

    fn compare(&self, other: &Self) -> Ordering {
        self.sort_key().cmp(other.sort_key())
    }

    /// The smallest bound after this sort key that has no zero byte.
    fn next_bound(&self) -> Vec<u8> {
        self.sort_key().chain([1]).collect()
    }
}

impl Query for SortedListing {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        if self.dir.is_read_only() {
            return frozen::list_sorted(read, self);
        }
        if self.prefix.len().max(self.from.len()) > SORT_BOUND_BYTES_MAX {
            return Err(InvalidArgument::List.into());
        }
        let dir = self.dir;
        let own = InodeRecord::Directory(read.directory(dir)?).attributes(dir);
        let page = fill_page(read, self)?;
        Ok(SortedPage {
            own,
            own_xattr: read.xattr(dir, &self.xattr)?.map(|value| value.0),
            entries: page.entries,
            more: page.more,
        })
    }
}

fn fill_page(read: StateReader<'_>, listing: &SortedListing) -> OpResult<ReplyPage<SortedEntry>> {
    let mut page = ReplyPage::new(listing.limit);
    let mut from = first_bound(listing);
    loop {
        // One more name than fits shows whether the listing continues.
        let wanted = (page.entries_left() + 1).min(BATCH_NAMES_MAX);
        let names = next_names(read, listing, &from, wanted)?;
        let next = names.get(wanted - 1).map(IndexedName::next_bound);
        let (mut entries, locked) = look_up(read, listing.dir, names)?;
        describe_files(read, &listing.xattr, &mut entries)?;
        for entry in entries {
            let value_bytes = entry.xattr.as_ref().map_or(0, Vec::len);
            let bytes = ENTRY_BYTES + entry.name.as_bytes().len() + value_bytes;
            if page.add_entry(entry, bytes).is_break() {
                return Ok(page);
            }
        }
        match (locked, next) {
            (Some(refusal), _) if page.entries.is_empty() => return Err(refusal.into()),
            (Some(_), _) => {
                page.more = true;
                return Ok(page);
            }
            (None, Some(next)) => from = next,
            (None, None) => return Ok(page),
        }
    }
}

/// The lower bound of a listing, without zero bytes. Sort keys have none, but the rows of old
/// versions have one after the name.
pub(super) fn first_bound(listing: &SortedListing) -> Vec<u8> {
    let bound = listing.from.as_slice().max(listing.prefix.as_slice());
    match bound.iter().position(|byte| *byte == 0) {
        Some(zero) => bound.iter().take(zero).copied().chain([1]).collect(),
        None => bound.to_vec(),
    }
}

/// The first `wanted` sort keys from a bound on.
fn next_names(
    read: StateReader<'_>,
    listing: &SortedListing,
    from: &[u8],
    wanted: usize,
) -> Result<Vec<IndexedName>, Fault> {
    if !from.starts_with(&listing.prefix) {
        return Ok(Vec::new()); // the bound is past all keys with the prefix
    }
    let scan = |section| scan_section(read, listing, section, from, wanted);
    match listing.scope {
        NameScope::Current => scan(NameSection::Current),
        NameScope::WithOld => {
            // The sort is stable, so the row of an old version stays if a name has both rows.
            let mut names = scan(NameSection::Old)?;
            names.append(&mut scan(NameSection::Current)?);
            names.sort_by(IndexedName::compare);
            names.dedup_by(|later, earlier| later.compare(earlier).is_eq());
            names.truncate(wanted);
            Ok(names)
        }
    }
}

/// The first `wanted` sort keys of one section from a bound on, each once.
fn scan_section(
    read: StateReader<'_>,
    listing: &SortedListing,
    section: NameSection,
    from: &[u8],
    wanted: usize,
) -> Result<Vec<IndexedName>, Fault> {
    let position = |bound: &[u8]| keys::name_position(listing.dir, section, bound);
    let mut names: Vec<IndexedName> = Vec::with_capacity(wanted);
    let mut start = Some(position(from));
    while let Some(from) = start.take() {
        let range = KeyRange::with_prefix(keys::NAMES, &position(&listing.prefix), from);
        let mut repeats = 0;
        visit_range::<Fault>(read.store, &range, |key, _| {
            let Some((_, name, row)) = keys::parse_name_row(key) else {
                return Ok(ControlFlow::Continue(())); // fsck reports the row
            };
            let found = IndexedName { name, row };
            let repeated = |last: &IndexedName| last.name == found.name;
            if section == NameSection::Old && names.last().is_some_and(repeated) {
                repeats += 1;
                start = (repeats == REPEATS_MAX).then(|| position(&found.next_bound()));
            } else {
                repeats = 0;
                names.push(found);
            }
            Ok(if start.is_some() || names.len() == wanted {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
    }
    Ok(names)
}

/// The entries before the first locked name, and the refusal for that name.
fn look_up(
    read: StateReader<'_>,
    dir: InodeId,
    names: Vec<IndexedName>,
) -> Result<(Vec<SortedEntry>, Option<Refusal>), Fault> {
    let key_of = |found: &IndexedName| keys::dentry(dir, found.name.hash_in(dir), &found.name);
    let dentry_keys: Vec<_> = names.iter().map(key_of).collect();
    let values = read.store.get_many(keys::DENTRIES, &dentry_keys)?;
    let mut entries = Vec::with_capacity(names.len());
    for (IndexedName { name, row }, value) in names.into_iter().zip(values) {
        let record: Option<DentryRecord> = value.as_deref().map(from_bytes).transpose()?;
        let inode = match record.as_ref().map(DentryRecord::visible_inode).transpose() {
            Ok(inode) => inode.flatten(),
            Err(refusal) => return Ok((entries, Some(refusal))),
        };
        let inode = inode.filter(|inode| inode.is_directory() == (row == NameRow::Directory));
        let dentry = inode.zip(record).map(|(inode, record)| Dentry {
            inode,
            created: record.created,
            attributes: record.cached.map(|cached| cached.to_attributes(inode)),
        });
        if dentry.is_some() || matches!(row, NameRow::Old(_)) {
            entries.push(SortedEntry {
                name,
                dentry,
                xattr: None,
            });
        }
    }
    Ok((entries, None))
}

/// Adds the extended attribute, and the attributes that the dentry does not cache, for files and
/// symlinks of this shard.
fn describe_files(
    read: StateReader<'_>,
    xattr: &XattrName,
    entries: &mut [SortedEntry],
) -> Result<(), Fault> {
    let mut files = Vec::with_capacity(entries.len());
    for entry in entries {
        if let Some(dentry) = &mut entry.dentry
            && !dentry.inode.is_directory()
            && dentry.inode.shard() == read.shard
        {
            files.push((dentry, &mut entry.xattr));
        }
    }
    if files.is_empty() {
        return Ok(());
    }
    files.sort_unstable_by_key(|(dentry, _)| dentry.inode);
    let values = read_values(read, xattr, files.iter().map(|(dentry, _)| dentry.inode))?;
    let mut uncached = Vec::new();
    for ((dentry, slot), value) in files.into_iter().zip(values) {
        *slot = value;
        if dentry.attributes.is_none() {
            uncached.push(dentry);
        }
    }
    if uncached.is_empty() {
        return Ok(());
    }
    let inodes: Vec<InodeId> = uncached.iter().map(|dentry| dentry.inode).collect();
    for (dentry, found) in uncached.into_iter().zip(read.inodes(&inodes)?) {
        dentry.attributes = found.map(|record| record.attributes(dentry.inode));
    }
    Ok(())
}

/// The values that one extended attribute has in some files.
fn read_values(
    read: StateReader<'_>,
    xattr: &XattrName,
    files: impl Iterator<Item = InodeId>,
) -> Result<Vec<Option<Vec<u8>>>, Fault> {
    if ContentTime::is_named(xattr) {
        return files.map(|file| read.content_time(file)).collect();
    }
    let keys: Vec<_> = files.map(|file| keys::xattr(file, xattr)).collect();
    let rows = read.store.get_many(keys::XATTRS, &keys)?.into_iter();
    let parse = |row: Vec<u8>| from_bytes(&row).map(|XattrRecord(value)| value);
    rows.map(|row| row.map(parse).transpose()).collect()
}

#[cfg(test)]
mod tests;
