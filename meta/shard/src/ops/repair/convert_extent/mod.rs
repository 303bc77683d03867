//! Replaces the blocks of an extent with another encoding of the same bytes (ADR 75).
//!
//! The new blocks belong to a transient file until this change. If the conversion stops, that file
//! expires like any other. A repeat finds no transient file, and changes nothing.
//!
//! **Invariant:** only a complete set of proved blocks replaces the blocks of a published file.
//!
//! **Invariant:** a file of another directory keeps its blocks, because it has other policies.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::ConvertExtent;
use eggs_proto::{BlockId, BlockState, ExtentBlock, ExtentBody, InodeId, InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::{ExtentRecord, FileContent, FileRecord};
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

/// An extent that has the old blocks.
struct BlockSharer {
    id: InodeId,
    file: FileRecord,
    record: ExtentRecord,
    /// Whether it gets the new blocks.
    is_converted: bool,
}

impl Operation for ConvertExtent {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let mut scratch = OpenTransient::open(state, self.scratch, self.cookie)?;
        let mut new = new_encoding(state.read(), scratch.id)?;
        let old = old_encoding(state.read(), &self, new.extent.size)?;
        let sharers = find_sharers(state.read(), &self, old)?;
        state.free_reserved(scratch.id, &mut scratch.transient)?;
        state.remove_extent(scratch.id, 0)?;
        state.remove_inode(scratch.id)?;
        let converted = || sharers.iter().filter(|sharer| sharer.is_converted);
        if converted().count() > 1 {
            new.group = blocks_of(&new).first().map(|block| block.block);
        }
        for sharer in converted() {
            let old = &sharer.record.extent;
            (new.extent.offset, new.extent.size) = (old.offset, old.size);
            state.forward_extent(sharer.id, old, std::slice::from_ref(&new.extent))?;
            state.release_extent(sharer.id, &sharer.record)?;
            state.put_fresh_extent(sharer.id, &new)?;
        }
        for sharer in &sharers {
            count_space(state, sharer, &sharers, new.extent.physical_bytes())?;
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
    if ids.is_empty() || !is_seen || record.extent.size != size {
        return Err(Refusal::Changed.into());
    }
    Ok(record)
}

/// All extents with the old blocks. One that uses more of their bytes keeps them.
fn find_sharers(
    read: StateReader<'_>,
    request: &ConvertExtent,
    old: ExtentRecord,
) -> OpResult<Vec<BlockSharer>> {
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
        found.push(BlockSharer {
            is_converted: has_policy && record.extent.size <= old.extent.size,
            id,
            file,
            record,
        });
    }
    Ok(found)
}

/// Updates the space that a file takes, and the part of it that a later version counts already.
fn count_space(
    state: &mut ShardState<'_>,
    sharer: &BlockSharer,
    all: &[BlockSharer],
    new_bytes: u64,
) -> OpResult<()> {
    let before = sharer.record.extent.physical_bytes();
    let after = if sharer.is_converted {
        new_bytes
    } else {
        before
    };
    // One file may have the blocks twice, so its record may have changed since it was read.
    let stored = state.read().file(sharer.id)?;
    let mut file = stored.clone();
    if let FileContent::Extents { physical_bytes, .. } = &mut file.content
        && !planted(Bug::ConvertedSpaceNotCounted)
    {
        *physical_bytes = physical_bytes.saturating_sub(before).saturating_add(after);
    }
    let mut later = all
        .iter()
        .filter(|other| sharer.file.precedes(other.id, &other.file))
        .peekable();
    if let Some(lineage) = &mut file.lineage
        && lineage.shared_bytes >= before
        && later.peek().is_some()
    {
        let is_still_shared = later.any(|other| other.is_converted == sharer.is_converted);
        lineage.shared_bytes -= before;
        lineage.shared_bytes += if is_still_shared { after } else { 0 };
    }
    if file != stored {
        state.put_file(sharer.id, file)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
