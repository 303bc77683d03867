//! Reading a directory piece by piece, in constant memory.
//!
//! The offset of an entry is the hash of its name, so that it stays valid while entries come and
//! go; 1 and 2 refer to `.` and `..`. Names with equal hashes are told apart by what the handle
//! remembers.
//!
//! Files that only this mount knows are merged in at their places.

use std::collections::VecDeque;

use eggs_proto::shard::{DirectoryCursor, ListEntry};
use eggs_proto::{InodeId, NameHash};

use crate::cluster::Cluster;
use crate::errno::FsResult;

/// Entries fetched at once.
const FETCH: u32 = 1000;
/// Offset after `.`.
const AFTER_DOT: u64 = 1;
/// Offset after `..`.
const AFTER_DOTS: u64 = 2;

/// An open directory.
pub struct OpenDirectory {
    /// Its inode.
    pub dir: InodeId,
    /// What `..` shows.
    pub parent: InodeId,
    cursor: tokio::sync::Mutex<Cursor>,
}

#[derive(Default)]
struct Cursor {
    /// Offset of the entry before the first buffered one.
    position: u64,
    buffered: VecDeque<ListEntry>,
    /// The position of the next page.
    after: Option<DirectoryCursor>,
    finished: bool,
}

/// An entry for the kernel.
pub struct DirectoryItem<'a> {
    pub name: &'a [u8],
    pub inode: InodeId,
    /// 0 if it is not known, as of files that were moved here from another directory.
    pub mode: u32,
    /// The offset at which the listing continues after this entry.
    pub offset: u64,
}

impl OpenDirectory {
    /// Opens a directory.
    pub fn new(dir: InodeId, parent: InodeId) -> Self {
        Self {
            dir,
            parent,
            cursor: tokio::sync::Mutex::default(),
        }
    }

    /// Passes the entries after `offset` to `fits`, until it returns false. `new_files` returns the
    /// files that only this mount knows, right before each request to the cluster.
    pub(crate) async fn read_entries<F: Future<Output = Vec<ListEntry>>>(
        &self,
        cluster: &Cluster,
        new_files: impl Fn() -> F,
        offset: u64,
        mut fits: impl FnMut(DirectoryItem<'_>) -> bool,
    ) -> FsResult<()> {
        let mut cursor = self.cursor.lock().await;
        for (name, inode, next) in [(".", self.dir, AFTER_DOT), ("..", self.parent, AFTER_DOTS)] {
            let item = DirectoryItem {
                name: name.as_bytes(),
                inode,
                mode: 0,
                offset: next,
            };
            if offset < next && !fits(item) {
                return Ok(());
            }
        }
        // After rewinddir, the buffered entries are outdated.
        if offset < AFTER_DOTS || cursor.position != offset {
            cursor.seek(offset.max(AFTER_DOTS));
        }
        loop {
            while let Some(entry) = cursor.buffered.front() {
                let next = offset_of(entry);
                let item = DirectoryItem {
                    name: entry.name.as_bytes(),
                    inode: entry.dentry.inode,
                    mode: entry.dentry.attributes.map_or(0, |known| known.mode),
                    offset: next,
                };
                if !fits(item) {
                    return Ok(());
                }
                cursor.position = next;
                cursor.buffered.pop_front();
            }
            if cursor.finished {
                return Ok(());
            }
            let from = cursor.after.clone();
            // Taken first: a file that is queued or shown meanwhile is in one of the two.
            let new_files = new_files().await;
            cursor.fetch_page(cluster, self.dir).await?;
            cursor.merge_local(new_files, from.as_ref());
        }
    }
}

impl Cursor {
    fn seek(&mut self, offset: u64) {
        let from_hash = |hash| DirectoryCursor {
            hash: NameHash(hash),
            name: None,
        };
        *self = Self {
            position: offset,
            after: (offset > AFTER_DOTS).then(|| from_hash(offset + 1)),
            ..Self::default()
        };
    }

    async fn fetch_page(&mut self, cluster: &Cluster, dir: InodeId) -> FsResult<()> {
        let listing = cluster.list(dir, self.after.clone(), FETCH).await?;
        self.after = listing.cursor().or(self.after.take());
        self.finished = !listing.more;
        self.buffered = listing.entries.into();
        Ok(())
    }

    /// Adds the files that only this mount knows to the page that begins after `from`.
    fn merge_local(&mut self, mut written: Vec<ListEntry>, from: Option<&DirectoryCursor>) {
        written.retain(|new| {
            let begun = from.is_none_or(|from| is_after(new, from));
            let reached = self.finished || !self.after.as_ref().is_some_and(|to| is_after(new, to));
            begun && reached
        });
        for entry in written {
            let place = (entry.hash, &entry.name);
            let at = self
                .buffered
                .partition_point(|other| (other.hash, &other.name) < place);
            match self.buffered.get_mut(at) {
                Some(other) if (other.hash, &other.name) == place => *other = entry,
                Some(_) | None => self.buffered.insert(at, entry),
            }
        }
    }
}

/// Whether a name comes after a cursor.
fn is_after(entry: &ListEntry, cursor: &DirectoryCursor) -> bool {
    match &cursor.name {
        None => entry.hash >= cursor.hash,
        Some(last) => (entry.hash, &entry.name) > (cursor.hash, last),
    }
}

/// Two hashes of 2^63 would collide with the reserved offsets.
fn offset_of(entry: &ListEntry) -> u64 {
    entry.hash.0.max(AFTER_DOTS + 1)
}
