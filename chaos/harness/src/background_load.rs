//! Runs an application on the mount while a test changes the cluster. The application may see
//! pauses, but no errors.

use std::fs;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};

use crate::{SeededContent, TestCluster, until};

/// Longest pause that the application may see.
const PAUSE_MAX: Duration = Duration::from_secs(120);
const FILE_BYTES: usize = 2_000;

/// Makes directories and files, and renames them, one after the other.
#[derive(Default)]
pub struct BackgroundLoad {
    stop: AtomicBool,
    rounds: AtomicU64,
}

impl BackgroundLoad {
    /// Runs the load beside `act`. Returns how many files the load renamed, or the first error that
    /// it met.
    pub fn beside(cluster: &TestCluster, act: impl FnOnce(&Self) -> Result<()>) -> Result<u64> {
        let mover = Self::default();
        std::thread::scope(|scope| {
            let worker = scope.spawn(|| mover.work(cluster));
            let outcome = act(&mover);
            mover.stop.store(true, Ordering::Relaxed);
            let count = worker.join().expect("the worker does not panic");
            // An error of the load comes first, because `act` then waits for the load in vain.
            let count = count.context("an error reached the application")?;
            outcome.map(|()| count)
        })
    }

    /// Waits until the load has finished three more rounds.
    pub fn goes_on(&self) -> Result<()> {
        let before = self.rounds.load(Ordering::Relaxed);
        until("the application goes on", PAUSE_MAX, || {
            self.rounds.load(Ordering::Relaxed) > before + 3
        })
        .map(drop)
    }

    fn work(&self, cluster: &TestCluster) -> Result<u64> {
        let mut round = 0;
        while !self.stop.load(Ordering::Relaxed) {
            let dir = cluster.mount().join(format!("dir-{round}"));
            fs::create_dir(&dir).with_context(|| format!("make {}", dir.display()))?;
            fs::write(dir.join("new"), content(round).make()).context("write")?;
            let name = cluster.mount().join(format!("file-{round}"));
            fs::rename(dir.join("new"), &name)
                .with_context(|| format!("move {}", name.display()))?;
            round += 1;
            self.rounds.store(round, Ordering::Relaxed);
        }
        Ok(round)
    }
}

/// Reads all renamed files, and runs `eggscli fsck`.
pub fn check_moved(cluster: &TestCluster, count: u64) -> Result<()> {
    cluster.wait_healthy()?;
    for seed in 0..count {
        let path = cluster.mount().join(format!("file-{seed}"));
        let bytes = fs::read(&path).with_context(|| format!("read {}", path.display()))?;
        content(seed).check(&bytes).map_err(anyhow::Error::msg)?;
    }
    cluster.cli(&["fsck"])?.ok().map(drop)
}

const fn content(seed: u64) -> SeededContent {
    SeededContent {
        seed,
        bytes: FILE_BYTES,
    }
}
