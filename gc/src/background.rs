//! The background loops besides collection: they repair, balance and scrub.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_proto::damage::{DataNews, EXAMPLES_MAX};
use eggs_proto::registry::ListDamageReporters;
use eggs_proto::{NodeId, ShardId};
use futures::future::join_all;

use crate::Args;
use crate::ageing::{AgeingMemory, AgeingRound};
use crate::balance;
use crate::census::Wakeups;
use crate::control::WorkControl;
use crate::metrics::{GcMetrics, timestamp};
use crate::planning::{RecentAttempts, ServerProbes};
use crate::position_file::PositionFile;
use crate::quiet::QuietAnswers;
use crate::repair;
use crate::repairer::{RemoteRepairCluster, ScrubCluster as _};
use crate::reported;
use crate::scrub::{ScrubPosition, bytes_from, scrub_batch};
use crate::stats::ScrubStats;

/// Pause after a failed request of the scrub.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// The scrub adapts its rate to the stored bytes this often.
const RATE_SCRUB_EVERY: Duration = Duration::from_secs(3600);
/// After this time, the plan of a round of balancing is too old.
const BALANCE_ROUND_MAX: Duration = Duration::from_secs(3600);

/// The search for old files takes a tenth of the time, but pauses for a day at most.
const AGEING_REST_FACTOR: u32 = 9;
const AGEING_REST_MAX: Duration = Duration::from_secs(86_400);

pub(crate) async fn repair_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
    wakeups: &Wakeups,
) {
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let timeout = Duration::from_secs(args.repair_after_s);
    let interval = Duration::from_millis(args.repair_interval_ms);
    let (mut memory, mut complained) = (repair::RepairMemory::default(), false);
    let mut ended = Instant::now();
    loop {
        let began = Instant::now();
        let stats = repair::run_pass(&repairer, timeout, &mut memory).await;
        metrics.record_repair(&stats);
        if stats.blocks > 0 {
            let took_ms = began.elapsed().as_millis() as u64;
            let (blocks, bytes, waiting) = (stats.blocks, stats.bytes, stats.waiting);
            let files = stats.files;
            tracing::info!(files, blocks, bytes, waiting, took_ms, "repaired");
        }
        // Log only the first failure in a row.
        if let (Some(failure), false) = (&stats.failure, complained) {
            let (failures, beyond) = (stats.failures, stats.beyond);
            tracing::warn!(
                failures,
                beyond,
                failure,
                "cannot rebuild all lost blocks; retrying"
            );
        }
        complained = stats.failures > 0;
        let pause = stats.next_pause(interval, began - ended);
        ended = Instant::now();
        tokio::time::sleep(pause.min(interval)).await;
        let rest = pause.saturating_sub(interval);
        let _or_woken = tokio::time::timeout(rest, wakeups.repair.notified()).await;
    }
}

pub(crate) async fn repair_reported_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
    wakeups: &Wakeups,
) {
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let interval = Duration::from_millis(args.report_interval_ms);
    let (began, mut attempts) = (Instant::now(), RecentAttempts::default());
    loop {
        let asked = Instant::now();
        match client.call_registry(ListDamageReporters).await {
            Ok(servers) => {
                let stats =
                    reported::run_round(&repairer, &servers, &mut attempts, began.elapsed()).await;
                metrics.record_reported(&stats);
                if stats.damaged > 0 {
                    wakeups.census.notify_one();
                    let (damaged, repaired) = (stats.damaged, stats.repaired.blocks);
                    let failure = stats.repaired.failure.as_deref().unwrap_or("none");
                    tracing::info!(damaged, repaired, failure, "verified reported damage");
                }
            }
            Err(error) => tracing::debug!(%error, "the servers with damage are unknown"),
        }
        // A long round gets an equal pause, so block servers are not asked all the time.
        tokio::time::sleep(interval.max(asked.elapsed())).await;
    }
}

/// Asks a few block servers in turn, and tells the registry of those that give no answers.
pub(crate) async fn probe_loop(client: &Client, args: &Args, work: &WorkControl) {
    let repairer = &RemoteRepairCluster::new(client, args.node(), work);
    let (began, mut probes) = (Instant::now(), ServerProbes::default());
    loop {
        let asked = began.elapsed();
        let chosen = probes.choose_servers(&reported::one_service_per_process(&client.map()));
        let ask = async |(node, service)| match repairer.list_damaged(service).await {
            Err(ClientError::Unreachable { .. } | ClientError::Deadline { .. }) => Some(node),
            Ok(_) | Err(_) => None,
        };
        let silent = join_all(chosen.into_iter().map(ask)).await;
        let unreachable = probes.note_silent(silent.into_iter().flatten(), asked);
        report_unreachable(client, unreachable).await;
        tokio::time::sleep(Duration::from_millis(args.report_interval_ms)).await;
    }
}

/// Tells the registry of block servers that send heartbeats, but no answers.
async fn report_unreachable(client: &Client, mut nodes: BTreeSet<NodeId>) {
    // A retired server keeps its disks in the map, and never answers.
    let map = client.map();
    let serving = map.services.iter().filter(|info| info.state.takes_reads());
    let serving: BTreeSet<NodeId> = serving.map(|info| info.node).collect();
    nodes.retain(|node| serving.contains(node));
    if !nodes.is_empty() {
        let news = DataNews::Unreachable(nodes.into_iter().take(EXAMPLES_MAX).collect());
        if let Err(error) = client.report_data(news).await {
            tracing::debug!(%error, "the registry was not told of unreachable servers");
        }
    }
}

/// Waits for the next round of moving blocks.
async fn wait_to_move(args: &Args, work: &WorkControl) {
    tokio::time::sleep(Duration::from_secs(args.balance_every_s)).await;
    work.yield_to_urgent().await;
}

pub(crate) async fn ageing_loop(client: &Client, args: &Args, work: &WorkControl) {
    if args.balance_mb_per_s == 0 {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let (mut memory, mut usages) = (AgeingMemory::default(), QuietAnswers::default());
    loop {
        wait_to_move(args, work).await;
        let file = PositionFile::new(&args.dir, "ageing");
        let searched = Box::pin(AgeingRound::new(client, &repairer, work).move_due_files(
            &file,
            &mut memory,
            &mut usages,
        ))
        .await;
        tokio::time::sleep((searched * AGEING_REST_FACTOR).min(AGEING_REST_MAX)).await;
    }
}

pub(crate) async fn balance_loop(client: &Client, args: &Args, work: &WorkControl) {
    if args.balance_mb_per_s == 0 {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    loop {
        work.left.set(0);
        wait_to_move(args, work).await;
        let round = Box::pin(balance::run_round(client, &repairer, work));
        if let Ok(Err(error)) = tokio::time::timeout(BALANCE_ROUND_MAX, round).await {
            tracing::warn!(%error, "rebalancing failed; the next round continues it");
        }
    }
}

pub(crate) async fn scrub_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
    wakeups: &Wakeups,
) {
    let every = Duration::from_secs_f64(args.scrub_every_h * 3600.0);
    let period_ms = (args.scrub_mb_per_s != Some(0)).then_some(every.as_millis() as u64);
    report_scrub(client, DataNews::ScrubPeriod(period_ms)).await;
    if period_ms.is_none() {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let file = PositionFile::new(&args.dir, "scrub");
    let mut position: ScrubPosition = file.load();
    metrics.scrub_finished.set(position.finished);
    let (mut began, mut rated) = (Instant::now(), None::<Instant>);
    work.left.set(bytes_from(&repairer, position).await);
    loop {
        let count = |stats: ScrubStats| {
            metrics.record_scrub(&stats);
            if stats.damaged > 0 {
                wakeups.census.notify_one();
            }
        };
        if args.scrub_mb_per_s.is_none() && rated.is_none_or(|at| at.elapsed() >= RATE_SCRUB_EVERY)
        {
            rated = Some(Instant::now());
            let all = bytes_from(&repairer, ScrubPosition::default()).await;
            work.default_rate
                .set(Some(crate::scrub::rate_for(all, every)));
        }
        let first = position.shard;
        if let Err(error) = scrub_batch(&repairer, &mut position, work, &count).await {
            tracing::debug!(%error, "a part of the scrub failed; trying again");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        let ended = ShardId::all().take(position.shard).skip(first);
        let ended: Vec<_> = ended.filter(|shard| repairer.is_mine(*shard)).collect();
        if !ended.is_empty() {
            report_scrub(client, DataNews::Scrubbed(ended)).await;
        }
        if position.is_end() {
            position = ScrubPosition {
                finished: timestamp(),
                ..ScrubPosition::default()
            };
            metrics.scrub_finished.set(position.finished);
            file.save(position);
            work.left.set(0);
            let rest = every.saturating_sub(began.elapsed());
            tokio::time::sleep(rest.max(RETRY_PAUSE)).await;
            began = Instant::now();
            work.left.set(bytes_from(&repairer, position).await);
        } else {
            file.save(position);
        }
    }
}

/// Tells the registry about the scrub, until it has accepted the news.
async fn report_scrub(client: &Client, news: DataNews) {
    while let Err(error) = client.report_data(news.clone()).await {
        tracing::debug!(%error, "the registry was not told of the scrub; trying again");
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}
