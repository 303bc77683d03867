//! Reading a directory piece by piece, in constant memory.
//!
//! The offset of an entry is the hash of its name, so that it stays valid while entries come and
//! go; 1 and 2 stand for `.` and `..`. Names with equal hashes are told apart by what the handle
//! remembers.
//!
//! Files that only this mount knows are merged in at their places.

use std::collections::VecDeque;

use eggs_proto::shard::{Dentry, DirectoryCursor, ListEntry};
use eggs_proto::{Attributes, InodeId, Name, NameHash, Time};

use crate::cluster::Cluster;
use crate::errno::FsResult;
use crate::file_system::FileSystem;

/// Entries fetched at once.
const FETCH: u32 = 1000;
/// Offset after `.`.
const AFTER_DOT: u64 = 1;
/// Offset after `..`.
const AFTER_DOTS: u64 = 2;

/// An open directory.
pub struct OpenDirectory {
    /// Which.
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
    /// Where to fetch on.
    after: Option<DirectoryCursor>,
    finished: bool,
}

/// An entry for the kernel.
pub enum DirectoryItem<'a> {
    /// `.`
    Dot(InodeId),
    /// `..`
    Dots(InodeId),
    /// Any other.
    Entry(&'a ListEntry),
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

    /// Hands out entries after `offset`, each with its own offset, until `take` refuses one.
    pub(crate) async fn read(
        &self,
        fs: &FileSystem,
        offset: u64,
        mut take: impl FnMut(u64, DirectoryItem<'_>) -> ItemTaken + Send,
    ) -> FsResult<()> {
        let mut cursor = self.cursor.lock().await;
        let mut offset = offset;
        if offset == 0 {
            if take(AFTER_DOT, DirectoryItem::Dot(self.dir)) == ItemTaken::No {
                return Ok(());
            }
            offset = AFTER_DOT;
        }
        if offset == AFTER_DOT {
            if take(AFTER_DOTS, DirectoryItem::Dots(self.parent)) == ItemTaken::No {
                return Ok(());
            }
            offset = AFTER_DOTS;
            cursor.seek(offset); // also after rewinddir: what is buffered is old
        }
        if cursor.position != offset {
            cursor.seek(offset);
        }
        loop {
            while let Some(entry) = cursor.buffered.front() {
                let next = offset_of(entry);
                if take(next, DirectoryItem::Entry(entry)) == ItemTaken::No {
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
            let new_files = fs.files.in_directory(self.dir);
            fs.loans.drain(self.dir).await;
            cursor.fetch(&fs.cluster, self.dir).await?;
            cursor.merge(new_files, from.as_ref());
        }
    }
}

/// Whether an entry fitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemTaken {
    /// It did.
    Yes,
    /// It did not.
    No,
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

    async fn fetch(&mut self, cluster: &Cluster, dir: InodeId) -> FsResult<()> {
        let listing = cluster.list(dir, self.after.clone(), FETCH).await?;
        if let Some(last) = listing.entries.last() {
            self.after = Some(DirectoryCursor {
                hash: last.hash,
                name: Some(last.name.clone()),
            });
        }
        self.finished = !listing.more;
        self.buffered = listing.entries.into();
        Ok(())
    }

    /// Adds the files that only this mount knows to what was fetched from a place on.
    fn merge(
        &mut self,
        mut written: Vec<((NameHash, Name), Attributes)>,
        from: Option<&DirectoryCursor>,
    ) {
        written.retain(|(key, _)| {
            let begun = from.is_none_or(|from| is_after(key, from));
            let reached = self.finished || !self.after.as_ref().is_some_and(|to| is_after(key, to));
            begun && reached
        });
        for ((hash, name), file) in written {
            let entry = ListEntry {
                hash,
                dentry: Dentry {
                    inode: file.inode,
                    created: Time(0),
                    attributes: Some(file),
                },
                name,
            };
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
fn is_after((hash, name): &(NameHash, Name), cursor: &DirectoryCursor) -> bool {
    match &cursor.name {
        None => *hash >= cursor.hash,
        Some(last) => (*hash, name) > (cursor.hash, last),
    }
}

/// Two hashes of 2^63 would collide with the reserved offsets.
fn offset_of(entry: &ListEntry) -> u64 {
    entry.hash.0.max(AFTER_DOTS + 1)
}
