#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests
//! Tests each rule twice: with a cluster that breaks it, and with a running transaction that
//! explains the difference.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{
    CdcFsckPage, Claim, Finding, FindingCode as Code, FixStep, FsckPage, HeldLock, OwnerKey,
    PresentInode, RunningTransaction, ShardFix,
};
use eggs_proto::shard::VersionKey;
use eggs_proto::{BlockId, InodeId, InodeKind, Name, ShardId, Time, TransactionId};

use crate::loops::{LoopSearch, newest_of_each_loop};
use crate::{Join, LOOKS, ScratchSpace, ShardJoin, Suspects};

const T: TransactionId = TransactionId(7);
const ROOT: InodeId = InodeId::ROOT;

fn dir(shard: u8, n: u64) -> InodeId {
    InodeId::new(InodeKind::Directory, ShardId(shard), n)
}

fn file(shard: u8, n: u64) -> InodeId {
    InodeId::new(InodeKind::File, ShardId(shard), n)
}

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn named(dir: InodeId, text: &str, inode: InodeId) -> Claim {
    let name = name(text);
    let name = EntryName { dir, name };
    let created = Time(1);
    Claim {
        inode,
        owner: OwnerKey::Current { name, created },
        owned: true,
        collecting: false,
        lock: None,
        reference: None,
    }
}

fn version(dir: InodeId, text: &str, inode: InodeId, owned: bool) -> Claim {
    let key = VersionKey {
        hash: name(text).hash_in(dir),
        name: name(text),
        created: Time(1),
    };
    Claim {
        inode,
        owner: OwnerKey::OldVersion { dir, key },
        owned,
        collecting: false,
        lock: None,
        reference: None,
    }
}

#[derive(Default)]
struct World {
    claims: Vec<Claim>,
    inodes: Vec<PresentInode>,
    locks: Vec<HeldLock>,
    blocks: Vec<(BlockId, InodeId)>,
    cdc: CdcFsckPage,
}

impl World {
    /// Root with a directory on shard 1. That directory contains a file of its shard and one of
    /// shard 2.
    fn sound() -> Self {
        let d = dir(1, 1);
        let mut world = Self::default();
        world.add_directory(ROOT, ROOT);
        world.claims.push(named(ROOT, "d", d));
        world.add_directory(d, ROOT);
        world.cdc.parents.push((d, ROOT));
        world.claims.push(named(d, "f", file(1, 1)));
        world.add_file(file(1, 1), 1);
        world.claims.push(named(d, "g", file(2, 1)));
        world.add_file(file(2, 1), 0);
        world
    }

    fn add_directory(&mut self, inode: InodeId, parent: InodeId) {
        let barred = None;
        self.inodes.push(PresentInode::Directory {
            inode,
            parent,
            barred,
        });
    }

    fn add_file(&mut self, inode: InodeId, owners: u32) {
        let links = 1;
        self.inodes.push(PresentInode::Published {
            inode,
            owners,
            links,
        });
    }

    fn forget(&mut self, text: &str) {
        self.claims
            .retain(|claim| *claim.owner.name() != name(text));
    }

    fn findings(&self) -> Vec<Finding> {
        let mut join = Join::new(ScratchSpace::MEMORY);
        let mut findings = Vec::new();
        for shard in 0..4 {
            let mut of_shard = ShardJoin::new(ScratchSpace::MEMORY);
            let here = |inode: InodeId| inode.shard() == ShardId(shard);
            let inode = |present: &&PresentInode| match present {
                PresentInode::Published { inode, .. }
                | PresentInode::Directory { inode, .. }
                | PresentInode::CrossLinked { inode, .. }
                | PresentInode::Removed { inode } => here(*inode),
            };
            of_shard
                .add_page(FsckPage {
                    claims: self
                        .claims
                        .iter()
                        .filter(|c| here(c.owner.dir()))
                        .cloned()
                        .collect(),
                    inodes: self.inodes.iter().filter(inode).copied().collect(),
                    locks: self
                        .locks
                        .iter()
                        .filter(|l| here(l.name.dir))
                        .cloned()
                        .collect(),
                    blocks: self.blocks.iter().filter(|b| here(b.1)).copied().collect(),
                    ..FsckPage::default()
                })
                .unwrap();
            findings.extend(of_shard.finish(ShardId(shard), Some(&mut join)).unwrap());
        }
        join.add_cdc(self.cdc.clone()).unwrap();
        findings.extend(join.finish().unwrap());
        findings
    }

    /// The names that the fixes end, each with the reason.
    fn ended_names(&self) -> Vec<String> {
        let steps = self.findings().into_iter().flat_map(|found| found.fix);
        let ended = steps.filter_map(|step| {
            let FixStep::Shard(ShardFix::EndName { owner, end, .. }) = step else {
                return None;
            };
            let name = String::from_utf8_lossy(owner.name().as_bytes());
            Some(format!("{name} {end:?}"))
        });
        ended.collect()
    }

    fn codes(&self) -> Vec<Code> {
        self.findings().iter().map(|finding| finding.code).collect()
    }
}

#[test]
fn sound_cluster_has_no_findings() {
    assert_eq!(World::sound().findings(), []);
}

#[test]
fn files_have_exactly_one_owner() {
    let mut world = World::sound();
    world.forget("f");
    assert_eq!(world.codes(), [Code::FileOwners, Code::FileWithoutName]);
    let finding = world.findings().remove(1);
    assert_eq!(finding.fix.len(), 2, "counted first, then adopted");

    let mut world = World::sound();
    world.forget("g");
    assert_eq!(world.codes(), [Code::FileWithoutName]);
    world
        .claims
        .push(version(dir(1, 1), "g", file(2, 1), false));
    assert_eq!(
        world.codes(),
        [Code::FileWithoutName],
        "a trace owns nothing"
    );
    world.claims.push(version(dir(1, 1), "h", file(2, 1), true));
    assert_eq!(world.codes(), []);

    let mut world = World::sound();
    world.claims.push(named(ROOT, "again", file(2, 1)));
    assert_eq!(world.codes(), [Code::FileWithSeveralNames]);
    let mut world = World::sound();
    world.claims.push(named(ROOT, "again", file(1, 1)));
    assert_eq!(world.codes(), [Code::FileWithSeveralNames]);
}

#[test]
fn a_file_may_have_several_names_in_its_directory() {
    let linked = |links| {
        let mut world = World::sound();
        let inode = file(1, 1);
        world.claims.push(named(dir(1, 1), "again", inode));
        for present in &mut world.inodes {
            if let PresentInode::Published { inode: id, .. } = *present
                && id == inode
            {
                *present = PresentInode::Published {
                    inode,
                    owners: links,
                    links,
                };
            }
        }
        world
    };
    assert_eq!(linked(2).codes(), []);
    // The shard counts too few owners, and the join too few names.
    assert_eq!(linked(3).codes(), [Code::FileOwners; 2]);
    let mut world = linked(2);
    world.forget("again");
    world.claims.push(named(dir(1, 2), "again", file(1, 1)));
    assert_eq!(world.codes(), [Code::FileWithSeveralNames]);
}

#[test]
fn dangling_names_are_found() {
    let mut world = World::sound();
    world.claims.push(named(ROOT, "lost", file(3, 9)));
    world.claims.push(named(ROOT, "gone", dir(3, 9)));
    world
        .claims
        .push(version(ROOT, "collected", dir(3, 8), true));
    assert_eq!(
        world.codes(),
        [Code::NameWithoutInode, Code::NameWithoutFile]
    );
    assert_eq!(world.ended_names(), ["gone Moved", "lost Moved"]);
    // Once an old version is marked, its file may already be destroyed.
    let mut going = version(ROOT, "going", file(3, 5), true);
    going.collecting = true;
    world.claims.push(going);
    assert_eq!(world.codes().len(), 2);
    world.add_file(file(3, 5), 0);
    assert_eq!(world.codes().len(), 2);
    let inode = dir(3, 9);
    world.inodes.push(PresentInode::Removed { inode });
    let codes = [
        Code::NameWithoutInode,
        Code::DirectoryWithoutName,
        Code::NameWithoutFile,
    ];
    assert_eq!(world.codes(), codes);
    assert_eq!(world.ended_names(), ["gone Removed", "lost Moved"]);
}

#[test]
fn fix_keeps_the_name_that_the_inode_expects() {
    let mut world = World::sound();
    world.claims.push(named(ROOT, "f moved", file(1, 1)));
    world
        .claims
        .push(version(ROOT, "g deleted", file(2, 1), true));
    world.claims.push(named(dir(3, 1), "d moved", dir(1, 1)));
    let ended = ["d moved Moved", "f moved Moved", "g deleted Moved"];
    assert_eq!(world.ended_names(), ended);
}

#[test]
fn directories_that_the_root_cannot_reach_are_found() {
    let (a, b, c) = (dir(2, 5), dir(3, 6), dir(1, 7));
    let mut world = World::sound();
    for (inode, text, parent) in [(a, "a", b), (b, "b", a), (c, "c", b)] {
        world.add_directory(inode, parent);
        world.claims.push(named(parent, text, inode));
        world.cdc.parents.push((inode, parent));
    }
    assert_eq!(world.codes(), [Code::ParentsLoop]);
    assert_eq!(world.ended_names(), ["b Moved"], "one name of the loop");

    let mut world = World::sound();
    world.forget("d");
    world.claims.push(version(ROOT, "d", dir(1, 1), true));
    assert_eq!(world.codes(), [Code::DirectoryWithoutName]);
    assert_eq!(world.ended_names(), ["d Moved"]);

    let mut world = World::sound();
    world.inodes.push(PresentInode::Removed { inode: a });
    assert_eq!(world.findings()[0].fix, [FixStep::Revive { dir: a }]);
}

#[test]
fn directories_and_the_coordinator_agree_with_the_name() {
    let mut world = World::sound();
    world.add_directory(dir(2, 5), ROOT);
    assert_eq!(world.codes(), [Code::DirectoryWithoutName]);
    world.claims.push(named(dir(1, 1), "sub", dir(2, 5)));
    let both = [Code::DirectoryParent, Code::CoordinatorParent];
    assert_eq!(world.codes(), both);
    world.cdc.parents.push((dir(2, 5), dir(1, 1)));
    assert_eq!(world.codes(), [Code::DirectoryParent]);
    world.claims.push(named(ROOT, "sub", dir(2, 5)));
    assert_eq!(world.codes(), [Code::DirectoryWithSeveralNames]);
    world.cdc.parents.push((dir(2, 6), ROOT));
    let codes = [
        Code::DirectoryWithSeveralNames,
        Code::CoordinatorParentOfNothing,
    ];
    assert_eq!(world.codes(), codes);
}

#[test]
fn locks_and_bars_end_with_their_transaction() {
    let mut world = World::sound();
    let entry = EntryName::new(ROOT, name("d"));
    world.locks.push(HeldLock {
        name: entry.clone(),
        transaction: T,
    });
    world.claims[0].lock = Some(T);
    let PresentInode::Directory { barred, .. } = &mut world.inodes[1] else {
        panic!("a directory")
    };
    *barred = Some(T);
    assert_eq!(world.codes(), [Code::LockLeaked, Code::BarLeaked]);
    let name = entry;
    let unlock = FixStep::Unlock {
        name,
        transaction: T,
    };
    assert_eq!(world.findings()[0].fix, [unlock]);
    world.cdc.running.push(RunningTransaction {
        transaction: T,
        inodes: Vec::new(),
    });
    assert_eq!(world.codes(), []);
}

#[test]
fn inodes_in_a_transaction_are_skipped() {
    let mut world = World::sound();
    world.add_directory(dir(2, 5), ROOT);
    world.add_file(file(2, 6), 0);
    world.cdc.parents.push((dir(3, 7), ROOT));
    world.claims.push(named(ROOT, "x", dir(3, 8)));
    assert_eq!(world.codes().len(), 4);
    world.cdc.running.push(RunningTransaction {
        transaction: T,
        inodes: vec![dir(2, 5), file(2, 6), dir(3, 7), dir(3, 8)],
    });
    assert_eq!(world.codes(), []);
}

#[test]
fn block_in_two_files_is_found() {
    let mut world = World::sound();
    let block = BlockId::new(ShardId(1), 5);
    world.blocks = vec![
        (block, file(1, 1)),
        (BlockId::new(ShardId(1), 6), file(1, 1)),
    ];
    assert_eq!(world.codes(), []);
    world.blocks.push((block, file(1, 2)));
    assert_eq!(world.codes(), [Code::BlockTwice]);
}

#[test]
fn only_findings_repeated_in_every_pass_are_confirmed() {
    let always = || Finding::new(Code::FileWithoutName, "no name").with_inode(file(1, 1));
    let moving = |n| Finding::new(Code::FileWithoutName, format!("trace {n}"));
    let mut suspects = Suspects::default();
    for n in 0..LOOKS {
        assert!(suspects.has_unconfirmed());
        suspects.add_pass(vec![moving(n), always()]);
    }
    assert!(!suspects.has_unconfirmed());
    assert_eq!(suspects.confirmed(), [always()]);
    let mut suspects = Suspects::default();
    suspects.add_pass(vec![moving(1)]);
    assert!(suspects.has_unconfirmed());
    suspects.add_pass(vec![moving(2)]);
    assert!(!suspects.has_unconfirmed());
    assert_eq!(suspects.confirmed(), []);
}

#[test]
fn every_code_has_a_distinct_text() {
    let mut names: Vec<&str> = Code::ALL.iter().map(|code| code.words().0).collect();
    assert!(Code::ALL.is_sorted());
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), Code::ALL.len());
}

#[test]
fn each_name_of_a_linked_file_is_counted_on_its_shard() {
    let file = file(2, 9);
    let linked = |owners, away| PresentInode::CrossLinked {
        inode: file,
        owners,
        away,
    };
    let mut world = World::sound();
    world.claims.push(named(dir(1, 1), "x", file));
    world.claims.push(version(ROOT, "y", file, true));
    world.claims.push(version(ROOT, "z", file, false));
    world.inodes.push(linked(0, 2));
    assert_eq!(world.findings(), []);
    for (owners, away) in [(0, 1), (0, 3), (1, 1)] {
        world.inodes.pop();
        world.inodes.push(linked(owners, away));
        let codes: Vec<_> = world.findings().iter().map(|found| found.code).collect();
        assert_eq!(codes, [Code::FileOwners], "{owners} {away}");
    }
}

/// Tries every way in which five directories can have their names in each other, or in the root.
#[test]
fn the_search_on_streams_finds_the_same_loops_as_a_walk() {
    for choice in 0..6u64.pow(5) {
        let parent = |n: u32| choice / 6u64.pow(n) % 6;
        let names = (0..5).map(|n| named(dir(1, parent(n)), "d", dir(1, u64::from(n) + 1)));
        let mut search = LoopSearch::new(ScratchSpace::MEMORY);
        names
            .clone()
            .for_each(|name| search.hard_link(name).unwrap());
        let mut found = search.finish().unwrap();
        let mut expected = newest_of_each_loop(&names.map(|name| (name.inode, name)).collect());
        found.sort();
        expected.sort();
        assert_eq!(found, expected, "{choice}");
    }
}
