//! Recursive tree walk.

use std::collections::VecDeque;

use eggs_proto::shard::{DirectoryCursor, ListEntry};
use eggs_proto::{DEPTH_MAX, InodeId};
use futures::future::join_all;
use serde::{Deserialize, Serialize};

use crate::client::Client;
use crate::error::ClientError;

/// Entries per request.
const PAGE: u32 = 256;
/// Directories that a walk lists at the same time.
const PAGES_IN_FLIGHT: usize = 32;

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
/// The walk lists 32 directories at a time, and remembers at most 8,192 for each level of depth.
/// It does not follow symlinks.
/// It may miss or include entries that are created or removed meanwhile, and may return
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
    position: WalkPosition,
    listed: VecDeque<TreeEntry>,
    /// The directory that the walk has returned last.
    entered: Option<InodeId>,
}

/// The pages that a walk has yet to list, the next one last. Another process can continue from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WalkPosition(pub(crate) Vec<PendingPage>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PendingPage {
    pub(crate) dir: InodeId,
    /// Empty, or with a `/` after each name.
    path: Vec<u8>,
    after: Option<DirectoryCursor>,
}

impl WalkPosition {
    pub(crate) fn at_start(dir: InodeId) -> Self {
        let (path, after) = (Vec::new(), None);
        Self(vec![PendingPage { dir, path, after }])
    }

    /// Lists up to `count` pages at once. An error or a dropped future changes no position.
    pub(crate) async fn list_pages(
        &mut self,
        client: &Client,
        count: usize,
    ) -> Result<Vec<TreeEntry>, ClientError> {
        let first = self.0.len().saturating_sub(count);
        let requests = Vec::from_iter(
            self.0[first..]
                .iter()
                .map(|it| client.list(it.dir, it.after.clone(), PAGE)),
        );
        let (mut next, mut entries) = (Vec::new(), Vec::new());
        for (page, at) in join_all(requests).await.into_iter().zip(&self.0[first..]) {
            let page = match page {
                // The directory was removed after its name was read.
                Err(error) if error.is_not_found() && !at.path.is_empty() => continue,
                page => page?,
            };
            if let after @ Some(_) = page.cursor().filter(|_| page.more) {
                next.push(PendingPage {
                    after,
                    ..at.clone()
                });
            }
            let may_descend = at.path.split(|it| *it == b'/').count() < DEPTH_MAX;
            for entry in page.entries {
                let (dir, path) = (
                    entry.dentry.inode,
                    [&at.path, entry.name.as_bytes()].concat(),
                );
                if dir.is_directory() && may_descend {
                    let (path, after) = ([&path[..], b"/"].concat(), None);
                    next.push(PendingPage { dir, path, after });
                }
                entries.push(TreeEntry { path, entry });
            }
        }
        self.0.splice(first.., next);
        Ok(entries)
    }
}

impl Client {
    /// Starts a recursive walk. Sends no request before the first [`TreeWalk::next`].
    pub fn walk_tree(&self, dir: InodeId) -> TreeWalk {
        TreeWalk {
            client: self.clone(),
            position: WalkPosition::at_start(dir),
            listed: VecDeque::new(),
            entered: None,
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
        while self.listed.is_empty() && !self.position.0.is_empty() {
            self.listed = self
                .position
                .list_pages(&self.client, PAGES_IN_FLIGHT)
                .await?
                .into();
        }
        let next = self.listed.pop_front();
        self.entered = next.as_ref().map(|it| it.entry.dentry.inode);
        Ok(next)
    }

    /// Skips the content of the directory that [`TreeWalk::next`] returned last.
    pub fn skip_directory(&mut self) {
        self.position.0.retain(|it| Some(it.dir) != self.entered);
    }
}
