//! Crash tests: real replicas on simulated disks that crash at every write, with a lossy network.
//! No acknowledged command may be lost. Run them with `make test STAGES=raft-crash`.
//!
//! Each seed repeats exactly. A failure prints the command for it, with `CRASH_SEED=N`.
#![allow(clippy::unwrap_used)]

mod child;
mod client;
mod machine;
mod oracle;
mod randomness;
mod run;
mod transport;

use std::path::PathBuf;

use child::Task;
use eggs_raft::sim::Bug;
use eggs_seeds::SeededTest;
use parking_lot::Mutex;
use run::Stats;

fn number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    text.parse().ok()
}

fn run_seed(seed: u64) -> Result<Stats, String> {
    let task = Task {
        seed,
        ..Task::default()
    };
    task.run()
}

/// Runs a seed again to get its log.
fn keep_log(seed: u64) -> PathBuf {
    let log = std::env::temp_dir().join(format!("eggsfs-raft-crash-{seed}.log"));
    let task = Task {
        seed,
        log: Some(log.clone()),
        ..Task::default()
    };
    // It fails again, as expected.
    let _ = task.run();
    log
}

/// Runs seeds on all cores. The error names the first seed that fails.
fn search(seeds: Vec<u64>) -> Result<Stats, String> {
    let (next, all) = (Mutex::new(seeds.into_iter()), Mutex::new(Stats::default()));
    let failed = Mutex::new(None::<(u64, String)>);
    let work = || {
        while failed.lock().is_none() {
            let Some(seed) = next.lock().next() else {
                return;
            };
            match run_seed(seed) {
                Ok(stats) => all.lock().add(&stats),
                Err(what) => {
                    let mut failed = failed.lock();
                    if failed.as_ref().is_none_or(|(known, _)| seed < *known) {
                        *failed = Some((seed, what));
                    }
                }
            }
        }
    };
    std::thread::scope(|scope| {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        for _ in 0..cores {
            scope.spawn(work);
        }
    });
    match failed.into_inner() {
        None => Ok(all.into_inner()),
        Some((seed, what)) => Err(format!(
            "seed {seed}: {what}\nlog: {}\nrepeat: CRASH_SEED={seed} cargo nextest run --release --locked -p eggs-raft \
             --features sim --test crash one_seed",
            keep_log(seed).display()
        )),
    }
}

#[test]
fn crashes_lose_no_acknowledged_entry() {
    let count = number("CRASH_SEEDS").unwrap_or(SEEDS);
    let found = search(SeededTest::RaftCrash.list_seeds(1..count + 1));
    let all = found.unwrap_or_else(|what| panic!("{what}"));
    println!("{all:#?}");
    assert!(all.is_thorough(), "{all:#?}");
}

#[test]
fn a_seed_repeats_exactly() {
    for seed in 1..=4 {
        let [first, second] = [run_seed(seed), run_seed(seed)].map(Result::unwrap);
        assert_eq!(first, second, "seed {seed}");
    }
}

/// Seeds to try, also for each bug.
const SEEDS: u64 = 40;

fn is_caught(bug: Bug) {
    let caught = (1..=SEEDS).find_map(|seed| {
        let task = Task {
            seed,
            bug: Some(bug),
            log: None,
        };
        task.run().err().map(|what| (seed, what))
    });
    match caught {
        Some((seed, what)) => println!("{bug:?} is caught by seed {seed}: {what}"),
        None => panic!("{bug:?} was not seen in {SEEDS} seeds"),
    }
}

#[test]
fn acknowledged_before_sync_is_caught() {
    is_caught(Bug::AcknowledgedBeforeSync);
}

#[test]
fn a_vote_that_is_not_synced_is_caught() {
    is_caught(Bug::VoteNotSynced);
}

#[test]
fn purged_before_flush_is_caught() {
    is_caught(Bug::PurgedBeforeFlush);
}

#[test]
fn flush_that_omits_buffered_writes_is_caught() {
    is_caught(Bug::FlushedWithoutPending);
}

#[test]
fn entries_for_a_state_that_was_given_away_are_caught() {
    is_caught(Bug::ReclaimedTakesEntries);
}

#[test]
fn a_wrong_hash_that_is_accepted_is_caught() {
    is_caught(Bug::WrongHashAccepted);
}

#[test]
fn a_lost_tail_that_is_accepted_is_caught() {
    is_caught(Bug::LostTailAccepted);
}

#[test]
fn another_tail_that_is_accepted_is_caught() {
    is_caught(Bug::OtherTailAccepted);
}
