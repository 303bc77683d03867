//! The background loops besides collection: they repair, balance and scrub.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_proto::damage::{DataEvent, EXAMPLES_MAX};
use eggs_proto::registry::ListDamageReporters;
use eggs_proto::trouble::Trouble;
use eggs_proto::{NodeId, ShardId};
use futures::FutureExt as _;
use futures::future::join_all;
use tokio::time::sleep;

use crate::ageing::{AgeingMemory, AgeingRound};
use crate::census::Wakeups;
use crate::control::WorkControl;
use crate::metrics::{GcMetrics, timestamp};
use crate::planning::{RecentAttempts, ServerProbes};
use crate::position_file::PositionFile;
use crate::quiet::QuietAnswers;
use crate::repairer::{RemoteRepairCluster, ScrubCluster as _};
use crate::scrub::{ScrubPosition, bytes_from, scrub_batch};
use crate::stats::RepairStats;
use crate::stats::ScrubStats;
use crate::worker::run_worker;
use crate::{Args, balance, repair, reported};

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
    let timeout = args.repair_after;
    let interval = args.repair_every;
    let mut memory = repair::RepairMemory::default();
    let mut ended = Instant::now();
    run_worker("repair", async || {
        let began = Instant::now();
        let recorded = std::cell::Cell::default();
        let record =
            |stats: &_| metrics.record_repair(stats, &recorded.replace(RepairStats::clone(stats)));
        let stats = repair::run_pass(&repairer, timeout, &mut memory, &record).await;
        record(&stats);
        if stats.blocks > 0 {
            let took_ms = began.elapsed().as_millis() as u64;
            let (blocks, bytes, waiting) = (stats.blocks, stats.bytes, stats.waiting);
            let files = stats.files;
            tracing::info!(files, blocks, bytes, waiting, took_ms, "repaired");
        }

        let pause = stats.next_pause(interval, began - ended);
        let cluster = client.cluster();
        cluster.forget_troubles(|it| matches!(it, Trouble::RepairWaits(_)));
        if let Some(wait) = stats.wait.filter(|_| stats.blocks == 0) {
            // It lasts until the next pass has ended.
            cluster.note_trouble(Trouble::RepairWaits(wait), 2 * (pause + began.elapsed()));
        }
        ended = Instant::now();
        (stats.failure, async move {
            sleep(pause.min(interval)).await;
            let rest = pause.saturating_sub(interval);
            let _or_woken = tokio::time::timeout(rest, wakeups.repair.notified()).await;
        })
    })
    .await;
}

pub(crate) async fn repair_reported_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
    wakeups: &Wakeups,
) {
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let interval = args.poll_every;
    let (began, mut attempts) = (Instant::now(), RecentAttempts::default());
    run_worker("verify reports", async || {
        let asked = Instant::now();
        let listed = client.call_registry(ListDamageReporters).await;
        if let Ok(servers) = &listed {
            let stats =
                reported::run_round(&repairer, servers, &mut attempts, began.elapsed()).await;
            metrics.record_reported(&stats);
            if stats.damaged > 0 {
                wakeups.census.notify_one();
                let (damaged, repaired) = (stats.damaged, stats.repaired.blocks);
                let failure = stats.repaired.failure.as_deref().unwrap_or("none");
                tracing::info!(damaged, repaired, failure, "verified reported damage");
            }
        }

        // A long round gets an equal pause, so block servers are not asked all the time.
        (listed.err(), sleep(interval.max(asked.elapsed())))
    })
    .await;
}

/// Asks a few block servers in turn, and tells the registry of those that give no answers.
pub(crate) async fn probe_loop(client: &Client, args: &Args, work: &WorkControl) {
    let repairer = &RemoteRepairCluster::new(client, args.node(), work);
    let (began, mut probes) = (Instant::now(), ServerProbes::default());
    run_worker("probe", async || {
        let asked = began.elapsed();
        let chosen = probes.choose_servers(&reported::one_disk_per_process(&client.map()));
        let ask = async |(node, disk_id)| match repairer.list_damaged(disk_id).await {
            Err(ClientError::Unreachable { .. } | ClientError::Deadline { .. }) => Some(node),
            Ok(_) | Err(_) => None,
        };
        let silent = join_all(chosen.into_iter().map(ask)).await;
        let unreachable = probes.note_silent(silent.into_iter().flatten(), asked);
        let told = report_unreachable(client, unreachable).await;
        (told.err(), sleep(args.poll_every))
    })
    .await;
}

/// Tells the registry of block servers that send heartbeats, but no answers.
async fn report_unreachable(
    client: &Client,
    mut nodes: BTreeSet<NodeId>,
) -> Result<(), ClientError> {
    // A retired server keeps its disks in the map, and never answers.
    let map = client.map();
    let serving = map.disks.iter().filter(|info| info.state.takes_reads());
    let serving: BTreeSet<NodeId> = serving.map(|info| info.node).collect();
    nodes.retain(|node| serving.contains(node));
    if !nodes.is_empty() {
        let event = DataEvent::Unreachable(nodes.into_iter().take(EXAMPLES_MAX).collect());
        client.maintenance().report_data(event).await?;
    }
    Ok(())
}

/// Waits for the next round of moving blocks.
async fn wait_to_move(args: &Args, work: &WorkControl) {
    sleep(args.balance_every).await;
    work.yield_to_urgent().await;
}

pub(crate) async fn ageing_loop(client: &Client, args: &Args, work: &WorkControl) {
    if args.balance_rate == 0 {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let (mut memory, mut usages) = (AgeingMemory::default(), QuietAnswers::default());
    wait_to_move(args, work).await;
    run_worker("move to HDD", async || {
        let file = PositionFile::new(&args.dir, "ageing");
        let round = AgeingRound::new(&repairer, work);
        let (failure, searched) = round.move_due_files(&file, &mut memory, &mut usages).await;
        let rest = sleep((searched * AGEING_REST_FACTOR).min(AGEING_REST_MAX));
        (failure, rest.then(|()| wait_to_move(args, work)))
    })
    .await;
}

pub(crate) async fn balance_loop(client: &Client, args: &Args, work: &WorkControl) {
    if args.balance_rate == 0 {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    work.left.set(0);
    wait_to_move(args, work).await;
    let position = std::cell::Cell::default();
    run_worker("balance", async || {
        let round = balance::run_round(client, &repairer, work, &position);
        let moved = tokio::time::timeout(BALANCE_ROUND_MAX, round).await;
        work.left.set(0);
        (moved.ok().and_then(Result::err), wait_to_move(args, work))
    })
    .await;
}

pub(crate) async fn scrub_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
    wakeups: &Wakeups,
) {
    let every = args.scrub_every;
    let period_ms = (args.scrub_rate != Some(0)).then_some(every.as_millis() as u64);
    report_scrub(client, DataEvent::ScrubPeriod(period_ms)).await;
    if period_ms.is_none() {
        return;
    }
    let repairer = RemoteRepairCluster::new(client, args.node(), work);
    let file = PositionFile::new(&args.dir, "scrub");
    let mut position: ScrubPosition = file.load();
    metrics.scrub_finished.set(position.finished);
    let (mut began, mut rated) = (None::<Instant>, None::<Instant>);
    run_worker("scrub", async || {
        if began.is_none() {
            began = Some(Instant::now());
            work.left.set(bytes_from(&repairer, position).await);
        }
        let count = |stats: ScrubStats| {
            metrics.record_scrub(&stats);
            if stats.damaged > 0 {
                wakeups.census.notify_one();
            }
        };
        if args.scrub_rate.is_none() && rated.is_none_or(|at| at.elapsed() >= RATE_SCRUB_EVERY) {
            rated = Some(Instant::now());
            let all = bytes_from(&repairer, ScrubPosition::default()).await;
            work.default_rate
                .set(Some(crate::scrub::rate_for(all, every)));
        }
        let first = position.shard;
        let failure = scrub_batch(&repairer, &mut position, work, &count)
            .await
            .err();
        let mut rest = failure.as_ref().map_or(Duration::ZERO, |_| RETRY_PAUSE);
        let ended = ShardId::all().take(position.shard).skip(first);
        let ended: Vec<_> = ended.filter(|shard| repairer.is_mine(*shard)).collect();
        if !ended.is_empty() {
            report_scrub(client, DataEvent::Scrubbed(ended)).await;
        }
        if position.is_end() {
            position = ScrubPosition {
                finished: timestamp(),
                ..ScrubPosition::default()
            };
            metrics.scrub_finished.set(position.finished);
            work.left.set(0);
            let took = began.take().map_or(Duration::ZERO, |at| at.elapsed());
            rest = every.saturating_sub(took).max(RETRY_PAUSE);
        }
        file.save(position);
        (failure, sleep(rest))
    })
    .await;
}

/// Tells the registry about the scrub, until it has accepted the event.
async fn report_scrub(client: &Client, event: DataEvent) {
    while let Err(error) = client.maintenance().report_data(event.clone()).await {
        tracing::debug!(%error, "the registry was not told of the scrub; trying again");
        sleep(RETRY_PAUSE).await;
    }
}
