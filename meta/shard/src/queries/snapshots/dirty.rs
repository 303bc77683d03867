//! Tells the recorder of a snapshot which members have changed since the last one (ADR 135).
//!
//! All answers come from the pinned state. It has all that the previous snapshot has written, also
//! if that one is deleted meanwhile.

use eggs_proto::shard::{DirtyPage, DirtyRows, InheritedMember};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, InvalidArgument, Refusal};

use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::records::snapshot::FrozenBody;
use crate::records::{FileLifecycle, InodeRecord};
use crate::result::OpResult;
use crate::state::{DIRTY_ROWS_MAX, StateReader};

/// Answers `Dirty`.
pub(super) fn read_dirty(
    pinned: StateReader<'_>,
    snapshot: SnapshotId,
    from: &[u8],
) -> OpResult<DirtyPage> {
    let tree = snapshot.tree;
    let range = key::dirty_range(tree, from);
    let mut rows = range.read_rows(pinned.store, DIRTY_ROWS_MAX + 1, |row, _| Ok(row.to_vec()))?;
    let next = rows.split_off(rows.len().min(DIRTY_ROWS_MAX)).pop();
    let (mut members, mut last) = (Vec::new(), None);
    for row in &rows {
        let ([_, source], _) = key::parse_inodes(row)?;
        if last.replace(source) != Some(source)
            && let Some(copy) = pinned.newest_copy(tree, source)?
            && copy.range.contains(snapshot)
        {
            members.push(describe_member(pinned, snapshot, copy.frozen)?);
        }
    }
    let (from, until) = (from.to_vec(), pinned.counters()?.now);
    let prefix = SnapshotSection::Dirty.key(&[tree]);
    Ok(DirtyPage {
        members,
        rows: (!rows.is_empty()).then_some(DirtyRows { from, until }),
        is_complete: pinned.tracks_chain(snapshot)?,
        previous: previous_sums(pinned, snapshot)?,
        next: next.map(|mut row| row.split_off(prefix.len())),
    })
}

/// Returns nothing if the snapshot begins a chain, or if the one before it was deleted meanwhile.
fn previous_sums(pinned: StateReader<'_>, snapshot: SnapshotId) -> OpResult<Option<TreeSums>> {
    let catalog = pinned.catalog(snapshot.tree)?;
    let [.., previous, own] = catalog.snapshots.as_slice() else {
        return Ok(None);
    };
    let is_inherited = own.id == snapshot && previous.id.rest_of_chain().contains(snapshot);
    let is_next = previous.id.number() + 1 == snapshot.number();
    Ok((is_inherited && is_next).then_some(previous.sums))
}

/// Answers `Members`.
pub(super) fn describe_members(
    pinned: StateReader<'_>,
    snapshot: SnapshotId,
    inodes: &[InodeId],
) -> OpResult<Vec<InheritedMember>> {
    if inodes.len() > FROZEN_BATCH_MAX {
        return Err(InvalidArgument::List.into());
    }
    let describe = |frozen: &InodeId| describe_member(pinned, snapshot, *frozen);
    inodes.iter().map(describe).collect()
}

fn describe_member(
    pinned: StateReader<'_>,
    snapshot: SnapshotId,
    frozen: InodeId,
) -> OpResult<InheritedMember> {
    pinned.check_shard(frozen)?;
    let frozen = frozen.at_position(snapshot.number());
    let record = pinned.find_frozen(frozen)?.ok_or(Refusal::NoSnapshot)?;
    let (tree, source) = (snapshot.tree, record.image.attributes.inode);
    let parent = match record.body {
        FrozenBody::Directory { parent, .. } => Some(parent),
        FrozenBody::File { .. } => {
            let has_links = record.image.attributes.links != 1 || has_links(pinned, source)?;
            (pinned.tracked_parent(CopySeries { tree, source })?).filter(|_| !has_links)
        }
    };
    Ok(InheritedMember {
        frozen,
        source,
        parent: parent.map(|it| it.at_position(snapshot.number())),
        sums: TreeSums::of_inode(&record.image.attributes),
    })
}

/// A file with names on several shards learns their number late, so it does not count here.
fn has_links(pinned: StateReader<'_>, id: InodeId) -> OpResult<bool> {
    let Some(InodeRecord::File(file)) = pinned.inode(id)? else {
        return Ok(false);
    };
    Ok(match file.lifecycle {
        FileLifecycle::Published { links, .. } => links > 1,
        FileLifecycle::CrossLinked { .. } => true,
        FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => false,
    })
}
