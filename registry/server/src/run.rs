//! Starts and stops a replica and its servers.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use eggs_client::ClientConfig;
use eggs_cluster::ClusterClient;
use eggs_dashboard::DashboardApi;
use eggs_host::{DataDirectory, HostError, NodePlan, RecoveryAgent, ReplicaHost};
use eggs_obs::http::HttpServer;
use eggs_obs::{Health, Metrics};
use eggs_proto::{GroupId, NodeId};
use eggs_raft::lost_store::STORE;
use eggs_raft::{AddressLookup, GroupSpec, Node, NodeConfig, RpcTransport};
use eggs_registry_state::{RegistryMachine, TABLES};
use eggs_rpc::{ActivityMeter, Client, ClientLimits, Server, ServerLimits};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::authority::AuthorityService;
use crate::disk_latencies::PendingLatencies;
use crate::handler::{RegistryHandler, standing_of};
use crate::http::{HttpContext, prepare_certificate, serve_http};
use crate::leader_forwarding::LeaderForwarder;
use crate::replica::{Replica, RequestCounters, applied_address};
use crate::samples::SampleHistory;
use crate::staleness::StateAge;
use crate::{Beginning, Config, RunError, chronicle, incarnation, observer};

/// Longest time to hand over leadership and flush.
const SHUTDOWN: Duration = Duration::from_secs(8);
/// Requests to this server are small. The map of the largest cluster takes a few megabytes.
const BYTES_IN_FLIGHT: usize = 64 << 20;

/// A replica with bound ports and a checked directory, ready to run.
pub struct Registry {
    config: Config,
    host: ReplicaHost,
    server: Server<RegistryHandler>,
    handler: Arc<RegistryHandler>,
    meter: ActivityMeter,
    http: HttpServer,
}

/// Runs a replica until `shutdown` or a fault. A shutdown hands leadership over. The future is
/// boxed, so the compiler builds consensus once, in this library.
pub fn run(config: Config, shutdown: CancellationToken) -> Running {
    Box::pin(async move { start(config).await?.run(shutdown).await })
}

pub type Running = Pin<Box<dyn Future<Output = Result<(), RunError>>>>;

/// Binds the ports and checks the directory. The caller runs the result with [`Registry::run`].
pub async fn start(mut config: Config) -> Result<Registry, RunError> {
    check_peers(&config)?;
    let directory = DataDirectory {
        path: config.dir.clone(),
        process: config.place(),
        cluster: Some(config.cluster_name.clone()),
    };
    let incarnation = directory.claim_label().map_err(HostError::from)?;
    let recovery = RecoveryAgent::open(&directory, &incarnation)?;
    config.credentials = config.credentials.with_gate(recovery.gate());
    let handler = Arc::new(RegistryHandler::new(
        standing_of(&incarnation),
        config.credentials.clone(),
        recovery.clone(),
    ));
    let limits = ServerLimits {
        payload_bytes_in_flight: BYTES_IN_FLIGHT,
        ..ServerLimits::with_connections(config.connections_max)
    };
    let server = Server::bind(
        config.listen,
        config.credentials.clone(),
        limits,
        handler.clone(),
    );
    let meter = ActivityMeter::default();
    let server = server
        .map_err(|cause| listen_error("--listen", config.listen, cause))?
        .with_meter(meter.clone());
    let tls = prepare_certificate(&config).map_err(RunError::Certificate)?;
    let http = HttpServer::bind(config.http).await;
    let mut http = http.map_err(|cause| listen_error("--http", config.http, cause))?;
    http.tls = tls;
    let rpc = Client::new(
        config.credentials.clone(),
        "eggsshuckle",
        ClientLimits::default(),
    );
    let host = ReplicaHost {
        directory,
        incarnation,
        recovery,
        cluster: ClusterClient::new(rpc, config.peers.values().cloned().collect()),
        rebuild_empty_after: config.rebuild_empty_after,
        is_alone: config.peer_addresses().is_empty(),
        listen: config.listen,
        advertised: config.advertised().unwrap_or(config.listen),
    };
    host.cluster.keep_credentials();
    Ok(Registry {
        config,
        host,
        server,
        handler,
        meter,
        http,
    })
}

impl Registry {
    pub fn http_address(&self) -> SocketAddr {
        self.http.local_addr()
    }

    /// Recovers the replica and serves until `shutdown` or a fault.
    pub async fn run(self, shutdown: CancellationToken) -> Result<(), RunError> {
        let Self {
            config,
            mut host,
            server,
            handler,
            meter,
            http,
        } = self;
        let serving = CancellationToken::new();
        // Other processes ask about this one before its replica has started.
        let server = tokio::spawn(server.run(serving.clone()));
        eggs_obs::notify_started();
        let started = tokio::select! {
            started = start_replica(&config, &mut host, &handler) => started.map(Some),
            () = shutdown.cancelled() => Ok(None),
        };
        let outcome = match started {
            Ok(Some((node, replica))) => {
                serve_replica(&config, &host, node, replica, http, meter, shutdown).await
            }
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        serving.cancel();
        if let Err(error) = server.await {
            tracing::error!(%error, "the server has panicked");
        }
        outcome
    }
}

/// Starts the replica once the incarnation of the process is verified.
async fn start_replica(
    config: &Config,
    host: &mut ReplicaHost,
    handler: &RegistryHandler,
) -> Result<(Arc<Node>, Arc<Replica>), RunError> {
    incarnation::confirm_name(config, host).await?;
    handler.set_standing(standing_of(&host.incarnation));
    let own: Arc<OnceLock<Weak<Node>>> = Arc::default();
    let rpc = host.cluster.rpc().clone();
    let node = host
        .start_replicas(|node| node_plan(config, &rpc, &own, node))
        .await?;
    let _ = own.set(Arc::downgrade(&node)); // once
    let group = node.group(GroupId::REGISTRY).ok_or_else(|| {
        RunError::Fault(
            "the replica of the registry is not there after its start"
                .to_owned()
                .into(),
        )
    })?;
    let metrics = Metrics::new("eggsshuckle");
    let replica = Arc::new(Replica {
        node: node.id(),
        unknown_process: config.unknown_process(),
        cluster_name: config.cluster_name.clone(),
        group,
        cluster: host.cluster.clone(),
        heard: Default::default(),
        urgent_report: Default::default(),
        last_map_read: Default::default(),
        counters: RequestCounters::register(&metrics),
        metrics,
        clocks: crate::clock_reports::ClockReports::default(),
        state_age: StateAge::new(),
        stale_ms: config.stale_ms,
        observe_every: config.observe_every,
        latencies: PendingLatencies::default(),
        work: Default::default(),
        damage: Default::default(),
        map_replies: Default::default(),
        activity: Default::default(),
        allowances: Default::default(),
        troubles: Default::default(),
        views: Default::default(),
        settings: Default::default(),
        judge_every: config.judge_every,
        slow: config.slow,
    });
    // Forwarded requests have connections of their own, so they never delay Raft's appends.
    let connect =
        |program: &str| Client::new(config.credentials.clone(), program, ClientLimits::default());
    let forward = LeaderForwarder::new(connect, config.members());
    let authority = AuthorityService {
        replica: replica.clone(),
    };
    handler.start_serving(node.clone(), authority, forward);
    Ok((node, replica))
}

async fn serve_replica(
    config: &Config,
    host: &ReplicaHost,
    node: Arc<Node>,
    replica: Arc<Replica>,
    http: HttpServer,
    meter: ActivityMeter,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    let health = Health::default();
    let metrics = replica.metrics.clone();
    let (working, tasks) = (CancellationToken::new(), TaskTracker::new());
    let samples = SampleHistory::open(&config.dir);
    let web = HttpContext::new(replica.clone(), metrics, health.clone(), samples.clone());
    tasks.spawn(samples.run(replica.clone(), working.clone()));
    let own = config.advertised().unwrap_or(config.listen);
    let metrics_address = Some(http.local_addr());
    host.spawn_reports(
        &node,
        own.to_string(),
        metrics_address,
        meter,
        &tasks,
        &working,
    );
    let authority = AuthorityService {
        replica: replica.clone(),
    };
    tasks.spawn(run_until_stopped(working.clone(), async move {
        authority.follow_revocations().await;
    }));
    let chronicled = replica.clone();
    tasks.spawn(run_until_stopped(working.clone(), async move {
        chronicle::record_events(&chronicled).await;
    }));
    let probing = replica.clone();
    tasks.spawn(run_until_stopped(working.clone(), async move {
        crate::path_probes::probe_paths(&probing).await;
    }));
    let observed = replica.clone();
    tasks.spawn(run_until_stopped(working.clone(), async move {
        observer::observe_cluster(&observed, &health).await;
    }));
    let (listen, http_address) = (config.listen, config.http);
    tracing::info!(node = %replica.node, %listen, http = %http_address, "serving");
    let outcome = tokio::select! {
        fault = node.wait_fatal() => Err(RunError::Fault(fault)),
        () = serve_http(http, web, build_dashboard(config, &replica), shutdown.clone()) => Ok(()),
        error = incarnation::confirm_again(host) => Err(error.into()),
    };
    if let Err(RunError::Fault(reason)) = &outcome {
        host.give_up_rotten_store(reason);
    }
    // Peers still get answers while the replica hands over leadership. New work has stopped.
    working.cancel();
    tasks.close();
    tasks.wait().await;
    if tokio::time::timeout(SHUTDOWN, node.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("the replica did not stop in time");
    }
    outcome
}

async fn run_until_stopped(stop: CancellationToken, task: impl Future<Output = ()>) {
    stop.run_until_cancelled(task).await;
}

/// The part of the dashboard behind the sign-in. It is a client of this cluster.
fn build_dashboard(config: &Config, replica: &Arc<Replica>) -> Arc<DashboardApi> {
    let registry = config.peers.values().cloned().collect();
    let client = ClientConfig::new(registry, config.credentials.clone(), "dashboard");
    // A running job keeps the dashboard, but must not keep the store open.
    let replica = Arc::downgrade(replica);
    let lookup = move |token| replica.upgrade()?.applied_token(token);
    DashboardApi::new(Box::new(lookup), client)
}

fn check_peers(config: &Config) -> Result<(), RunError> {
    if config.peers.contains_key(&config.id) {
        return Ok(());
    }
    let peers: Vec<String> = config.peers.keys().map(u32::to_string).collect();
    Err(RunError::NotAPeer {
        id: config.id,
        peers: peers.join(", "),
    })
}

fn listen_error(option: &'static str, address: SocketAddr, cause: std::io::Error) -> RunError {
    RunError::Listen {
        option,
        address,
        cause,
    }
}

/// How the replica starts under the name `node`. `own` is the node once it has started.
fn node_plan(
    config: &Config,
    rpc: &Client,
    own: &Arc<OnceLock<Weak<Node>>>,
    node: NodeId,
) -> NodePlan {
    let peers = config.members();
    let members = match config.beginning {
        Beginning::Founder | Beginning::Anew => peers.keys().copied().collect(),
        Beginning::Joiner => BTreeSet::new(),
    };
    let mut raft = NodeConfig::new(node, config.dir.join(STORE), TABLES.to_vec());
    raft.timing = config.timing;
    raft.limits.block_cache_bytes = 4 << 20;
    raft.limits.log_buffer_bytes = 4 << 20;
    raft.limits.state_buffer_bytes = 4 << 20;
    raft.limits.reserve_bytes = 8 << 20;
    let group = GroupSpec {
        group: GroupId::REGISTRY,
        machine: Arc::new(RegistryMachine),
        members,
    };
    // The map of this replica contains members that joined later. The replica owns the transport,
    // so the transport holds only a weak reference.
    let (map, given) = (own.clone(), config.clone());
    let lookup: AddressLookup = Box::new(move |peer| {
        let on_map = || {
            let group = map.get()?.upgrade()?.group(GroupId::REGISTRY)?;
            applied_address(&group, peer)
        };
        on_map().or_else(|| given.address_of(peer))
    });
    NodePlan {
        config: raft,
        groups: vec![group],
        transport: RpcTransport::with_lookup(rpc.clone(), peers, lookup),
    }
}
