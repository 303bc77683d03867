//! Applies random changes in random order. No change may panic or break an invariant.

mod generator;
mod relink;
mod versions;

use std::collections::BTreeMap;

use eggs_machine::{ApplyContext, Fault, MemoryStore, StateMachine};
use eggs_proto::audit::AuditCursor;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    DirectoryCursor, Lease, LeasedName, LeasedNames, NameScope, NewTransient, ShardChange as C,
    ShardQuery as Q, ShardReply, SortedListing, StartedFile, Touched,
};
use eggs_proto::{
    BlockId, BlockServiceId, Cookie, InodeId, NameHash, ShardId, Time, decode, encode,
};
use proptest::prelude::{ProptestConfig, any, prop, proptest};

use crate::testing::Bench;
use crate::{ShardCommand, ShardMachine};
use generator::ChangeGenerator;

fn ask_everything(bench: &Bench, generator: &mut ChangeGenerator) {
    let (inode, dir, limit) = (
        generator.inode(),
        generator.dir(),
        generator.number() as u32,
    );
    let (hash, name) = (NameHash(generator.number()), Some(generator.name()));
    let queries = [
        Q::Lookup {
            dir,
            name: generator.name(),
        },
        Q::Stat { inode },
        Q::List {
            dir,
            after: Some(DirectoryCursor { hash, name }),
            limit,
        },
        Q::ReadLink { inode },
        Q::Extents {
            file: inode,
            offset: generator.number(),
            limit,
            cookie: Some(Cookie(0)),
            version: Some(generator.inode()),
        },
        Q::TestLock {
            file: inode,
            client: 0,
            wanted: generator.range(),
        },
        Q::Owners { file: inode },
        Q::Directory { dir },
        Q::Snapshots {
            dir,
            after: Some(generator.snapshot().1),
            limit,
        },
        Q::VisitTransients {
            after: Some((Time(generator.number()), inode)),
            limit,
        },
        Q::VisitDirectories {
            after: Some(inode),
            limit,
        },
        Q::VisitFiles {
            after: Some(inode),
            limit,
        },
        Q::VisitGarbage {
            after: Some(BlockId(generator.number())),
            limit,
        },
        Q::FilesOnService {
            service: BlockServiceId(generator.number()),
            after: Some(inode),
            limit,
        },
        Q::Usage,
        Q::Tree { dir },
        Q::Walk {
            dir,
            names: vec![generator.name(), generator.name()],
        },
        Q::GetXattr {
            inode,
            name: generator.xattr(),
        },
        Q::ListXattrs { inode },
        Q::ListSorted(SortedListing {
            dir,
            prefix: vec![generator.number() as u8; generator.below(2) as usize],
            from: generator.name().as_bytes().to_vec(),
            scope: [NameScope::Current, NameScope::WithOld][generator.below(2) as usize],
            xattr: generator.xattr(),
            limit,
        }),
        Q::Audit {
            after: Some(AuditCursor(generator.number().to_le_bytes().to_vec())),
            limit,
        },
    ];
    for query in queries {
        let _ = bench.query_as(PeerRole::Server, &query);
    }
}

/// The entries of all directories, as clients see them.
fn directories(bench: &Bench) -> BTreeMap<InodeId, ShardReply> {
    let ask = |query: Q| bench.query_as(PeerRole::Server, &query);
    let visit = Q::VisitDirectories {
        after: None,
        limit: 4096,
    };
    let Ok(ShardReply::Inodes { inodes, .. }) = ask(visit) else {
        unreachable!("directories can always be visited");
    };
    let seen = inodes.into_iter().filter_map(|dir| {
        let attributes = match ask(Q::Stat { inode: dir }) {
            Ok(ShardReply::Attributes(attributes)) => attributes,
            _ => return None,
        };
        let list = Q::List {
            dir,
            after: None,
            limit: 4096,
        };
        let names = match ask(list) {
            Ok(ShardReply::Listing { entries, .. }) => entries,
            _ => Vec::new(),
        };
        let names = names.into_iter().map(|entry| LeasedName {
            name: entry.name,
            inode: entry.dentry.inode,
            // A commit that leaves an old version changes this time without ending leases.
            created: Time(0),
        });
        let lease = Lease {
            id: 1,
            ms: 0,
            attributes,
            names: LeasedNames::All(names.collect()),
        };
        Some((dir, ShardReply::Leased(Some(lease))))
    });
    seen.collect()
}

/// What a change may alter. The end of a draft at its deadline depends on the terms.
fn touched_by(change: &C, bench: &Bench) -> Touched {
    if let C::DestroyTransient(destroy) = change
        && let Ok(Some(terms)) = crate::draft_terms(ShardId(0), &bench.store, destroy.file)
    {
        return Touched::One(terms.place.dir);
    }
    Touched::by(change)
}

/// Leases depend on this: a change must name each directory that it alters.
fn check_touched(
    touched: Touched,
    before: &BTreeMap<InodeId, ShardReply>,
    bench: &Bench,
) -> BTreeMap<InodeId, ShardReply> {
    let after = directories(bench);
    for (dir, seen) in before {
        let is_touched = touched == Touched::Any || touched == Touched::One(*dir);
        assert!(
            is_touched || after.get(dir) == Some(seen),
            "{dir} was altered by a change of {touched:?}: {seen:?}, {:?}",
            after.get(dir)
        );
    }
    after
}

/// Runs the changes for these seeds. [`Bench`] checks the state after each.
fn run(seeds: &[u64]) -> (Bench, BTreeMap<&'static str, usize>) {
    let mut bench = Bench::new();
    bench.allow_dangling_directories();
    let mut files = Vec::new();
    let mut accepted = BTreeMap::new();
    for counter in 1..3 {
        bench.create_directory(&format!("d{counter}"), counter);
    }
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
        let touched = touched_by(&change, &bench);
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
        seen = check_touched(touched, &seen, &bench);
        if answer.is_ok() {
            *accepted.entry(kind).or_insert(0) += 1;
        }
        if let Ok(
            ShardReply::Transient(NewTransient { file, cookie })
            | ShardReply::Started(StartedFile { file, cookie, .. }),
        ) = &answer
        {
            files.push((*file, *cookie));
        }
        if let Ok(ShardReply::Reserved(reserved)) = &answer {
            files.extend(reserved);
        }
        ask_everything(&bench, &mut generator);
    }
    (bench, accepted)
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
fn marks(target: eggs_proto::shard::HealTarget, count: usize) -> C {
    let (damaged, intact) = target.seen.split_at(count.min(target.seen.len()));
    C::MarkBlocks(eggs_proto::shard::MarkBlocks {
        file: target.file,
        offset: target.offset,
        damaged: damaged.to_vec(),
        intact: intact.to_vec(),
    })
}

/// The fuzz test is only useful if each kind of change sometimes succeeds.
#[test]
fn nonsense_often_makes_sense() {
    let seeds: Vec<u64> = (0..30_000).collect();
    let mut accepted = BTreeMap::new();
    for part in seeds.chunks(150) {
        for (kind, times) in run(part).1 {
            *accepted.entry(kind).or_insert(0) += times;
        }
    }
    for kind in C::KINDS {
        let times = accepted.get(kind).unwrap_or(&0);
        assert!(*times > 0, "no {kind} was accepted: does the dice know it?");
    }
}
