//! Recursive tree walk.

use std::collections::VecDeque;

use eggs_proto::shard::{DirectoryCursor, ListEntry};
use eggs_proto::{DEPTH_MAX, InodeId};

use crate::client::Client;
use crate::error::ClientError;

/// Entries per request. This is also the memory per directory on the current path.
const PAGE: u32 = 256;

/// An entry below the start directory of a walk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TreeEntry {
    /// Path relative to the start directory, names joined by `/`.
    pub path: Vec<u8>,
    /// Name and dentry. Attributes are present only if they cost no extra request.
    pub entry: ListEntry,
}

/// A recursive walk over a directory tree. Each directory comes before its content.
///
/// The walk holds 256 entries in memory for each directory on the current path. It does not follow
/// symlinks. It may miss or include entries that are created or removed meanwhile, and may return
/// entries twice that are moved.
///
/// ```no_run
/// # async fn walk(client: eggs_client::Client) -> Result<(), eggs_client::ClientError> {
/// let mut walk = client.walk_tree(eggs_client::InodeId::ROOT);
/// while let Some(entry) = walk.next().await? {
///     println!("{}", String::from_utf8_lossy(&entry.path));
/// }
/// # Ok(())
/// # }
/// ```
pub struct TreeWalk {
    client: Client,
    /// The directories on the current path.
    levels: Vec<WalkLevel>,
}

struct WalkLevel {
    dir: InodeId,
    path: Vec<u8>,
    page: VecDeque<ListEntry>,
    /// Position of the next page; `None` after the last one.
    next: Option<Option<DirectoryCursor>>,
}

impl WalkLevel {
    const fn new(dir: InodeId, path: Vec<u8>) -> Self {
        Self {
            dir,
            path,
            page: VecDeque::new(),
            next: Some(None),
        }
    }

    fn path_of(&self, entry: &ListEntry) -> Vec<u8> {
        let name = entry.name.as_bytes();
        if self.path.is_empty() {
            name.to_vec()
        } else {
            [&self.path[..], b"/", name].concat()
        }
    }
}

impl Client {
    /// Starts a recursive walk. Sends no request before the first [`TreeWalk::next`].
    pub fn walk_tree(&self, dir: InodeId) -> TreeWalk {
        TreeWalk {
            client: self.clone(),
            levels: vec![WalkLevel::new(dir, Vec::new())],
        }
    }
}

impl TreeWalk {
    /// Returns the next entry, or `None` at the end.
    ///
    /// # Errors
    /// Those of [`Client::list`]. After an error or a dropped future, the next call continues at
    /// the same entry.
    pub async fn next(&mut self) -> Result<Option<TreeEntry>, ClientError> {
        while let Some(level) = self.levels.last_mut() {
            if let Some(entry) = level.page.pop_front() {
                let path = level.path_of(&entry);
                let dir = entry.dentry.inode;
                if dir.is_directory() && self.levels.len() < DEPTH_MAX {
                    self.levels.push(WalkLevel::new(dir, path.clone()));
                }
                return Ok(Some(TreeEntry { path, entry }));
            }
            let Some(after) = level.next.clone() else {
                self.levels.pop();
                continue;
            };
            let is_top = level.path.is_empty();
            match self.client.list(level.dir, after, PAGE).await {
                Ok(page) => {
                    level.next = page.cursor().filter(|_| page.more).map(Some);
                    level.page = page.entries.into();
                }
                // The directory was removed after its name was read.
                Err(error) if error.is_not_found() && !is_top => level.next = None,
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Skips the content of the directory that [`TreeWalk::next`] returned last.
    pub fn skip_directory(&mut self) {
        if self.levels.len() > 1
            && let Some(level) = self.levels.last()
            && level.page.is_empty()
            && level.next == Some(None)
        {
            self.levels.pop();
        }
    }
}
