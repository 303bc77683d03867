//! The planted bugs.

use std::process::ExitCode;

use eggs_client::ReadFrom;
use eggs_machine::bugs::Bug as MachineBug;
use eggs_raft::bugs::Bug as RaftBug;

/// A bug, with the workload and the nemesis that expose it.
pub struct PlantedBug {
    /// Name for `--only`.
    pub name: &'static str,
    pub what: &'static str,
    pub place: BugLocation,
    pub workload: &'static str,
    pub nemesis: &'static str,
    pub read_from: ReadFrom,
    /// Seconds of load per run.
    pub seconds: u64,
}

#[derive(Clone, Copy)]
pub enum BugLocation {
    /// State machines of the metadata servers.
    Machine(MachineBug),
    Raft(RaftBug),
    /// Reads of the client library.
    Reader,
}

/// All planted bugs. `eggstests` must find each of them.
pub const BUGS: [PlantedBug; 6] = [
    PlantedBug {
        name: "unleased-leader",
        what: "a leader answers reads without knowing that it still is one",
        place: BugLocation::Raft(RaftBug::LeaseIgnored),
        workload: "registers",
        nemesis: "depose",
        read_from: ReadFrom::Leader,
        seconds: 40,
    },
    PlantedBug {
        name: "follower-unasked",
        what: "a follower answers reads without asking how far it has to be",
        place: BugLocation::Raft(RaftBug::ReadIndexIgnored),
        workload: "registers",
        nemesis: "partition",
        read_from: ReadFrom::Any,
        seconds: 20,
    },
    PlantedBug {
        name: "early-answer",
        what: "changes are acknowledged before they are synced",
        place: BugLocation::Raft(RaftBug::AcknowledgedBeforeSync),
        workload: "all",
        nemesis: "power",
        read_from: ReadFrom::Leader,
        seconds: 25,
    },
    PlantedBug {
        name: "applied-twice",
        what: "the reply table forgets, so that a repeated change happens again",
        place: BugLocation::Machine(MachineBug::DedupRecordLost),
        workload: "all",
        nemesis: "flaky",
        read_from: ReadFrom::Leader,
        seconds: 30,
    },
    PlantedBug {
        name: "half-a-rename",
        what: "lookups ignore locks, so that half a rename is seen",
        place: BugLocation::Machine(MachineBug::ReaderIgnoresLock),
        workload: "tokens",
        nemesis: "none",
        read_from: ReadFrom::Leader,
        seconds: 20,
    },
    PlantedBug {
        name: "wrong-byte",
        what: "a reader takes every page for good",
        place: BugLocation::Reader,
        workload: "files",
        nemesis: "rot",
        read_from: ReadFrom::Leader,
        seconds: 20,
    },
];

/// Programs that this program can replace.
pub const SERVERS: [&str; 2] = ["eggsshard", "eggscdc"];
/// Environment variable with the name of the bug.
pub const VARIABLE: &str = "EGGS_BUG";

/// Runs as a faulty server, if this program was started in place of one.
pub fn stand_in() -> Option<ExitCode> {
    let server = std::env::var("EGGS_INSTEAD_OF").ok()?;
    let bug = std::env::var(VARIABLE).unwrap_or_default();
    if let Some(bug) = BUGS.iter().find(|known| known.name == bug) {
        match bug.place {
            BugLocation::Machine(bug) => eggs_machine::bugs::plant_everywhere(bug),
            BugLocation::Raft(bug) => eggs_raft::bugs::plant(bug),
            BugLocation::Reader => {}
        }
    }
    Some(match server.as_str() {
        "eggsshard" => eggs_meta_server::args::main_shard(),
        "eggscdc" => eggs_meta_server::args::main_cdc(),
        other => {
            eprintln!("eggsbugs: cannot stand in for {other}");
            ExitCode::from(4)
        }
    })
}
