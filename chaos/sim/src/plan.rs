//! The plan of a run: operations and faults that follow from the seed. Shrinking removes items from
//! it.

use std::collections::BTreeSet;

use crate::clocks::DRIFT_MS_MAX;
use crate::random::Random;

/// Names of files and directories. There are few, so that operations conflict often.
pub const NAMES: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// Parameters of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Determines the whole run.
    pub seed: u64,
    /// Simulated seconds of load.
    pub seconds: u64,
    pub workload: Workload,
    /// Runs only these items of the plan. `None` means all.
    pub only: Option<BTreeSet<usize>>,
    /// Whether to keep the last events as text.
    pub verbose: bool,
}

/// What the clients of a run do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Workload {
    /// They change and read files and directories.
    Files,
    /// They also take, read and delete snapshots.
    Snapshots,
}

impl Config {
    /// The complete run of a seed, without snapshots.
    pub const fn new(seed: u64, seconds: u64) -> Self {
        Self {
            seed,
            seconds,
            workload: Workload::Files,
            only: None,
            verbose: false,
        }
    }

    /// A run of a series, in which each odd seed has snapshots.
    pub const fn of_series(seed: u64, seconds: u64) -> Self {
        let mut config = Self::new(seed, seconds);
        if seed % 2 == 1 {
            config.workload = Workload::Snapshots;
        }
        config
    }

    /// The command that repeats the run.
    pub fn repeat(&self) -> String {
        let (seed, seconds) = (self.seed, self.seconds);
        let mut line = format!(
            "repeat: cargo run --release -p eggs-sim -- --seed {seed:#x} --seconds {seconds}"
        );
        if self.workload == Workload::Snapshots {
            line.push_str(" --workload snapshots");
        }
        if let Some(only) = &self.only {
            let only: Vec<String> = only.iter().map(usize::to_string).collect();
            line.push_str(&format!(" --only {}", only.join(",")));
        }
        line
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    CreateFile,
    WriteFile,
    Symlink,
    Unlink,
    RenameHere,
    MakeDirectory,
    RemoveDirectory,
    Move,
    Lookup,
    List,
    Read,
    SetAttributes,
    SetPolicy,
    SetDisk,
    /// A server sends requests for expired or empty objects that are neither.
    Meddle,
    /// Restores an old version.
    Undelete,
    /// Renames a directory over an empty one below a second directory, …
    JuggleOver,
    /// … while the second directory moves below the first.
    JuggleUnder,
    /// Sets, removes or reads extended attributes.
    Xattrs,
    /// Sends requests that clients may not make.
    Cheat,
    /// Rebuilds lost blocks of a file.
    Repair,
    /// Stores an extent of a file anew, with the scheme of its directory.
    Convert,
    /// Appends to a file, extends it or replaces its content.
    Edit,
    /// Saves a draft and ends it, while another client looks for its file.
    Draft,
    Lock,
    /// Takes a lease of a directory, uses it and renews it.
    Lease,
    /// Records and publishes a snapshot.
    TakeSnapshot,
    ReadSnapshot,
    DeleteSnapshot,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Crash,
    CrashCoordinator,
    Cut,
    CutOneWay,
    Storm,
    Delay,
    ClockJump,
    NewLeader,
    FullDisk,
    SlowLogs,
    /// A process does not run for a while.
    Stall,
    /// A disk loses blocks, or dies for good.
    LoseDisk,
    /// A disk moves to another host.
    MoveDisk,
}

/// An operation or a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum What {
    /// A client runs an operation.
    Operate(Operation),
    Break(Fault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Item {
    /// Time in milliseconds since the beginning.
    pub at_ms: u64,
    /// The operation or fault.
    pub what: What,
    /// Seed for all details.
    pub dice: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub items: Vec<Item>,
    /// Largest clock error, in milliseconds.
    pub clock_ms_max: u64,
    /// How long old versions are kept, in milliseconds.
    pub keep_ms: u64,
    /// Whether policies may limit the number of old versions. Then the oracle cannot know when a
    /// version expires.
    pub versions_count: bool,
}

const OPERATIONS: [(Operation, u64); 25] = [
    (Operation::CreateFile, 14),
    (Operation::WriteFile, 12),
    (Operation::Symlink, 3),
    (Operation::Unlink, 10),
    (Operation::RenameHere, 8),
    (Operation::MakeDirectory, 10),
    (Operation::RemoveDirectory, 10),
    (Operation::Move, 20),
    (Operation::Lookup, 16),
    (Operation::List, 8),
    (Operation::Read, 8),
    (Operation::SetAttributes, 3),
    (Operation::SetPolicy, 4),
    (Operation::SetDisk, 1),
    (Operation::Meddle, 4),
    (Operation::Undelete, 8),
    (Operation::JuggleOver, 4),
    (Operation::Xattrs, 10),
    (Operation::Cheat, 2),
    (Operation::Repair, 6),
    (Operation::Convert, 6),
    (Operation::Edit, 8),
    (Operation::Draft, 6),
    (Operation::Lock, 3),
    (Operation::Lease, 3),
];

const SNAPSHOT_OPERATIONS: [(Operation, u64); 3] = [
    (Operation::TakeSnapshot, 6),
    (Operation::ReadSnapshot, 6),
    (Operation::DeleteSnapshot, 1),
];

const FAULTS: [(Fault, u64); 13] = [
    (Fault::Crash, 20),
    (Fault::CrashCoordinator, 10),
    (Fault::Cut, 10),
    (Fault::CutOneWay, 5),
    (Fault::Storm, 8),
    (Fault::Delay, 8),
    (Fault::ClockJump, 10),
    (Fault::NewLeader, 30),
    (Fault::FullDisk, 4),
    (Fault::SlowLogs, 5),
    (Fault::Stall, 8),
    (Fault::LoseDisk, 2),
    (Fault::MoveDisk, 4),
];

impl Plan {
    /// The plan of a seed. Each seed has its own weights of operations and faults, because a
    /// uniform mix rarely reaches extremes.
    pub fn new(seed: u64, seconds: u64, workload: Workload) -> Self {
        let mut random = Random::new(seed ^ 0x9147_5a1d_33c0_ffee);
        let operations = prefer(&OPERATIONS.map(|(_, weight)| weight), &mut random);
        let faults = prefer(&FAULTS.map(|(_, weight)| weight), &mut random);
        let operation_ms = random.pick(&[40, 60, 100, 200]).unwrap_or(100);
        let fault_ms = random.pick(&[700, 2_000, 6_000, 20_000]).unwrap_or(2_000);
        let clock_ms_max = random
            .pick(&[1_000, DRIFT_MS_MAX, u64::MAX])
            .unwrap_or(1_000);
        let keep_ms = random.pick(&[10_000, 30_000, 120_000]).unwrap_or(30_000);
        let versions_count = random.permille(350);
        let mut items = Vec::new();
        let end_ms = seconds * 1000;
        let mut at_ms = 2_000;
        while at_ms < end_ms {
            let (operation, _) = OPERATIONS[random.weighted(&operations)];
            let what = What::Operate(operation);
            let dice = random.word();
            items.push(Item { at_ms, what, dice });
            if operation == Operation::JuggleOver {
                items.push(Item {
                    at_ms: at_ms + random.below(30),
                    what: What::Operate(Operation::JuggleUnder),
                    dice,
                });
            }
            at_ms += random.below(2 * operation_ms);
        }
        at_ms = 5_000;
        while at_ms < end_ms {
            let (fault, _) = FAULTS[random.weighted(&faults)];
            let what = What::Break(fault);
            let dice = random.word();
            items.push(Item { at_ms, what, dice });
            at_ms += random.below(2 * fault_ms);
        }
        if workload == Workload::Snapshots {
            plan_snapshots(&mut items, end_ms, &mut random);
        }
        items.sort_by_key(|item| item.at_ms);
        Self {
            items,
            clock_ms_max,
            keep_ms,
            versions_count,
        }
    }
}

/// Adds the operations on snapshots. Rare ones outlive old versions, and frequent ones meet.
fn plan_snapshots(items: &mut Vec<Item>, end_ms: u64, random: &mut Random) {
    let weights = SNAPSHOT_OPERATIONS.map(|(_, weight)| weight);
    let operation_ms = random.pick(&[500, 1_500, 4_000]).unwrap_or(1_500);
    let mut at_ms = 3_000;
    while at_ms < end_ms {
        let (operation, _) = SNAPSHOT_OPERATIONS[random.weighted(&weights)];
        let what = What::Operate(operation);
        let dice = random.word();
        items.push(Item { at_ms, what, dice });
        at_ms += random.below(2 * operation_ms);
    }
}

/// Multiplies each weight by a factor between a quarter and four.
fn prefer(weights: &[u64], random: &mut Random) -> Vec<u64> {
    weights
        .iter()
        .map(|weight| weight << random.below(5))
        .collect()
}
