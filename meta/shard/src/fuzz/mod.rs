//! Applies random changes in random order. No change may panic or break an invariant.

mod generator;
mod relink;
mod snapshots;
mod steps;
mod versions;

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_machine::{ApplyContext, Fault, MemoryStore, StateMachine};
use eggs_proto::fsck::FsckCursor;
use eggs_proto::hello::PeerRole;
use eggs_proto::last_use::UseGrain;
use eggs_proto::shard::{
    ChangeRequest, CheckRecords, DescribeDirectory, DirectoryCursor, ExpireFile, FilesOnDisk,
    FillFlashQueues, GetOwners, GetSchedule, GetTreeTotals, GetUsage, GetUses, GetXattr, InodePage,
    Lease, LeaseDetail, LeaseRequest, LeasedName, LeasedNames, ListDirectory, ListExtents,
    ListFlashQueue, ListQueuedVersions, ListVersions, ListXattrs, LookupName, NameScope,
    NewTransient, QueueSelection, QueueVersions, ReadLink, RecordUses, SettleFlashQueues,
    ShardChange as C, ShardQuery as Q, ShardReply, SortedListing, StartedFile, StatInode, TestLock,
    Touched, UnlinkFile, UseEvent, VersionQueue, VisitDirectories, VisitFiles, VisitFlashQueues,
    VisitGarbage, VisitTransients, WalkPath,
};
use eggs_proto::{BlockId, Cookie, DiskId, InodeId, NameHash, ShardId, Time, decode, encode};
use proptest::prelude::{ProptestConfig, any, prop, proptest};

use crate::leader::{grant, with_directory_of};
use crate::state::StateReader;
use crate::testing::Bench;
use crate::{ShardCommand, ShardMachine};
use generator::ChangeGenerator;

fn ask_everything(bench: &Bench, generator: &mut ChangeGenerator) {
    let (mut inode, mut dir, limit) = (
        generator.inode(),
        generator.dir(),
        generator.number() as u32,
    );
    if generator.below(4) == 0 {
        snapshots::ask_about_snapshots(generator, bench);
        inode = snapshots::read_only_inode(generator, bench);
        dir = snapshots::read_only_inode(generator, bench);
    }
    let (hash, name) = (NameHash(generator.number()), Some(generator.name()));
    let queries = [
        Q::Lookup(LookupName {
            dir,
            name: generator.name(),
        }),
        Q::Stat(StatInode { inode }),
        Q::List(ListDirectory {
            dir,
            after: Some(DirectoryCursor { hash, name }),
            limit,
        }),
        Q::ReadLink(ReadLink { inode }),
        Q::Extents(ListExtents {
            file: inode,
            offset: generator.number(),
            limit,
            cookie: Some(Cookie(0)),
            version: Some(generator.inode()),
        }),
        Q::TestLock(TestLock {
            file: inode,
            client: 0,
            wanted: generator.range(),
        }),
        Q::Owners(GetOwners { file: inode }),
        Q::Directory(DescribeDirectory { dir }),
        Q::Versions(ListVersions {
            dir,
            after: Some(generator.version().1),
            limit,
        }),
        Q::QueuedVersions(ListQueuedVersions {
            dir,
            queue: VersionQueue::Kept,
            from: Time(0),
            after: None,
            limit,
        }),
        Q::VisitFlashQueues(VisitFlashQueues {
            selection: QueueSelection::All,
            after: Some(dir),
            limit,
        }),
        Q::FlashQueue(ListFlashQueue {
            dir,
            after: None,
            limit,
        }),
        Q::Schedule(GetSchedule { tree: dir }),
        Q::Uses(GetUses {
            subjects: vec![dir, inode],
        }),
        Q::VisitTransients(VisitTransients {
            after: Some((Time(generator.number()), inode)),
            limit,
        }),
        Q::VisitDirectories(VisitDirectories {
            after: Some(inode),
            limit,
        }),
        Q::VisitFiles(VisitFiles {
            after: Some(inode),
            limit,
        }),
        Q::VisitGarbage(VisitGarbage {
            after: Some(BlockId(generator.number())),
            limit,
        }),
        Q::FilesOnDisk(FilesOnDisk {
            disk_id: DiskId(generator.number()),
            after: Some(inode),
            limit,
        }),
        Q::Usage(GetUsage),
        Q::Tree(GetTreeTotals { dir }),
        Q::Walk(WalkPath {
            dir,
            names: vec![generator.name(), generator.name()],
        }),
        Q::GetXattr(GetXattr {
            inode,
            name: generator.xattr(),
        }),
        Q::ListXattrs(ListXattrs { inode }),
        Q::ListSorted(SortedListing {
            dir,
            prefix: vec![generator.number() as u8; generator.below(2) as usize],
            from: generator.name().as_bytes().to_vec(),
            scope: [NameScope::Current, NameScope::WithOld][generator.below(2) as usize],
            xattr: generator.xattr(),
            limit,
        }),
        Q::Fsck(CheckRecords {
            after: Some(FsckCursor(generator.number().to_le_bytes().to_vec())),
            limit,
        }),
    ];
    for query in queries {
        let _ = bench.query_as(PeerRole::Server, &query);
    }
}

/// What a lease of each directory tells.
fn directories(bench: &Bench) -> BTreeMap<InodeId, Lease> {
    let visit = Q::VisitDirectories(VisitDirectories {
        after: None,
        limit: 4096,
    });
    let Ok(ShardReply::Inodes(InodePage { inodes, .. })) = bench.query_as(PeerRole::Server, &visit)
    else {
        unreachable!("directories can always be visited");
    };
    let read = StateReader::new(ShardId(0), &bench.store);
    let seen = inodes.into_iter().filter_map(|dir| {
        let wanted = LeaseRequest {
            recall_owner: None,
            client: 1,
            dir,
            known: 0,
            names_max: u32::MAX,
            detail: LeaseDetail::Attributes,
        };
        match grant::lease_reply(read, &wanted, 1, Duration::ZERO, |_| false) {
            Ok(ShardReply::Leased(lease)) => Some((dir, lease?)),
            _locked => None,
        }
    });
    seen.collect()
}

/// What a change may alter. The end of a draft at its deadline depends on the terms.
fn touched_by(change: &C, bench: &Bench) -> Touched {
    if let C::DestroyTransient(destroy) = change
        && let Ok(Some(terms)) = crate::draft_terms(ShardId(0), &bench.store, destroy.file)
        && terms.replaces.is_none()
    {
        return Touched::One(terms.place.dir);
    }
    let read = StateReader::new(ShardId(0), &bench.store);
    with_directory_of(read, change.footprint().touched(), change.footprint().file).unwrap()
}

/// Leases depend on this: a change must name each directory in which it alters what a lease has
/// told. Its sender, who keeps the lease, must be able to tell the file by its inode or its name.
fn check_touched(
    change: &C,
    touched: Touched,
    before: &BTreeMap<InodeId, Lease>,
    bench: &Bench,
) -> BTreeMap<InodeId, Lease> {
    let after = directories(bench);
    let names_of = |lease: Option<&Lease>| match lease.map(|lease| &lease.names) {
        Some(LeasedNames::All(names)) => Some(names.clone()),
        Some(_) | None => None,
    };
    for (dir, seen) in before.iter().filter(|_| touched != Touched::Any) {
        let (old, new) = (names_of(Some(seen)), names_of(after.get(dir)));
        if !touched.named().contains(dir) {
            let attributes = after.get(dir).map(|lease| lease.attributes);
            assert_eq!(attributes, Some(seen.attributes), "{change:?}");
            // A commit that leaves an old version changes the time of the name without ending
            // leases.
            let key = |leased: &LeasedName| (leased.name.clone(), leased.inode);
            let keys = |names: &Vec<LeasedName>| names.iter().map(key).collect::<Vec<_>>();
            let (old, new) = (old.as_ref().map(keys), new.as_ref().map(keys));
            assert_eq!(old, new, "{change:?}");
        }
        for old in old.iter().flatten().filter(|old| old.file.is_some()) {
            let is_kept = |new: &&LeasedName| (&new.name, new.inode) == (&old.name, old.inode);
            let Some(new) = new.iter().flatten().find(is_kept) else {
                continue;
            };
            let is_told = change.footprint().file == Some(old.inode) || new.created != old.created;
            assert!(
                new.file == old.file || (is_told && touched.named().contains(dir)),
                "{change:?} has turned {old:?} into {new:?}"
            );
        }
    }
    after
}

/// Runs the changes for these seeds. [`Bench`] checks the state after each.
fn run(seeds: &[u64]) -> (Bench, BTreeMap<&'static str, usize>) {
    let mut bench = Bench::new();
    bench.allow_dangling_directories();
    let mut files = Vec::new();
    let mut accepted = BTreeMap::new();
    bench.create_directory("kept", 1); // no change draws this name
    bench.create_directory("d", 2);
    bench.create_file("a");
    // Chance alone rarely detaches a directory, and some changes need one.
    if seeds.first().is_some_and(|seed| seed % 1_500 == 0) {
        let detach = eggs_proto::shard::DetachDirectory {
            dir: generator::dir_of(2),
            transaction: eggs_proto::TransactionId(0),
            condition: None,
        };
        bench.serve(detach).unwrap();
    }
    // Nor does it often store a whole extent twice.
    if seeds.first().is_some_and(|seed| seed % 600 == 150) {
        bench.create_big_file("b");
        files.push(bench.create_copies(crate::testing::EXTENT_SIZE, 3));
    }
    let mut seen = directories(&bench);
    for (at, seed) in seeds.iter().enumerate() {
        let mut generator = ChangeGenerator::new(*seed, &bench, &files);
        if generator.below(40) == 0 {
            bench.wait_ms(generator.below(2) * eggs_proto::TRANSIENT_MS);
        }
        let change = generator.change(&bench);
        let kind = change.kind();
        let (sent, touched) = (change.clone(), touched_by(&change, &bench));
        let answer = if generator.below(10) == 0 {
            let command = ShardCommand {
                change,
                origin: PeerRole::Server,
                decision: generator.decision(),
            };
            bench.apply(&command, 1_000_000 + at as u64)
        } else {
            bench.serve(change)
        };
        seen = check_touched(&sent, touched, &seen, &bench);
        if answer.is_ok() {
            *accepted.entry(kind).or_insert(0) += 1;
        }
        if let Ok(
            ShardReply::Transient(NewTransient { file, cookie })
            | ShardReply::Started(StartedFile { file, cookie, .. }),
        ) = &answer
        {
            files.push(NewTransient {
                file: *file,
                cookie: *cookie,
            });
        }
        if let Ok(ShardReply::Reserved(reserved)) = &answer {
            for &(file, cookie) in reserved {
                files.push(NewTransient { file, cookie });
            }
        }
        if generator.below(4) == 0 {
            let change = snapshots::draw(&mut generator, &bench);
            if bench.serve(change.clone()).is_ok() {
                *accepted.entry(change.kind()).or_insert(0) += 1;
            }
            seen = check_touched(&change, Touched::None, &seen, &bench);
        }
        if seed % 16 == 0
            && bench
                .serve(QueueVersions {
                    dir: generator.dir(),
                })
                .is_ok()
        {
            *accepted.entry("QueueVersions").or_insert(0) += 1;
        }
        if seed % 16 == 1 {
            let (dir, key, _) = generator.version();
            let events = vec![
                (dir, UseEvent::Tracked),
                (dir.to_catalog(), UseEvent::Tracked),
            ];
            let (grain, unlink) = (UseGrain::DAY, UnlinkFile::new(dir, key.name));
            for change in [
                C::from(RecordUses { grain, events }),
                ExpireFile(unlink).into(),
            ] {
                if bench.serve(change.clone()).is_ok() {
                    *accepted.entry(change.kind()).or_insert(0) += 1;
                }
                seen = check_touched(&change, change.footprint().touched(), &seen, &bench);
            }
        }
        if seed % 8 == 2 {
            let settle = SettleFlashQueues {
                seen: eggs_proto::FileTime(i64::MAX),
                queues: vec![generator.dir()],
                files: Vec::new(),
            };
            for change in [C::from(FillFlashQueues), settle.into()] {
                bench.serve(change.clone()).unwrap();
                *accepted.entry(change.kind()).or_insert(0) += 1;
            }
        }
        check_flash_queues(&bench);
        ask_everything(&bench, &mut generator);
    }
    (bench, accepted)
}

/// No file was settled, so full queues have exactly the rows of all files.
fn check_flash_queues(bench: &Bench) {
    use crate::keys::{self, flash};
    use crate::state::{QueueState, StateReader, flash_rows};
    use std::collections::BTreeSet;

    let (mut stored, mut needed) = (BTreeSet::new(), BTreeSet::new());
    for (table, key, value) in bench.store.iter() {
        if table == keys::FLASH && key.starts_with(&flash::section(QueueSelection::All)) {
            stored.insert(key.to_vec());
        } else if table == keys::INODES {
            let record = eggs_machine::from_bytes(value).unwrap();
            let rows = flash_rows(keys::parse_inode(key).unwrap(), Some(&record)).into_iter();
            needed.extend(rows.map(|(dir, file)| flash::queued_file(dir, file)));
        }
    }
    let state = StateReader::new(ShardId(0), &bench.store).flash_queue_state();
    match state.unwrap() {
        QueueState::Complete => assert_eq!(stored, needed),
        QueueState::Absent | QueueState::Filling(_) => assert!(stored.is_subset(&needed)),
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn no_sequence_of_changes_breaks_an_invariant(seeds in prop::collection::vec(any::<u64>(), 1..150)) {
        run(&seeds);
    }

    #[test]
    fn bytes_that_are_no_command_are_a_fault_and_not_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        let machine = ShardMachine { shard: ShardId(0) };
        let mut store = MemoryStore::default();
        let applied = machine.apply(&mut store, ApplyContext::at(Time(1)), &bytes);
        if decode::<ShardCommand>(&bytes).is_err() {
            assert!(matches!(applied, Err(Fault::Newer(_))));
        }
    }

    #[test]
    fn damaged_state_is_a_fault_and_not_a_panic(seeds in prop::collection::vec(any::<u64>(), 20..40), place: u16, byte: u8) {
        let (bench, _) = run(&seeds);
        let entries: Vec<_> = bench
            .store
            .iter()
            .map(|(table, key, value)| (table, key.to_vec(), value.to_vec()))
            .collect();
        let (table, key, mut value) = entries[usize::from(place) % entries.len()].clone();
        if let Some(first) = value.get_mut(usize::from(byte) % 8) {
            *first ^= byte | 1;
        }
        let mut store = bench.store.clone();
        eggs_machine::Store::put(&mut store, table, &key, &value);
        let _ = crate::invariants::check(ShardId(0), &store);
        let machine = ShardMachine { shard: ShardId(0) };
        for seed in &seeds {
            let mut generator = ChangeGenerator::new(*seed, &bench, &[]);
            let command = ShardCommand {
                change: generator.change(&bench),
                origin: PeerRole::Server,
                decision: generator.decision(),
            };
            let _ = machine.apply(&mut store, ApplyContext::at(Time(1)), &encode(&command));
        }
    }
}

/// Marks the first blocks of an extent as damaged, and the others as intact.
fn marks(target: eggs_proto::shard::RepairTarget, count: usize) -> C {
    let (damaged, intact) = target.seen.split_at(count.min(target.seen.len()));
    C::MarkBlocks(eggs_proto::shard::MarkBlocks {
        file: target.file,
        offset: target.offset,
        damaged: damaged.to_vec(),
        intact: intact.to_vec(),
    })
}

/// The fuzz test is only useful if each kind of change sometimes succeeds. While one has not, the
/// test adds runs, so that it does not depend on a lucky seed.
#[test]
fn fuzzer_gets_every_kind_of_change_accepted() {
    const RUNS_MIN: u64 = 200;
    const RUNS_MAX: u64 = 2_000;
    let mut missing = C::KINDS.to_vec();
    for runs in 1.. {
        let first = eggs_seeds::shift_seed(runs) * 150;
        let (_, accepted) = run(&Vec::from_iter(first..first + 150));
        missing.retain(|kind| !accepted.contains_key(kind));
        if runs >= RUNS_MIN && missing.is_empty() {
            return;
        }
        assert!(runs < RUNS_MAX, "never accepted, or not drawn: {missing:?}");
    }
}
