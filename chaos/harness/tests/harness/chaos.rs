//! A short selection of what `make chaos` does at length: every workload at once, while processes
//! are killed, paused and restarted, leaders hunted, networks cut, clients paused, power cut,
//! clocks moved, disks full, slow or failing, and while blocks rot. What clients saw fits into one
//! order of events, and nothing is lost.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use eggs_client::ReadFrom;
use eggs_harness::check::{HistoryOutcome, judge};
use eggs_harness::history::History;
use eggs_harness::interpose::{Interposer, InterposerOptions, ProcessFaults};
use eggs_harness::{ChaosPlan, ChaosReport, ClusterOptions, TestCluster, program_dir, run_chaos};
use eggs_seeds::{FAILED_CHAOS_RUNS, shift_seed};

const SEED: u64 = 20;

/// What befalls a cluster beside its nemesis.
type Beside = fn(&Interposer) -> Result<()>;

fn survives(nemesis: &str, seconds: u64, read_from: ReadFrom) -> Result<()> {
    let report = suffers("all", nemesis, seconds, read_from, |_| Ok(()))?;
    ensure!(report.outcome == HistoryOutcome::Sound, "{report:#?}");
    ensure!(report.answered > 100, "clients got nearly nothing done");
    ensure!(report.faults > 0, "nothing was broken");
    Ok(())
}

fn suffers(
    workload: &str,
    nemesis: &str,
    seconds: u64,
    read_from: ReadFrom,
    beside: Beside,
) -> Result<ChaosReport> {
    Ok(suffers_with_history(workload, nemesis, seconds, read_from, beside)?.0)
}

fn suffers_with_history(
    workload: &str,
    nemesis: &str,
    seconds: u64,
    read_from: ReadFrom,
    beside: Beside,
) -> Result<(ChaosReport, History)> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("start the runtime")?;
    let out = tempfile::tempdir().context("make a directory")?;
    let plan = ChaosPlan {
        workload: workload.into(),
        nemesis: nemesis.into(),
        seconds,
        seed: shift_seed(SEED),
        workers: 6,
        read_from,
        out: out.path().to_path_buf(),
    };
    let options = ClusterOptions {
        args: &["--no-mount"],
        ..ClusterOptions::default()
    };
    let interposer = Interposer::start_in(runtime.handle(), InterposerOptions::of(nemesis))?;
    let cluster = Arc::new(TestCluster::start_in(interposer.programs(), options)?);
    beside(&interposer)?;
    let run = run_chaos(cluster.clone(), Some(interposer.clone()), &plan, |text| {
        println!("{text}")
    });
    let report = runtime.block_on(run)?;
    drop(cluster);
    if report.outcome != HistoryOutcome::Sound {
        let kept = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(format!("chaos-{nemesis}"));
        fs::create_dir_all(&kept).context("make a directory for what is wrong")?;
        for file in [&report.history, &report.page] {
            let name = file.file_name().context("a file has a name")?;
            fs::copy(file, kept.join(name)).context("keep what is wrong")?;
        }
        println!("history and report: {}", kept.display());
    }
    let history = History::read(&report.history)?;
    Ok((report, history))
}

#[test]
fn clients_see_one_order_of_events_under_all_faults() -> Result<()> {
    survives("all", 25, ReadFrom::Leader)
}

#[test]
fn clients_see_one_order_of_events_while_leaders_are_hunted() -> Result<()> {
    survives("hunt", 15, ReadFrom::Leader)
}

#[test]
fn all_kinds_of_clients_see_one_order_of_events_while_processes_die() -> Result<()> {
    let report = suffers("interfaces", "kill", 20, ReadFrom::Leader, |_| Ok(()))?;
    ensure!(
        report.outcome == HistoryOutcome::Sound && report.faults > 0,
        "{report:#?}"
    );
    Ok(())
}

#[test]
fn readers_of_followers_see_one_order_of_events_while_networks_are_cut() -> Result<()> {
    survives("partition", 20, ReadFrom::Any)
}

#[test]
fn acknowledged_writes_survive_power_cuts() -> Result<()> {
    survives("power", 12, ReadFrom::Leader)
}

#[test]
fn lost_replicas_are_rebuilt_without_an_operator() -> Result<()> {
    survives("lost", 12, ReadFrom::Leader)
}

#[test]
fn group_moves_are_invisible_to_clients() -> Result<()> {
    survives("members", 15, ReadFrom::Leader)
}

#[test]
fn four_failure_domains_are_down_paused_full_and_rotten_and_no_call_fails() -> Result<()> {
    let report = suffers("files", "domains", 20, ReadFrom::Leader, |_| Ok(()))?;
    ensure!(report.outcome == HistoryOutcome::Sound, "{report:#?}");
    ensure!(report.faults > 0, "nothing was broken");
    let reads = report.latencies.get("read").context("reads")?;
    println!("{reads:?}");
    ensure!(
        reads.broken.calls > 20,
        "hardly anything was read: {reads:?}"
    );
    Ok(())
}

#[test]
fn files_are_restored_while_disks_are_drained_and_rebuilt() -> Result<()> {
    let report = suffers("versions", "drain", 15, ReadFrom::Leader, |_| Ok(()))?;
    ensure!(
        report.outcome == HistoryOutcome::Sound && report.faults > 0,
        "{report:#?}"
    );
    Ok(())
}

#[test]
fn restore_recovers_all_files_after_their_content_has_moved() -> Result<()> {
    let report = suffers("files", "restore", 4, ReadFrom::Leader, |_| Ok(()))?;
    ensure!(
        report.outcome == HistoryOutcome::Sound && report.faults > 0,
        "{report:#?}"
    );
    Ok(())
}

/// Each server in a network namespace of its own: packets get lost, arrive twice, and pass in one
/// direction only.
#[test]
fn clients_see_one_order_of_events_while_packets_get_lost_and_doubled() -> Result<()> {
    if !rustix::process::getuid().is_root() {
        eprintln!("skipped: namespaces need root");
        return Ok(());
    }
    let out = tempfile::tempdir().context("make a directory")?;
    let seed = shift_seed(SEED).to_string();
    // A program of its own: whoever enters a namespace must have one thread.
    let output = std::process::Command::new(program_dir()?.join("eggstests"))
        .args(["run", "--workload", "all", "--nemesis", "packets", "--json"])
        .args(["--time", "15", "--workers", "6", "--seed", &seed, "--out"])
        .arg(out.path())
        .output()
        .context("run eggstests")?;
    let said = String::from_utf8_lossy(&output.stdout);
    let told = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{said}\n{told}");
    let report: serde_json::Value = serde_json::from_str(&said).context("JSON")?;
    ensure!(report["answered"].as_u64() > Some(100), "{report:#}");
    // Something really happened to packets.
    let history = report["history"].as_str().context("a history")?;
    let history = fs::read_to_string(history).context("read the history")?;
    let met = history.lines().filter(|line| {
        line.contains("packets were met by") && !line.contains("\"text\":\"0 packets")
    });
    println!("{} faults met packets", met.clone().count());
    ensure!(met.count() > 0, "no packet was lost or doubled: {report:#}");
    Ok(())
}

#[test]
fn make_chaos_runs_each_nemesis() -> Result<()> {
    // With `--dry-run`, make prints the commands of these stages, and runs none.
    let printed = std::process::Command::new("make")
        .args(["--dry-run", "-C", "../..", "-f", "scripts/make/stages.mk"])
        .args([
            "chaos-content",
            "chaos-replicas",
            "chaos-faults",
            "IS_ROOT=0",
        ])
        .output()?;
    let commands = String::from_utf8(printed.stdout)?;
    let lines = commands.lines().filter(|line| line.contains("--nemesis"));
    let lists = lines.filter_map(|line| line.rsplit(' ').next());
    let run: Vec<&str> = lists.flat_map(|list| list.split(',')).collect();
    for (nemesis, _) in eggs_harness::nemesis::NEMESES {
        ensure!(run.contains(&nemesis), "`make chaos` lacks {nemesis}");
    }
    Ok(())
}

#[test]
fn runs_that_have_failed_are_sound() -> Result<()> {
    for options in FAILED_CHAOS_RUNS {
        let out = tempfile::tempdir().context("make a directory")?;
        let mut command = std::process::Command::new(program_dir()?.join("eggstests"));
        command.arg("run").args(options.split(' '));
        let status = command.arg("--out").arg(out.path()).status()?;
        ensure!(status.success(), "eggstests run {options}: {status}");
    }
    Ok(())
}

/// The checker's rule makes the run unsound if health does not report the loss.
#[test]
fn health_reports_files_that_are_destroyed() -> Result<()> {
    let (report, mut history) =
        suffers_with_history("files", "ruin", 6, ReadFrom::Leader, |_| Ok(()))?;
    ensure!(report.outcome == HistoryOutcome::Sound, "{report:#?}");
    let survey = history.survey.as_mut().context("a survey")?;
    let is_ruined = |line: &String| line.starts_with("/ruined-");
    ensure!(
        report.faults > 0 && survey.unreadable.len() == report.faults,
        "{survey:?}"
    );
    ensure!(survey.unreadable.iter().all(is_ruined), "{survey:?}");
    ensure!(
        survey.findings.contains(&"FILES_UNREADABLE".into()),
        "{survey:?}"
    );
    survey.findings.clear();
    ensure!(judge(&history).outcome() == HistoryOutcome::Violated);
    Ok(())
}

/// The harness itself: a fault that its nemesis does not explain is in a log, and clients notice
/// nothing.
#[test]
fn an_error_in_a_log_that_no_fault_explains_is_a_violation() -> Result<()> {
    let report = suffers("files", "none", 8, ReadFrom::Leader, |interposer| {
        let sync_errno = 5;
        let faults = ProcessFaults {
            sync_errno,
            ..ProcessFaults::default()
        };
        interposer.set_faults("blocks3", faults)
    })?;
    ensure!(report.outcome == HistoryOutcome::Violated, "{report:#?}");
    let told = |problem: &String| {
        problem.starts_with("an unexpected ERROR") && problem.contains("a write or fsync failed")
    };
    ensure!(report.problems.iter().any(told), "{report:#?}");
    ensure!(report.verdict.findings.is_empty(), "{report:#?}");
    Ok(())
}
