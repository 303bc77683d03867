//! Each seed runs in its own process, so that it begins with the same random state and repeats
//! exactly.

use std::path::PathBuf;
use std::process::Command;

use eggs_raft::sim::{Bug, plant};

use crate::run::{Stats, run};

const TEST: &str = "child::one_seed";
const DONE: &str = "seed done: ";
const WRONG: &str = "seed wrong: ";

const BUGS: [Bug; 9] = [
    Bug::AcknowledgedBeforeSync,
    Bug::VoteNotSynced,
    Bug::PurgedBeforeFlush,
    Bug::FlushedWithoutPending,
    Bug::ReclaimedTakesEntries,
    Bug::WrongHashAccepted,
    Bug::LostTailAccepted,
    Bug::OtherTailAccepted,
    Bug::SuccessorAwaited,
];

/// The task of a child process.
#[derive(Clone, Debug, Default)]
pub struct Task {
    pub seed: u64,
    pub bug: Option<Bug>,
    /// File for its log, if wanted.
    pub log: Option<PathBuf>,
}

impl Task {
    /// Runs the seed. An error describes the violation.
    pub fn run(&self) -> Result<Stats, String> {
        let program = std::env::current_exe().unwrap();
        let mut child = Command::new(program);
        child
            .args(["--exact", TEST, "--nocapture", "--test-threads=1"])
            .env("CRASH_SEED", self.seed.to_string());
        if let Some(bug) = self.bug {
            child.env("CRASH_BUG", format!("{bug:?}"));
        }
        if let Some(log) = &self.log {
            child.env("CRASH_LOG", log);
        }
        let output = child.output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let said = |prefix| text.lines().find_map(|line| line.split_once(prefix));
        if let Some((_, counts)) = said(DONE) {
            return Ok(Stats::parse(counts));
        }
        let why = said(WRONG).map(|(_, what)| what.to_owned());
        Err(why.unwrap_or_else(|| {
            let errors = String::from_utf8_lossy(&output.stderr);
            format!("{}\n{errors}", output.status)
        }))
    }

    fn of_environment() -> Option<Self> {
        let seed = crate::number("CRASH_SEED")?;
        let bug = std::env::var("CRASH_BUG").ok();
        let bug = bug.map(|name| BUGS.into_iter().find(|bug| format!("{bug:?}") == name));
        Some(Self {
            seed,
            bug: bug.map(|known| known.expect("no such bug")),
            log: std::env::var_os("CRASH_LOG").map(PathBuf::from),
        })
    }
}

/// Does nothing unless CRASH_SEED is set.
#[test]
fn one_seed() {
    let Some(task) = Task::of_environment() else {
        return;
    };
    if let Some(log) = &task.log {
        let file = std::fs::File::create(log).unwrap();
        let logger = tracing_subscriber::fmt().with_writer(file).with_ansi(false);
        logger
            .with_max_level(tracing::Level::DEBUG)
            .without_time()
            .init();
    }
    plant(task.bug);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    match runtime.block_on(run(task.seed)) {
        Ok(stats) => println!("{DONE}{stats}"),
        Err(what) => {
            println!("{WRONG}{what}");
            panic!("seed {}: {what}", task.seed);
        }
    }
}
