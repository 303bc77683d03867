//! What each snapshot must contain: a copy of the model at its cut.

use std::collections::BTreeMap;

use eggs_proto::shard::{
    LookupName, ShardChange as C, ShardQuery, ShardReply, SnapshotUpdate, StatInode,
    UpdateSnapshot, VisitSnapshots,
};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::tree::TreeSums;
use eggs_proto::{Attributes, InodeId, InodeKind, Name, NameHash, ShardId, XattrName};

use super::content::slice;
use super::{Oracle, Part};
use crate::world::World;

#[derive(Debug)]
pub(crate) struct KnownSnapshot {
    pub name: Name,
    pub is_published: bool,
    /// The inodes of the tree at the cut. Once the snapshot is published, they have the numbers of
    /// their frozen copies.
    pub inodes: BTreeMap<InodeId, KnownInode>,
}

/// An inode at the cut of a snapshot.
#[derive(Clone, Debug)]
pub(crate) struct KnownInode {
    pub attributes: Attributes,
    pub xattrs: BTreeMap<XattrName, Vec<u8>>,
    /// The entries of a directory, in the order of listings.
    pub entries: BTreeMap<(NameHash, Name), InodeId>,
    /// The inode whose first bytes are those of the file, unless the file is empty.
    pub content: Option<InodeId>,
    /// How many bytes that inode still has of the file. An `Extend` may have displaced the rest.
    pub intact_bytes: u64,
    /// The intact bytes before each such `Extend`.
    pub displaced: Vec<Vec<Part>>,
}

impl Oracle {
    /// The snapshots that clients can see.
    pub(crate) fn published_snapshots(&self) -> Vec<SnapshotId> {
        let published = self
            .snapshots
            .iter()
            .filter(|(_, known)| known.is_published);
        published.map(|(id, _)| *id).collect()
    }

    /// A published snapshot that needs the content of a file.
    pub(super) fn snapshot_with(&self, file: InodeId) -> Option<SnapshotId> {
        let needs_file = |known: &KnownSnapshot| {
            known.is_published && known.inodes.values().any(|of| of.content == Some(file))
        };
        let found = self.snapshots.iter().find(|(_, known)| needs_file(known));
        found.map(|(id, _)| *id)
    }

    /// An `Extend` is about to write a file anew from `start` on. Only a snapshot that is still
    /// being recorded may get the new bytes.
    pub(super) fn note_displaced(&mut self, file: InodeId, start: u64) {
        let parts = self.contents.get(&file).map_or(&[][..], Vec::as_slice);
        for known in self.snapshots.values_mut() {
            for inode in known.inodes.values_mut() {
                if inode.content == Some(file) && start < inode.intact_bytes {
                    inode.displaced.push(slice(parts, 0..inode.intact_bytes));
                    if known.is_published {
                        inode.intact_bytes = start;
                    }
                }
            }
        }
    }

    /// The content of a file was replaced, and the inode `old` has the earlier one.
    pub(super) fn follow_content(&mut self, file: InodeId, old: InodeId) {
        let snapshots = self.snapshots.values_mut();
        for inode in snapshots.flat_map(|known| known.inodes.values_mut()) {
            if inode.content == Some(file) {
                inode.content = Some(old);
            }
        }
    }
}

impl World {
    /// Copies the inodes of a tree at the cut of its snapshot.
    pub(crate) fn watch_cut(&mut self, snapshot: SnapshotId, inodes: &[InodeId]) {
        for &inode in inodes {
            let stat = self.peek(inode.shard(), &ShardQuery::Stat(StatInode { inode }));
            let Ok(ShardReply::Attributes(attributes)) = stat else {
                continue; // the directory was removed, and its snapshot is gone
            };
            let has_content = inode.kind() == InodeKind::File && self.stamp(inode).size > 0;
            let oracle = &mut self.oracle;
            let directory = oracle.names.directories.get(&inode);
            let copy = KnownInode {
                attributes,
                xattrs: oracle.xattrs.get(&inode).cloned().unwrap_or_default(),
                entries: directory.map(|of| of.entries.clone()).unwrap_or_default(),
                content: has_content.then_some(inode),
                intact_bytes: attributes.size,
                displaced: Vec::new(),
            };
            if let Some(known) = oracle.snapshots.get_mut(&snapshot) {
                known.inodes.insert(inode, copy);
            }
        }
    }

    pub(super) fn see_snapshots(&mut self, change: &C, reply: &ShardReply) -> Result<(), String> {
        let all = &mut self.oracle.snapshots;
        match (change, reply) {
            (C::BeginSnapshot(_), ShardReply::Snapshot(info)) => {
                all.retain(|id, known| id.tree != info.id.tree || known.is_published);
                if (all.iter()).any(|(id, of)| id.tree == info.id.tree && of.name == info.name) {
                    return Err(format!("two snapshots have the name {}", info.name));
                }
                let known = KnownSnapshot {
                    name: info.name.clone(),
                    is_published: false,
                    inodes: BTreeMap::new(),
                };
                all.insert(info.id, known);
                Ok(())
            }
            (C::UpdateSnapshot(update), _) => self.see_update(update),
            (C::ReleaseSnapshot(release), _)
                if all.keys().any(|id| release.range.contains(*id)) =>
            {
                Err("a snapshot is released while it is in its catalog".into())
            }
            (_, _) => Ok(()),
        }
    }

    fn see_update(&mut self, change: &UpdateSnapshot) -> Result<(), String> {
        let id = change.snapshot;
        let known = self.oracle.snapshots.get(&id);
        let is_published = known
            .ok_or("the snapshot is not in its catalog")?
            .is_published;
        match change.update {
            SnapshotUpdate::Renew | SnapshotUpdate::Hold(_) | SnapshotUpdate::Release(_) => {
                return Ok(());
            }
            SnapshotUpdate::Publish(sums) => return self.see_published(id, sums),
            SnapshotUpdate::Expire if is_published => {
                return Err("a published snapshot has expired".into());
            }
            SnapshotUpdate::Expire => self.coverage.hit("an unfinished snapshot expired"),
            SnapshotUpdate::Delete | SnapshotUpdate::DeleteHeld if is_published => {
                self.coverage.hit("a snapshot was deleted")
            }
            SnapshotUpdate::Delete | SnapshotUpdate::DeleteHeld => {}
        }
        self.oracle.snapshots.remove(&id);
        Ok(())
    }

    /// Learns the numbers of the frozen inodes. Names of one file must lead to one of them.
    fn see_published(&mut self, id: SnapshotId, told: TreeSums) -> Result<(), String> {
        let mut known = self.oracle.snapshots.remove(&id).ok_or("no snapshot")?;
        let sources = std::mem::take(&mut known.inodes);
        let mut frozen_of = BTreeMap::new();
        let mut sums = TreeSums::default();
        let mut open = vec![(id.tree, id.root)];
        while let Some((source, frozen)) = open.pop() {
            let mut copy = sources.get(&source).ok_or("no cut was taken")?.clone();
            if source.is_directory() {
                sums.directories += u64::from(source != id.tree);
            } else {
                sums.files += 1;
                sums.bytes += copy.content.map_or(0, |_| u128::from(copy.attributes.size));
            }
            for ((_, name), inode) in &mut copy.entries {
                let (dir, name) = (frozen, name.clone());
                let lookup = ShardQuery::Lookup(LookupName { dir, name });
                match self.peek(dir.shard(), &lookup) {
                    Ok(ShardReply::Dentry(found)) if found.inode.kind() == inode.kind() => {
                        open.push((std::mem::replace(inode, found.inode), found.inode));
                    }
                    other => return Err(format!("{lookup:?} gives {other:?} for {inode}")),
                }
            }
            let is_new = known.inodes.insert(frozen, copy).is_none();
            let earlier = frozen_of.insert(source, frozen);
            if !frozen.is_frozen() || earlier != (!is_new).then_some(frozen) {
                return Err(format!("{frozen} is not the one frozen copy of {source}"));
            }
            if earlier.is_some() {
                self.coverage.hit("a snapshot has a hard link");
            }
        }
        let physical_bytes = 0; // conversions change it
        if sums
            != (TreeSums {
                physical_bytes,
                ..told
            })
        {
            return Err(format!("the snapshot contains {sums:?}"));
        }
        known.is_published = true;
        self.oracle.snapshots.insert(id, known);
        self.coverage.hit("a snapshot was published");
        self.check_snapshot(id);
        Ok(())
    }

    /// The snapshots of which a shard keeps a part.
    pub(super) fn kept_snapshots(&mut self) -> Vec<SnapshotId> {
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let mut found = Vec::new();
        for shard in shards {
            let query = ShardQuery::VisitSnapshots(VisitSnapshots { after: None });
            if let Ok(ShardReply::Snapshots(page)) = self.peek(shard, &query) {
                found.extend(page.iter().map(|range| range.first));
            }
        }
        found
    }
}
