//! Tells an extent where its bytes are now. [`crate::relink`] finds that out.
//!
//! The old blocks do not go to the garbage. Most of them are gone, and a restore erases nothing.

use std::collections::BTreeSet;

use eggs_proto::forward::ExtentFingerprint;
use eggs_proto::redundancy::Spread;
use eggs_proto::shard::{FoundContent, RelinkExtent};
use eggs_proto::{
    BlockState, Cookie, ExtentBlock, ExtentBody, ExtentLayout, InodeId, InvalidArgument, Refusal,
    SHARERS_MAX,
};

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::write::add_extent::name_block;
use crate::records::{ExtentRecord, FileLifecycle};
use crate::result::{OpError, OpResult};
use crate::state::{OpenTransient, ShardState};

impl Operation for RelinkExtent {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let file = state.read().file(self.file)?;
        if !file.lifecycle.is_published() && file.draft().is_none() {
            return Err(Refusal::Changed.into());
        }
        let old = state.read().extent(self.file, self.offset)?;
        let old = old.ok_or(Refusal::Changed)?;
        let before = match &old.extent.body {
            ExtentBody::Blocks { layout, blocks, .. }
                if blocks.iter().map(|block| &block.block).eq(&self.seen) =>
            {
                ExtentFingerprint::of_blocks(*layout, blocks)
            }
            ExtentBody::Blocks { .. } | ExtentBody::Inline(_) | ExtentBody::Hole => {
                return Err(Refusal::Changed.into());
            }
        };
        state.count_relink()?;
        match self.content {
            FoundContent::Copy { scratch, cookie } => {
                let copy = take_copy(state, scratch, cookie, old.extent.size)?;
                state.reencode_extents(&[(self.file, old)], &copy).map(drop)
            }
            FoundContent::Blocks {
                class,
                layout,
                mut blocks,
                owners,
            } => {
                check_blocks(&layout, &blocks, old.extent.stored_bytes())?;
                if owners.len() > blocks.len() {
                    return Err(InvalidArgument::List.into());
                }
                for holder in owners {
                    destroy_transient(state, holder)?;
                }
                for block in &mut blocks {
                    adopt_block(state, block)?;
                }
                let has_moved = ExtentFingerprint::of_blocks(layout, &blocks) == before;
                let mut new = old.clone();
                new.extent.body = ExtentBody::Blocks {
                    class,
                    layout,
                    blocks,
                };
                if has_moved {
                    Ok(state.put_repaired_extent(self.file, &new)?)
                } else {
                    replace_shared(state, self.file, &old, new)
                }
            }
        }
    }
}

/// Refuses blocks that cannot be an extent of this size.
fn check_blocks(
    layout: &ExtentLayout,
    blocks: &[ExtentBlock],
    size: u64,
) -> Result<(), InvalidArgument> {
    let placed = blocks.iter().filter(|b| b.state != BlockState::Missing);
    let numbers: BTreeSet<_> = placed.clone().map(|block| block.block).collect();
    let is_valid = layout.can_hold(size)
        && blocks.len() == layout.scheme.blocks()
        && numbers.len() == placed.count()
        && Spread::permits_disks(layout.scheme, blocks.iter().map(ExtentBlock::place))
        && blocks.iter().all(|b| b.state != BlockState::Pending);
    is_valid.then_some(()).ok_or(InvalidArgument::List)
}

fn adopt_block(state: &mut ShardState<'_>, block: &mut ExtentBlock) -> OpResult<()> {
    if block.state == BlockState::Missing {
        *block = name_block(state, None, block.checksum);
        return Ok(());
    }
    state.count_as_issued(block.block)?;
    if let Some(garbage) = state.read().garbage(block.block)? {
        state.forget_erased(&garbage.facts)?;
    }
    Ok(())
}

/// Destroys a transient file before its deadline. An earlier relink may have done that.
fn destroy_transient(state: &mut ShardState<'_>, id: InodeId) -> OpResult<()> {
    let mut transient = match state.read().file(id).map(|file| file.lifecycle) {
        Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
        Err(error) => return Err(error),
        Ok(FileLifecycle::Transient(transient)) if transient.draft.is_none() => transient,
        Ok(_) => return Err(Refusal::Changed.into()),
    };
    state.free_reserved(id, &mut transient)?;
    for record in state.read().all_extents(id)? {
        state.release_extent(id, &record)?;
    }
    Ok(state.remove_inode(id)?)
}

/// Removes a transient file, and returns its only extent.
fn take_copy(
    state: &mut ShardState<'_>,
    id: InodeId,
    cookie: Cookie,
    size: u64,
) -> OpResult<ExtentRecord> {
    let mut scratch = OpenTransient::open(state, id, cookie)?;
    let record = state.read().extent(id, 0)?;
    let record = record.filter(|record| {
        let is_own =
            matches!(record.extent.body, ExtentBody::Blocks { .. }) && record.group.is_none();
        is_own && record.extent.size == size && scratch.size == size
    });
    let record = record.ok_or(InvalidArgument::Range)?;
    if !record.extent.is_certified() {
        return Err(Refusal::NotCertified.into());
    }
    state.free_reserved(id, &mut scratch.transient)?;
    state.remove_extent(id, 0)?;
    state.remove_inode(id)?;
    Ok(record)
}

/// Gives a new encoding to the file, and to each sharer whose bytes it covers.
fn replace_shared(
    state: &mut ShardState<'_>,
    file: InodeId,
    old: &ExtentRecord,
    mut new: ExtentRecord,
) -> OpResult<()> {
    let (Some(group), ExtentBody::Blocks { blocks, .. }) = (old.group, &new.extent.body) else {
        return state
            .reencode_extents(&[(file, old.clone())], &new)
            .map(drop);
    };
    new.group = blocks.first().map(|first| first.block);
    let mut covered = Vec::new();
    for (sharer, offset) in state.read().sharers(group, SHARERS_MAX)? {
        if let Some(shared) = state.read().extent(sharer, offset)?
            && shared.extent.stored_bytes() <= old.extent.stored_bytes()
        {
            covered.push((sharer, shared));
        }
    }
    state.reencode_extents(&covered, &new).map(drop)
}
