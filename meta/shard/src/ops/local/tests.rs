//! What a shard does alone, and what it leaves to the coordinator.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{
    DirectoryOutcome, GetTreeTotals, LockDentry, LockPurpose, MakeSubdirectory, MoveFile,
    NewDentry, RemoveSubdirectory, Replace, SettleDirectory, SettleTrees, ShardQuery,
};
use eggs_proto::tree::TreeTotals;
use eggs_proto::{InodeId, Refusal, TransactionId};

use crate::testing::{Answer, Bench, NEW, ROOT, name, place};

fn entry(dir: InodeId, text: &str) -> EntryName {
    let name = name(text);
    EntryName { dir, name }
}

fn mkdir(bench: &mut Bench, dir: InodeId, text: &str) -> InodeId {
    let made = bench.change(MakeSubdirectory {
        entry: entry(dir, text),
        attributes: NEW,
        reserved: None,
    });
    NewDentry::try_from(made.unwrap()).unwrap().inode
}

fn rmdir(bench: &mut Bench, text: &str, dir: InodeId) -> Answer {
    bench.change(RemoveSubdirectory {
        entry: place(text),
        dir,
        condition: None,
    })
}

fn move_file(bench: &mut Bench, source: EntryName, target: EntryName) -> Answer {
    bench.change(MoveFile {
        source,
        target,
        replace: Replace::Files,
    })
}

#[test]
fn a_file_moves_between_directories_and_an_emptied_one_is_removed() {
    let mut bench = Bench::new();
    let (dir, file) = (mkdir(&mut bench, ROOT, "d"), bench.create_file("f"));
    move_file(&mut bench, place("f"), entry(dir, "g")).unwrap();
    assert_eq!(rmdir(&mut bench, "d", dir), Err(Refusal::NotEmpty));
    assert_eq!(
        move_file(&mut bench, entry(dir, "g"), place("d")),
        Err(Refusal::IsDirectory)
    );
    move_file(&mut bench, entry(dir, "g"), place("h")).unwrap();
    rmdir(&mut bench, "d", dir).unwrap();
    assert_eq!(
        move_file(&mut bench, place("h"), entry(dir, "g")),
        Err(Refusal::NotFound)
    );
    assert_eq!(bench.lookup(ROOT, "h"), Ok(file));
}

#[test]
fn only_the_coordinator_moves_directories_and_removes_those_that_it_knows() {
    let mut bench = Bench::new();
    let (dir, made_there) = (mkdir(&mut bench, ROOT, "a"), bench.create_directory("b", 1));
    let refused = Err(Refusal::NeedsCoordinator);
    assert_eq!(move_file(&mut bench, place("b"), entry(dir, "b")), refused);
    assert_eq!(rmdir(&mut bench, "b", made_there), refused);
    assert_eq!(rmdir(&mut bench, "b", dir), refused);
    let settle = SettleDirectory {
        dir,
        outcome: DirectoryOutcome::Moved { parent: ROOT },
        transaction: TransactionId(9),
    };
    bench.serve(settle).unwrap();
    assert_eq!(rmdir(&mut bench, "a", dir), refused);
}

#[test]
fn a_name_that_may_have_moved_away_does_not_count_against_rmdir() {
    let mut bench = Bench::new();
    let dir = mkdir(&mut bench, ROOT, "d");
    bench.create_file_as(dir, "f", Replace::Never).unwrap();
    let lock = LockDentry {
        dir,
        name: name("f"),
        purpose: LockPurpose::Source { expected: None },
        transaction: TransactionId(9),
    };
    bench.serve(lock).unwrap();
    assert_eq!(rmdir(&mut bench, "d", dir), Err(Refusal::Locked));
}

#[test]
fn one_command_adds_totals_to_all_ancestors_on_the_shard() {
    let mut bench = Bench::new();
    (0..5).fold(ROOT, |dir, _| mkdir(&mut bench, dir, "d"));
    let work = |bench: &Bench| crate::trees::pending_work(ROOT.shard(), &bench.store, 99).unwrap();
    let settle = SettleTrees {
        local: work(&bench).local,
        ..SettleTrees::default()
    };
    bench.serve(settle).unwrap();
    let totals = TreeTotals::try_from(
        bench
            .query(&ShardQuery::Tree(GetTreeTotals { dir: ROOT }))
            .unwrap(),
    );
    assert_eq!(totals.unwrap().current.directories, 5);
    assert!(work(&bench).is_empty());
}
