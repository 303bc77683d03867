//! Recording, deleting and releasing snapshots, between the other operations.

use eggs_model::{File, Piece};
use eggs_proto::shard::{
    BeginSnapshot, CreateSymlink, DescribeFrozen, JobProgress, NewTransient, ReleaseSnapshot,
    ShardQuery, ShardReply, ShareExtents, SharedExtents, SnapshotUpdate, StoreDigests,
    UpdateSnapshot, VisitSnapshots,
};
use eggs_proto::snapshot::{
    FROZEN_BATCH_MAX, RECORDING_MS, SnapshotId, SnapshotInfo, SnapshotOrigin, SnapshotRange,
};
use eggs_proto::{InodeId, InodeKind, Name, Refusal};

use super::{NEW, Outcome, Run};
use crate::compare::{is_held, pieces, stat};
use crate::frozen::{CutFacts, find_frozen};
use crate::recorder::Recorder;

/// More requests than any walk of these tests needs.
const REQUESTS_MAX: usize = 10_000;
/// Most snapshots that expire in a run. With more, its transient files would expire, too.
const EXPIRIES_MAX: usize = 20;

const NOTHING: (Outcome, Outcome) = (Err(Refusal::NoSnapshot), Err(Refusal::NoSnapshot));

fn pick<T>(all: impl Iterator<Item = T>, which: usize) -> Option<T> {
    let mut all: Vec<T> = all.collect();
    let index = which.checked_rem(all.len())?;
    Some(all.swap_remove(index))
}

impl Run {
    /// Begins, records and publishes a snapshot.
    pub(super) fn take_snapshot(&mut self, tree: InodeId, name: &Name) -> (Outcome, Outcome) {
        match self.begin_snapshot(tree, name) {
            (Ok(()), Ok(())) => self.finish_snapshot(self.recorders.len() - 1),
            refused => refused,
        }
    }

    pub(super) fn finish_snapshot(&mut self, which: usize) -> (Outcome, Outcome) {
        self.record(which, REQUESTS_MAX)
    }

    /// Deletes a snapshot, complete or not.
    pub(super) fn delete_some_snapshot(&mut self, which: usize) -> (Outcome, Outcome) {
        pick(self.model.snapshots.keys().copied(), which)
            .map_or(NOTHING, |id| self.delete_snapshot(id))
    }

    fn update_snapshot(&mut self, snapshot: SnapshotId, update: SnapshotUpdate) -> Outcome {
        self.change(UpdateSnapshot { snapshot, update })
    }

    fn delete_snapshot(&mut self, id: SnapshotId) -> (Outcome, Outcome) {
        let real = self.update_snapshot(id, SnapshotUpdate::Delete);
        (real, self.model.delete_snapshot(id))
    }

    /// Begins a snapshot, and takes its cut.
    pub(super) fn begin_snapshot(&mut self, tree: InodeId, name: &Name) -> (Outcome, Outcome) {
        let expected = self.model.may_begin_snapshot(tree, name);
        let real = self.cluster.change(BeginSnapshot::new(
            tree,
            name.clone(),
            SnapshotOrigin::Request,
        ));
        let real = real.map(|reply| {
            let SnapshotInfo { id, name, .. } = *Box::<SnapshotInfo>::try_from(reply).unwrap();
            self.model.begun_snapshot(id, name);
            let facts = self.model.snapshots[&id].inodes.keys().map(|inode| {
                let attributes = stat(&self.cluster, *inode).unwrap();
                let facts = CutFacts {
                    attributes,
                    intact_bytes: attributes.size,
                };
                (*inode, facts)
            });
            self.facts.insert(id, facts.collect());
            self.cluster.cuts += 1;
            let recorder = Recorder::new(&self.cluster, id);
            self.recorders.push((recorder, self.destroyed));
        });
        (real, expected)
    }

    /// Serves requests of a recorder, whose snapshot may be gone. Publishes it after the last one.
    pub(super) fn record(&mut self, which: usize, requests: usize) -> (Outcome, Outcome) {
        let Some(index) = which.checked_rem(self.recorders.len()) else {
            return NOTHING;
        };
        let (recorder, _) = &mut self.recorders[index];
        let serve = |turn| recorder.serve_request(&mut self.cluster, which + turn);
        let Some(result) = (0..requests).find_map(serve) else {
            assert!(requests < REQUESTS_MAX, "the walk does not end");
            return (Ok(()), Ok(()));
        };
        let (Recorder { snapshot: id, .. }, destroyed) = self.recorders.remove(index);
        match result {
            Ok(sums) => {
                let real = self.update_snapshot(id, SnapshotUpdate::Publish(sums));
                (real, self.model.publish_snapshot(id))
            }
            Err(_) if !self.model.snapshots.contains_key(&id) => NOTHING,
            Err(Refusal::NoVersion) if destroyed < self.destroyed => self.delete_snapshot(id),
            Err(refusal) => (Err(refusal), Ok(())),
        }
    }

    /// Lets an unfinished snapshot expire, and begins the next one. Its recorder does not notice.
    pub(super) fn overtake(&mut self, which: usize, name: &Name) -> (Outcome, Outcome) {
        let all = self.model.snapshots.iter();
        let unfinished: Vec<_> = all
            .filter(|(_, of)| !of.is_published)
            .map(|(id, _)| *id)
            .collect();
        let slow = pick(unfinished.iter().copied(), which);
        let Some(slow) = slow.filter(|_| self.expiries < EXPIRIES_MAX) else {
            return NOTHING;
        };
        self.expiries += 1;
        let early = self.update_snapshot(slow, SnapshotUpdate::Expire);
        assert_eq!(early, Err(Refusal::Changed));
        for _ in 0..2 {
            self.cluster.now = self.cluster.now.plus_ms(RECORDING_MS / 2);
            for id in unfinished.iter().filter(|id| **id != slow) {
                assert_eq!(self.update_snapshot(*id, SnapshotUpdate::Renew), Ok(()));
            }
        }
        self.model.delete_snapshot(slow).unwrap();
        if which.is_multiple_of(3) || self.model.may_begin_snapshot(slow.tree, name).is_err() {
            assert_eq!(self.update_snapshot(slow, SnapshotUpdate::Expire), Ok(()));
        }
        self.begin_snapshot(slow.tree, name)
    }

    /// The snapshots of which the shard keeps a part although no catalog has them.
    pub fn deleted_snapshots(&self) -> Vec<SnapshotRange> {
        let mut kept: Vec<SnapshotRange> = Vec::new();
        loop {
            let after = kept.last().copied();
            match self
                .cluster
                .query(&ShardQuery::VisitSnapshots(VisitSnapshots { after }))
            {
                Ok(ShardReply::Snapshots(page)) if page.is_empty() => break,
                Ok(ShardReply::Snapshots(page)) => kept.extend(page),
                other => panic!("{other:?}"),
            }
        }
        kept.retain(|range| !self.model.snapshots.keys().any(|id| range.contains(*id)));
        kept
    }

    /// Sends one request of the collector, which may not be the last one for its snapshot.
    pub(super) fn release_part(&mut self, which: usize) -> (Outcome, Outcome) {
        let Some(range) = pick(self.deleted_snapshots().into_iter(), which) else {
            return NOTHING;
        };
        let real = self.cluster.change(ReleaseSnapshot { range });
        let real = real.map(|reply| {
            let JobProgress { finished } = reply.try_into().unwrap();
            assert!(!finished || !self.deleted_snapshots().contains(&range));
        });
        (real, Ok(()))
    }

    /// Deletes and releases all snapshots. Their recorders send their last requests in between.
    pub fn release_all_snapshots(&mut self) {
        while let Some(id) = self.model.snapshots.keys().next().copied() {
            assert_eq!(self.delete_snapshot(id), (Ok(()), Ok(())));
        }
        for turn in 0..REQUESTS_MAX {
            if self.release_part(turn) == NOTHING && self.recorders.is_empty() {
                return assert_eq!(self.cluster.snapshot_rows(), 0);
            }
            assert_eq!(self.record(0, REQUESTS_MAX), NOTHING);
        }
        panic!("the snapshots are never released");
    }

    /// Adds so many symlinks to the root that the shard needs several requests for its entries.
    pub fn fill_root(&mut self) {
        self.cluster.checks_invariants = false;
        for number in 0..FROZEN_BATCH_MAX + 100 {
            let symlink = CreateSymlink {
                dir: InodeId::ROOT,
                name: Name::new(number.to_string()).unwrap(),
                target: b"target".to_vec(),
                attributes: NEW,
            };
            assert_eq!(self.apply_simple(symlink.into()), (Ok(()), Ok(())));
        }
        self.cluster.checks_invariants = true;
    }

    /// A regular file of a published snapshot.
    fn frozen_file(&self, which: usize) -> Option<(InodeId, CutFacts)> {
        let published = self
            .model
            .snapshots
            .iter()
            .filter(|(_, of)| of.is_published);
        let files = published.flat_map(|(id, _)| {
            let all = find_frozen(&self.cluster, &self.model, *id).into_iter();
            let files = all.filter(|(source, _)| source.kind() == InodeKind::File);
            files.map(move |(source, frozen)| (frozen, self.facts[id][&source]))
        });
        pick(files, which)
    }

    pub(super) fn store_digest(&mut self, which: usize) -> (Outcome, Outcome) {
        let Some((frozen, facts)) = self.frozen_file(which) else {
            return NOTHING;
        };
        // Restored content has inherited the digest of another version. The comparison checks it.
        let inodes = vec![frozen];
        let known = match self
            .cluster
            .query(&ShardQuery::DescribeFrozen(DescribeFrozen { inodes }))
        {
            Ok(ShardReply::FrozenInodes(all)) => all[0].digest,
            other => panic!("{other:?}"),
        };
        let digests = vec![(frozen, known.unwrap_or(facts.digest()), Default::default())];
        (self.change(StoreDigests { digests }), Ok(()))
    }

    /// Appends the extents of a frozen file to a transient one.
    pub(super) fn clone_frozen(
        &mut self,
        which: usize,
        target: NewTransient,
    ) -> (Outcome, Outcome) {
        let NewTransient { file, cookie } = target;
        let (Some((from, _)), Some(transient @ File::Transient { .. })) =
            (self.frozen_file(which), self.model.files.get(&file))
        else {
            return NOTHING;
        };
        let real = self.cluster.change(ShareExtents {
            file,
            cookie,
            offset: transient.size(),
            from,
            version: from,
            from_cookie: None,
            start: 0,
            end: u64::MAX,
        });
        let end = match real {
            Ok(ShardReply::Shared(SharedExtents { end })) => end,
            Err(Refusal::Unsupported) => 0,
            other => panic!("{other:?}"),
        };
        let mut shared = pieces(&self.cluster, from); // each step compares them with the copy
        // A request ends with a part of the file, or before an inline extent that has grown since.
        while end < shared.iter().map(Piece::size).sum() {
            shared.pop();
        }
        assert_eq!(shared.iter().map(Piece::size).sum::<u64>(), end);
        if let Some(File::Transient { content, .. }) = self.model.files.get_mut(&file) {
            content.extend(shared);
        }
        (Ok(()), Ok(()))
    }

    /// An `Extend` has written a version anew from `start` on. Only a snapshot that is still being
    /// recorded may get the new bytes.
    pub(super) fn note_rewritten(&mut self, file: InodeId, start: u64) {
        let now = stat(&self.cluster, file).unwrap();
        // Replaced content may be the first version of another inode by now, with the same age.
        let is_rewritten = |then: &eggs_proto::Attributes| {
            then.version == now.version || (now.version == file && then.created == now.created)
        };
        let snapshots = &self.model.snapshots;
        let is_open = |id: &SnapshotId| snapshots.get(id).is_some_and(|of| !of.is_published);
        let open = self.facts.iter_mut().filter(|(id, _)| is_open(id));
        let all = open.flat_map(|(_, all)| all.values_mut());
        for facts in all.filter(|facts| is_rewritten(&facts.attributes)) {
            facts.intact_bytes = facts.intact_bytes.min(start);
        }
    }

    /// Destroys a file whose old version was collected, unless a snapshot holds it. While a
    /// snapshot is recorded, the collector is sometimes slower than the recorder.
    pub(super) fn destroy_collected(&mut self, file: InodeId) {
        let is_slow = !self.recorders.is_empty() && self.cluster.log().len().is_multiple_of(2);
        if is_slow || is_held(&self.cluster, file) {
            self.cookies.remove(&file);
            self.dropped.push(file);
        } else {
            self.destroyed += 1;
            self.destroy(file);
        }
    }
}
