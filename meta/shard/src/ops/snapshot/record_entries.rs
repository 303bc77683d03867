//! Sets names of frozen directories that are being recorded. A repeat changes no snapshot.
//!
//! Only the newest copy of a directory accepts entries, and only until it has a digest.

use eggs_proto::shard::{EntryTarget, RecordEntries, RecordedEntry};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::{InodeId, InvalidArgument, Name, Refusal};

use super::freeze_inodes::check_image;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::snapshot::EntryRecord;
use crate::result::OpResult;
use crate::state::{FoundEntry, FrozenDirectory, ShardState};

impl Operation for RecordEntries {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        if self.entries.len() > FROZEN_BATCH_MAX {
            return Err(InvalidArgument::List.into());
        }
        for entries in self.entries.chunk_by(|a, b| a.dir == b.dir) {
            record_directory(state, self.snapshot, entries)?;
        }
        Ok(())
    }
}

/// The newest copy of a directory.
#[derive(Clone, Copy)]
struct OpenCopy {
    dir: FrozenDirectory,
    /// The number of the copy before it.
    previous: Option<u64>,
    /// Whether the entries that it starts and ends get rows for that.
    has_edges: bool,
}

fn record_directory(
    state: &mut ShardState<'_>,
    snapshot: SnapshotId,
    entries: &[RecordedEntry],
) -> OpResult<()> {
    let Some(first) = entries.first() else {
        return Ok(());
    };
    let copy = open_copy(state, snapshot, first.dir)?;
    let series = copy.dir.series;
    // In the first snapshot of a directory, one seek replaces a seek for each name.
    let position = |entry: &RecordedEntry| series.hashed_position(&entry.name);
    let positions: Vec<_> = entries.iter().map(position).collect();
    let are_new = match positions.as_slice() {
        [from, .., to] if positions.is_sorted_by(|a, b| a < b) => {
            state.read().lacks_entries(series, [from, to])?
        }
        _ => false,
    };
    let is_tracked = state.read().tracked_parent(series)?.is_some();
    for RecordedEntry { name, target, .. } in entries {
        let known = match are_new {
            true => None,
            false => state.read().last_entry(series, name, u64::MAX)?,
        };
        record_name(state, copy, name, known, target)?;
        if is_tracked {
            state.note_recorded_name(series, name, target)?;
        }
    }
    Ok(())
}

fn open_copy(state: &ShardState<'_>, snapshot: SnapshotId, id: InodeId) -> OpResult<OpenCopy> {
    let read = state.read();
    read.check_shard(id)?;
    let record = read.find_frozen(id)?.ok_or(Refusal::NoSnapshot)?;
    let dir = FrozenDirectory::from_record(id, &record)?;
    let copies = read.last_copies(dir.series, 2)?;
    if copies.first().map(|it| (it.range.first, it.frozen)) != Some((snapshot, id))
        || record.digest.is_some()
    {
        return Err(Refusal::NoSnapshot.into());
    }
    let previous = copies.get(1).map(|it| it.range.first.number());
    let has_edges = previous.is_some() && read.edges_since(dir.series)?.is_some();
    Ok(OpenCopy {
        dir,
        previous,
        has_edges,
    })
}

fn record_name(
    state: &mut ShardState<'_>,
    OpenCopy {
        dir,
        previous,
        has_edges,
    }: OpenCopy,
    name: &Name,
    known: Option<FoundEntry>,
    target: &EntryTarget,
) -> OpResult<()> {
    let FrozenDirectory { series, number, .. } = dir;
    // A later snapshot has been here. It is being released, or this copy would not be the newest.
    if known.is_some_and(|known| known.record.end.unwrap_or(known.first) > number) {
        return Err(Refusal::NoSnapshot.into());
    }
    let known = known.filter(|known| known.record.end.is_none());
    // The new reference comes first, so that the content stays held throughout.
    let new = match target {
        EntryTarget::Gone => None,
        EntryTarget::File(image) => {
            check_image(state.read(), image)?;
            let home = Some((series, number));
            let frozen = state.freeze_file(series.tree, (**image).clone(), home)?;
            Some((frozen, Some(image.attributes)))
        }
        EntryTarget::Inode(inode) if !inode.is_frozen() || is_local_file(state, *inode) => {
            return Err(InvalidArgument::Kind.into());
        }
        EntryTarget::Inode(inode)
            if known.is_some_and(|it| it.record.inode == inode.at_position(0)) =>
        {
            return Ok(());
        }
        EntryTarget::Inode(inode) => Some((inode.at_position(0), None)),
    };
    let put = |state: &mut ShardState<'_>, entry| {
        state.put_entry(series, name, entry);
        if has_edges {
            state.add_edge(series, name, entry);
        }
    };
    match known {
        Some(mut known) if previous.is_some_and(|previous| known.first <= previous) => {
            known.record.end = Some(number);
            put(state, known);
        }
        Some(unused) => state.remove_entry(series, name, unused)?,
        None => {}
    }
    if let Some((inode, source)) = new {
        let (first, end) = (number, None);
        let record = EntryRecord { end, inode, source };
        put(state, FoundEntry { first, record });
    }
    Ok(())
}

fn is_local_file(state: &ShardState<'_>, inode: InodeId) -> bool {
    !inode.is_directory() && inode.shard() == state.shard
}
