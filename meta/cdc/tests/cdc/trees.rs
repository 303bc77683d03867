//! Tests totals of directory trees with lost, late and repeated reports. Once no report is pending,
//! each total must be right.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{Finding, FindingCode, FixStep};
use eggs_proto::shard::{
    AbortForeign, BeginCollect, CollectVersion, CreateFile, DropReference, GetTreeTotals, Replace,
    ReportTrees, ShardChange, ShardQuery, ShardReply, StatInode,
};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{InodeId, Refusal, ShardId, Time};
use eggs_shard::trees::{ReportRound, RoundAction, RoundEvent, pending_work};

use crate::random::Random;
use crate::world::{ATTRIBUTES, World, at, link, mkdir, rename, rmdir, set_aside};

const NAMES: [&str; 4] = ["a", "b", "c", "d"];
const SEEDS: u64 = 40;

pub struct Forest {
    pub world: World,
    pub random: Random,
    pub dirs: Vec<InodeId>,
    /// Delayed or repeated requests of rounds.
    late: Vec<(ShardId, ShardChange)>,
}

impl Forest {
    pub fn new(seed: u64) -> Self {
        let mut world = World::default();
        world.tick(1000);
        Self {
            world,
            random: Random::new(seed),
            dirs: vec![InodeId::ROOT],
            late: Vec::new(),
        }
    }

    pub fn entry(&mut self) -> EntryName {
        let dir = self.dirs[self.random.below(self.dirs.len())];
        at(dir, NAMES[self.random.below(NAMES.len())])
    }

    pub fn act(&mut self) {
        self.world.tick(3);
        let (entry, other) = (self.entry(), self.entry());
        match self.random.below(9) {
            0..=2 => {
                let change = CreateFile {
                    dir: entry.dir,
                    name: entry.name,
                    replace: Replace::Files,
                    attributes: ATTRIBUTES,
                    content: vec![1; self.random.below(300)],
                };
                drop(self.world.change(entry.dir.shard(), change));
            }
            3 => {
                if let Ok(Some(dir)) = self.world.run(mkdir(entry)) {
                    self.dirs.push(dir);
                }
            }
            4..=5 => drop(self.world.run(rename(entry, other, Replace::Files))),
            6 => drop(self.world.run(rmdir(entry))),
            7 => drop(self.world.unlink(&entry)),
            _ => self.collect(entry.dir),
        }
    }

    /// Changes the size of a file, or gives it another name.
    fn change_file(&mut self) {
        self.world.tick(3);
        let (entry, bytes) = (self.entry(), 1 + self.random.below(300));
        let old = self.world.versions(entry.dir).into_iter().rev();
        let mut old = old.filter(|old| old.owned).map(|old| old.inode);
        let is_file = |inode: &InodeId| !inode.is_directory();
        let Some(file) = self.world.lookup(&entry).ok().filter(is_file) else {
            if let Some(removed) = old.find(is_file) {
                self.world.append(removed, bytes).unwrap();
            }
            return;
        };
        match self.random.below(4) {
            0 => {
                if let Some(away) = self.world.replace(file, &entry, bytes).away {
                    self.world.run(set_aside(away, entry)).unwrap();
                }
            }
            1 => {
                let other = self.entry();
                drop(self.world.run(link(file, entry, other)));
            }
            _ => _ = self.world.append(file, bytes).unwrap(),
        }
    }

    /// Collects an old version of a file like the collector.
    fn collect(&mut self, dir: InodeId) {
        let versions = self.world.versions(dir);
        let Some(version) = versions.into_iter().find(|s| !s.inode.is_directory()) else {
            return;
        };
        let (key, inode) = (version.key, version.inode);
        if version.owned && inode.shard() != dir.shard() {
            let begin = BeginCollect {
                dir,
                key: key.clone(),
                inode,
            };
            self.world.change(dir.shard(), begin).unwrap();
            let release: ShardChange = match version.reference {
                Some(reference) => DropReference {
                    file: inode,
                    reference,
                }
                .into(),
                None => AbortForeign { inode }.into(),
            };
            self.world.change(inode.shard(), release).unwrap();
        }
        let collect = CollectVersion { dir, key, inode };
        self.world.change(dir.shard(), collect).unwrap();
    }

    fn shards(&self) -> Vec<ShardId> {
        self.world.shards.keys().copied().collect()
    }

    fn size_of(&self, inode: InodeId) -> u64 {
        match self
            .world
            .query(inode.shard(), &ShardQuery::Stat(StatInode { inode }))
        {
            Ok(ShardReply::Attributes(found)) => found.size,
            Err(Refusal::NotFound) => 0,
            other => panic!("{other:?}"),
        }
    }

    /// One round of a shard's leader. Some requests or replies are lost, late or repeated, and the
    /// forest changes between the requests. Returns true if there was work.
    fn round(&mut self, shard: ShardId, lossy: bool) -> bool {
        let work = pending_work(shard, &self.world.shards[&shard], 3).unwrap();
        let busy = !work.is_empty();
        let (mut round, mut event) = (ReportRound::new(shard, work), RoundEvent::Begun);
        while let RoundAction::Change(target, change) = round.next_action(event) {
            let ending = if lossy { self.random.below(8) } else { 7 };
            if ending <= 1 {
                self.late.push((target, change.clone()));
            }
            if ending == 3 {
                self.act();
                self.change_file();
            }
            let reply = (ending > 0).then(|| self.world.change(target, change).unwrap());
            event = RoundEvent::Changed(reply.filter(|_| ending != 2));
        }
        if lossy && !self.late.is_empty() {
            let (target, change) = self.late[self.random.below(self.late.len())].clone();
            self.world.change(target, change).unwrap();
        }
        busy
    }

    fn deliver(&mut self, report: TreeReport) -> bool {
        let reports = vec![report];
        let change = ReportTrees { reports };
        match self.world.change(report.parent.shard(), change) {
            Ok(ShardReply::TreesTaken(taken)) => taken[0],
            other => panic!("{other:?}"),
        }
    }

    pub fn report_until_idle(&mut self) {
        for _ in 0..1000 {
            let mut busy = false;
            for shard in self.shards() {
                busy |= self.round(shard, false);
            }
            if !busy {
                return;
            }
        }
        panic!("reports never end");
    }

    fn wrong_reports(&self) -> Vec<Finding> {
        let mut found = self.world.suspects();
        found.retain(|finding| finding.code == FindingCode::TreeReport);
        found
    }

    /// Stores wrong totals with versions in the future. fsck must find and fix them.
    fn break_reports(&mut self) {
        let mut broken = 0;
        let directories = self.world.directories();
        for (dir, info) in directories.iter().filter(|(dir, _)| *dir != InodeId::ROOT) {
            let mut totals = self.kept(*dir);
            totals.current.files += 1;
            let report = TreeReport {
                parent: info.parent,
                child: *dir,
                version: Time(u64::MAX),
                totals,
            };
            assert!(self.deliver(report));
            broken += 1;
        }
        let found = self.wrong_reports();
        // A wrong total hides others above it until it is fixed. So fsck may find only some
        // of them.
        assert!(found.len() <= broken && (broken == 0 || !found.is_empty()));
        // Each fix may uncover another wrong total.
        for _ in 0..=directories.len() * directories.len() {
            let Some(finding) = self.wrong_reports().pop() else {
                return;
            };
            for step in finding.fix {
                let FixStep::Shard(fix) = step else {
                    panic!("{step:?}")
                };
                let shard = fix.shard();
                self.world.change(shard, ShardChange::Fix(fix)).unwrap();
            }
            self.report_until_idle();
        }
        panic!("reports stay wrong");
    }

    fn kept(&self, dir: InodeId) -> TreeTotals {
        match self
            .world
            .query(dir.shard(), &ShardQuery::Tree(GetTreeTotals { dir }))
        {
            Ok(ShardReply::Tree(totals)) => totals,
            other => panic!("{other:?}"),
        }
    }

    /// Counts the tree below a directory, and compares each total on the way.
    fn count(&self, dir: InodeId) -> TreeTotals {
        let mut sum = TreeTotals::default();
        for (_, inode) in self.world.list(dir) {
            sum = sum.plus(self.below(inode));
            sum.current = sum.current.plus(self.alone(inode));
        }
        for version in self.world.versions(dir).iter().filter(|s| s.owned) {
            sum = sum.plus(self.below(version.inode));
            sum.old = sum.old.plus(self.alone(version.inode));
        }
        assert_eq!(self.kept(dir), sum, "{dir}");
        sum
    }

    fn below(&self, inode: InodeId) -> TreeTotals {
        if inode.is_directory() {
            self.count(inode)
        } else {
            TreeTotals::default()
        }
    }

    fn alone(&self, inode: InodeId) -> TreeSums {
        let directories = u64::from(inode.is_directory());
        let mut sums = TreeSums {
            files: 1 - directories,
            directories,
            ..TreeSums::default()
        };
        if !inode.is_directory() {
            sums.bytes = self.size_of(inode).into();
        }
        sums
    }
}

#[test]
fn totals_are_exact_after_all_reports() {
    for seed in 1..=SEEDS {
        let repeat = format!("repeat with seed {seed}");
        let checked = std::panic::catch_unwind(|| {
            let mut forest = Forest::new(seed);
            for step in 0..200 {
                forest.act();
                forest.change_file();
                let shards = forest.shards();
                if !shards.is_empty() {
                    let shard = shards[forest.random.below(shards.len())];
                    forest.round(shard, true);
                }
                if step % 8 == 0 {
                    assert_eq!(forest.wrong_reports(), [], "reports are on their way");
                }
            }
            forest.report_until_idle();
            assert_eq!(forest.wrong_reports(), []);
            forest.count(InodeId::ROOT);
            forest.break_reports();
            forest.count(InodeId::ROOT)
        });
        let totals = checked.unwrap_or_else(|_| panic!("{repeat}"));
        assert!(totals.current.files + totals.old.files > 0, "{repeat}");
    }
}

#[test]
fn unchanged_trees_send_no_reports_and_a_burst_sends_one() {
    let mut forest = Forest::new(1);
    let dir = forest
        .world
        .run(mkdir(at(InodeId::ROOT, "d")))
        .unwrap()
        .unwrap();
    forest.report_until_idle();
    for n in 0..50 {
        let entry = at(dir, &format!("f{n}"));
        forest.world.create_file(&entry).unwrap();
    }
    let pending = |forest: &Forest, shard: ShardId| {
        pending_work(shard, &forest.world.shards[&shard], 10).unwrap()
    };
    assert_eq!(pending(&forest, dir.shard()).reports.len(), 1);
    assert_eq!(forest.kept(InodeId::ROOT).current.files, 0);
    forest.round(dir.shard(), false);
    assert_eq!(forest.kept(InodeId::ROOT).current.files, 50);
    for shard in forest.shards() {
        assert!(pending(&forest, shard).is_empty());
    }
}

/// A file of root with its only name in a directory of another shard, which watches it.
fn watched_file() -> (Forest, InodeId, EntryName) {
    let mut forest = Forest::new(1);
    let [_, dir] = ["c", "d"].map(|name| forest.world.run(mkdir(at(InodeId::ROOT, name))));
    let place = at(dir.unwrap().unwrap(), "f");
    assert_ne!(place.dir.shard(), InodeId::ROOT.shard());
    let file = forest.world.create_file(&at(InodeId::ROOT, "f")).unwrap();
    let moved = rename(at(InodeId::ROOT, "f"), place.clone(), Replace::Never);
    forest.world.run(moved).unwrap();
    forest.report_until_idle();
    (forest, file, place)
}

#[test]
fn directory_keeps_watching_a_file_that_returns_during_the_drop() {
    let (mut forest, file, place) = watched_file();
    let (shard, home) = (file.shard(), at(InodeId::ROOT, "f"));
    let away = rename(place.clone(), home.clone(), Replace::Never);
    forest.world.run(away).unwrap();
    forest.world.append(file, 5).unwrap();
    let work = pending_work(shard, &forest.world.shards[&shard], 10).unwrap();
    let (mut round, mut event) = (ReportRound::new(shard, work), RoundEvent::Begun);
    while let RoundAction::Change(target, change) = round.next_action(event) {
        if let ShardChange::SettleTrees(settle) = &change {
            assert_eq!(settle.left.len(), 1);
            let back = rename(home.clone(), place.clone(), Replace::Never);
            forest.world.run(back).unwrap();
            forest.round(place.dir.shard(), false);
        }
        event = RoundEvent::Changed(forest.world.change(target, change).ok());
    }
    forest.report_until_idle();
    forest.world.append(file, 7).unwrap();
    forest.report_until_idle();
    assert_eq!(forest.count(place.dir).current.bytes, 12);
}

#[test]
fn a_file_that_moves_often_reports_to_few_directories() {
    let (mut forest, file, mut place) = watched_file();
    for n in 0..20 {
        let dir = forest.world.run(mkdir(at(InodeId::ROOT, &format!("m{n}"))));
        let next = at(dir.unwrap().unwrap(), "f");
        let moved = rename(place, next.clone(), Replace::Never);
        forest.world.run(moved).unwrap();
        forest.report_until_idle();
        place = next;
    }
    forest.world.append(file, 5).unwrap();
    let work = pending_work(file.shard(), &forest.world.shards[&file.shard()], 10).unwrap();
    let parents: Vec<_> = work.reports.iter().map(|report| report.parent).collect();
    assert_eq!(parents, [place.dir]);
}
