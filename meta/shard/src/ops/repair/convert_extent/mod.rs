//! Replaces the blocks of an extent with another encoding of the same bytes (ADR 75).
//!
//! The new blocks belong to a transient file until this change. If the conversion stops, that file
//! expires like any other. A repeat finds no transient file, and changes nothing.
//!
//! **Invariant:** only a complete set of proved blocks replaces the blocks of a published file.
//!
//! **Invariant:** a file of another directory keeps its blocks, because it has other policies.

use std::collections::BTreeSet;

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::ConvertExtent;
use eggs_proto::{BlockId, BlockState, ExtentBlock, ExtentBody, InodeId, InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::ExtentRecord;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

impl Operation for ConvertExtent {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut scratch = OpenTransient::open(state, self.scratch, self.cookie)?;
        let mut new = new_encoding(state.read(), scratch.id)?;
        let old = old_encoding(state.read(), &self, new.extent.size)?;
        let sharers = find_sharers(state.read(), &self, &old)?;
        state.free_reserved(scratch.id, &mut scratch.transient)?;
        state.remove_extent(scratch.id, 0)?;
        state.remove_inode(scratch.id)?;
        if sharers.len() > 1 {
            new.group = new.extent.first_block();
        }
        let mut forwarded = BTreeSet::new();
        for (id, ExtentRecord { extent, .. }) in &sharers {
            if forwarded.insert((*id, extent.stored_bytes())) {
                let (stored, mut moved) = (extent.clone().unsliced(), new.extent.clone());
                (moved.offset, moved.size) = (stored.offset, stored.size);
                state.forward_extent(*id, &stored, &[moved])?;
            }
        }
        if !state.reencode_extents(&sharers, &new)? {
            state.discard_extent(&old)?;
        }
        Ok(())
    }
}

fn blocks_of(record: &ExtentRecord) -> &[ExtentBlock] {
    match &record.extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks,
        ExtentBody::Inline(_) | ExtentBody::Hole => &[],
    }
}

/// The only extent of the transient file. A degraded one could be less safe than the old blocks.
fn new_encoding(read: StateReader<'_>, scratch: InodeId) -> OpResult<ExtentRecord> {
    let mut extents = read.extents_until(scratch, u64::MAX, 2)?;
    let (Some(record), None) = (extents.pop(), extents.pop()) else {
        return Err(InvalidArgument::List.into());
    };
    let blocks = blocks_of(&record);
    if blocks.is_empty() || record.group.is_some() {
        return Err(InvalidArgument::List.into());
    }
    if blocks.iter().any(|block| block.state != BlockState::Stored) {
        return Err(Refusal::NotCertified.into());
    }
    Ok(record)
}

/// The extent to convert. Blocks never change, so equal ids and an equal size mean equal bytes.
fn old_encoding(
    read: StateReader<'_>,
    request: &ConvertExtent,
    size: u64,
) -> OpResult<ExtentRecord> {
    if !read.file(request.file)?.lifecycle.is_published() {
        return Err(Refusal::Changed.into());
    }
    let record = read.extent(request.file, request.offset)?;
    let record = record.ok_or(Refusal::Changed)?;
    let ids: Vec<BlockId> = blocks_of(&record).iter().map(|block| block.block).collect();
    let is_seen = ids == request.seen || planted(Bug::OutdatedConversionAccepted);
    if ids.is_empty() || !is_seen || record.extent.stored_bytes() != size {
        return Err(Refusal::Changed.into());
    }
    Ok(record)
}

/// The extents that get the new blocks. One that uses more bytes of the old ones keeps them.
fn find_sharers(
    read: StateReader<'_>,
    request: &ConvertExtent,
    old: &ExtentRecord,
) -> OpResult<Vec<(InodeId, ExtentRecord)>> {
    let mut places = vec![(request.file, request.offset)];
    if let Some(group) = old.group {
        let others = read.sharers(group, usize::MAX)?.into_iter();
        places.extend(others.filter(|place| *place != (request.file, request.offset)));
    }
    let mut found = Vec::new();
    for (id, offset) in places {
        let Some(record) = read.extent(id, offset)? else {
            continue; // fsck reports the row
        };
        let file = read.file(id)?;
        let has_policy = id == request.file || file.is_only_in(request.dir);
        if has_policy && record.extent.stored_bytes() <= old.extent.stored_bytes() {
            found.push((id, record));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests;
