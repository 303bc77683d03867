//! Starts the process and runs it until shutdown.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use eggs_client::{Client, ClientConfig, ClientError};
use eggs_cluster::{
    AnnounceEnd, ClusterClient, Condition, Member, ProcessLocation, announce_process, location_of,
};
use eggs_obs::http::{HttpServer, routes};
use eggs_obs::{Health, Metrics};
use eggs_proto::generation::{ClusterGeneration, GenerationRule};
use eggs_proto::work::WorkKind;
use eggs_rpc::{ClientLimits, Credentials, GenerationGate, HostAddress};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::Args;
use crate::background::{
    ageing_loop, balance_loop, probe_loop, repair_loop, repair_reported_loop, scrub_loop,
};
use crate::census::{Wakeups, census_loop};
use crate::cluster::RemoteCluster;
use crate::control::{WorkControl, WorkControls};
use crate::convert::convert_loop;
use crate::drafts::draft_loop;
use crate::forwards::renew_loop;
use crate::metrics::{GcMetrics, timestamp};
use crate::pass::{self, PassMemory, PassResult};
use crate::planning::{KnownSchedules, PassSchedule};
use crate::review::review_loop;
use crate::scheduler::schedule_loop;
use crate::unused::unused_loop;
use crate::worker::run_worker;

/// Time between attempts to connect to the registry.
const CONNECT_PAUSE: Duration = Duration::from_millis(500);

/// Runs `eggsgc` until it is told to stop.
pub fn main() -> ExitCode {
    let args: Args = eggs_obs::parse_options("eggsgc");
    let log = args.log.into();
    eggs_obs::run_program("eggsgc", log, eggs_obs::ONE_THREAD, |stop| run(args, stop))
}

async fn run(args: Args, stop: CancellationToken) -> anyhow::Result<()> {
    HostAddress::resolve_any(&args.registry).context("--registry")?;
    let credentials = Credentials::of_process(&args.secret_file, args.node())?;
    std::fs::create_dir_all(&args.dir)
        .with_context(|| format!("create directory {}", args.dir.display()))?;
    let metrics = Metrics::new("eggsgc");
    let table = GcMetrics::register(&metrics);
    let health = Health::default();
    let http = HttpServer::bind(args.http).await?;
    eggs_obs::notify_started();
    let node = args.node();
    let member = Member {
        node,
        address: http.local_addr().to_string(),
        groups: Vec::new(),
        disks: Vec::new(),
        devices: Vec::new(),
        http: Some(http.local_addr()),
        location: ProcessLocation {
            directory: location_of(&args.dir).context("look at the directory of the process")?,
            ..ProcessLocation::default()
        },
    };
    tokio::spawn(http.run(routes(metrics, health.clone()), stop.clone()));
    let program = node.to_string();
    let rpc = eggs_rpc::Client::new(credentials.clone(), &program, ClientLimits::default());
    let registry = ClusterClient::new(rpc, args.registry.clone());
    registry.keep_credentials();
    let announcing = announce_process(
        registry.clone(),
        member,
        |_| Condition::default(),
        stop.clone(),
    );
    let config = ClientConfig::new(args.registry.clone(), credentials, &program);
    let cadence = PassSchedule {
        interval: args.collect_every,
    };
    let work = async |config| {
        let client = connect(config).await?;
        health.set_ready();
        let remote = RemoteCluster::new(&client, node);
        let all = WorkControls::new(&args);
        let [repair, balance, scrub, collect, convert] =
            WorkKind::ALL.map(|kind| all.for_kind(kind));
        let wakeups = Wakeups::default();
        tokio::join!(
            all.report_loop(&client, node, &table),
            // Schedules and expiry delete, and write to shards, so they pause with collection.
            collect.run_pausable(async || {
                let (found, schedules) = watch::channel(KnownSchedules::new());
                tokio::join!(
                    collect_loop(&remote, cadence, collect, &table, &found),
                    Box::pin(schedule_loop(&client, &remote, schedules, &table)),
                    Box::pin(unused_loop(&client, &remote, &table)),
                );
            }),
            draft_loop(&remote),
            Box::pin(renew_loop(&client, &remote, &args)),
            convert.run_pausable(async || convert_loop(&client, &registry, &args, convert).await),
            repair
                .run_pausable(async || repair_loop(&client, &args, repair, &table, &wakeups).await),
            // Damage is marked and counted also while repair is paused.
            repair_reported_loop(&client, &args, repair, &table, &wakeups),
            Box::pin(probe_loop(&client, &args, repair)),
            Box::pin(census_loop(&client, &args, &wakeups)),
            repair.run_pausable(async || Box::pin(review_loop(
                &client, &registry, &args, repair, &table
            ))
            .await),
            balance.run_pausable(async || balance_loop(&client, &args, balance).await),
            balance.run_pausable(async || ageing_loop(&client, &args, balance).await),
            scrub.run_pausable(async || scrub_loop(&client, &args, scrub, &table, &wakeups).await),
        );
        Ok(())
    };
    let work = async {
        tokio::select! {
            result = restart_after_recovery(config, work) => result,
            end = announcing => match end {
                AnnounceEnd::Stopped => Ok(()),
                end @ (AnnounceEnd::WrongLevel { .. } | AnnounceEnd::Copy(_)) => Err(end.into()),
            },
        }
    };
    // The work may stop at any point, because every request may be repeated.
    let result = Box::pin(stop.run_until_cancelled(work)).await;
    result.unwrap_or(Ok(()))
}

/// Starts `work` again after each recovery, with new connections. What it has learned from a lost
/// majority, such as capabilities to erase blocks, can then reach no block server.
async fn restart_after_recovery(
    config: ClientConfig,
    work: impl AsyncFn(ClientConfig) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut generation = ClusterGeneration::default();
    loop {
        let gate = GenerationGate::in_memory(generation, GenerationRule::Bound { invited: None });
        let mut config = config.clone();
        config.credentials = config.credentials.with_gate(&gate);
        generation = tokio::select! {
            biased;
            newer = gate.wait_superseded() => newer,
            result = work(config) => return result,
        };
    }
}

/// Waits for the registry, because the processes of a cluster start in any order.
async fn connect(config: ClientConfig) -> anyhow::Result<Client> {
    let mut complained = false;
    loop {
        match Client::connect(config.clone()).await {
            Ok(client) => return Ok(client),
            Err(error @ ClientError::Unauthorized { .. }) => {
                return Err(error).context("connect to the registry");
            }
            Err(error) if !complained => {
                complained = true;
                tracing::warn!(%error, "cannot connect to the registry; retrying");
            }
            Err(_) => {}
        }
        tokio::time::sleep(CONNECT_PAUSE).await;
    }
}

async fn collect_loop(
    cluster: &RemoteCluster,
    cadence: PassSchedule,
    work: &WorkControl,
    metrics: &GcMetrics,
    schedules: &watch::Sender<KnownSchedules>,
) {
    let mut memory = PassMemory::default();
    run_worker("collect", async || {
        let PassResult {
            stats,
            facts,
            is_complete,
        } = pass::run_pass(cluster, &mut memory).await;
        let found = memory.schedules();
        if *schedules.borrow() != found {
            schedules.send_replace(found);
        }
        metrics.record_pass(&stats);
        work.count_bytes(stats.bytes);
        work.left.set(stats.blocks_left);
        metrics.pass_seconds.observe(facts.took.as_secs_f64());
        if is_complete {
            metrics.last_pass.set(timestamp());
        }
        if stats.is_productive() {
            tracing::info!(
                files = stats.files,
                drafts = stats.drafts,
                versions = stats.versions,
                directories = stats.directories,
                releases = stats.releases,
                expired_snapshots = stats.expired_snapshots,
                blocks = stats.blocks,
                bytes = stats.bytes,
                blocks_left = stats.blocks_left,
                took_ms = facts.took.as_millis() as u64,
                "collected"
            );
        }
        (
            stats.failure,
            tokio::time::sleep(cadence.pause_after(&facts)),
        )
    })
    .await;
}
