//! Runs the planted bugs one after the other.

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result, bail};
use eggs_client::ReadFrom;
use eggs_harness::check::HistoryOutcome;
use eggs_harness::interpose::{Interposer, InterposerOptions, ProgramReplacement};
use eggs_harness::{ChaosPlan, ChaosReport, ClusterOptions, TestCluster, run_chaos};

use super::plant::{BUGS, BugLocation, PlantedBug, SERVERS, VARIABLE};

/// Most runs with one bug, each with the next seed. A busy machine makes fewer calls in each.
const RUNS_MAX: u64 = 10;
const WORKERS: u64 = 10;
/// Seconds of load without a bug.
const SOUND_SECONDS: u64 = 15;

/// Runs the bugs. Returns true if all were found.
pub fn run(only: &[String], first_seed: u64) -> Result<bool> {
    if let Some(unknown) = only
        .iter()
        .find(|name| BUGS.iter().all(|bug| bug.name != **name))
    {
        bail!("there is no bug {unknown}: 'eggsbugs --list' tells the names");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("start the runtime")?;
    let without = once(&runtime, &without(), first_seed, "")?;
    if without.outcome != HistoryOutcome::Sound {
        println!("without a bug: VIOLATED, so nothing can be said about bugs");
        show(&without);
        return Ok(false);
    }
    println!("without a bug: sound ({} answered)", without.answered);
    let chosen = |bug: &&PlantedBug| only.is_empty() || only.iter().any(|name| name == bug.name);
    let mut all_seen = true;
    // This bug must be the last one: it stays in this process, which is the reader.
    let (readers, servers): (Vec<_>, Vec<_>) = BUGS
        .iter()
        .filter(chosen)
        .partition(|bug| matches!(bug.place, BugLocation::Reader));
    for bug in servers.into_iter().chain(readers) {
        if matches!(bug.place, BugLocation::Reader) {
            eggs_client::bugs::believe_every_page();
        }
        all_seen &= is_seen(&runtime, bug, first_seed);
    }
    Ok(all_seen)
}

fn is_seen(runtime: &tokio::runtime::Runtime, bug: &PlantedBug, first_seed: u64) -> bool {
    let begin = Instant::now();
    for tries in 0..RUNS_MAX {
        let seed = first_seed.wrapping_add(tries);
        let report = match once(runtime, bug, seed, bug.name) {
            Ok(report) => report,
            // The bug may stop a server for good, before a client has seen it.
            Err(error) => {
                println!("{}: no verdict with seed {seed}: {error:#}", bug.name);
                continue;
            }
        };
        // Clients must have seen the bug. An ERROR in a log proves nothing.
        if report.verdict.outcome() == HistoryOutcome::Violated {
            let (tries, time) = (tries + 1, begin.elapsed().as_secs());
            println!(
                "{}: seen with seed {seed}, in run {tries}, after {time} s",
                bug.name
            );
            show(&report);
            return true;
        }
        println!(
            "{}: not seen with seed {seed} ({} answered, {} faults)",
            bug.name, report.answered, report.faults
        );
    }
    println!("{}: NOT SEEN, though {}", bug.name, bug.what);
    false
}

/// A run without a bug, under the workload that checks the most.
fn without() -> PlantedBug {
    PlantedBug {
        name: "",
        what: "nothing is wrong",
        place: BugLocation::Reader,
        workload: "all",
        nemesis: "power",
        read_from: ReadFrom::Any,
        seconds: SOUND_SECONDS,
    }
}

fn once(
    runtime: &tokio::runtime::Runtime,
    bug: &PlantedBug,
    seed: u64,
    planted: &str,
) -> Result<ChaosReport> {
    let out = tempfile::tempdir().context("make a directory")?;
    let plan = ChaosPlan {
        workload: bug.workload.into(),
        nemesis: bug.nemesis.into(),
        seconds: bug.seconds,
        seed,
        workers: WORKERS,
        read_from: bug.read_from,
        out: out.path().to_path_buf(),
    };
    let options = ClusterOptions {
        args: &["--no-mount"],
        ..ClusterOptions::default()
    };
    let replacement = ProgramReplacement {
        of: &SERVERS,
        program: std::env::current_exe().context("find this program")?,
        environment: vec![(VARIABLE.to_owned(), planted.to_owned())],
    };
    let style = InterposerOptions {
        replacement: Some(replacement),
        ..InterposerOptions::of(bug.nemesis)
    };
    let interposer = Interposer::start_in(runtime.handle(), style)?;
    let cluster = Arc::new(TestCluster::start_in(interposer.programs(), options)?);
    let run = run_chaos(cluster.clone(), Some(interposer.clone()), &plan, |_| {});
    let report = runtime.block_on(run)?;
    drop(cluster);
    Ok(report)
}

fn show(report: &ChaosReport) {
    const SHOWN: usize = 3;
    for finding in report.verdict.findings.iter().take(SHOWN) {
        println!("    {finding:?}");
    }
    for problem in report.problems.iter().take(SHOWN) {
        println!("    {problem}");
    }
}
