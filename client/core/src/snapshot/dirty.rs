//! Finds the directories that a snapshot has to compare, without a walk (ADR 135).
//!
//! Each shard lists the members that have changed. The recorder then climbs from these to the top,
//! through the parents that they had in the previous snapshot.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::shard::ComparedNames;
use eggs_proto::shard::{CaptureQuery, CaptureReply, DirtyPage, DirtyRows, InheritedMember};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, ShardId};

use super::record::{CaptureTarget, UNEXPECTED};
use crate::shards::{group_by_shard, run_all};

/// The part of the previous snapshot that may differ from the pinned tree.
pub(super) struct DirtyTree {
    /// The sums of the previous snapshot.
    pub(super) previous: TreeSums,
    /// The frozen directories at and above all changes.
    directories: BTreeMap<InodeId, DirtyDirectory>,
}

#[derive(Default)]
struct DirtyDirectory {
    /// Whether a file of another shard has changed in it. Its shard does not know the name.
    has_dirty_member: bool,
    /// Its dirty subdirectories, each with its source.
    children: BTreeMap<InodeId, InodeId>,
}

/// The dirty rows that each shard has to remove, in batches.
pub(super) type RowsByShard = BTreeMap<ShardId, Vec<DirtyRows>>;

impl DirtyTree {
    /// The names to compare in an inherited directory, unless nothing has changed at or below it.
    pub(super) fn scope_of(&self, dir: InodeId) -> Option<ComparedNames> {
        Some(match self.directories.get(&dir)?.has_dirty_member {
            true => ComparedNames::All,
            false => ComparedNames::Dirty,
        })
    }

    /// The dirty subdirectories that a directory had, each with its source.
    pub(super) fn children(&self, dir: InodeId) -> impl Iterator<Item = (InodeId, InodeId)> {
        let children = self.directories.get(&dir).map(|it| &it.children);
        (children.into_iter().flatten()).map(|(frozen, source)| (*frozen, *source))
    }
}

/// What all shards know of the changes in a tree.
#[derive(Default)]
struct DirtyMembers {
    /// `None` if they cannot tell in which directories the changes are.
    members: Option<Vec<InheritedMember>>,
    previous: Option<TreeSums>,
    rows: RowsByShard,
}

/// Asks all shards for their dirty rows. Returns no tree if the snapshot has to compare all names.
pub(super) async fn find_dirty<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
) -> Result<(Option<DirtyTree>, RowsByShard), T::Error> {
    let found = read_members(target, snapshot).await?;
    let Some((previous, members)) = found.previous.zip(found.members) else {
        return Ok((None, found.rows));
    };
    let directories = find_ancestors(target, snapshot, members).await?;
    let tree = DirtyTree {
        previous,
        directories,
    };
    Ok((Some(tree), found.rows))
}

/// The sources of the directories at and above all changes since the last snapshot, which is
/// published. Returns `None` if the shards cannot tell.
pub(super) async fn find_dirty_sources<T: CaptureTarget>(
    target: &T,
    last: SnapshotId,
) -> Result<Option<BTreeSet<InodeId>>, T::Error> {
    let Some(members) = read_members(target, last).await?.members else {
        return Ok(None);
    };
    let directories = find_ancestors(target, last, members).await?;
    let top = directories.contains_key(&last.root).then_some(last.tree);
    let below = directories.values().flat_map(|it| it.children.values());
    Ok(Some(below.copied().chain(top).collect()))
}

async fn read_members<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
) -> Result<DirtyMembers, T::Error> {
    let shards = target.tracking_shards();
    let mut is_complete = !shards.is_empty();
    let pages = run_all(shards, |shard| read_pages(target, snapshot, shard));
    let (mut found, mut members) = (DirtyMembers::default(), Vec::new());
    for (shard, page) in pages.await?.into_iter().flatten() {
        if let Some(batch) = page.rows {
            found.rows.entry(shard).or_default().push(batch);
        }
        members.extend(page.members);
        found.previous = found.previous.or(page.previous);
        is_complete &= page.is_complete;
    }
    // A changed file with hard links may have names anywhere.
    found.members = (is_complete && members.iter().all(has_parent)).then_some(members);
    Ok(found)
}

pub(super) const fn has_parent(member: &InheritedMember) -> bool {
    member.parent.is_some()
}

async fn read_pages<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
    shard: ShardId,
) -> Result<Vec<(ShardId, DirtyPage)>, T::Error> {
    let (mut pages, mut next) = (Vec::new(), Some(Vec::new()));
    while let Some(from) = next {
        let query = CaptureQuery::Dirty { snapshot, from };
        let CaptureReply::Dirty(mut page) = target.read_pinned(shard, query).await? else {
            return Err(UNEXPECTED.into());
        };
        next = page.next.take();
        pages.push((shard, page));
    }
    Ok(pages)
}

async fn find_ancestors<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
    mut members: Vec<InheritedMember>,
) -> Result<BTreeMap<InodeId, DirtyDirectory>, T::Error> {
    let mut directories = BTreeMap::<_, DirtyDirectory>::new();
    let mut described = BTreeSet::from_iter(members.iter().map(|it| it.frozen));
    described.insert(snapshot.root);
    while !members.is_empty() {
        let mut above = Vec::new();
        for member in members {
            if member.frozen.is_directory() {
                directories.entry(member.frozen).or_default();
            }
            let Some(dir) = member.parent.filter(|_| member.frozen != snapshot.root) else {
                continue;
            };
            let parent = directories.entry(dir).or_default();
            match member.frozen.is_directory() {
                true => _ = parent.children.insert(member.frozen, member.source),
                false => parent.has_dirty_member = true,
            }
            above.extend(described.insert(dir).then_some(dir));
        }
        members = describe_members(target, snapshot, above).await?;
    }
    Ok(directories)
}

/// Describes frozen inodes of the previous snapshot, in no particular order.
pub(super) async fn describe_members<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
    inodes: Vec<InodeId>,
) -> Result<Vec<InheritedMember>, T::Error> {
    let mut batches = Vec::new();
    for (shard, list) in group_by_shard(inodes, |it| *it) {
        batches.extend(list.chunks(FROZEN_BATCH_MAX).map(|it| (shard, it.to_vec())));
    }
    let described = run_all(batches, |(shard, inodes)| async move {
        let query = CaptureQuery::Members { snapshot, inodes };
        match target.read_pinned(shard, query).await? {
            CaptureReply::Members(members) => Ok(members),
            _other => Err(T::Error::from(UNEXPECTED)),
        }
    });
    Ok(described.await?.into_iter().flatten().collect())
}
