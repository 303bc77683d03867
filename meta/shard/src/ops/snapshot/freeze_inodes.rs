//! Makes directories, and files with names on other shards, members of a snapshot. A repeat returns
//! the same frozen inodes.
//!
//! A new frozen directory begins with the entries of the previous copy. `RecordEntries` then says
//! what differs.

use eggs_proto::shard::{FreezeInodes, InodeImage};
use eggs_proto::snapshot::{DigestDetail, FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::{
    InodeId, InodeKind, InvalidArgument, MODE_MASK, Refusal, SPECIAL_MASK, xattrs_fit,
};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::{FrozenBody, FrozenRecord, MemberRecord};
use crate::result::OpResult;
use crate::state::{FrozenDirectory, ShardState, StateReader};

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
        if self.inodes.len() > FROZEN_BATCH_MAX {
            return Err(InvalidArgument::List.into());
        }
        state.note_snapshot_change()?;
        let inodes = self.inodes.into_iter();
        inodes
            .map(|(parent, image)| add_member(state, snapshot, parent, image))
            .collect()
    }
}

/// Refuses an image that no inode of this shard can have had.
pub(super) fn check_image(read: StateReader<'_>, image: &InodeImage) -> OpResult<()> {
    let InodeImage { attributes, xattrs } = image;
    read.check_shard(attributes.inode)?;
    if attributes.inode.is_read_only() {
        return Err(InvalidArgument::Kind.into());
    }
    if attributes.mode & !(MODE_MASK | SPECIAL_MASK) != 0 {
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
    let frozen = match state.read().member(snapshot, source)? {
        Some(known) if known.unswept.is_some() => return Err(Refusal::NoSnapshot.into()),
        Some(known) => return Ok(known.frozen),
        None if source.is_directory() => freeze_directory(state, snapshot, parent, image)?,
        None => state.freeze_file(snapshot.tree, image, None)?,
    };
    let unswept = None;
    state.set_member(snapshot, source, Some(&MemberRecord { frozen, unswept }));
    Ok(frozen)
}

fn freeze_directory(
    state: &mut ShardState<'_>,
    snapshot: SnapshotId,
    parent: InodeId,
    image: InodeImage,
) -> OpResult<InodeId> {
    let (id, parent) = if image.attributes.inode == snapshot.tree {
        if !state.read().catalog(snapshot.tree)?.contains(snapshot) {
            return Err(Refusal::NoSnapshot.into());
        }
        (snapshot.root, snapshot.tree.to_catalog())
    } else if parent.is_frozen() && parent.is_directory() {
        (state.fresh_frozen(InodeKind::Directory), parent)
    } else {
        return Err(InvalidArgument::Kind.into());
    };
    let record = FrozenRecord {
        image,
        digest: None,
        detail: DigestDetail::None,
        body: FrozenBody::Directory { snapshot, parent },
    };
    let dir = FrozenDirectory::from_record(&record)?;
    if !(state.read().copies_from(dir.series, dir.number, 1)?).is_empty() {
        return Err(Refusal::NoSnapshot.into());
    }
    state.set_copy(dir, Some(id));
    state.set_frozen(id, Some(&record));
    Ok(id)
}
