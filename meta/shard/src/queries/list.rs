//! Lists one page of a directory.
//!
//! A locked dentry may be half of a rename. The page ends before it. A page that would begin with
//! it is refused as `Locked`. So no reader sees half of a rename.

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{Dentry, DirectoryCursor, ListDirectory, ListEntry, ListingPage};
use eggs_proto::{InodeId, NameHash};

use super::page::ReplyPage;
use crate::keys;
use crate::records::DentryRecord;
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, StateReader, visit_range};
use eggs_machine::from_bytes;

/// Approximate size of an entry without its name, in bytes.
const ENTRY_BYTES: usize = 100;

impl Query for ListDirectory {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let (dir, after, limit) = (self.dir, self.after.as_ref(), self.limit);
        if dir.is_read_only() {
            return frozen::list_directory(read, self);
        }
        let ReplyPage {
            mut entries, more, ..
        } = read_page(read, dir, after, limit)?;
        describe_all(read, &mut entries)?;
        Ok(ListingPage { entries, more })
    }
}

/// Reads a page whose entries have only the attributes that their dentries cache.
pub(crate) fn read_page(
    read: StateReader<'_>,
    dir: InodeId,
    after: Option<&DirectoryCursor>,
    limit: u32,
) -> OpResult<ReplyPage<ListEntry>> {
    read_page_until(read, dir, after, NameHash(u64::MAX), limit)
}

/// Like [`read_page`], as if the directory had no hash beyond `last`.
pub(crate) fn read_page_until(
    read: StateReader<'_>,
    dir: InodeId,
    after: Option<&DirectoryCursor>,
    last: NameHash,
    limit: u32,
) -> OpResult<ReplyPage<ListEntry>> {
    read.directory(dir)?;
    let from = match after {
        None => keys::inode(dir).to_vec(),
        Some(DirectoryCursor { hash, name: None }) => keys::dentry_position(dir, *hash),
        Some(DirectoryCursor {
            hash,
            name: Some(name),
        }) => keys::after(&keys::dentry(dir, *hash, name)),
    };
    let range = KeyRange::with_prefix(keys::DENTRIES, &keys::inode(dir), from);
    let mut page = ReplyPage::new(limit);
    let mut skip = planted(Bug::CursorThatSkips) && after.is_some();
    visit_range(read.store, &range, |key, value| {
        if std::mem::take(&mut skip) {
            return Ok(std::ops::ControlFlow::Continue(()));
        }
        let (_, hash, name) = keys::parse_dentry(key)?;
        if hash > last {
            return Ok(std::ops::ControlFlow::Break(()));
        }
        let record: DentryRecord = from_bytes(value)?;
        let inode = match record.visible_inode() {
            Ok(Some(inode)) => inode,
            Ok(None) => return Ok(std::ops::ControlFlow::Continue(())), // reserved names are free for readers
            Err(_) if !page.entries.is_empty() => return Ok(page.mark_full()),
            Err(refusal) => return Err(OpError::Refused(refusal)),
        };
        let bytes = ENTRY_BYTES + name.as_bytes().len();
        let dentry = Dentry {
            inode,
            created: record.created,
            attributes: record.cached.map(|cached| cached.to_attributes(inode)),
        };
        Ok(page.add_entry(ListEntry { hash, name, dentry }, bytes))
    })?;
    Ok(page)
}

/// Adds the attributes that the dentries do not cache, for inodes of this shard. The lookups are
/// sorted by number, because inodes created together are neighbours in their table.
fn describe_all(read: StateReader<'_>, entries: &mut [ListEntry]) -> OpResult<()> {
    let here = |entry: &&mut ListEntry| {
        entry.dentry.attributes.is_none() && entry.dentry.inode.shard() == read.shard
    };
    let mut here: Vec<&mut ListEntry> = entries.iter_mut().filter(here).collect();
    here.sort_unstable_by_key(|entry| entry.dentry.inode);
    if here.is_empty() {
        return Ok(());
    }
    let inodes: Vec<InodeId> = here.iter().map(|entry| entry.dentry.inode).collect();
    for (entry, found) in here.into_iter().zip(read.inodes(&inodes)?) {
        let inode = entry.dentry.inode;
        if !read.is_delegated(inode)? {
            entry.dentry.attributes = found.map(|record| record.attributes(inode));
        }
    }
    Ok(())
}
