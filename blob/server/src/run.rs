//! Starts the process and runs it until shutdown.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use eggs_cluster::{
    AnnounceEnd, ClusterClient, Condition, HeartbeatExtra, Member, ProcessLocation,
    announce_process, location_of, report_stalls,
};
use eggs_durable::replace_file;
use eggs_obs::http::{HttpServer, routes};
use eggs_obs::{Health, Metrics};
use eggs_proto::generation::GenerationRule;
use eggs_proto::hello::WireProtection;
use eggs_proto::trouble::Trouble;
use eggs_proto::{NodeId, PACK_LISTS, ProcessRole};
use eggs_rpc::{
    ActivityMeter, Client, ClientLimits, Credentials, GenerationGate, HostAddress, Server,
    ServerLimits, next_tick,
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::service::update_gauges;
use crate::{Args, BlockMetrics, BlockServer, DiskLimits, ServedDisks, memory};

/// Time between updates of the disks' reports.
const LOOK: Duration = Duration::from_secs(1);
/// The time to finish requests and to release the disks. The unit of systemd allows far less,
/// because systemd waits that time four times for a process whose thread hangs on a disk.
const STOP_TIME: Duration = Duration::from_secs(8);
/// Updates per removal of expired tombstones.
const LOOKS_PER_SWEEP: u32 = 30;

/// Runs `eggsblocks` until it is told to stop.
pub fn main() -> ExitCode {
    memory::tune_allocator();
    let args: Args = eggs_obs::parse_options("eggsblocks");
    let threads = args.threads.or_else(eggs_obs::server_threads);
    eggs_obs::run_program("eggsblocks", args.log, threads, |stop| run(args, stop))
}

async fn run(args: Args, stop: CancellationToken) -> anyhow::Result<()> {
    HostAddress::check_servers(
        args.advertise.unwrap_or(args.listen),
        &args.registry,
        &args.dir,
    )
    .context("--registry")?;
    let node = NodeId::new(ProcessRole::Blocks, args.id);
    let credentials = Credentials::of_process(&args.secret_file, node)?;
    std::fs::create_dir_all(&args.dir)
        .with_context(|| format!("create directory {}", args.dir.display()))?;
    // After a recovery, the collectors of the lost hosts can no longer connect.
    let gate = GenerationGate::in_directory(&args.dir, GenerationRule::Follows, replace_file);
    let credentials = credentials.with_gate(&gate.context("read the generation of the cluster")?);
    let disks = ServedDisks::open(&args)?;
    let metrics = Metrics::new("eggsblocks");
    let table = BlockMetrics::register(&metrics);
    let health = Health::default();
    let own = DiskLimits::default();
    let service = Arc::new(BlockServer::new(disks.clone(), table.clone(), own));
    let limits = ServerLimits {
        payload_bytes_in_flight: own.request_bytes_max,
        ..ServerLimits::with_connections(args.connections_max)
    };
    let meter = ActivityMeter::default();
    let server = Server::bind(args.listen, credentials.clone(), limits, service.clone())?
        .with_meter(meter.clone())
        .protecting_clients(match args.clear_content {
            true => WireProtection::Clear,
            false => WireProtection::Encrypted,
        });
    let mut http_address = None;
    if let Some(address) = args.http {
        let http = HttpServer::bind(address).await?;
        http_address = Some(http.local_addr());
        tokio::spawn(http.run(routes(metrics, health.clone()), stop.clone()));
    }
    let address = args.advertise.unwrap_or(server.local_addr());
    let member = Member {
        node,
        address: address.to_string(),
        groups: Vec::new(),
        disks: Vec::new(),
        devices: Vec::new(),
        http: http_address,
        location: ProcessLocation {
            directory: location_of(&args.dir).context("stat the directory of --dir")?,
            listen: Some(server.local_addr()),
            disks: Some(Arc::new(disks.clone())),
        },
    };
    let rpc = Client::new(
        credentials,
        &member.node.to_string(),
        ClientLimits::default(),
    );
    let registry = ClusterClient::new(rpc, args.registry);
    registry.keep_credentials();
    let cluster = registry.clone();
    service.admit_restricted(move |identity| {
        (cluster.admit_client(identity), cluster.limits_of(identity))
    });
    let (cluster, stopped) = (registry.clone(), stop.clone());
    tokio::spawn(async move { cluster.keep_fresh(stopped).await });
    let (reported, mut activity) = (disks.clone(), meter.into_reports());
    let condition = move |extra| {
        let mut condition = Condition {
            disks: reported.reports(),
            has_damage: reported.has_damage(),
            ..Condition::default()
        };
        if extra == HeartbeatExtra::Statistics {
            (condition.latencies, condition.activity) = (reported.latencies(), Some(activity()));
        }
        condition
    };
    let announcing = tokio::spawn(announce_process(
        registry.clone(),
        member,
        condition,
        stop.clone(),
    ));
    tokio::spawn(run_upkeep(disks.clone(), table, registry, stop.clone()));
    eggs_obs::notify_started();
    health.set_ready();
    tracing::info!(%address, "serving");
    let ended = exit_if_refused(announcing, stop.clone());
    let stopping = async {
        stop.cancelled().await;
        eggs_obs::notify_stopping(STOP_TIME);
    };
    let ((), (), ended) = tokio::join!(stopping, server.run(stop.clone()), ended);
    disks.release_disks();
    ended
}

/// Stops the process if the registry refuses its program, or finds it to be a copy.
async fn exit_if_refused(
    announcing: JoinHandle<AnnounceEnd>,
    stop: CancellationToken,
) -> anyhow::Result<()> {
    match announcing.await.context("announce this process")? {
        AnnounceEnd::Stopped => Ok(()),
        end @ (AnnounceEnd::WrongLevel { .. } | AnnounceEnd::Copy(_)) => {
            stop.cancel();
            Err(end.into())
        }
    }
}

/// Starts the count and the probes of each disk, updates reports and lists, removes expired
/// tombstones, and returns free memory after a burst of work.
async fn run_upkeep(
    disks: ServedDisks,
    metrics: BlockMetrics,
    registry: ClusterClient,
    stop: CancellationToken,
) {
    let (mut moved, mut kept, mut probed) = (0, false, 0);
    for looks in 0u32.. {
        for served in disks.all().skip(probed).cloned() {
            tokio::spawn(
                stop.clone()
                    .run_until_cancelled_owned(served.clone().finish_count()),
            );
            let trouble = Trouble::DiskStalls(served.disk.id());
            let path = served.disk.path().to_owned();
            let probing = report_stalls(registry.clone(), trouble, path, move || {
                served.probe_write()
            });
            tokio::spawn(stop.clone().run_until_cancelled_owned(probing));
            probed += 1;
        }
        disks.refresh_reports();
        if disks.lacks_new_disk() {
            registry.note_trouble(Trouble::NewDiskLeftOut, 5 * LOOK);
        }
        if registry.map().level.permits(&PACK_LISTS) {
            disks.update_pack_lists();
        }
        let moved_now = metrics.written.get() + metrics.read.get();
        let idle = moved_now == moved;
        if idle && kept {
            memory::trim_heap();
        }
        (moved, kept) = (moved_now, !idle);
        if looks.is_multiple_of(LOOKS_PER_SWEEP) {
            disks.sweep_tombstones();
        }
        update_gauges(&metrics, &disks);
        tokio::select! {
            () = stop.cancelled() => return,
            () = next_tick(LOOK) => {}
        }
    }
}
