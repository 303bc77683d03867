//! Records snapshots of the root directory of one shard. `chaos/model` covers whole trees.

use eggs_machine::{MemoryStore, Store as _};
use eggs_proto::fsck::FindingCode;
use eggs_proto::shard::{
    AddInline, BeginSnapshot, CaptureQuery, CaptureReply, CollectVersion, ContentChange,
    DescribeFrozen, DetachDirectory, EntryTarget, FreezeInodes, FrozenInode, JobProgress, KeepOld,
    LastContent, NameDifference, RecordEntries, RecordedEntry, ReleaseSnapshot, Replace,
    SetAttributes, ShardQuery, ShardReply, SnapshotUpdate, StoreDigests, SumHeldSpace, UnlinkFile,
    UpdateSnapshot,
};
use eggs_proto::snapshot::{
    CATALOG_NAME, CHAIN_LENGTH, MerkleDigest, RECORDING_MS, SNAPSHOTS_MAX, SnapshotId,
    SnapshotInfo, SnapshotOrigin,
};
use eggs_proto::tree::TreeSums;
use eggs_proto::{AttributeChange, InodeId, PAGE_BYTES, Refusal, ShardId, Time};

use crate::invariants::check;
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::SnapshotSection;
use crate::records::snapshot::CatalogRecord;
use crate::state::{KeyRange, StateReader};
use crate::testing::{Answer, Bench, ROOT, T1, name, place, replace};
use crate::{CaptureStates, answer_capture, has_expired_since};

impl Bench {
    fn begin_in(&mut self, tree: InodeId, text: &str) -> Result<SnapshotId, Refusal> {
        let (name, origin) = (name(text), SnapshotOrigin::Request);
        let begun = self.change(BeginSnapshot::new(tree, name, origin))?;
        Ok(Box::<SnapshotInfo>::try_from(begun).unwrap().id)
    }

    fn capture(&self, pinned: &MemoryStore, query: &CaptureQuery) -> Result<CaptureReply, Refusal> {
        let current = &self.store;
        answer_capture(ShardId(0), CaptureStates { pinned, current }, query).unwrap()
    }

    /// Records a directory without subdirectories. Returns the number of changed entries.
    fn record(&mut self, snapshot: SnapshotId, pinned: &MemoryStore) -> Result<usize, Refusal> {
        let top = CaptureQuery::Images {
            snapshot,
            inodes: vec![(ROOT, snapshot.tree)],
        };
        let CaptureReply::Images(images) = self.capture(pinned, &top)? else {
            panic!("no images");
        };
        let inodes = images.into_iter().map(|it| (ROOT, it.image)).collect();
        self.change(FreezeInodes {
            snapshot,
            inodes,
            departed: Vec::new(),
        })?;
        let (dir, mut after, mut count) = (snapshot.root, None, 0);
        loop {
            let query = CaptureQuery::Differences { dir, after };
            let CaptureReply::Differences(page) = self.capture(pinned, &query)? else {
                panic!("no differences");
            };
            count += page.entries.len();
            let entry = |NameDifference { name, target, .. }| RecordedEntry { dir, name, target };
            let entries = page.entries.into_iter().map(entry).collect();
            self.change(RecordEntries { snapshot, entries })?;
            after = page.next;
            if after.is_none() {
                return Ok(count);
            }
        }
    }

    fn update(&mut self, snapshot: SnapshotId, update: SnapshotUpdate) -> Answer {
        self.change(UpdateSnapshot { snapshot, update })
    }

    /// Returns the snapshot and the number of changed entries.
    pub(crate) fn snapshot(&mut self, text: &str) -> (SnapshotId, usize) {
        let id = self.begin_in(ROOT, text).unwrap();
        let changed = self.record(id, &self.store.clone()).unwrap();
        let publish = SnapshotUpdate::Publish(TreeSums::default());
        self.update(id, publish).unwrap();
        (id, changed)
    }

    /// Returns the number of requests.
    fn release(&mut self, snapshot: SnapshotId) -> usize {
        let _may_have_expired = self.update(snapshot, SnapshotUpdate::Delete);
        let finished = ShardReply::Progress(JobProgress { finished: true });
        let copy = StateReader::new(ShardId(0), &self.store)
            .own_copy(snapshot, snapshot.tree)
            .unwrap();
        let range = copy.map_or(snapshot.rest_of_chain(), |it| it.range);
        let is_last = |_: &usize| self.serve(ReleaseSnapshot { range }).unwrap() == finished;
        (1..).find(is_last).unwrap()
    }

    /// Removes a name and its old versions.
    pub(crate) fn purge(&mut self, text: &str) {
        let (dir, name, expected) = (ROOT, name(text), None);
        self.change(UnlinkFile {
            dir,
            name,
            expected,
        })
        .unwrap();
        for old in self.versions(ROOT) {
            let (key, inode) = (old.key, old.inode);
            self.serve(CollectVersion { dir, key, inode }).unwrap();
        }
    }

    fn read_in(&self, snapshot: SnapshotId, text: &str) -> Result<Vec<u8>, Refusal> {
        self.read(self.lookup(snapshot.root, text)?, None)
    }

    fn digest_of(&self, inode: InodeId) -> Option<MerkleDigest> {
        let inodes = vec![inode];
        let found = self
            .query(&ShardQuery::DescribeFrozen(DescribeFrozen { inodes }))
            .unwrap();
        Vec::<FrozenInode>::try_from(found).unwrap()[0].digest
    }

    fn snapshot_keys(&self) -> Vec<Vec<u8>> {
        let rows = KeyRange::all(SNAPSHOTS);
        let keys = rows.read_rows(&self.store, usize::MAX, |key, _| Ok(key.to_vec()));
        keys.unwrap()
    }
}

#[test]
fn an_append_that_rewrites_held_bytes_changes_no_snapshot() {
    let mut bench = Bench::new();
    let log = bench.create_file("log");
    let (mut kept, page) = (Vec::new(), PAGE_BYTES as u64);
    // The first round displaces bytes in the inode, and the last one the beginning of the file.
    for (round, start) in (1..).zip([0, 3 * page, 4 * page, page, 0]) {
        let id = bench.snapshot(&format!("s{round}")).0;
        kept.push((id, bench.read(log, None).unwrap()));
        let base = bench.stat(log).unwrap().content();
        let mut content = bench.inline_content(&[]);
        content.last = LastContent::Proofs(Vec::new());
        for offset in (0..base.size - start).step_by(PAGE_BYTES) {
            let added = bench.change(AddInline {
                file: content.file,
                cookie: content.cookie,
                offset,
                content: vec![round; PAGE_BYTES],
            });
            added.unwrap();
        }
        let change = ContentChange::Extend {
            base,
            start,
            content,
        };
        bench.commit(log, change).unwrap();
        bench.append(log, &[100 + round; 8_200]).unwrap();
        assert_eq!(bench.read(log, None).unwrap()[start as usize], round);
    }
    bench.purge("log");
    while !kept.is_empty() {
        for (id, bytes) in &kept {
            assert_eq!(bench.read_in(*id, "log").as_ref(), Ok(bytes));
        }
        bench.release(kept.remove(kept.len() / 2).0);
    }
    assert_eq!(bench.usage().files, 0);
    assert_eq!(
        bench.snapshot_keys(),
        [SnapshotSection::Catalogs.key(&[ROOT])]
    );
}

#[test]
fn snapshots_keep_each_state_of_a_file_and_record_only_changes() {
    let mut bench = Bench::new();
    let names = ["a", "b", "c", "d", "log"];
    let log = names.map(|text| bench.create_file(text))[4];
    let mut kept = Vec::new();
    for round in 0..6u8 {
        if round == 3 {
            let content = bench.inline_content(b"new");
            let change = replace(content, place("log"), KeepOld::Always);
            bench.commit(log, change).unwrap();
        }
        bench.append(log, &[round; 3000]).unwrap();
        let (id, changed) = bench.snapshot(&format!("s{round}"));
        assert_eq!(changed, if round == 0 { names.len() } else { 1 });
        kept.push((id, bench.read(log, None).unwrap()));
    }
    bench.purge("log");
    let last = bench.snapshot("last").0;
    assert_eq!(bench.names(last.root).unwrap(), names[..4]);
    while !kept.is_empty() {
        for (id, bytes) in &kept {
            assert_eq!(bench.names(id.root).unwrap(), names);
            assert_eq!(bench.read_in(*id, "log").as_ref(), Ok(bytes));
        }
        bench.release(kept.remove(kept.len() / 2).0);
    }
    assert_eq!(bench.usage().files, 4);
}

/// Each request reads three rows here. The first snapshots of the longer runs are of 0.3.0.
#[test]
fn release_costs_what_a_snapshot_alone_has() {
    for (order, old) in [
        ([0, 1, 2], 0),
        ([1, 0, 2], 0),
        ([2, 1, 0], 0),
        ([0, 2, 1], 1),
        ([2, 1, 0], 2),
    ] {
        let mut bench = Bench::new();
        let newest = std::mem::replace(&mut bench.map.level, eggs_proto::FeatureLevel::FIRST);
        for number in 0..30 {
            bench.create_file(&format!("f{number}"));
        }
        let ids = [0, 1, 2].map(|round| {
            if round == old {
                bench.map.level = newest;
            }
            bench.create_file(&format!("only{round}"));
            let id = bench.snapshot(&format!("s{round}")).0;
            bench.purge(&format!("only{round}"));
            id
        });
        for (done, round) in (1..).zip(order) {
            let requests = bench.release(ids[round]);
            assert!(
                requests == 1 || done == 3 || old > 0,
                "{requests} for {round} of {order:?}"
            );
            assert_eq!(bench.usage().files, 33 - done, "{round} of {order:?}");
        }
        assert_eq!(
            bench.snapshot_keys(),
            [SnapshotSection::Catalogs.key(&[ROOT])]
        );
    }
}

#[test]
fn held_file_is_destroyed_only_after_its_last_snapshot() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("big");
    let extents = bench.extents(file);
    let [first, second] = ["one", "two"].map(|text| bench.snapshot(text).0);
    bench.purge("big");
    for snapshot in [first, second] {
        assert_eq!(bench.destroy(file), Err(Refusal::NotTransient));
        let frozen = bench.lookup(snapshot.root, "big").unwrap();
        assert_eq!(bench.extents(frozen), extents);
        let Ok(ShardReply::HeldSpace(held)) =
            bench.query(&ShardQuery::HeldSpace(SumHeldSpace { after: None }))
        else {
            panic!("no held space");
        };
        assert_eq!((held.trees[0].0, held.trees[0].1.files), (ROOT, 1));
        bench.release(snapshot);
    }
    bench.destroy(file).unwrap();
    assert!(!bench.garbage().is_empty());
    assert_eq!(
        bench.snapshot_keys(),
        [SnapshotSection::Catalogs.key(&[ROOT])]
    );
}

#[test]
fn file_that_expired_after_the_pin_is_held_unless_it_was_destroyed() {
    let mut bench = Bench::new();
    let file = bench.create_big_file("big");
    let id = bench.begin_in(ROOT, "s").unwrap();
    let (pinned, pinned_at) = (bench.store.clone(), bench.now);
    bench.purge("big");
    let is_awaited = |since: Time| has_expired_since(ShardId(0), &bench.store, file, since);
    assert!(is_awaited(pinned_at).unwrap() && !is_awaited(bench.now.plus_ms(1)).unwrap());
    let mut late = bench.clone();
    late.destroy(file).unwrap();
    assert_eq!(late.record(id, &pinned), Err(Refusal::NoVersion));
    assert_eq!(bench.record(id, &pinned), Ok(1));
    assert_eq!(bench.destroy(file), Err(Refusal::NotTransient));
}

#[test]
fn expired_recorder_cannot_change_a_later_snapshot() {
    let mut bench = Bench::new();
    bench.create_file("f");
    let zombie = bench.begin_in(ROOT, "s").unwrap();
    bench.record(zombie, &bench.store.clone()).unwrap();
    assert_eq!(bench.begin_in(ROOT, "t"), Err(Refusal::SnapshotBusy));
    let expire = SnapshotUpdate::Expire;
    assert_eq!(bench.update(zombie, expire), Err(Refusal::Changed));
    assert_eq!(bench.lookup(ROOT, CATALOG_NAME), Err(Refusal::NotFound));
    bench.wait_ms(RECORDING_MS);
    let (later, changed) = bench.snapshot("s");
    let (dir, name, target) = (zombie.root, name("f"), EntryTarget::Gone);
    let entries = vec![RecordedEntry { dir, name, target }];
    let refused = bench.change(RecordEntries {
        snapshot: zombie,
        entries,
    });
    assert_eq!((changed, refused), (0, Err(Refusal::NoSnapshot)));
    bench.release(zombie);
    assert_eq!(bench.names(later.root).unwrap(), ["f"]);
}

#[test]
fn digest_is_kept_for_the_same_content_and_finds_its_snapshot() {
    let mut bench = Bench::new();
    let inode = bench.create_file("f");
    let (first, digest) = (bench.snapshot("one").0, MerkleDigest([7; 32]));
    let digests = vec![
        (
            bench.lookup(first.root, "f").unwrap(),
            digest,
            Default::default(),
        ),
        (first.root, digest, Default::default()),
    ];
    bench.change(StoreDigests { digests }).unwrap();
    let digests = vec![(first.root, MerkleDigest([8; 32]), Default::default())];
    assert_eq!(
        bench.change(StoreDigests { digests }),
        Err(Refusal::Changed)
    );
    let text = digest.to_string();
    assert_eq!(bench.lookup(ROOT.to_catalog(), &text), Ok(first.root));
    assert_eq!(bench.begin_in(ROOT, &text), Err(Refusal::SnapshotName));
    let change = AttributeChange {
        mode: Some(0o600),
        ..AttributeChange::default()
    };
    bench.change(SetAttributes { inode, change }).unwrap();
    let second = bench.snapshot("two").0;
    bench.append(inode, b"more").unwrap();
    let third = bench.snapshot("three").0;
    let digests = [second, third].map(|id| bench.digest_of(bench.lookup(id.root, "f").unwrap()));
    assert_eq!(digests, [Some(digest), None]);
}

#[test]
fn snapshots_are_hidden_and_read_only() {
    let mut bench = Bench::new();
    bench.create_file("f");
    let id = bench.snapshot("s").0;
    let catalog = bench.lookup(ROOT, CATALOG_NAME).unwrap();
    assert_eq!(bench.names(ROOT).unwrap(), ["f"]);
    assert_eq!(bench.names(catalog).unwrap(), ["s"]);
    assert_eq!(bench.begin_in(ROOT, "s"), Err(Refusal::Exists));
    let inode = bench.lookup(id.root, "f").unwrap();
    let change = AttributeChange::default();
    let refusals = [
        bench.change(SetAttributes { inode, change }).map(drop),
        bench.append(inode, b"x").map(drop),
        bench.create_file_as(id.root, "g", Replace::Never).map(drop),
        bench.create_file_as(catalog, "g", Replace::Never).map(drop),
        bench.begin_in(id.root, "t").map(drop),
    ];
    assert!(refusals.iter().all(|it| *it == Err(Refusal::ReadOnly)));
    let hiding = bench.create_file_as(ROOT, CATALOG_NAME, Replace::Files);
    assert_eq!(hiding, Err(Refusal::IsDirectory));
    bench.release(id);
    bench.create_file(CATALOG_NAME);
    assert_eq!(bench.begin_in(ROOT, "s"), Err(Refusal::CatalogHidden));
}

#[test]
fn directory_with_a_snapshot_cannot_be_removed() {
    let mut bench = Bench::new();
    let dir = bench.create_directory("d", 50);
    let id = bench.begin_in(dir, "s").unwrap();
    let detach = DetachDirectory {
        transaction: T1,
        dir,
        condition: None,
    };
    assert_eq!(bench.serve(detach.clone()), Err(Refusal::HasSnapshots));
    bench.release(id);
    assert_eq!(bench.serve(detach), Ok(ShardReply::Done));
}

#[test]
fn fsck_notices_the_loss_of_each_row_that_a_snapshot_needs() {
    let mut bench = Bench::new();
    bench.create_big_file("big");
    bench.create_file("small");
    bench.snapshot("s");
    bench.purge("big");
    let keys = bench.snapshot_keys();
    assert_eq!(keys.len(), 18);
    // Without the row on edges, a release reads all entries, as in 0.3.0. Finding a lost dirty row
    // would take the comparison that these rows save.
    for key in keys[1..13].iter().chain(&keys[14..16]) {
        let mut damaged = bench.store.clone();
        damaged.delete(SNAPSHOTS, key);
        let codes = [FindingCode::SnapshotDamaged, FindingCode::SnapshotIndex];
        let found = check(ShardId(0), &damaged).unwrap();
        let section = SnapshotSection::of_key(key).unwrap();
        assert!(
            found.iter().any(|it| codes.contains(&it.code)),
            "{section:?}"
        );
    }
}

#[test]
fn chain_ends_when_full_and_after_a_deletion_a_failure_or_a_restore() {
    let (mut bench, mut last) = (Bench::new(), None);
    let mut take = |bench: &mut Bench| {
        let id = bench.snapshot(&format!("{last:?}")).0;
        assert!(last.replace(id.number()) < Some(id.number()));
        id
    };
    let mut previous = take(&mut bench);
    for count in 1..=CHAIN_LENGTH + 1 {
        let next = take(&mut bench);
        assert_eq!(next.root.chain_position(), count % CHAIN_LENGTH);
        bench.release(std::mem::replace(&mut previous, next));
    }
    let newest = take(&mut bench);
    bench.release(newest);
    assert_eq!(bench.names(newest.root), Err(Refusal::NotFound));
    assert_eq!(take(&mut bench).root.chain_position(), 0);
    let unrecorded = bench.begin_in(ROOT, "failed").unwrap();
    assert_eq!(
        bench.update(unrecorded, SnapshotUpdate::Publish(TreeSums::default())),
        Err(Refusal::NotFound)
    );
    bench.wait_ms(RECORDING_MS);
    assert_eq!(take(&mut bench).root.chain_position(), 0);
    crate::restore::skip_ids(ShardId(0), &mut bench.store, Time(1)).unwrap();
    assert_eq!(
        [(); 2].map(|()| take(&mut bench).root.chain_position()),
        [0, 1]
    );
}

#[test]
fn snapshots_of_clients_leave_room_for_those_of_operators() {
    let mut bench = Bench::new();
    bench.snapshot("junk");
    let mut catalog = StateReader::new(ShardId(0), &bench.store)
        .catalog(ROOT)
        .unwrap();
    catalog.snapshots = vec![catalog.snapshots[0].clone(); SNAPSHOTS_MAX];
    let full = eggs_machine::to_bytes(&CatalogRecord(catalog));
    bench
        .store
        .put(SNAPSHOTS, &SnapshotSection::Catalogs.key(&[ROOT]), &full);
    let begin = BeginSnapshot::new(ROOT, name("good"), SnapshotOrigin::Request);
    assert_eq!(bench.change(begin.clone()), Err(Refusal::TooManySnapshots));
    bench.serve(begin).unwrap();
}
