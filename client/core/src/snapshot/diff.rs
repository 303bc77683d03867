//! Compares two frozen trees, directory by directory.
//!
//! The shards leave out the files and the whole subtrees that two snapshots of one tree share. So
//! the comparison lists only the directories at and above a change.

use std::collections::BTreeMap;

use eggs_proto::shard::FrozenInode;
use eggs_proto::{Attributes, InodeId, Name};
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};

use crate::client::Client;
use crate::error::ClientError;
use crate::fold_tree;

/// How a directory of the new tree differs from the one at the same path in the old tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryDiff {
    /// The names that lead to it from the top.
    pub path: Vec<Name>,
    /// The old directory, if there was one.
    pub old: Option<FrozenInode>,
    /// The new directory.
    pub new: FrozenInode,
    /// The names that differ, in their order. A name that is a directory in both trees is none of
    /// them.
    pub entries: Vec<EntryDiff>,
}

/// A name that was added or removed, or whose kind, content, mode, owner, mtime or extended
/// attributes differ. If a file lacks a digest, any change of its inode counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryDiff {
    /// The name.
    pub name: Name,
    /// What it referred to.
    pub old: Option<FrozenInode>,
    /// What it refers to.
    pub new: Option<FrozenInode>,
}

/// A directory without its entries so far, and the new directories above it.
struct OpenDiff {
    diff: DirectoryDiff,
    ancestors: Vec<InodeId>,
}

impl Client {
    /// Compares two frozen directories and all below them. Without an old one, all is new.
    ///
    /// The stream has an item for each directory of the new tree that may differ, parents before
    /// their children. It does not descend into removed directories.
    ///
    /// # Errors
    /// As [`Client::list_frozen`]. An error ends the stream.
    pub fn diff_snapshots(
        &self,
        old: Option<InodeId>,
        new: InodeId,
    ) -> impl Stream<Item = Result<DirectoryDiff, ClientError>> + Send + '_ {
        let (sender, mut receiver) = tokio::sync::mpsc::channel(1);
        let comparison = async move {
            let old = match old {
                Some(old) => Some(self.describe_one(old).await?),
                None => None,
            };
            let new = self.describe_one(new).await?;
            let top = OpenDiff::new(Vec::new(), old, new, Vec::new());
            let enter = |open| async {
                let (diff, children) = self.compare_directories(open).await?;
                let _is_dropped_with_the_stream = sender.send(Ok(diff)).await;
                Ok(((), children))
            };
            fold_tree(top, enter, |(), _| async { Ok(()) }).await
        };
        let failure = stream::once(comparison).try_filter_map(|()| async { Ok(None) });
        stream::select(stream::poll_fn(move |cx| receiver.poll_recv(cx)), failure).boxed()
    }

    /// Finds the entries that differ. Also returns the subdirectories of the new directory.
    async fn compare_directories(
        &self,
        OpenDiff {
            mut diff,
            mut ancestors,
        }: OpenDiff,
    ) -> Result<(DirectoryDiff, Vec<OpenDiff>), ClientError> {
        let dir = diff.new.attributes.inode;
        if ancestors.contains(&dir) {
            return Err(ClientError::SnapshotDamaged { dir });
        }
        ancestors.push(dir);
        let mut children = Vec::new();
        let before = diff.old.as_ref().map(|it| it.attributes);
        for (name, [old, new]) in self.pair_frozen(before, diff.new.attributes).await? {
            let (was_dir, is_dir) = (as_directory(&old), as_directory(&new));
            let stays = was_dir.is_some() && is_dir.is_some();
            if let Some(new) = is_dir {
                let path = [&diff.path[..], std::slice::from_ref(&name)].concat();
                let (old, new) = (was_dir.cloned(), new.clone());
                children.push(OpenDiff::new(path, old, new, ancestors.clone()));
            }
            if !stays && !old.as_ref().zip(new.as_ref()).is_some_and(is_same_file) {
                diff.entries.push(EntryDiff { name, old, new });
            }
        }
        Ok((diff, children))
    }

    /// The old and new inode of each name that the two directories do not share.
    ///
    /// # Errors
    /// As [`Client::list_frozen`]. A retry is safe.
    pub async fn pair_frozen(
        &self,
        old: Option<Attributes>,
        new: Attributes,
    ) -> Result<BTreeMap<Name, [Option<FrozenInode>; 2]>, ClientError> {
        let (before, after) = match old {
            None => (Vec::new(), self.list_frozen(&new).await?),
            // A directory shares all of its entries with itself, also those of subdirectories.
            Some(old) if old.inode == new.inode => {
                let entries = self.list_frozen(&new).await?;
                (entries.clone(), entries)
            }
            Some(old) => {
                let (before, after) = futures::try_join!(
                    self.list_unless(old.inode, Some(new.inode)),
                    self.list_unless(new.inode, Some(old.inode)),
                )?;
                let shared = |size: u64, listed: usize| size.wrapping_sub(listed as u64);
                if shared(old.size, before.len()) != shared(new.size, after.len()) {
                    return Err(ClientError::SnapshotDamaged { dir: new.inode });
                }
                (before, after)
            }
        };
        let mut pairs: BTreeMap<Name, [Option<FrozenInode>; 2]> = BTreeMap::new();
        for (side, entries) in [before, after].into_iter().enumerate() {
            for (name, inode) in entries {
                pairs.entry(name).or_default()[side] = Some(inode);
            }
        }
        Ok(pairs)
    }
}

impl OpenDiff {
    const fn new(
        path: Vec<Name>,
        old: Option<FrozenInode>,
        new: FrozenInode,
        ancestors: Vec<InodeId>,
    ) -> Self {
        let diff = DirectoryDiff {
            path,
            old,
            new,
            entries: Vec::new(),
        };
        Self { diff, ancestors }
    }
}

fn as_directory(inode: &Option<FrozenInode>) -> Option<&FrozenInode> {
    inode
        .as_ref()
        .filter(|it| it.attributes.inode.is_directory())
}

fn is_same_file((old, new): (&FrozenInode, &FrozenInode)) -> bool {
    let facts = |file: &FrozenInode| {
        let it = file.attributes;
        (it.inode.kind(), it.size, it.mode, it.uid, it.gid, it.mtime)
    };
    let is_same_content = match old.digest.zip(new.digest) {
        Some((old, new)) => old == new,
        None => (old.source, old.attributes.ctime) == (new.source, new.attributes.ctime),
    };
    is_same_content && facts(old) == facts(new) && old.xattrs == new.xattrs
}
