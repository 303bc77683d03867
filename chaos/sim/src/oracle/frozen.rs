//! Checks reads of snapshots, and reads whole snapshots from time to time.
//!
//! The inodes of a deleted snapshot may give any answer.

use eggs_proto::shard::{
    ExtentPage, FileStage, GetOwners, ListDirectory, ListExtents, ListXattrs, ListingPage,
    LookupName, ReadLink, ShardQuery, ShardReply, StatInode,
};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{
    Attributes, BlockState, Extent, ExtentBody, InodeId, InodeKind, LIST_ENTRIES_MAX, Refusal,
};

use super::content::{contains, slice};
use super::reads::compare_page;
use super::shards::Answer;
use super::snapshots::KnownInode;
use crate::world::World;

impl World {
    /// Checks a read if it is about snapshots. Returns `None` for all other reads.
    pub(super) fn see_frozen_read(
        &self,
        query: &ShardQuery,
        answer: &Answer,
    ) -> Option<Result<(), String>> {
        let (ShardQuery::Lookup(LookupName { dir: inode, .. })
        | ShardQuery::List(ListDirectory { dir: inode, .. })
        | ShardQuery::Stat(StatInode { inode })
        | ShardQuery::ReadLink(ReadLink { inode })
        | ShardQuery::ListXattrs(ListXattrs { inode })
        | ShardQuery::Extents(ListExtents { file: inode, .. })) = query
        else {
            return None;
        };
        if let Some(tree) = inode.catalog_owner() {
            return Some(self.see_catalog(tree, answer));
        }
        if matches!(query, ShardQuery::Lookup(LookupName { name, .. }) if name.is_catalog()) {
            let published = self.oracle.published_snapshots();
            let exists = published.iter().any(|id| id.tree == *inode);
            return Some(match answer {
                Ok(ShardReply::Dentry(found)) if exists && found.inode == inode.to_catalog() => {
                    Ok(())
                }
                Err(Refusal::NotFound) if !exists => Ok(()),
                Ok(_) | Err(_) => Err(format!("the snapshots are not {published:?}")),
            });
        }
        inode.is_frozen().then(|| {
            let snapshots = self.oracle.snapshots.values();
            let mut copies = snapshots.filter_map(|known| known.inodes.get(inode));
            copies.try_for_each(|copy| self.see_frozen_inode(copy, query, answer))
        })
    }

    /// Checks the attributes or the first page of `.snapshots`.
    fn see_catalog(&self, tree: InodeId, answer: &Answer) -> Result<(), String> {
        let all = self.oracle.snapshots.iter();
        let published = all.filter(|(id, known)| id.tree == tree && known.is_published);
        let expected: Vec<_> = published.map(|(id, of)| (&of.name, id.root)).collect();
        let is_right = match answer {
            Ok(ShardReply::Listing(ListingPage { entries, more })) => {
                (entries.iter()).all(|seen| expected.contains(&(&seen.name, seen.dentry.inode)))
                    && (*more || entries.len() == expected.len())
            }
            Ok(ShardReply::Attributes(found)) => found.size == expected.len() as u64,
            Ok(_) | Err(_) => expected.is_empty(),
        };
        if is_right {
            return Ok(());
        }
        Err(format!("the snapshots of {tree} are not {expected:?}"))
    }

    fn see_frozen_inode(
        &self,
        copy: &KnownInode,
        query: &ShardQuery,
        answer: &Answer,
    ) -> Result<(), String> {
        let is_right = match (query, answer) {
            (ShardQuery::List(ListDirectory { dir, after, .. }), _) => {
                return compare_page(*dir, Some(&copy.entries), after.as_ref(), answer);
            }
            (_, Ok(ShardReply::Attributes(found))) => {
                let fixed = |of: &Attributes| (of.size, of.mode, of.uid, of.gid, of.mtime);
                fixed(found) == fixed(&copy.attributes)
            }
            (_, Ok(ShardReply::Target(target))) => target.0.len() as u64 == copy.attributes.size,
            (_, Ok(ShardReply::Xattrs(all))) => {
                (all.iter().map(|one| (&one.name, &one.value))).eq(&copy.xattrs)
            }
            (_, Ok(ShardReply::Extents(ExtentPage { extents, .. }))) => {
                return self.see_content(copy, extents);
            }
            (_, _) => false,
        };
        if is_right {
            return Ok(());
        }
        Err(format!("a frozen inode differs from {copy:?}"))
    }

    /// The extents must be the beginning of the content, and no collector may erase their blocks.
    fn see_content(&self, copy: &KnownInode, extents: &[Extent]) -> Result<(), String> {
        let current = copy.content.and_then(|it| self.oracle.contents.get(&it));
        let mut states = copy.displaced.clone();
        states.extend(current.map(|parts| slice(parts, 0..copy.intact_bytes)));
        let mut end = 0;
        for extent in extents {
            let has_extent = |parts: &Vec<_>| contains(&slice(parts, 0..extent.end()), extent);
            if extent.offset != end || !states.iter().any(has_extent) {
                return Err(format!(
                    "a frozen file has {extent:?}, not one of {states:?}"
                ));
            }
            end = extent.end();
            let ExtentBody::Blocks { blocks, .. } = &extent.body else {
                continue;
            };
            for block in blocks.iter().filter(|of| of.state == BlockState::Stored) {
                let (id, disk) = (&block.block, self.disks.get(&block.disk_id));
                if !disk.is_some_and(|disk| disk.blocks.contains_key(id) || disk.lost.contains(id))
                {
                    return Err(format!("block {id} of a frozen file was erased"));
                }
            }
        }
        if end == copy.attributes.size {
            return Ok(());
        }
        Err(format!("the extents of {copy:?} end at {end}"))
    }

    /// Reads all inodes of a published snapshot.
    pub(super) fn check_snapshot(&mut self, id: SnapshotId) {
        if self.oracle.names.attached(id.tree).is_none() {
            self.violate(|| format!("{} is removed, and has a snapshot", id.tree));
        }
        let known = self.oracle.snapshots.get(&id).into_iter();
        let inodes: Vec<InodeId> = known.flat_map(|of| of.inodes.keys().copied()).collect();
        for inode in inodes {
            let _checked = self.look(inode.shard(), &ShardQuery::Stat(StatInode { inode }));
            let _checked = self.look(inode.shard(), &ShardQuery::ListXattrs(ListXattrs { inode }));
            let content = match inode.kind() {
                InodeKind::Directory => {
                    self.check_directory(inode);
                    continue;
                }
                InodeKind::Symlink => ShardQuery::ReadLink(ReadLink { inode }),
                InodeKind::File => {
                    ShardQuery::from(ListExtents::current(inode, 0, LIST_ENTRIES_MAX))
                }
            };
            let _checked = self.look(inode.shard(), &content);
        }
    }

    /// Returns true if the shard keeps a file only for snapshots.
    pub(super) fn is_held(&mut self, file: InodeId) -> bool {
        let owners = self.peek(file.shard(), &ShardQuery::Owners(GetOwners { file }));
        matches!(owners, Ok(ShardReply::Owners(owners)) if owners.stage == FileStage::Held)
    }
}
