//! Compares the visible state of the shard with the model.

use std::collections::BTreeMap;

use eggs_generator::values::XATTR_NAMES;
use eggs_model::{BlockOwners, File, Mode, Model, ModelVersion, Piece};
use eggs_proto::shard::{
    DescribeDirectory, DirectoryCursor, ExtentPage, FileStage, GetOwners, GetTreeTotals, InodePage,
    ListDirectory, ListExtents, ListVersions, ListXattrs, ListingPage, LookupName, NameScope,
    OldVersion, ReadLink, ShardQuery, ShardReply, SortedListing, StatInode, SymlinkTarget,
    VersionPage, VisitFiles,
};
use eggs_proto::{Attributes, Extent, ExtentBody, InodeId, InodeKind, Name, Refusal, XattrName};

use crate::cluster::Cluster;
use crate::run::NEW;

/// `dropped` has the files that only the shard still knows. They expire, or snapshots hold them.
pub fn compare(cluster: &Cluster, model: &Model, dropped: &[InodeId]) {
    for (id, directory) in &model.directories {
        assert_eq!(list(cluster, *id), directory.entries, "entries of {id}");
        for scope in [NameScope::Current, NameScope::WithOld] {
            let expected: Vec<_> = directory.sort_keys(scope).into_iter().collect();
            assert_eq!(list_sorted(cluster, *id, scope), expected, "{id}");
        }
        let mut old = directory.old.clone();
        old.sort();
        assert_eq!(old_versions(cluster, *id), old, "old versions in {id}");
        match cluster.query(&ShardQuery::Directory(DescribeDirectory { dir: *id })) {
            Ok(ShardReply::Directory(info)) => {
                assert_eq!(info.removed, directory.removed);
                assert_eq!(info.attributes.size, directory.entries.len() as u64);
                assert_eq!(info.versions, directory.old.len() as u64);
                let policies = info.policies.into_iter();
                let found: BTreeMap<_, _> =
                    policies.map(|policy| (policy.kind(), policy)).collect();
                let expected = model.policies.get(id).cloned().unwrap_or_default();
                assert_eq!(found, expected, "policies of {id}");
                compare_mode(&info.attributes, model.modes.get(id).copied());
            }
            other => panic!("{other:?}"),
        }
        for (name, inode) in &directory.entries {
            let name = name.clone();
            match cluster.query(&ShardQuery::Lookup(LookupName { dir: *id, name })) {
                Ok(ShardReply::Dentry(dentry)) => assert_eq!(dentry.inode, *inode),
                other => panic!("{other:?}"),
            }
        }
    }
    for (id, file) in &model.files {
        compare_file(cluster, *id, file);
        let found = stat(cluster, *id).unwrap();
        compare_mode(&found, model.modes.get(id).copied());
        // A shard knows that a file has no name only if it has the old version itself.
        let links = model.links(*id).max(found.links.min(1) as usize);
        assert_eq!(found.links as usize, links, "names of {id}");
    }
    for inode in model.directories.keys().chain(model.files.keys()) {
        let found = xattrs(cluster, *inode);
        let expected = model.xattrs.get(inode).cloned().unwrap_or_default();
        assert_eq!(found, expected, "extended attributes of {inode}");
    }
    let usage = cluster.usage();
    let transient = |file: &&File| matches!(file, File::Transient { .. });
    let transients = model.files.values().filter(transient).count() as u64;
    assert_eq!(usage.directories, model.directories.len() as u64);
    let held = dropped
        .iter()
        .filter(|file| is_held(cluster, **file))
        .count() as u64;
    assert_eq!(usage.transients, transients + dropped.len() as u64 - held);
    assert_eq!(usage.files, model.files.len() as u64 - transients + held);
}

pub fn xattrs(cluster: &Cluster, inode: InodeId) -> BTreeMap<XattrName, Vec<u8>> {
    match cluster.query(&ShardQuery::ListXattrs(ListXattrs { inode })) {
        Ok(ShardReply::Xattrs(all)) => all.into_iter().map(|one| (one.name, one.value)).collect(),
        other => panic!("{other:?}"),
    }
}

/// Returns true if the shard keeps a file only for snapshots.
pub fn is_held(cluster: &Cluster, file: InodeId) -> bool {
    let owners = cluster.query(&ShardQuery::Owners(GetOwners { file }));
    matches!(owners, Ok(ShardReply::Owners(owners)) if owners.stage == FileStage::Held)
}

/// Compares the totals of all directories. All reports must have arrived.
pub fn compare_totals(cluster: &Cluster, model: &Model) {
    let (after, limit, mut owners) = (None, 4096, BlockOwners::default());
    let listed = cluster.query(&ShardQuery::VisitFiles(VisitFiles { after, limit }));
    let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = listed else {
        panic!("{listed:?}");
    };
    for file in inodes.into_iter().filter(|it| it.kind() == InodeKind::File) {
        owners.add_file(file, &extents(cluster, file));
    }
    let on_disks = |inode: InodeId| {
        if inode.is_directory() {
            0
        } else {
            u128::from(stat(cluster, inode).unwrap().physical_bytes)
        }
    };
    for &dir in model.directories.keys() {
        let found = cluster
            .query(&ShardQuery::Tree(GetTreeTotals { dir }))
            .unwrap();
        let (full, old) = (model.totals(dir, &on_disks), model.old_versions_below(dir));
        let checked = owners.check_totals(found.try_into().unwrap(), full, &old);
        assert_eq!(checked, Ok(()), "below {dir}");
    }
}

pub fn stat(cluster: &Cluster, inode: InodeId) -> Result<Attributes, Refusal> {
    Ok(cluster
        .query(&ShardQuery::Stat(StatInode { inode }))?
        .try_into()
        .unwrap())
}

/// `changed` is the result of `chmod` and `chown`, if there was one.
pub fn compare_mode(found: &Attributes, changed: Option<Mode>) {
    let made = Mode {
        mode: NEW.mode,
        uid: NEW.uid,
        gid: NEW.gid,
    };
    let expected = changed.unwrap_or(made);
    let Attributes {
        inode,
        mode,
        uid,
        gid,
        ..
    } = *found;
    assert_eq!(Mode { mode, uid, gid }, expected, "mode of {inode}");
}

fn compare_file(cluster: &Cluster, inode: InodeId, file: &File) {
    assert_eq!(stat(cluster, inode).unwrap().size, file.size());
    match file {
        File::Transient { content, .. } | File::Published(content) => {
            assert_eq!(joined(pieces(cluster, inode)), joined(content.clone()));
        }
        File::Symlink(target) => {
            let read = cluster.query(&ShardQuery::ReadLink(ReadLink { inode }));
            assert_eq!(read, Ok(ShardReply::Target(SymlinkTarget(target.clone()))));
        }
    }
}

/// Lists all entries, in pages of two.
pub fn list(cluster: &Cluster, dir: InodeId) -> BTreeMap<Name, InodeId> {
    let mut entries = BTreeMap::new();
    let mut after = None;
    loop {
        let limit = 2;
        let answer = cluster.query(&ShardQuery::List(ListDirectory { dir, after, limit }));
        let Ok(ShardReply::Listing(ListingPage {
            entries: page,
            more,
        })) = answer
        else {
            panic!("{answer:?}");
        };
        after = page.last().map(|entry| DirectoryCursor {
            hash: entry.hash,
            name: Some(entry.name.clone()),
        });
        entries.extend(
            page.into_iter()
                .map(|entry| (entry.name, entry.dentry.inode)),
        );
        if !more {
            return entries;
        }
    }
}

/// Lists all sort keys with their inodes, in pages of two. Also compares sizes and values.
pub fn list_sorted(
    cluster: &Cluster,
    dir: InodeId,
    scope: NameScope,
) -> Vec<(Vec<u8>, Option<InodeId>)> {
    let xattr = XattrName::new(XATTR_NAMES[0]).unwrap();
    let value_of = |inode| xattrs(cluster, inode).remove(&xattr);
    let (mut keys, mut from) = (Vec::new(), Vec::new());
    loop {
        let answer = cluster.query(&ShardQuery::ListSorted(SortedListing {
            dir,
            prefix: Vec::new(),
            from: from.clone(),
            scope,
            xattr: xattr.clone(),
            limit: 2,
        }));
        let Ok(ShardReply::Sorted(page)) = answer else {
            panic!("{answer:?}");
        };
        assert_eq!(page.own_xattr, value_of(dir));
        assert!(!page.entries.is_empty() || (keys.is_empty() && !page.more));
        for entry in page.entries {
            if let Some(dentry) = entry.dentry
                && !dentry.inode.is_directory()
                && dentry.inode.shard() == dir.shard()
            {
                assert_eq!(entry.xattr, value_of(dentry.inode));
                let size = stat(cluster, dentry.inode).unwrap().size;
                assert_eq!(dentry.attributes.map(|found| found.size), Some(size));
            }
            from = entry.next_from();
            keys.push((entry.sort_key(), entry.dentry.map(|dentry| dentry.inode)));
        }
        if !page.more {
            return keys;
        }
    }
}

pub fn versions(cluster: &Cluster, dir: InodeId) -> Result<Vec<OldVersion>, Refusal> {
    let query = ShardQuery::Versions(ListVersions {
        dir,
        after: None,
        limit: 4096,
    });
    match cluster.query(&query)? {
        ShardReply::Versions(VersionPage { versions, .. }) => Ok(versions),
        other => panic!("{other:?}"),
    }
}

fn old_versions(cluster: &Cluster, dir: InodeId) -> Vec<ModelVersion> {
    let old = |version: OldVersion| ModelVersion {
        name: version.key.name,
        inode: version.inode,
        owned: version.owned,
        kind: version.kind,
        shown: version.key.created != version.removed,
    };
    let versions = versions(cluster, dir).unwrap().into_iter();
    let mut versions: Vec<_> = versions.map(old).collect();
    versions.sort();
    versions
}

pub fn extents(cluster: &Cluster, file: InodeId) -> Vec<Extent> {
    let query = ShardQuery::from(ListExtents::current(file, 0, 4096));
    match cluster.query(&query) {
        Ok(ShardReply::Extents(ExtentPage { extents, .. })) => extents,
        other => panic!("{other:?}"),
    }
}

pub fn pieces(cluster: &Cluster, file: InodeId) -> Vec<Piece> {
    let piece = |extent: Extent| match extent.body.clone() {
        ExtentBody::Inline(bytes) => Piece::Bytes(bytes),
        ExtentBody::Hole => Piece::Zeros(extent.size),
        ExtentBody::Blocks { blocks, .. } => Piece::Blocks {
            size: extent.size,
            skipped: extent.skipped_bytes(),
            checksums: blocks.iter().map(|block| block.checksum).collect(),
        },
    };
    extents(cluster, file).into_iter().map(piece).collect()
}

/// Joins neighbouring inline pieces, and holes. The shard splits appended bytes into pages.
fn joined(mut pieces: Vec<Piece>) -> Vec<Piece> {
    pieces.dedup_by(|later, earlier| {
        match (later, earlier) {
            (Piece::Bytes(later), Piece::Bytes(earlier)) => earlier.append(later),
            (Piece::Zeros(later), Piece::Zeros(earlier)) => *earlier += *later,
            (_, _) => return false,
        }
        true
    });
    pieces
}
