//! Appends extents of a published file, frozen file or draft to a transient one, without storing
//! their blocks again. So a new version stores only what has changed, and a copy stores no blocks.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::ControlFlow;

use eggs_machine::{Fault, from_bytes};
use eggs_proto::shard::{ShareExtents, SharedExtents};
use eggs_proto::{
    BlockId, Extent, ExtentBody, PAGE_BYTES, Refusal, SHARE_EXTENTS_MAX, SHARERS_MAX,
};

use crate::keys;
use crate::operation::{Growth, Operation, PeerRole};
use crate::records::ExtentRecord;
use crate::result::OpResult;
use crate::state::{KeyRange, OpenTransient, ShardState, StateReader, visit_range};

impl Operation for ShareExtents {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    const GROWTH: Growth = Growth::Grows;

    fn apply(mut self, state: &mut ShardState<'_>, (): ()) -> OpResult<SharedExtents> {
        let mut file = OpenTransient::open(state, self.file, self.cookie)?;
        file.check_end(self.offset, 0)?;
        // A request covers one part of a frozen file. The offsets below are those in its inode.
        let (mut frozen_size, mut part_start) = (None, 0);
        if self.from.is_frozen() && self.version == self.from {
            let part = state.read().part_at(self.from, self.start)?;
            (self.from, self.version) = (part.inode, part.file.stamp(part.inode).version);
            part_start = part.range.start;
            self.start -= part_start;
            self.end = self.end.min(part.range.end).saturating_sub(part_start);
            frozen_size = Some(part.frozen_size - part_start);
        }
        let source = state.read().file(self.from)?;
        let is_own_draft = source.draft().is_some()
            && self.from_cookie.is_some()
            && self.from_cookie == source.cookie();
        let is_readable = source.lifecycle.is_published() || is_own_draft;
        if !is_readable || source.stamp(self.from).version != self.version {
            return Err(Refusal::Changed.into());
        }
        let (mut end, mut sharers) = (self.start, BTreeMap::new());
        for record in requested_extents(state.read(), &self)? {
            let extent = &record.extent;
            let may_end = extent.end() <= self.end || may_be_cut(extent, self.end, frozen_size);
            if extent.offset != end
                || !may_end
                || !count_sharer(state.read(), &record, &mut sharers)?
            {
                break;
            }
            end = extent.end().min(self.end);
            let size = end - extent.offset;
            file.check_end(file.size, size)?;
            let shared = state.share_extent(self.from, record)?;
            let extent = Extent {
                offset: file.size,
                size,
                ..shared.extent
            };
            let copy = ExtentRecord { extent, ..shared };
            file.append_record(state, &copy)?;
        }
        if end == self.start {
            return Err(Refusal::Unsupported.into());
        }
        file.close(state)?;
        let end = part_start + end;
        Ok(SharedExtents { end })
    }
}

/// The extents that begin within the requested range.
fn requested_extents(read: StateReader<'_>, request: &ShareExtents) -> OpResult<Vec<ExtentRecord>> {
    let prefix = keys::inode(request.from);
    let from = keys::extent(request.from, request.start).to_vec();
    let range = KeyRange::with_prefix(keys::EXTENTS, &prefix, from);
    let mut found = Vec::new();
    visit_range(read.store, &range, |_, value| {
        let record: ExtentRecord = from_bytes(value)?;
        if found.len() == SHARE_EXTENTS_MAX || record.extent.offset >= request.end {
            return Ok::<_, Fault>(ControlFlow::Break(()));
        }
        found.push(record);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

/// Returns true if an extent may end at this byte of its file. The next extent must begin at a page
/// boundary, but a frozen file has no next extent.
fn may_be_cut(extent: &Extent, end: u64, frozen_size: Option<u64>) -> bool {
    match extent.body {
        ExtentBody::Blocks { .. } | ExtentBody::Hole => {
            end.is_multiple_of(PAGE_BYTES as u64) || frozen_size == Some(end)
        }
        ExtentBody::Inline(_) => false,
    }
}

/// Counts one more extent with the blocks of this one. Returns false if there are too many then.
fn count_sharer(
    read: StateReader<'_>,
    record: &ExtentRecord,
    counts: &mut BTreeMap<BlockId, usize>,
) -> Result<bool, Fault> {
    let Some(group) = record.group else {
        return Ok(true);
    };
    let count = match counts.entry(group) {
        Entry::Occupied(known) => known.into_mut(),
        Entry::Vacant(new) => new.insert(read.sharers(group, SHARERS_MAX)?.len()),
    };
    *count += 1;
    Ok(*count <= SHARERS_MAX)
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeId;
    use eggs_proto::shard::{CollectVersion, NewTransient, ShardChange, ShardReply, UnlinkFile};

    use super::*;
    use crate::testing::{Answer, Bench, EXTENT_SIZE, ROOT, name, proofs};

    fn share(
        bench: &mut Bench,
        NewTransient { file, cookie }: NewTransient,
        from: InodeId,
        start: u64,
        end: u64,
    ) -> Answer {
        let offset = bench.stat(file).map_or(0, |stat| stat.size);
        bench.change(ShardChange::ShareExtents(ShareExtents {
            file,
            cookie,
            offset,
            from,
            version: from,
            from_cookie: None,
            start,
            end,
        }))
    }

    /// A published file with three extents. The last one is inline.
    fn original(bench: &mut Bench) -> InodeId {
        let file = bench.create_transient();
        for offset in [0, EXTENT_SIZE] {
            let placed = bench.add_extent(file, offset).unwrap();
            bench.certify(file, offset, proofs(&placed, 6)).unwrap();
        }
        bench.add_inline(file, 2 * EXTENT_SIZE).unwrap();
        bench.publish_over(file, "a").unwrap()
    }

    fn bodies(bench: &Bench, file: InodeId) -> Vec<ExtentBody> {
        let extents = bench.extents(file);
        extents.into_iter().map(|extent| extent.body).collect()
    }

    /// Unlinks a file and collects the old version.
    fn delete(bench: &mut Bench, text: &str) {
        let unlink = UnlinkFile::new(ROOT, name(text));
        bench.change(unlink).unwrap();
        let version = bench.versions(ROOT).remove(0);
        let collect = CollectVersion {
            dir: ROOT,
            key: version.key,
            inode: version.inode,
        };
        assert_eq!(bench.serve(collect), Ok(ShardReply::Done));
    }

    #[test]
    fn blocks_become_garbage_with_the_last_file() {
        let mut bench = Bench::new();
        let old = original(&mut bench);
        let new = bench.create_transient();
        let whole = share(&mut bench, new, old, 0, u64::MAX);
        let end = 2 * EXTENT_SIZE + 3;
        assert_eq!(whole, Ok(ShardReply::Shared(SharedExtents { end })));
        bench.publish_over(new, "b").unwrap();
        assert_eq!(bodies(&bench, new.file), bodies(&bench, old));
        for (text, file, garbage) in [("a", old, 0), ("b", new.file, 12)] {
            delete(&mut bench, text);
            bench.destroy(file).unwrap();
            assert_eq!(bench.garbage().len(), garbage, "{text}");
        }
    }

    #[test]
    fn the_last_extent_of_a_range_may_be_cut_between_pages() {
        let mut bench = Bench::new();
        let old = original(&mut bench);
        let new = bench.create_transient();
        let refused = Err(Refusal::Unsupported);
        assert_eq!(share(&mut bench, new, old, 0, 4095), refused);
        assert_eq!(share(&mut bench, new, old, 4096, u64::MAX), refused);
        let end = 4096 * 30;
        let cut = share(&mut bench, new, old, EXTENT_SIZE, end);
        assert_eq!(cut, Ok(ShardReply::Shared(SharedExtents { end })));
        bench.publish_over(new, "b").unwrap();
        let extents = bench.extents(new.file);
        assert_eq!(extents[0].size, end - EXTENT_SIZE);
        assert_eq!(bodies(&bench, new.file), bodies(&bench, old)[1..2]);
    }

    #[test]
    fn transient_source_is_not_shared() {
        let mut bench = Bench::new();
        let [one, other] = [bench.create_transient(), bench.create_transient()];
        bench.add_inline(one, 0).unwrap();
        let refused = share(&mut bench, other, one.file, 0, u64::MAX);
        assert_eq!(refused, Err(Refusal::Changed));
    }

    #[test]
    fn extent_with_too_many_sharers_is_copied() {
        let mut bench = Bench::new();
        let old = original(&mut bench);
        bench.stay_broken(); // a check after each change would take minutes
        for _ in 1..SHARERS_MAX {
            let new = bench.create_transient();
            share(&mut bench, new, old, 0, EXTENT_SIZE).unwrap();
        }
        let new = bench.create_transient();
        let refused = share(&mut bench, new, old, 0, EXTENT_SIZE);
        assert_eq!(refused, Err(Refusal::Unsupported));
    }
}
