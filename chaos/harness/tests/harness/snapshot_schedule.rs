//! The collector takes, digests and prunes scheduled snapshots. The registry watches schedules and
//! mirrors.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_client::{Client, FollowLast};
use eggs_harness::{ClusterOptions, ImpatientCollector, TestCluster, eventually, get};
use eggs_proto::registry::{
    ListScheduledJobs, ReportScheduledJob, ScheduledJob, ScheduledJobKind, ScheduledJobProgress,
};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{SnapshotOrigin, SnapshotSchedule};
use eggs_proto::{InodeId, Name};
use tokio::runtime::Runtime;

const BOUND: Duration = Duration::from_secs(120);
const SCHEDULE: SnapshotSchedule = SnapshotSchedule {
    every_ms: 1_000,
    keep: 2,
};

/// Waits until the registry has scheduled jobs for exactly these paths.
fn wait_for_jobs(runtime: &Runtime, client: &Client, paths: &[&str]) -> Result<()> {
    eventually(BOUND, || {
        let jobs = runtime.block_on(client.call_registry(ListScheduledJobs))?;
        let mut found: Vec<&str> = jobs.iter().map(|status| &*status.path).collect();
        found.sort_unstable();
        ensure!(found == paths, "{jobs:?}");
        Ok(())
    })
}

/// Waits until the schedule has deleted its first snapshot, and digested those that it keeps.
fn wait_for_rotation(runtime: &Runtime, client: &Client, tree: InodeId) -> Result<()> {
    let mut first = None;
    let catalog = eventually(BOUND, || {
        let catalog = runtime.block_on(client.snapshot_catalog(tree))?;
        let scheduled: Vec<_> = catalog.published().skip(1).collect();
        let oldest = scheduled.first().context("no snapshot yet")?.id;
        ensure!(*first.get_or_insert(oldest) != oldest, "nothing was pruned");
        ensure!(scheduled.len() == 2, "{catalog:?}");
        ensure!(scheduled.iter().all(|info| info.digest.is_some()));
        Ok(catalog)
    })?;
    let [by_hand, older, newer] = Vec::from_iter(catalog.published())[..] else {
        anyhow::bail!("{catalog:?}");
    };
    ensure!(by_hand.origin == SnapshotOrigin::Operator && by_hand.digest.is_none());
    ensure!(newer.origin == SnapshotOrigin::Schedule && newer.sums.files == 1);
    ensure!(newer.created_steady.ms_since(older.created_steady) >= SCHEDULE.every_ms);
    ensure!(newer.digest == older.digest);
    Ok(())
}

fn silent_mirror_degrades_health(cluster: &TestCluster, runtime: &Runtime) -> Result<()> {
    let client = runtime.block_on(cluster.client())?;
    let report = |progress| {
        let (tree, target) = (InodeId::ROOT, "s3://offsite".into());
        let kind = ScheduledJobKind::Mirror { target };
        let job = ScheduledJob { tree, kind };
        runtime.block_on(client.call_registry(ReportScheduledJob { job, progress }))
    };
    report(Some(ScheduledJobProgress {
        path: "/".into(),
        allowed_lag_ms: 101_000,
        lag_ms: Some(100_000),
        verified: None,
    }))?;
    eventually(BOUND, || {
        let status = cluster.cli(&["status"])?.stdout;
        ensure!(status.contains("MIRROR_BEHIND"), "{status}");
        ensure!(status.contains("/ to s3://offsite"), "{status}");
        Ok(())
    })?;
    let (_, metrics) = get(cluster.http(), "/metrics")?;
    let mut lines = metrics.lines();
    let lag = lines.find_map(|line| line.strip_prefix("eggs_registry_mirror_lag_seconds "));
    ensure!(lag.context("the metric")?.parse::<f64>()? > 101.0);
    report(None)?;
    let findings = runtime.block_on(client.health())?.findings;
    ensure!(findings.iter().all(|it| it.code != "MIRROR_BEHIND"));
    Ok(())
}

#[test]
fn schedule_takes_digests_and_prunes_snapshots() -> Result<()> {
    let (cluster, runtime) = (
        TestCluster::start(ClusterOptions::small())?,
        Runtime::new()?,
    );
    let _collector = ImpatientCollector::replace_first(&cluster)?;
    let client = runtime.block_on(cluster.server_client())?;
    let make_directory = |name: &str| {
        fs::create_dir(cluster.mount().join(name))?;
        let resolved = client.resolve(format!("/{name}"), FollowLast::No);
        anyhow::Ok(runtime.block_on(resolved)?.inode)
    };
    let (tree, removed) = (make_directory("tree")?, make_directory("removed")?);
    fs::write(cluster.mount().join("tree/file"), [7; 100_000])?;
    let (name, origin) = (Name::new("by-hand")?, SnapshotOrigin::Request);
    let request = BeginSnapshot::new(tree, name, origin);
    runtime.block_on(client.create_snapshot(request, &Default::default()))?;
    runtime.block_on(client.schedule_snapshots(tree, Some(SCHEDULE.into())))?;
    let slower = SnapshotSchedule {
        every_ms: 4_000,
        keep: 1,
    };
    runtime.block_on(client.schedule_snapshots(removed, Some(slower.into())))?;
    wait_for_rotation(&runtime, &client, tree)?;
    wait_for_jobs(&runtime, &client, &["/removed", "/tree"])?;

    runtime.block_on(client.schedule_snapshots(tree, None))?;
    wait_for_jobs(&runtime, &client, &["/removed"])?;
    eventually(BOUND, || {
        for info in runtime
            .block_on(client.snapshot_catalog(removed))?
            .snapshots
        {
            runtime.block_on(client.delete_snapshot(info.id))?;
        }
        Ok(fs::remove_dir(cluster.mount().join("removed"))?)
    })?;
    wait_for_jobs(&runtime, &client, &[])?;
    silent_mirror_degrades_health(&cluster, &runtime)
}
