//! Reading a directory piece by piece, in constant memory.
//!
//! The offset of an entry is the hash of its name, so that it stays valid while entries come and
//! go; 1 and 2 refer to `.` and `..`. Names with equal hashes are told apart by what the handle
//! remembers.
//!
//! Files that only this mount knows are merged in at their places.

use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::DirectoryCursor;
use eggs_proto::{InodeId, InodeKind, NameHash};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use crate::file_system::FileSystem;
use crate::kernel::attr::{SeenAttributes, to_node};
use crate::kernel::errno::{Errno, FsResult};
use crate::tables::listings::ListingCursor;

/// Entries fetched at once.
const FETCH: u32 = 1000;
const STATS_IN_FLIGHT: usize = 16;
/// Offset after `.`.
const AFTER_DOT: u64 = 1;
/// Offset after `..`.
const AFTER_DOTS: u64 = 2;

#[derive(Clone, Copy)]
pub(crate) struct ListedEntry<'a> {
    pub(crate) name: &'a [u8],
    pub(crate) inode: InodeId,
    pub(crate) mode: u32,
    /// The offset at which the listing continues after it.
    pub(crate) next: u64,
}

impl FileSystem {
    /// What a lookup of a listed name would return, if that needs no request and no open file.
    pub(crate) fn leased_entry(&self, place: &EntryName, inode: InodeId) -> Option<SeenAttributes> {
        let is_closed = self.files.nodes.nodes_of(inode).is_empty()
            && self.files.nodes.new_count(inode) == 0
            && self.files.nodes.new_file_at(place).is_none();
        let leased = self.mount.client.leased_entry(place.dir, &place.name);
        leased
            .filter(|it| is_closed && it.inode == inode)
            .map(SeenAttributes::closed)
    }

    /// Passes the entries after `offset` to `fits`, until it returns false.
    pub(crate) async fn read_directory(
        &self,
        handle: u64,
        dir: InodeId,
        offset: u64,
        mut fits: impl FnMut(ListedEntry<'_>) -> bool,
    ) -> FsResult<()> {
        let mut fits = |name: &[u8], inode, mode, next| {
            fits(ListedEntry {
                name,
                inode,
                mode,
                next,
            })
        };
        let mut has_entries = false;
        let cursor = Arc::clone(self.listings.lock().entry(handle).or_default());
        let mut cursor = cursor.lock().await;
        let parent = self.mount.last_dir(to_node(dir)).unwrap_or(dir);
        for (name, inode, next) in [(".", dir, AFTER_DOT), ("..", parent, AFTER_DOTS)] {
            if offset < next && !fits(name.as_bytes(), inode, 0, next) {
                return Ok(());
            }
        }
        // After rewinddir, the buffered entries are outdated.
        if offset < AFTER_DOTS || cursor.position != offset {
            let hash = NameHash(offset.saturating_add(1));
            *cursor = ListingCursor {
                position: offset.max(AFTER_DOTS),
                after: (offset > AFTER_DOTS).then_some(DirectoryCursor { hash, name: None }),
                ..ListingCursor::default()
            };
        }
        loop {
            while let Some(((hash, name), &(inode, mode))) = cursor.buffered.first_key_value() {
                let next = hash.0.max(AFTER_DOTS + 1); // smaller offsets are reserved
                if !fits(name.as_bytes(), inode, mode, next) {
                    return Ok(());
                }
                (cursor.position, has_entries) = (next, true);
                cursor.buffered.pop_first();
            }
            // The time-outs of the entries so far must not run while a request waits.
            if cursor.finished || has_entries {
                return Ok(());
            }
            self.fetch_page(dir, &mut cursor).await?;
        }
    }

    async fn fetch_page(&self, dir: InodeId, cursor: &mut ListingCursor) -> FsResult<()> {
        // Taken first: a file that is queued or published meanwhile is in one of the two.
        let new_files = self
            .files
            .nodes
            .map_new_files(dir, |name, node| Some((name.clone(), node.attributes()?)));

        let from = cursor.after.clone();
        let leased = self.mount.client.list_leased(dir, from.as_ref(), FETCH);
        let page = match leased.await {
            Some(page) => {
                if from.is_none() {
                    self.walks.lease_subdirectories(dir, &page.entries).await;
                }
                page
            }
            None => self.mount.client.list(dir, from.clone(), FETCH).await?,
        };
        let after = page.cursor().or(from.clone());
        let stored = stream::iter(page.entries).map(|it| async move {
            let mode = match it.dentry.attributes {
                // Only the mode tells a special file from a symlink. The entry may be gone by now.
                None if it.dentry.inode.kind() == InodeKind::Symlink => {
                    match Box::pin(self.stat_inode(it.dentry.inode)).await {
                        Err(Errno::NOENT | Errno::STALE) => return Ok(None),
                        found => Some(found?),
                    }
                }
                known => known,
            }
            .map_or(0, |known| known.mode);
            FsResult::Ok(Some(((it.hash, it.name), (it.dentry.inode, mode))))
        });
        let stored: Vec<_> = stored
            .buffer_unordered(STATS_IN_FLIGHT)
            .try_collect()
            .await?;
        let stored = stored.into_iter().flatten().collect();
        (cursor.buffered, cursor.after, cursor.finished) = (stored, after, !page.more);
        for (name, file) in new_files {
            let hash = name.hash_in(dir);
            let is_after = |at: &DirectoryCursor| (hash, Some(&name)) > (at.hash, at.name.as_ref());
            let is_beyond = page.more && cursor.after.as_ref().is_some_and(is_after);
            if from.as_ref().is_none_or(is_after) && !is_beyond {
                cursor.buffered.insert((hash, name), (file.inode, 0));
            }
        }
        Ok(())
    }
}
