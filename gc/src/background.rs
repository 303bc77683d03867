//! The background loops besides collection: they heal, balance and scrub.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use eggs_client::Client;
use eggs_proto::work::WorkKind;

use crate::Args;
use crate::balance;
use crate::control::{WorkControl, WorkControls};
use crate::heal;
use crate::healer::RemoteHealCluster;
use crate::metrics::GcMetrics;
use crate::planning::RecentAttempts;
use crate::reported;
use crate::scrub::{PositionFile, ScrubPosition, ScrubStats, bytes_from, scrub_page};

/// Pause after a failed request of the scrub.
const RETRY_PAUSE: Duration = Duration::from_secs(5);
/// After this time, the plan of a round of balancing is too old.
const BALANCE_ROUND_MAX: Duration = Duration::from_secs(3600);

pub(crate) async fn heal_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
) {
    let healer = RemoteHealCluster::new(client, args.node(), work);
    let patience = Duration::from_secs(args.heal_after_s);
    let interval = Duration::from_millis(args.heal_interval_ms);
    let mut complained = false;
    loop {
        let began = Instant::now();
        let stats = heal::pass(&healer, patience).await;
        metrics.healed(&stats);
        if stats.blocks > 0 {
            let took_ms = began.elapsed().as_millis() as u64;
            let (blocks, bytes, waiting) = (stats.blocks, stats.bytes, stats.waiting);
            let files = stats.files;
            tracing::info!(files, blocks, bytes, waiting, took_ms, "healed");
        }
        // Log only the first failure in a row.
        if let (Some(failure), false) = (&stats.failure, complained) {
            let (failures, beyond) = (stats.failures, stats.beyond);
            tracing::warn!(
                failures,
                beyond,
                failure,
                "not everything could be healed; trying again"
            );
        }
        complained = stats.failures > 0;
        tokio::time::sleep(stats.pause(interval)).await;
    }
}

pub(crate) async fn heal_reported_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
) {
    let healer = RemoteHealCluster::new(client, args.node(), work);
    let interval = Duration::from_millis(args.report_interval_ms);
    let (began, mut attempts) = (Instant::now(), RecentAttempts::default());
    loop {
        let asked = Instant::now();
        let stats = reported::round(&healer, &mut attempts, began.elapsed()).await;
        metrics.reported(&stats);
        if stats.damaged > 0 {
            let (damaged, healed) = (stats.damaged, stats.healed.blocks);
            let failure = stats.healed.failure.as_deref().unwrap_or("none");
            tracing::info!(damaged, healed, failure, "looked at what readers reported");
        }
        // A round of a large cluster takes long. It gets an equal pause, so block servers are not
        // asked all the time.
        tokio::time::sleep(interval.max(asked.elapsed())).await;
    }
}

pub(crate) async fn balance_loop(client: &Client, args: &Args, all: &WorkControls) {
    if args.balance_mb_per_s == 0 {
        return;
    }
    let work = all.of(WorkKind::Balance);
    let healer = RemoteHealCluster::new(client, args.node(), work);
    loop {
        work.left.set(0);
        tokio::time::sleep(Duration::from_secs(args.balance_every_s)).await;
        // Repair comes first. Without collection, a disk would give away more and stay as full.
        if all.of(WorkKind::Repair).left.get() > 0 || all.of(WorkKind::Collect).is_paused() {
            continue;
        }
        let round = Box::pin(balance::round(client, &healer, work));
        if let Ok(Err(error)) = tokio::time::timeout(BALANCE_ROUND_MAX, round).await {
            tracing::warn!(%error, "a round of balancing was incomplete");
        }
    }
}

pub(crate) async fn scrub_loop(
    client: &Client,
    args: &Args,
    work: &WorkControl,
    metrics: &GcMetrics,
) {
    if args.scrub_mb_per_s == 0 {
        return;
    }
    let healer = RemoteHealCluster::new(client, args.node(), work);
    let file = PositionFile::in_directory(&args.dir);
    let mut position = file.load();
    let every = Duration::from_secs_f64(args.scrub_every_h.clamp(0.0, 1e6) * 3600.0);
    let mut began = Instant::now();
    work.left.set(bytes_from(&healer, position).await);
    loop {
        let mut stats = ScrubStats::default();
        match scrub_page(&healer, position, work, &mut stats).await {
            Ok(next) => position = next,
            Err(error) => {
                tracing::debug!(%error, "a part of the scrub failed; trying again");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
        metrics.scrubbed(&stats);
        if position.is_end() {
            let now = SystemTime::now().duration_since(UNIX_EPOCH);
            metrics
                .scrub_finished
                .set(now.map_or(0, |now| now.as_secs() as i64));
            position = ScrubPosition::default();
            file.save(position);
            work.left.set(0);
            let rest = every.saturating_sub(began.elapsed());
            tokio::time::sleep(rest.max(RETRY_PAUSE)).await;
            began = Instant::now();
            work.left.set(bytes_from(&healer, position).await);
        } else {
            file.save(position);
        }
    }
}
