//! Applies changes to the working tree, many at a time.
//!
//! Each step first looks at what is there, so a repeat skips finished work. It judges files by size
//! and time, which can be wrong. The digest of the recorded snapshot then shows that.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_client::{
    Client, ClientError, EntryName, EntryPath, OptionalResult as _, RenameEntry, own_attributes,
};
use eggs_proto::shard::{Dentry, Replace, ShardQuery};
use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{
    AttributeChange, Attributes, InodeId, InodeKind, MODE_MASK, Name, NewTime, SPECIAL_MASK,
    XattrMode,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::OnceCell;

use super::content::ContentWriter;
use crate::changes::{ChangeStream, ChangeSum, DirectoryChange, EntryChange, compare_trees};
use crate::error::MirrorResult;
use crate::error::MirrorSide::Target;
use crate::node::{NodeFacts, ShownPath, TreeNode, join_path};
use crate::transfer::TransferState;

const DIRECTORIES_IN_FLIGHT: usize = 64;
/// For each directory. The memory of the transfers limits all of them together.
const ENTRIES_IN_FLIGHT: usize = 64;
/// The mirror computes a plan with more entries twice, so that it need not keep it in memory.
const KEPT_ENTRIES_MAX: usize = 200_000;
/// It is cheaper to send a smaller file than to move it.
const MOVED_BYTES_MIN: u64 = 1024;

type SharedCells<K, V> = Mutex<HashMap<K, Arc<OnceCell<V>>>>;

#[derive(Clone, Copy)]
struct LiveDirectory {
    inode: InodeId,
    /// This pass has made it, so it has no old entries.
    is_new: bool,
}

/// What is left to do in a directory after all files of the tree are in place.
struct UnfinishedDirectory {
    path: Vec<Name>,
    inode: InodeId,
    removed: Vec<Name>,
    facts: NodeFacts,
    /// Neither the old nor the new directory has extended attributes.
    is_plain: bool,
}

/// One pass over the working tree.
pub(super) struct WorkingTree<'a> {
    client: &'a Client,
    root: InodeId,
    transfer: &'a TransferState,
    writer: ContentWriter<'a>,
    directories: SharedCells<(InodeId, Name), LiveDirectory>,
    /// The first name of each file with several names.
    links: SharedCells<u64, (EntryName, InodeId)>,
    /// The paths of files that are about to be removed. Their content may have a new name.
    movable: Mutex<HashMap<MerkleDigest, Vec<Vec<Name>>>>,
}

impl<'a> WorkingTree<'a> {
    pub(super) fn new(
        client: &'a Client,
        root: InodeId,
        transfer: &'a TransferState,
        part_bytes: u64,
    ) -> Self {
        Self {
            client,
            root,
            transfer,
            writer: ContentWriter {
                client,
                transfer,
                part_bytes,
            },
            directories: Mutex::default(),
            links: Mutex::default(),
            movable: Mutex::default(),
        }
    }

    /// Like [`Self::apply_changes`], but first finds the removed files, to move those renamed.
    pub(super) async fn update_tree<'p>(
        &self,
        plan: &dyn Fn() -> ChangeStream<'p>,
    ) -> MirrorResult<ChangeSum> {
        let (mut kept, mut count, mut has_new_files) = (Vec::new(), 0, false);
        let (mut changes, mut removed_directories) = (plan(), Vec::new());
        while let Some(change) = changes.try_next().await? {
            for entry in &change.entries {
                match (&entry.old, &entry.new) {
                    (_, Some(new)) => has_new_files |= new.facts.size >= MOVED_BYTES_MIN,
                    (Some(old), None) if old.facts.is_directory() => {
                        removed_directories
                            .push((join_path(&change.path, &entry.name), old.clone()));
                    }
                    (old, None) => {
                        self.offer_file(old.as_ref(), || join_path(&change.path, &entry.name))
                    }
                }
            }
            count += change.entries.len() + 1;
            if count <= KEPT_ENTRIES_MAX {
                kept.push(Ok(change));
            }
        }
        for (top, dir) in removed_directories.iter().filter(|_| has_new_files) {
            let mut listings = compare_trees(None, dir);
            while let Some(listing) = listings.try_next().await? {
                let dir = [top.as_slice(), &listing.path].concat();
                for entry in &listing.entries {
                    self.offer_file(entry.new.as_ref(), || join_path(&dir, &entry.name));
                }
            }
        }
        if count <= KEPT_ENTRIES_MAX {
            return self.apply_changes(stream::iter(kept).boxed_local()).await;
        }
        drop(kept);
        self.apply_changes(plan()).await
    }

    fn offer_file(&self, node: Option<&TreeNode>, path: impl FnOnce() -> Vec<Name>) {
        if let Some(file) = node.filter(|node| node.facts.size >= MOVED_BYTES_MIN) {
            self.movable
                .lock()
                .entry(file.facts.digest)
                .or_default()
                .push(path());
        }
    }

    /// Returns the sum of the changes.
    pub(super) async fn apply_changes(&self, changes: ChangeStream<'_>) -> MirrorResult<ChangeSum> {
        let mut sum = ChangeSum::default();
        let changes = changes.inspect_ok(|change| sum.add_change(change));
        let filled = changes.map_ok(|change| self.fill_directory(change));
        let filled: Vec<_> = filled
            .try_buffer_unordered(DIRECTORIES_IN_FLIGHT)
            .try_collect()
            .await?;
        let finish = |dir: UnfinishedDirectory| async move {
            let finished = self.finish_directory(&dir).await;
            finished.map_err(Target.failed("update", ShownPath(&dir.path)))
        };
        let filled = stream::iter(filled).map(Ok);
        filled
            .try_for_each_concurrent(DIRECTORIES_IN_FLIGHT, finish)
            .await?;
        Ok(sum)
    }

    async fn fill_directory(&self, change: DirectoryChange) -> MirrorResult<UnfinishedDirectory> {
        let DirectoryChange {
            path,
            old,
            new,
            entries,
        } = change;
        let dir = self.ensure_directory(&path).await?;
        let place = |entry| self.place_entry(dir, &path, entry);
        stream::iter(&entries)
            .map(Ok)
            .try_for_each_concurrent(ENTRIES_IN_FLIGHT, place)
            .await?;
        let removed = entries.into_iter().filter(|entry| entry.new.is_none());
        Ok(UnfinishedDirectory {
            path,
            inode: dir.inode,
            removed: removed.map(|entry| entry.name).collect(),
            is_plain: new.facts.xattrs.is_empty()
                && old.is_none_or(|old| old.facts.xattrs.is_empty()),
            facts: new.facts,
        })
    }

    /// The time of a directory comes last, because each change of an entry sets it.
    async fn finish_directory(&self, dir: &UnfinishedDirectory) -> Result<(), ClientError> {
        let remove = |name| async move {
            let _permit = self.transfer.admit_file(0).await;
            let live = self.find_entry(dir.inode, name).await?;
            self.remove_entry(dir.inode, name, live).await
        };
        let removed = stream::iter(&dir.removed).map(Ok);
        removed
            .try_for_each_concurrent(ENTRIES_IN_FLIGHT, remove)
            .await?;
        if !dir.is_plain {
            let live = self
                .read_facts(&self.client.stat(dir.inode).await?, &dir.facts)
                .await?;
            self.update_xattrs(dir.inode, &live, &dir.facts).await?;
        }
        self.set_attributes(dir.inode, &dir.facts).await
    }

    /// Finds or makes each directory of a path, once for all callers.
    async fn ensure_directory(&self, path: &[Name]) -> MirrorResult<LiveDirectory> {
        let mut dir = LiveDirectory {
            inode: self.root,
            is_new: false,
        };
        for name in path {
            let key = (dir.inode, name.clone());
            let cell = self.directories.lock().entry(key).or_default().clone();
            let found = cell
                .get_or_try_init(|| self.make_directory(dir, name))
                .await;
            dir = *found.map_err(Target.failed("make", ShownPath(path)))?;
        }
        Ok(dir)
    }

    async fn make_directory(
        &self,
        parent: LiveDirectory,
        name: &Name,
    ) -> Result<LiveDirectory, ClientError> {
        let _permit = self.transfer.admit_file(0).await;
        let live = self.find_old_entry(parent, name).await?;
        if let Some(Attributes { inode, .. }) = live.filter(|live| live.inode.is_directory()) {
            return Ok(LiveDirectory {
                inode,
                is_new: false,
            });
        }
        self.remove_entry(parent.inode, name, live).await?;
        // It stays private until it gets its own mode.
        let inode = self
            .client
            .make_directory(parent.inode, name, own_attributes(0o700))
            .await?;
        Ok(LiveDirectory {
            inode,
            is_new: true,
        })
    }

    async fn place_entry(
        &self,
        dir: LiveDirectory,
        dir_path: &[Name],
        entry: &EntryChange,
    ) -> MirrorResult<()> {
        let Some(new) = &entry.new else {
            return Ok(());
        };
        let path = join_path(dir_path, &entry.name);
        if new.facts.is_directory() {
            return self.ensure_directory(&path).await.map(drop);
        }
        let target = EntryName {
            dir: dir.inode,
            name: entry.name.clone(),
        };
        let place = || Box::pin(self.place_file(dir, &path, entry, new));
        let Some(group) = new.link_group else {
            return place().await.map(drop);
        };
        let cell = self.links.lock().entry(group).or_default().clone();
        let first =
            cell.get_or_try_init(|| async { MirrorResult::Ok((target.clone(), place().await?)) });
        let (first, file) = first.await?;
        let link = async {
            let live = self.find_entry(dir.inode, &entry.name).await?;
            if live.is_some_and(|live| live.inode == *file) {
                return Ok(());
            }
            self.remove_entry(dir.inode, &entry.name, live).await?;
            self.client
                .hard_link(first.clone(), target.clone(), *file)
                .await
        };
        let _permit = self.transfer.admit_file(0).await;
        Box::pin(link)
            .await
            .map_err(Target.failed("link", ShownPath(&path)))
    }

    /// Keeps, moves or writes a file or symlink, and returns its inode.
    async fn place_file(
        &self,
        dir: LiveDirectory,
        path: &[Name],
        entry: &EntryChange,
        new: &TreeNode,
    ) -> MirrorResult<InodeId> {
        let (name, facts) = (&entry.name, &new.facts);
        let target = EntryName {
            dir: dir.inode,
            name: name.clone(),
        };
        let failed = || Target.failed("write", ShownPath(path));
        let permit = self.transfer.admit_file(0).await;
        let live = self.find_old_entry(dir, name).await.map_err(failed())?;
        if let Some(live) = live.filter(|live| has_content(live, entry.old.as_ref(), facts))
            && self.update_file(&live, facts).await.map_err(failed())?
        {
            return Ok(live.inode);
        }
        // Only a file replaces another entry in one step, and not a directory.
        let is_in_the_way =
            |live: &Attributes| live.inode.is_directory() || facts.kind() != InodeKind::File;
        let obstacle = live.filter(is_in_the_way);
        self.remove_entry(dir.inode, name, obstacle)
            .await
            .map_err(failed())?;
        drop(permit);
        let former = self
            .movable
            .lock()
            .get_mut(&facts.digest)
            .and_then(Vec::pop);
        if let Some((former_name, former_dir)) = former.as_deref().and_then(<[Name]>::split_last)
            && facts.kind() == InodeKind::File
        {
            let source = EntryName {
                dir: self.ensure_directory(former_dir).await?.inode,
                name: former_name.clone(),
            };
            let rename = RenameEntry {
                source,
                target: target.clone(),
            };
            if let Some(moved) = self.move_file(rename, facts).await.map_err(failed())? {
                return Ok(moved);
            }
        }
        let _permit = self.transfer.admit_file(facts.size).await;
        self.writer.write_node(&target, path, new).await
    }

    /// Returns `None` if the file is no longer there, or cannot move.
    async fn move_file(
        &self,
        rename: RenameEntry,
        facts: &NodeFacts,
    ) -> Result<Option<InodeId>, ClientError> {
        let _permit = self.transfer.admit_file(0).await;
        let live = self
            .find_entry(rename.source.dir, &rename.source.name)
            .await?;
        let Some(live) = live.filter(|live| has_shape(live, facts)) else {
            return Ok(None);
        };
        match self.client.rename(rename, Replace::Files).await {
            Ok(()) => Ok(self.update_file(&live, facts).await?.then_some(live.inode)),
            Err(ClientError::Refused(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Gives a file its attributes. Returns false if that would change its other names, too.
    async fn update_file(&self, live: &Attributes, facts: &NodeFacts) -> Result<bool, ClientError> {
        let found = self.read_facts(live, facts).await?;
        if found.has_attributes_of(facts) {
            return Ok(true);
        }
        if live.links > 1 {
            return Ok(false);
        }
        self.update_xattrs(live.inode, &found, facts).await?;
        self.set_attributes(live.inode, facts).await?;
        Ok(true)
    }

    async fn read_facts(
        &self,
        live: &Attributes,
        wanted: &NodeFacts,
    ) -> Result<NodeFacts, ClientError> {
        let xattrs = self.client.xattrs(live.inode).await?;
        Ok(NodeFacts::of_inode(live, xattrs, wanted.digest))
    }

    async fn update_xattrs(
        &self,
        inode: InodeId,
        found: &NodeFacts,
        wanted: &NodeFacts,
    ) -> Result<(), ClientError> {
        for old in found
            .xattrs
            .iter()
            .filter(|old| !wanted.xattrs.contains(old))
        {
            self.client.remove_xattr(inode, &old.name).await?;
        }
        for new in wanted
            .xattrs
            .iter()
            .filter(|new| !found.xattrs.contains(new))
        {
            self.client
                .set_xattr(inode, new.clone(), XattrMode::Set)
                .await?;
        }
        Ok(())
    }

    async fn set_attributes(&self, inode: InodeId, facts: &NodeFacts) -> Result<(), ClientError> {
        let change = AttributeChange {
            mode: Some(facts.mode & MODE_MASK),
            uid: Some(facts.uid),
            gid: Some(facts.gid),
            mtime: Some(NewTime::At(facts.mtime)),
            atime: None,
        };
        self.client.set_attributes(inode, change).await.map(drop)
    }

    async fn find_old_entry(
        &self,
        dir: LiveDirectory,
        name: &Name,
    ) -> Result<Option<Attributes>, ClientError> {
        if dir.is_new {
            return Ok(None);
        }
        self.find_entry(dir.inode, name).await
    }

    /// Asks for no lease, which the next change would have to recall.
    async fn find_entry(
        &self,
        dir: InodeId,
        name: &Name,
    ) -> Result<Option<Attributes>, ClientError> {
        let query = ShardQuery::Lookup {
            dir,
            name: name.clone(),
        };
        match self
            .client
            .shard_query::<Dentry>(dir.shard(), query)
            .await
            .if_found()?
        {
            Some(dentry) => self.client.dentry_attributes(dentry).await.if_found(),
            None => Ok(None),
        }
    }

    async fn remove_entry(
        &self,
        dir: InodeId,
        name: &Name,
        live: Option<Attributes>,
    ) -> Result<(), ClientError> {
        match live.map(|live| live.inode) {
            None => Ok(()),
            Some(inode) if inode.is_directory() => {
                let top = EntryPath {
                    dir,
                    name: name.clone(),
                    path: name.to_string().into(),
                };
                let removal = self.client.remove_tree(&top, inode, |_, error| Err(error));
                Box::pin(removal).await.map(drop)
            }
            Some(inode) => self.client.unlink(dir, name, Some(inode)).await,
        }
    }
}

/// Returns true if an inode has the type and the size of a node.
fn has_shape(live: &Attributes, facts: &NodeFacts) -> bool {
    let live = NodeFacts::of_inode(live, Vec::new(), facts.digest);
    (live.mode & SPECIAL_MASK, live.size) == (facts.mode & SPECIAL_MASK, facts.size)
}

/// Returns true if the content has not changed, or if an earlier attempt has written it.
fn has_content(live: &Attributes, old: Option<&TreeNode>, new: &NodeFacts) -> bool {
    let old = old.map(|old| &old.facts);
    let is_unchanged = old.is_some_and(|old| old.digest == new.digest);
    let resembles_old = old.is_some_and(|old| (old.size, old.mtime) == (new.size, new.mtime));
    has_shape(live, new) && (is_unchanged || (live.mtime == new.mtime && !resembles_old))
}
