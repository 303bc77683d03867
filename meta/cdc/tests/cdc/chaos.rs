//! Runs overlapping operations while drivers stop, and while calls and reports are repeated or
//! late. Afterwards, some order of the operations must explain all results, and no lock may be
//! left.

mod recovery;

use std::collections::{BTreeMap, BTreeSet};

use eggs_cdc::{CdcAnswer, CdcCommand, NextStep, StepOutcome, TransactionOutcome};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{
    AbortForeign, BeginCollect, CollectVersion, DropReference, RemoveDirectory, Replace, ShardCall,
    ShardChange,
};
use eggs_proto::{InodeId, Refusal, RequestId, TransactionId};

use crate::random::Random;
use crate::world::model::{Action, Event, Model, Outcome, Version, is_linearizable};
use crate::world::{World, at, link, mkdir, rename, rmdir, undelete};

const NAMES: [&str; 3] = ["a", "b", "c"];
const EVENTS: usize = 40;
const OVERLAP: usize = 4;

/// The reply to a step, as one driver remembers it.
type Flight = Option<StepOutcome>;

struct Chaos {
    world: World,
    random: Random,
    moment: u64,
    dirs: Vec<InodeId>,
    open: Vec<(RequestId, CdcOperation, u64)>,
    events: Vec<Event>,
    flights: BTreeMap<(TransactionId, u32), Flight>,
    /// Copies of calls that may still arrive.
    calls: Vec<ShardCall>,
    commands: Vec<CdcCommand>,
    /// Old versions, each with its directory.
    versions: Vec<(InodeId, Version)>,
    /// Running collections. The flag tells whether the file is already marked for destruction.
    collections: Vec<(InodeId, Version, bool)>,
}

#[derive(Clone, Copy)]
enum Kind {
    Directory,
    File,
}

impl Chaos {
    fn new(seed: u64) -> Self {
        Self {
            world: World::default(),
            random: Random::new(seed),
            moment: 0,
            dirs: vec![InodeId::ROOT],
            open: Vec::new(),
            events: Vec::new(),
            flights: BTreeMap::new(),
            calls: Vec::new(),
            commands: Vec::new(),
            versions: Vec::new(),
            collections: Vec::new(),
        }
    }

    fn entry(&mut self) -> EntryName {
        let dir = self.random.pick(&self.dirs);
        at(dir, self.random.pick(&NAMES))
    }

    fn now(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    fn operation(&mut self) -> CdcOperation {
        let (entry, other) = (self.entry(), self.entry());
        let replace = self.random.pick(&[
            Replace::Files,
            Replace::Files,
            Replace::Never,
            Replace::Exchange,
        ]);
        match self.random.below(10) {
            0..=2 => mkdir(entry),
            3..=4 => rmdir(entry),
            5..=6 => match self.version(Kind::Directory) {
                Some((dir, version)) => undelete(EntryName { dir, ..entry }, version),
                None => rmdir(entry),
            },
            7 => match self.world.lookup(&entry) {
                Ok(file) if !file.is_directory() => link(file, entry, other),
                Ok(_) | Err(_) => rename(entry, other, replace),
            },
            _ => rename(entry, other, replace),
        }
    }

    /// An old version of a directory or file, existing or not.
    fn version(&mut self, kind: Kind) -> Option<(InodeId, Version)> {
        let dir = self.random.pick(&self.dirs);
        for old_version in self.world.versions(dir) {
            let version = Version {
                key: old_version.key,
                inode: old_version.inode,
            };
            if old_version.owned && !self.versions.contains(&(dir, version.clone())) {
                self.versions.push((dir, version));
            }
        }
        let directories = matches!(kind, Kind::Directory);
        let mut known: Vec<_> = self.versions.clone();
        known.retain(|(_, version)| version.inode.is_directory() == directories);
        let recent = known.split_off(known.len().saturating_sub(4));
        (!recent.is_empty()).then(|| self.random.pick(&recent))
    }

    /// Continues a collection, or starts one.
    fn collect(&mut self) {
        if !self.collections.is_empty() {
            let at = self.random.below(self.collections.len());
            let (dir, version, aborted) = self.collections[at].clone();
            let Version { key, inode } = version;
            if inode.is_directory() || aborted {
                let collect = CollectVersion { dir, key, inode };
                let collected = self.world.change(dir.shard(), collect);
                // The directory of the old version may have been collected since.
                assert!(
                    matches!(collected, Ok(_) | Err(Refusal::NotFound)),
                    "{collected:?}"
                );
                self.collections.swap_remove(at);
            } else {
                let marked = self.world.versions(dir).into_iter();
                let marked = marked.filter(|old_version| old_version.key == key);
                let abort = match marked
                    .filter_map(|old_version| old_version.reference)
                    .next()
                {
                    Some(reference) => DropReference {
                        file: inode,
                        reference,
                    }
                    .into(),
                    None => ShardChange::AbortForeign(AbortForeign { inode }),
                };
                match self.world.change(inode.shard(), abort) {
                    Ok(_) => self.collections[at].2 = true,
                    // The rename that took the file from its shard has not ended there yet.
                    Err(refusal) => assert_eq!(refusal, Refusal::NoVersion),
                }
            }
            return;
        }
        let kind = self.random.pick(&[Kind::Directory, Kind::File]);
        let Some((dir, version)) = self.version(kind) else {
            return;
        };
        let began = self.now();
        let Version { key, inode } = version.clone();
        let was = key.name.clone();
        let (foreign, directory) = (inode.shard() != dir.shard(), inode.is_directory());
        let (shard, change) = match (directory, foreign) {
            // This needs the old version that the collector has found.
            (true, _)
                if !self
                    .world
                    .versions(dir)
                    .iter()
                    .any(|s| s.key == key && s.owned) =>
            {
                return;
            }
            (true, _) => (
                inode.shard(),
                ShardChange::RemoveDirectory(RemoveDirectory { dir: inode }),
            ),
            (false, true) => (
                dir.shard(),
                ShardChange::BeginCollect(BeginCollect { dir, key, inode }),
            ),
            (false, false) => (
                dir.shard(),
                ShardChange::CollectVersion(CollectVersion { dir, key, inode }),
            ),
        };
        if self.world.change(shard, change).is_err() {
            return; // restored, not empty, or locked
        }
        if directory || foreign {
            self.collections.push((dir, version, false));
        }
        let ended = self.now();
        self.events.push(Event {
            action: Action::Collect(EntryName { dir, name: was }, inode),
            began,
            ended,
            outcome: Ok(None),
        });
    }

    fn undelete_file(&mut self) {
        let Some((dir, version)) = self.version(Kind::File) else {
            return;
        };
        let entry = at(dir, self.random.pick(&NAMES));
        let began = self.now();
        let outcome = self.world.undelete_file(&entry, &version).map(|()| None);
        if outcome == Err(Refusal::Locked) {
            return;
        }
        let ended = self.now();
        self.events.push(Event {
            action: Action::UndeleteFile(entry, version),
            began,
            ended,
            outcome,
        });
    }

    /// An operation that a single shard does.
    fn local(&mut self) {
        let entry = self.entry();
        let began = self.now();
        let (action, outcome): (_, Outcome) = match self.random.below(5) {
            0 => {
                let outcome = self.world.create_file(&entry).map(Some);
                (Action::CreateFile(entry), outcome)
            }
            1 => {
                let outcome = self.world.unlink(&entry).map(|()| None);
                (Action::Unlink(entry), outcome)
            }
            _ => {
                let outcome = self.world.lookup(&entry).map(Some);
                (Action::Lookup(entry), outcome)
            }
        };
        if outcome == Err(Refusal::Locked) {
            return; // without effect, so leaving it out makes the search shorter
        }
        let ended = self.now();
        self.events.push(Event {
            action,
            began,
            ended,
            outcome,
        });
    }

    fn begin(&mut self) {
        let operation = self.operation();
        let id = self.world.next_id();
        let began = self.now();
        self.open.push((id, operation.clone(), began));
        let answer = self.world.begin(id, operation);
        self.heard(&answer);
    }

    /// A client sends a request again.
    fn retry(&mut self) {
        if !self.open.is_empty() {
            let (id, operation, _) = self.random.pick(&self.open);
            let answer = self.world.begin(id, operation);
            self.heard(&answer);
        }
    }

    fn heard(&mut self, answer: &CdcAnswer) {
        let CdcAnswer::Finished { request, outcome } = answer else {
            return;
        };
        let Some(at) = self.open.iter().position(|(id, _, _)| id == request) else {
            return; // it already has the reply
        };
        let (_, operation, began) = self.open.swap_remove(at);
        let outcome = match outcome.clone() {
            TransactionOutcome::Done => Ok(None),
            TransactionOutcome::Made { dir } => {
                self.dirs.push(dir);
                Ok(Some(dir))
            }
            TransactionOutcome::Refused(refusal) => Err(refusal),
            TransactionOutcome::Stuck => {
                panic!("{:?}", eggs_cdc::stuck_transactions(&self.world.cdc))
            }
        };
        let ended = self.now();
        self.events.push(Event {
            action: Action::Run(operation),
            began,
            ended,
            outcome,
        });
    }

    /// A driver takes one action for some transaction.
    fn drive(&mut self) {
        let pending = self.world.pending();
        if pending.is_empty() {
            return;
        }
        let step = self.random.pick(&pending);
        let key = (step.transaction, step.serial);
        match self.flights.get(&key).cloned().flatten() {
            None => {
                let call = step.shard_call();
                if self.random.below(20) == 0 {
                    self.calls.push(call); // delayed, perhaps until the driver has stopped
                } else {
                    self.send(&step, call);
                }
            }
            Some(outcome) => {
                let command = CdcCommand::StepDone {
                    transaction: step.transaction,
                    serial: step.serial,
                    outcome,
                };
                self.commands.push(command.clone());
                let answer = self.world.command(&command);
                self.heard(&answer);
            }
        }
    }

    fn send(&mut self, step: &NextStep, call: ShardCall) {
        self.world.tick(5);
        self.calls.push(call.clone());
        let outcome = StepOutcome::from_answer(self.world.send(&call)).unwrap();
        let key = (step.transaction, step.serial);
        self.flights.insert(key, Some(outcome));
    }

    /// An earlier call or report arrives again.
    fn echo(&mut self) {
        if self.random.below(2) == 0 && !self.calls.is_empty() {
            let call = self.random.pick(&self.calls);
            drop(self.world.send(&call));
        } else if !self.commands.is_empty() {
            let command = self.random.pick(&self.commands);
            let answer = self.world.command(&command);
            self.heard(&answer);
        }
    }

    fn run(mut self) -> Result<Model, String> {
        while self.events.len() < EVENTS || !self.open.is_empty() || !self.collections.is_empty() {
            match self.random.below(100) {
                0..15 if self.events.len() < EVENTS && self.open.len() < OVERLAP => self.begin(),
                15..30 if self.events.len() < EVENTS => self.local(),
                42..45 if self.events.len() < EVENTS => self.undelete_file(),
                45..48 if self.events.len() < EVENTS || !self.collections.is_empty() => {
                    self.collect();
                }
                30..33 => self.retry(),
                33..39 => self.echo(),
                39..42 => self.flights.clear(), // a new driver without memory
                42 => assert_eq!(self.world.suspects(), [], "of one moment"),
                _ => self.drive(),
            }
        }
        let names = NAMES.map(|name| at(InodeId::ROOT, name));
        self.world.check_at_rest(&names);
        let explained = is_linearizable(&self.events, &Model::default());
        let model = explained.map_err(|why| format!("{:#?}\n{why}", Brief(&self.events)))?;
        let mut real: Vec<_> = Vec::new();
        for (dir, _) in self.world.directories() {
            let list = self.world.list(dir).into_iter();
            real.extend(list.map(|(name, inode)| (dir, name.as_bytes().to_vec(), inode)));
        }
        real.sort();
        let expected: Vec<_> = model
            .entries()
            .map(|(dir, name, inode)| (dir, name.to_vec(), inode))
            .collect();
        // An order may explain the results but not the final state. So a lookup of each name is
        // added at the end.
        let mut events = self.events;
        let names: BTreeSet<_> = real
            .iter()
            .chain(&expected)
            .map(|(d, n, _)| (d, n))
            .collect();
        for (dir, name) in names {
            let entry = at(*dir, std::str::from_utf8(name).unwrap());
            let outcome = self.world.lookup(&entry).map(Some);
            events.push(Event {
                action: Action::Lookup(entry),
                began: u64::MAX,
                ended: u64::MAX,
                outcome,
            });
        }
        is_linearizable(&events, &Model::default())
    }
}

/// Shows a history with one line per event.
struct Brief<'a>(&'a [Event]);

impl std::fmt::Debug for Brief<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for e in self.0 {
            let text = format!("{:?}", e.action);
            let text = text.replace("InodeId(22517998136", "(");
            writeln!(f, "{}..{} {text} {:?}", e.began, e.ended, e.outcome)?;
        }
        Ok(())
    }
}

#[test]
fn every_history_is_serializable_and_all_transactions_end() {
    let count = std::env::var("EGGS_SEEDS").map_or(600, |n| n.parse().unwrap());
    for seed in eggs_seeds::SeededTest::Transactions.list_seeds(1..count + 1) {
        let result = std::panic::catch_unwind(|| Chaos::new(seed).run());
        let repeat = format!(
            "seed {seed}; repeat: make test STAGES=unit ARGS=every_history SEED={}",
            seed - 1
        );
        match result {
            Ok(Ok(_)) => {}
            Ok(Err(why)) => panic!("{why}\n{repeat}"),
            Err(panic) => {
                eprintln!("{repeat}");
                std::panic::resume_unwind(panic);
            }
        }
    }
}
