//! Makes directories, and files with names on other shards, members of a snapshot and of the rest
//! of its chain. A repeat returns the same frozen inodes.
//!
//! A new frozen directory begins with the entries of the previous copy. `RecordEntries` then says
//! what differs.

use eggs_proto::shard::{FreezeAndClean, FreezeInodes, InodeImage};
use eggs_proto::snapshot::{DigestDetail, FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::{
    ACL_MASK, InodeId, InvalidArgument, MODE_MASK, Refusal, SPECIAL_MASK, xattrs_fit,
};

use crate::keys::snapshot::CopySeries;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::{CopyRecord, FrozenBody, FrozenRecord};
use crate::result::OpResult;
use crate::state::{ShardState, StateReader};

impl Operation for FreezeInodes {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<InodeId>> {
        let snapshot @ SnapshotId { tree, root } = self.snapshot;
        let is_tree = tree.is_directory() && !tree.is_read_only();
        if !is_tree || !root.is_directory() || !root.is_frozen() || root.shard() != tree.shard() {
            return Err(InvalidArgument::Kind.into());
        }
        if self.inodes.len() + self.departed.len() > FROZEN_BATCH_MAX {
            return Err(InvalidArgument::List.into());
        }
        state.note_snapshot_change()?;
        for frozen in self.departed {
            drop_member(state, snapshot, frozen)?;
        }
        let inodes = self.inodes.into_iter();
        inodes
            .map(|(parent, image)| add_member(state, snapshot, parent, image))
            .collect()
    }
}

impl Operation for FreezeAndClean {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Vec<InodeId>> {
        // The rows of later changes would be lost.
        if self.rows.until >= state.log_time {
            return Err(Refusal::NoSnapshot.into());
        }
        state.clean_rows(self.freeze.snapshot.tree, &self.rows)?;
        self.freeze.apply(state, ())
    }
}

/// Refuses an image that no inode of this shard can have had.
pub(super) fn check_image(read: StateReader<'_>, image: &InodeImage) -> OpResult<()> {
    let InodeImage { attributes, xattrs } = image;
    read.check_shard(attributes.inode)?;
    if attributes.inode.is_read_only() {
        return Err(InvalidArgument::Kind.into());
    }
    if attributes.mode & !(MODE_MASK | SPECIAL_MASK | ACL_MASK) != 0 {
        return Err(InvalidArgument::Mode.into());
    }
    let pairs = xattrs.iter().map(|xattr| (&xattr.name, &xattr.value[..]));
    if !xattrs.is_sorted_by(|a, b| a.name < b.name) || !xattrs_fit(pairs) {
        return Err(InvalidArgument::List.into());
    }
    Ok(())
}

fn add_member(
    state: &mut ShardState<'_>,
    snapshot: SnapshotId,
    parent: InodeId,
    image: InodeImage,
) -> OpResult<InodeId> {
    check_image(state.read(), &image)?;
    let source = image.attributes.inode;

    let (newest, range) = (
        state.read().newest_copy(snapshot.tree, source)?,
        snapshot.rest_of_chain(),
    );
    match newest {
        Some(own) if own.range.first == snapshot => return Ok(own.frozen),
        Some(later) if later.range.first > snapshot => return Err(Refusal::NoSnapshot.into()),
        // A member without a copy is being released.
        _ if state.read().member(range, source)?.is_some() => {
            return Err(Refusal::NoSnapshot.into());
        }
        Some(_) | None => {}
    }
    state.track_member(snapshot.tree, parent, &image.attributes)?;
    let inherited = newest.filter(|copy| copy.range.contains(snapshot));
    if let Some(copy) = inherited {
        state.end_member(source, copy, snapshot);
    }
    let frozen = match source.is_directory() {
        true => freeze_directory(state, snapshot, parent, image, inherited)?,
        false => state.freeze_file(snapshot.tree, image, None)?,
    };
    state.add_member(source, CopyRecord { frozen, range });
    Ok(frozen)
}

fn drop_member(state: &mut ShardState<'_>, snapshot: SnapshotId, frozen: InodeId) -> OpResult<()> {
    let source = state
        .read()
        .find_frozen(frozen)?
        .map(|it| it.image.attributes.inode);
    if let Some(source) = source
        && let Some(copy) = state.read().newest_copy(snapshot.tree, source)?
        && copy.range.contains(snapshot)
        && copy.range.first != snapshot
    {
        state.end_member(source, copy, snapshot);
    }
    Ok(())
}

fn freeze_directory(
    state: &mut ShardState<'_>,
    snapshot: SnapshotId,
    parent: InodeId,
    image: InodeImage,
    inherited: Option<CopyRecord>,
) -> OpResult<InodeId> {
    let (tree, source) = (snapshot.tree, image.attributes.inode);
    state.begin_edges(CopySeries { tree, source }, snapshot.number())?;
    let (id, parent) = if image.attributes.inode == snapshot.tree {
        if !state.read().catalog(snapshot.tree)?.contains(snapshot) {
            return Err(Refusal::NoSnapshot.into());
        }
        (snapshot.root, snapshot.tree.to_catalog())
    } else if parent.is_frozen() && parent.is_directory() {
        // With the same numbers, its entry and its subdirectories stay valid.
        let reserved = inherited.map_or_else(|| state.reserve_chain(), |it| Ok(it.frozen))?;
        (reserved.at_position(snapshot.number()), parent)
    } else {
        return Err(InvalidArgument::Kind.into());
    };
    let record = FrozenRecord {
        image,
        digest: None,
        detail: DigestDetail::None,
        body: FrozenBody::Directory { snapshot, parent },
    };
    state.set_frozen(id, Some(&record));
    Ok(id)
}
