//! Takes and prunes the scheduled snapshots of the directories on this collector's shards.
//!
//! The passes find the schedules, so this loop costs nothing while none is due. Each directory has
//! *turns*. A turn reads the catalog and does what [`SchedulePlan`] says. It also reports the
//! scheduled job to the registry, which complains if the snapshots stop.
//!
//! **Invariant:** a turn may stop anywhere. An unfinished snapshot expires.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{Client, ClientError};
use eggs_proto::registry::{
    ListScheduledJobs, ReportScheduledJob, ScheduledJob, ScheduledJobKind, ScheduledJobProgress,
};
use eggs_proto::shard::{BeginSnapshot, GetUsage};
use eggs_proto::snapshot::{SnapshotOrigin, SnapshotSchedule};
use eggs_proto::{InodeId, Refusal};
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use crate::cluster::{Cluster as _, RemoteCluster};
use crate::digests::DigestQueue;
use crate::metrics::GcMetrics;
use crate::planning::{KnownSchedules, SchedulePlan, ScheduleStep, is_double, scheduled_name};
use crate::shard_reader::{ShardReader as _, read_catalog};

/// Directories that have their turns at the same time.
const TURNS_PARALLEL: usize = 4;
/// The pause after a failed turn doubles between these limits.
const RETRY_MIN: Duration = Duration::from_secs(1);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// The longest time between two turns of a directory, and between two searches for ended scheduled
/// jobs.
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// What one turn of a directory hands to the next.
struct TreeMemory {
    tree: InodeId,
    /// The schedule that the pass has found. Another one makes the turn due.
    schedule: SnapshotSchedule,
    due: Instant,
    /// The pause after the last turn, if that has failed.
    backoff: Option<Duration>,
    /// The path, and when it was looked up.
    path: Option<(String, Instant)>,
}

struct SnapshotScheduler<'a> {
    client: &'a Client,
    cluster: &'a RemoteCluster,
    metrics: &'a GcMetrics,
    digests: DigestQueue,
}

/// Follows the schedules for ever.
pub(crate) async fn schedule_loop(
    client: &Client,
    cluster: &RemoteCluster,
    schedules: watch::Receiver<KnownSchedules>,
    metrics: &GcMetrics,
) {
    let scheduler = SnapshotScheduler {
        client,
        cluster,
        metrics,
        digests: DigestQueue::default(),
    };
    tokio::join!(
        scheduler.retire_loop(schedules.clone()),
        scheduler.turn_loop(schedules),
        scheduler.digests.digest_loop(client, metrics),
    );
}

impl SnapshotScheduler<'_> {
    async fn turn_loop(&self, mut schedules: watch::Receiver<KnownSchedules>) {
        let mut waiting = BTreeMap::<InodeId, TreeMemory>::new();
        let (mut busy, mut turns) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            let (known, now) = (schedules.borrow_and_update().clone(), Instant::now());
            waiting.retain(|tree, memory| known.get(tree) == Some(&memory.schedule));
            for (tree, schedule) in known.into_iter().filter(|(tree, _)| !busy.contains(tree)) {
                waiting.entry(tree).or_insert(TreeMemory {
                    tree,
                    schedule,
                    due: now,
                    backoff: None,
                    path: None,
                });
            }
            let next = waiting.values().map(|it| (it.due, it.tree)).min();
            let next = next.filter(|_| busy.len() < TURNS_PARALLEL);
            let (due, tree) = next.unwrap_or((now, InodeId::ROOT));
            tokio::select! {
                Ok(()) = schedules.changed() => {}
                Some(memory) = turns.next() => {
                    let memory: TreeMemory = memory;
                    busy.remove(&memory.tree);
                    waiting.insert(memory.tree, memory);
                }
                () = sleep_until(due), if next.is_some() => {
                    busy.insert(tree);
                    turns.extend(waiting.remove(&tree).map(|memory| self.run_turn(memory)));
                }
                else => return,
            }
        }
    }

    async fn run_turn(&self, mut memory: TreeMemory) -> TreeMemory {
        let pause = match Box::pin(self.follow_schedule(&mut memory)).await {
            Ok(pause) => {
                memory.backoff = None;
                pause.min(PAUSE_MAX)
            }
            Err(error) => {
                self.metrics.schedule_failures.inc();
                // Log only the first failure in a row.
                if memory.backoff.is_none() {
                    let (tree, path) = (memory.tree, memory.path.as_ref().map(|it| &it.0));
                    tracing::warn!(%tree, path, %error, "a scheduled snapshot failed; retrying");
                }
                let backoff = memory.backoff.map_or(RETRY_MIN, |last| last * 2);
                *memory.backoff.insert(backoff.min(RETRY_MAX))
            }
        };
        memory.due = Instant::now() + pause;
        memory
    }

    /// Returns the pause until the next turn.
    async fn follow_schedule(&self, memory: &mut TreeMemory) -> Result<Duration, ClientError> {
        let tree = memory.tree;
        let Some(plan) = self.plan_tree(tree).await? else {
            self.report_job(tree, None).await;
            // The next pass ends the turns, unless the schedule returns before it.
            return Ok(RETRY_MAX.min(Duration::from_millis(memory.schedule.every_ms)));
        };
        let progress = ScheduledJobProgress {
            path: self.find_path(memory).await,
            allowed_lag_ms: plan.allowed_lag_ms,
            lag_ms: plan.lag_ms,
            verified: None,
        };
        self.report_job(tree, Some(progress)).await;
        for snapshot in plan.surplus {
            match self.client.delete_snapshot(snapshot).await {
                Ok(()) => drop(self.metrics.pruned_snapshots.inc()),
                // A later turn deletes what a mirror or a retention lock still keeps.
                Err(ClientError::Refused(
                    Refusal::NoSnapshot | Refusal::SnapshotBusy | Refusal::RetentionLocked,
                )) => {}
                Err(error) => return Err(error),
            }
        }
        if plan.undigested.is_some() {
            self.digests.add_tree(tree);
        }
        match plan.step {
            ScheduleStep::Wait(ms) => Ok(Duration::from_millis(ms)),
            ScheduleStep::Take => self.take_snapshot(tree).await.map(|()| Duration::ZERO),
        }
    }

    /// Returns `None` if the directory has no schedule, or was removed.
    async fn plan_tree(&self, tree: InodeId) -> Result<Option<SchedulePlan>, ClientError> {
        match self.client.directory_info(tree).await {
            Ok(info) if !info.removed => {}
            Err(error) if !error.is_not_found() => return Err(error),
            Ok(_) | Err(_) => return Ok(None),
        }
        let catalog = read_catalog(self.cluster, tree).await?;
        let schedule = self.cluster.client().snapshot_schedule(tree).await?;
        let now = self.cluster.query(tree.shard(), GetUsage).await?.now;
        Ok(schedule.map(|schedule| SchedulePlan::new(&catalog, schedule, now)))
    }

    async fn take_snapshot(&self, tree: InodeId) -> Result<(), ClientError> {
        let request = BeginSnapshot::new(
            tree,
            scheduled_name(eggs_rpc::clock::date()),
            SnapshotOrigin::Schedule,
        );
        let (began, progress) = (Instant::now(), SnapshotProgress::default());
        let recorded = self.client.record_snapshot(request, &progress).await?;
        if is_double(&read_catalog(self.cluster, tree).await?, recorded.info()) {
            recorded.abandon().await;
            return Ok(());
        }
        let name = recorded.publish().await?.name;
        self.metrics.taken_snapshots.inc();
        let took_ms = began.elapsed().as_millis() as u64;
        tracing::info!(%tree, %name, took_ms, "took a scheduled snapshot");
        Ok(())
    }

    /// The path for people. The search lists all directories above, so its result is kept.
    async fn find_path(&self, memory: &mut TreeMemory) -> String {
        let tree = memory.tree;
        memory.path.take_if(|(_, at)| at.elapsed() > PAUSE_MAX);
        if memory.path.is_none() {
            let paths = self.client.directory_paths(&[tree]).await;
            let found = paths.ok().and_then(|mut paths| paths.remove(&tree));
            let text = found.map(|path| String::from_utf8_lossy(&path).into_owned());
            memory.path = text.map(|path| (path, Instant::now()));
        }
        let path = memory.path.as_ref().map(|(path, _)| path.clone());
        path.unwrap_or_else(|| format!("inode {tree}"))
    }

    /// Snapshots go on without the registry. The next turn reports again.
    async fn report_job(&self, tree: InodeId, progress: Option<ScheduledJobProgress>) {
        let kind = ScheduledJobKind::Schedule;
        let job = ScheduledJob { tree, kind };
        let request = ReportScheduledJob { job, progress };
        let client = self.cluster.client();
        if let Err(error) = client.call_registry(request).await {
            tracing::debug!(%tree, %error, "the registry was not told of a schedule");
        }
    }

    /// Retires the scheduled jobs of schedules that were cleared, or whose directories were
    /// removed.
    async fn retire_loop(&self, mut schedules: watch::Receiver<KnownSchedules>) {
        let mut pause = Duration::ZERO;
        loop {
            // A turn that began before a change may report after this search, so a second follows.
            pause = match timeout(pause, schedules.changed()).await {
                Ok(Ok(())) => RETRY_MAX,
                Ok(Err(_)) => return,
                Err(_) => PAUSE_MAX,
            };
            let known = schedules.borrow_and_update().clone();
            if let Err(error) = self.retire_jobs(&known).await {
                tracing::debug!(%error, "ended schedules were not retired");
                pause = RETRY_MAX;
            }
        }
    }

    async fn retire_jobs(&self, known: &KnownSchedules) -> Result<(), ClientError> {
        for status in self.client.call_registry(ListScheduledJobs).await? {
            let ScheduledJob { tree, kind } = status.job;
            let is_mine = kind == ScheduledJobKind::Schedule && self.cluster.is_mine(tree.shard());
            if is_mine && !known.contains_key(&tree) && self.plan_tree(tree).await?.is_none() {
                self.report_job(tree, None).await;
            }
        }
        Ok(())
    }
}
