//! Runs a workload and a nemesis, and judges the result.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, Result};
use eggs_client::Client;
use tokio::time::Instant;

use super::latencies::latencies;
use super::worker_pool::{StopFlag, WorkerPool};
use super::{ChaosPlan, ChaosReport, LoggedError, after, logs};
use crate::check::{HistoryOutcome, judge};
use crate::history::{
    CallAnswer, CallCounts, FORMAT, History, HistoryHeader, HistoryRecorder, RecordedCall,
};
use crate::interpose::Interposer;
use crate::nemesis::{Nemesis, NemesisContext};
use crate::workload::{Workload, WorkloadWorker};
use crate::{Random, TestCluster, report};

/// Timeout of each operation of a worker.
const OPERATION: Duration = Duration::from_secs(10);
/// The same where a client first has to find a way around the fault: the default of all clients.
const OPERATION_WITH_DETOUR: Duration = Duration::from_secs(30);
/// Longest pause of a worker between operations, in milliseconds.
const PAUSE_MS: u64 = 20;
/// Number of the worker for the final reads.
const LAST_WORKER: u64 = 1000;

/// Runs a workload against a cluster while a nemesis injects faults. Calls `say` with the progress,
/// about every two seconds.
///
/// Without `interposer`, there are no faults of networks, clocks and disks.
pub async fn run_chaos(
    cluster: Arc<TestCluster>,
    interposer: Option<Arc<Interposer>>,
    plan: &ChaosPlan,
    say: impl Fn(&str),
) -> Result<ChaosReport> {
    let nemesis = Nemesis::of(&plan.nemesis)
        .with_context(|| format!("there is no nemesis {}", plan.nemesis))?;
    let path = plan.out.join("history.jsonl");
    let header = HistoryHeader {
        format: FORMAT,
        workload: plan.workload.clone(),
        nemesis: plan.nemesis.clone(),
        seed: plan.seed,
        seconds: plan.seconds,
    };
    let recorder = Arc::new(HistoryRecorder::new(&path, header)?);
    say("preparing the workload");
    let registry = match &interposer {
        Some(interposer) => interposer.network().proxy(cluster.registry())?,
        None => cluster.registry(),
    };
    let client = cluster.client_reading(registry, plan.read_from).await?;
    let client = client.with_timeout(OPERATION);
    let mut worker = worker(plan, LAST_WORKER, client.clone(), &recorder);
    let workload = Workload::prepare(&plan.workload, &cluster, &mut worker).await?;
    let workload = workload.with_context(|| format!("there is no workload {}", plan.workload))?;
    let workload = Arc::new(workload);
    let begin = WorkerSetup {
        cluster: &cluster,
        registry,
        plan,
        recorder: &recorder,
    };
    let workers = Arc::new(begin.load(&workload).await?);
    let context = NemesisContext {
        cluster: cluster.clone(),
        client,
        recorder: recorder.clone(),
        interposer,
        workload: workload.clone(),
        workers: workers.clone(),
        membership_lock: tokio::sync::Mutex::default(),
        seed: plan.seed,
    };
    let end = Instant::now() + Duration::from_secs(plan.seconds);
    let mut problems = Vec::new();
    tokio::select! {
        // A fault that cannot be undone belongs into the report, with the events before it.
        outcome = nemesis.run(&context, end) => {
            problems.extend(outcome.err().map(|error| format!("the nemesis ended: {error:#}")));
        }
        () = tell(&recorder, end, &say) => {}
    }
    say("all is healed; waiting for the last answers");
    recorder.note("all is healed");
    drop(context);
    if workers.restarts() > 0 {
        let client = cluster.client_reading(registry, plan.read_from).await?;
        worker.client = client.with_timeout(OPERATION);
    }
    workers.end().await?;
    let destroys_files = plan.nemesis == "ruin";
    if !destroys_files {
        problems.extend(after::healthy(&cluster).await);
    }
    say("reading everything again");
    workload.finish(&mut worker).await;
    match super::survey::survey(&worker.client).await {
        Ok(survey) => {
            let lost = survey
                .unreadable
                .iter()
                .find(|file| !file.starts_with("/ruined-"));
            problems.extend(lost.map(|first| format!("files are lost, such as {first}")));
            recorder.survey(survey);
        }
        Err(error) => problems.push(format!("the survey of all files failed: {error:#}")),
    }
    recorder.note("everything was read again");
    recorder.flush()?;
    say("checking the file system");
    problems.extend(after::fsck(&cluster).await);
    let errors = logs::errors(&cluster.dir(), &plan.nemesis);
    let unexpected = errors.iter().filter(|error| error.expected.is_none());
    problems.extend(unexpected.map(|error| format!("an unexpected ERROR: {}", error.what)));
    say("judging the history");
    problems.extend(reached_applications(plan, recorder.counts()));
    let report = finish(plan, path, problems, errors, recorder.counts())?;
    if report.outcome != HistoryOutcome::Sound {
        logs::copy_logs(&cluster.dir().join("log"), &report.logs)?;
    }
    Ok(report)
}

fn operation_timeout(plan: &ChaosPlan) -> Duration {
    match plan.nemesis.as_str() {
        "oneway" | "mtu" | "freeze" => OPERATION_WITH_DETOUR,
        _ => OPERATION,
    }
}

/// Reports progress. Never returns.
async fn tell(recorder: &HistoryRecorder, end: Instant, say: &impl Fn(&str)) {
    loop {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let left = end.saturating_duration_since(Instant::now()).as_secs();
        let counts = recorder.counts();
        say(&format!(
            "{left} s left, {} answered, {} unknown, {} failed",
            counts.answered.load(Ordering::Relaxed),
            counts.unknown.load(Ordering::Relaxed),
            counts.failed.load(Ordering::Relaxed),
        ));
    }
}

/// Some nemeses must not cause any client errors.
fn reached_applications(plan: &ChaosPlan, counts: &CallCounts) -> Option<String> {
    let bad = counts.unknown.load(Ordering::Relaxed) + counts.failed.load(Ordering::Relaxed);
    let quiet = matches!(
        plan.nemesis.as_str(),
        "none"
            | "roll"
            | "members"
            | "rot"
            | "domains"
            | "drain"
            | "still"
            | "slowlink"
            | "oneway"
            | "mtu"
            | "freeze"
    );
    (quiet && bad > 0).then(|| format!("{bad} errors reached clients, who should notice nothing"))
}

/// Reads of acknowledged data must succeed, also without free space.
fn failed_reads(plan: &ChaosPlan, history: &History) -> Option<String> {
    if plan.nemesis != "filled" {
        return None;
    }
    let failed = |call: &&RecordedCall| {
        call.operation.only_reads() && matches!(call.answer, CallAnswer::Failed { .. })
    };
    let count = history.calls.iter().filter(failed).count();
    (count > 0).then(|| format!("{count} reads failed, though only space was missing"))
}

fn worker(
    plan: &ChaosPlan,
    number: u64,
    client: Client,
    recorder: &Arc<HistoryRecorder>,
) -> WorkloadWorker {
    WorkloadWorker {
        number,
        client,
        recorder: recorder.clone(),
        random: Random::of(plan.seed, &format!("worker {number}")),
    }
}

/// Data that all workers share.
struct WorkerSetup<'a> {
    cluster: &'a Arc<TestCluster>,
    registry: SocketAddr,
    plan: &'a ChaosPlan,
    recorder: &'a Arc<HistoryRecorder>,
}

impl WorkerSetup<'_> {
    async fn load(&self, workload: &Arc<Workload>) -> Result<WorkerPool> {
        let mut workers = WorkerPool::new();
        for number in 0..self.plan.workers {
            let (cluster, registry) = (self.cluster.clone(), self.registry);
            let (plan, recorder) = (self.plan.clone(), self.recorder.clone());
            let begin = async move {
                let client = cluster.client_reading(registry, plan.read_from).await?;
                let client = client.with_timeout(operation_timeout(&plan));
                Ok(worker(&plan, number, client, &recorder))
            };
            let workload = workload.clone();
            let (cluster, gate, read_from) =
                (self.cluster.clone(), workers.gate(), self.plan.read_from);
            let work = move |mut worker: WorkloadWorker, stop: StopFlag| async move {
                let mut known = 0;
                while !stop.is_asked() {
                    let busy = gate.lock.read().await;
                    let restarts = gate.restarts.load(Ordering::Relaxed);
                    if restarts > known
                        && let Ok(client) = cluster.client_reading(registry, read_from).await
                    {
                        (worker.client, known) = (client.with_timeout(OPERATION), restarts);
                    }
                    workload.step(&mut worker).await;
                    drop(busy);
                    let pause = worker.random.between(0, PAUSE_MS);
                    tokio::time::sleep(Duration::from_millis(pause)).await;
                }
            };
            workers.join(begin, work).await?;
        }
        Ok(workers)
    }
}

/// Judges the history and writes the report.
fn finish(
    plan: &ChaosPlan,
    path: PathBuf,
    mut problems: Vec<String>,
    errors: Vec<LoggedError>,
    counts: &CallCounts,
) -> Result<ChaosReport> {
    let history = History::read(&path)?;
    problems.extend(failed_reads(plan, &history));
    let verdict = judge(&history);
    let outcome = if problems.is_empty() {
        verdict.outcome()
    } else {
        HistoryOutcome::Violated
    };
    let report = ChaosReport {
        outcome,
        verdict,
        problems,
        errors,
        latencies: latencies(&history),
        answered: counts.answered.load(Ordering::Relaxed),
        unknown: counts.unknown.load(Ordering::Relaxed),
        failed: counts.failed.load(Ordering::Relaxed),
        faults: history.faults.len(),
        history: path,
        page: plan.out.join("report.html"),
        logs: plan.out.join("logs"),
    };
    let page = report::page(&history, &report);
    std::fs::write(&report.page, page)
        .with_context(|| format!("write {}", report.page.display()))?;
    Ok(report)
}
