//! Compares the snapshots of the shard with the copies in the model, through the ordinary queries.

use std::collections::BTreeMap;

use eggs_model::{File, InodeCopy, Model, Piece};
use eggs_proto::shard::{
    DescribeDirectory, DescribeFrozen, GetOwners, LookupName, NameScope, ReadLink, ShardQuery,
    ShardReply, SymlinkTarget,
};
use eggs_proto::snapshot::{CATALOG_NAME, MerkleDigest, SnapshotId};
use eggs_proto::{Attributes, Checksum, InodeId, Name, Refusal};

use crate::cluster::Cluster;
use crate::compare::{compare_mode, list, list_sorted, pieces, stat, xattrs};
use crate::run::COPIES;

/// What the test knows about a file at the cut, and the model does not.
#[derive(Clone, Copy, Debug)]
pub struct CutFacts {
    pub attributes: Attributes,
    /// The bytes that no `Extend` has written anew while the snapshot was recorded. The test does
    /// not repeat the old bytes there.
    pub intact_bytes: u64,
}

pub type SnapshotFacts = BTreeMap<SnapshotId, BTreeMap<InodeId, CutFacts>>;

impl CutFacts {
    /// Stands for the digest: version and size identify the bytes of a file.
    pub fn digest(&self) -> MerkleDigest {
        let mut bytes = [0; 32];
        bytes[..8].copy_from_slice(&self.attributes.version.get().to_le_bytes());
        bytes[8..16].copy_from_slice(&self.attributes.size.to_le_bytes());
        MerkleDigest(bytes)
    }

    /// Returns true if the digest is that of this content. The first content of a file has another
    /// version when it is restored, and rightly keeps its digest.
    fn may_have(&self, digest: MerkleDigest) -> bool {
        let is_first = self.attributes.version == self.attributes.inode;
        let compared = if is_first { 8.. } else { 0.. };
        digest.0[compared.clone()] == self.digest().0[compared]
    }
}

/// Compares the catalogs of all directories, and all published snapshots.
pub fn compare_snapshots(cluster: &Cluster, model: &Model, facts: &SnapshotFacts) {
    for &dir in model.directories.keys() {
        let published = model.catalog(dir).filter(|(_, known)| known.is_published);
        let roots: BTreeMap<_, _> = published
            .map(|(id, of)| (of.name.clone(), id.root))
            .collect();
        let found = lookup(cluster, dir, &Name::new(CATALOG_NAME).unwrap());
        if roots.is_empty() {
            assert_eq!(found, Err(Refusal::NotFound));
            continue;
        }
        assert_eq!(found, Ok(dir.to_catalog()));
        assert_eq!(compare_listings(cluster, dir.to_catalog()), roots);
        for root in roots.into_values() {
            let id = SnapshotId { tree: dir, root };
            for (source, frozen) in find_frozen(cluster, model, id) {
                let copy = &model.snapshots[&id].inodes[&source];
                compare_inode(cluster, frozen, copy, &facts[&id][&source]);
            }
        }
    }
}

/// The frozen copy of each inode of a snapshot. Compares the names on the way.
pub fn find_frozen(cluster: &Cluster, model: &Model, id: SnapshotId) -> BTreeMap<InodeId, InodeId> {
    let mut frozen_of = BTreeMap::new();
    let mut open = vec![(id.tree, id.root, id.tree.to_catalog())];
    while let Some((source, frozen, parent)) = open.pop() {
        assert!(frozen.is_frozen() && frozen.kind() == source.kind());
        let earlier = frozen_of.insert(source, frozen);
        assert_eq!(earlier.unwrap_or(frozen), frozen, "names of {source}");
        if !source.is_directory() {
            continue;
        }
        match cluster.query(&ShardQuery::Directory(DescribeDirectory { dir: frozen })) {
            Ok(ShardReply::Directory(info)) => assert_eq!(info.parent, parent),
            other => panic!("{other:?}"),
        }
        let expected = &model.snapshots[&id].inodes[&source].entries;
        let found = compare_listings(cluster, frozen);
        assert!(found.keys().eq(expected.keys()), "{found:?} in {id:?}");
        for name in ["a", "b", "c", "d"].map(|name| Name::new(name).unwrap()) {
            let listed = found.get(&name).copied().ok_or(Refusal::NotFound);
            assert_eq!(lookup(cluster, frozen, &name), listed);
        }
        let children = expected.values().zip(found.into_values());
        open.extend(children.map(|(source, child)| (*source, child, frozen)));
    }
    frozen_of
}

fn lookup(cluster: &Cluster, dir: InodeId, name: &Name) -> Result<InodeId, Refusal> {
    let name = name.clone();
    match cluster.query(&ShardQuery::Lookup(LookupName { dir, name }))? {
        ShardReply::Dentry(dentry) => Ok(dentry.inode),
        other => panic!("{other:?}"),
    }
}

/// Returns the entries of a directory. Both kinds of listing must have them.
fn compare_listings(cluster: &Cluster, dir: InodeId) -> BTreeMap<Name, InodeId> {
    let directory = eggs_model::Directory {
        entries: list(cluster, dir),
        ..Default::default()
    };
    let scope = NameScope::Current;
    let sorted: Vec<_> = directory.sort_keys(scope).into_iter().collect();
    assert_eq!(list_sorted(cluster, dir, scope), sorted);
    directory.entries
}

fn compare_inode(cluster: &Cluster, inode: InodeId, copy: &InodeCopy, facts: &CutFacts) {
    let found = stat(cluster, inode).unwrap();
    compare_mode(&found, copy.mode);
    let size = (copy.file.as_ref()).map_or(copy.entries.len() as u64, File::size);
    assert_eq!((found.size, found.mtime), (size, facts.attributes.mtime));
    assert_eq!(xattrs(cluster, inode), copy.xattrs, "xattrs of {inode}");
    match &copy.file {
        None => {}
        Some(File::Symlink(target)) => {
            let read = cluster.query(&ShardQuery::ReadLink(ReadLink { inode }));
            assert_eq!(read, Ok(ShardReply::Target(SymlinkTarget(target.clone()))));
        }
        Some(File::Published(content) | File::Transient { content, .. }) => {
            let stored = pieces(cluster, inode);
            assert_eq!(stored.iter().map(Piece::size).sum::<u64>(), size);
            compare_content(&stored, content, facts.intact_bytes);
            let owners = cluster.query(&ShardQuery::Owners(GetOwners { file: inode }));
            assert!(owners.is_ok(), "the content of {inode} expires");
            let inodes = vec![inode];
            match cluster.query(&ShardQuery::DescribeFrozen(DescribeFrozen { inodes })) {
                Ok(ShardReply::FrozenInodes(all)) => {
                    assert_eq!(all[0].source, facts.attributes.inode);
                    assert!(all[0].digest.is_none_or(|digest| facts.may_have(digest)));
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

/// A number of equal bytes, or bytes in blocks with these checksums.
#[derive(Debug, PartialEq, Eq)]
enum ByteRun {
    Equal(u8),
    Blocks(Vec<Checksum>, u64),
}

/// Compares the first bytes. A conversion may have given an extent other blocks.
fn compare_content(stored: &[Piece], expected: &[Piece], bytes: u64) {
    let (stored, mut expected) = (to_runs(stored, bytes), to_runs(expected, bytes));
    for ((stored, _), (expected, _)) in stored.iter().zip(&mut expected) {
        if let (ByteRun::Blocks(new, at), ByteRun::Blocks(old, then)) = (stored, expected)
            && at == then
            && new.len() == COPIES.blocks()
        {
            old.clone_from(new);
        }
    }
    assert_eq!(stored, expected);
}

/// The first bytes as runs with their lengths. An append turns holes into inline bytes.
fn to_runs(pieces: &[Piece], mut bytes: u64) -> Vec<(ByteRun, u64)> {
    let mut runs: Vec<(ByteRun, u64)> = Vec::new();
    let mut add_run = |run: ByteRun, length: u64| {
        let length = length.min(bytes);
        bytes -= length;
        match runs.last_mut() {
            _ if length == 0 => {}
            Some((last @ ByteRun::Equal(_), sum)) if *last == run => *sum += length,
            Some(_) | None => runs.push((run, length)),
        }
    };
    for piece in pieces {
        match piece {
            Piece::Bytes(all) => {
                for equal in all.chunk_by(u8::eq) {
                    add_run(ByteRun::Equal(equal[0]), equal.len() as u64);
                }
            }
            Piece::Zeros(size) => add_run(ByteRun::Equal(0), *size),
            Piece::Blocks {
                size,
                skipped,
                checksums,
            } => add_run(ByteRun::Blocks(checksums.clone(), *skipped), *size),
        }
    }
    runs
}
