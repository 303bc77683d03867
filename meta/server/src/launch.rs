//! Starts a server, supervises it, and stops it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use eggs_cluster::ClusterClient;
use eggs_host::{DataDirectory, NodePlan, RecoveryAgent, ReplicaHost};
use eggs_machine::TableSpec;
use eggs_obs::{Health, Metrics, http};
use eggs_proto::{NodeId, ProcessRole};
use eggs_raft::lost_store::STORE;
use eggs_raft::{AddressLookup, GroupSpec, Node, NodeConfig, RpcTransport};
use eggs_rpc::{ActivityMeter, Client, ClientLimits, HostAddress, Server, ServerLimits};
use futures::FutureExt as _;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::fault::FaultBox;
use crate::gauges::GroupGauges;
use crate::metrics::NodeMetrics;
use crate::router::{MessageService, RequestRouter};
use crate::{InitialMembership, ServerConfig, incarnation};

/// The timeout for transferring leadership and flushing on shutdown.
const SHUTDOWN: Duration = Duration::from_secs(4);
/// The timeout for remaining requests after that, in milliseconds.
const STOP_MS: u64 = 500;

/// What both servers set up before the Raft node starts.
pub(crate) struct ProcessParts {
    pub config: ServerConfig,
    pub host: ReplicaHost,
    /// The first members of new groups.
    pub members: BTreeSet<NodeId>,
    pub metrics: Metrics,
    pub meter: ActivityMeter,
    pub health: Health,
    pub fault: FaultBox,
    pub stop: CancellationToken,
}

/// What differs between the two servers.
pub(crate) struct ProgramSpec<S> {
    pub router: Arc<RequestRouter<S>>,
    pub groups: Vec<GroupSpec>,
    pub tables: Vec<TableSpec>,
}

/// A running server. It continues if this is dropped.
#[derive(Debug)]
pub struct RunningServer {
    address: SocketAddr,
    stop: CancellationToken,
    task: JoinHandle<anyhow::Result<()>>,
}

impl RunningServer {
    pub const fn local_addr(&self) -> SocketAddr {
        self.address
    }

    /// Returns a token that stops the server when cancelled.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Waits until the server ends. Returns an error unless it was stopped.
    pub async fn finished(self) -> anyhow::Result<()> {
        self.task.await.context("run the process")?
    }
}

impl ProcessParts {
    pub fn new(
        mut config: ServerConfig,
        role: ProcessRole,
        program: &'static str,
    ) -> anyhow::Result<Self> {
        let directory = DataDirectory {
            path: config.dir.clone(),
            process: NodeId::new(role, config.id),
            cluster: None,
        };
        let incarnation = directory.claim_label()?;
        let recovery = RecoveryAgent::open(&directory, &incarnation)?;
        config.credentials = config.credentials.with_gate(recovery.gate());
        let members = match config.beginning {
            InitialMembership::Founder => config
                .peers
                .keys()
                .map(|id| NodeId::new(role, *id))
                .collect(),
            InitialMembership::Joiner => BTreeSet::new(),
        };
        let rpc = Client::new(config.credentials.clone(), program, ClientLimits::default());
        let registry = config.registry.clone();
        let cluster = if role == ProcessRole::Shard {
            ClusterClient::with_keys(rpc, registry) // shards sign capabilities for disks
        } else {
            ClusterClient::new(rpc, registry)
        };
        cluster.keep_credentials();
        Ok(Self {
            host: ReplicaHost {
                directory,
                incarnation,
                cluster,
                recovery,
                rebuild_empty_after: config.rebuild_empty_after,
                is_alone: false,
                listen: config.listen,
                advertised: config.advertised().unwrap_or(config.listen),
            },
            members,
            metrics: Metrics::new(program),
            meter: ActivityMeter::default(),
            health: Health::default(),
            fault: FaultBox::default(),
            stop: CancellationToken::new(),
            config,
        })
    }

    pub async fn launch_server<S: MessageService>(
        mut self,
        program: ProgramSpec<S>,
    ) -> anyhow::Result<RunningServer> {
        let limits = ServerLimits {
            stop_ms: STOP_MS,
            ..ServerLimits::with_connections(self.config.connections_max)
        };
        let credentials = self.config.credentials.clone();
        let router = program.router.clone();
        let server = Server::bind(self.config.listen, credentials, limits, router)
            .context("choose another address with --listen, or stop the process that uses it")?
            .with_meter(self.meter.clone());
        let http =
            match self.config.http {
                Some(address) => Some(http::HttpServer::bind(address).await.context(
                    "choose another address with --http, or stop the process that uses it",
                )?),
                None => None,
            };
        eggs_obs::notify_started();
        // The future has a deeply nested type. Without boxing, a program that starts several
        // servers exceeds the compiler's recursion limit.
        let node = self.start_node(&program).boxed_local().await?;
        if program.router.node.set(node.clone()).is_err() {
            return Err(anyhow!("a process has one node"));
        }
        let (address, http_address) = (server.local_addr(), http.as_ref().map(|h| h.local_addr()));
        let stop = self.stop.clone();
        let background = BackgroundTasks {
            serving: CancellationToken::new(),
            tasks: TaskTracker::new(),
        };
        background.spawn(|stop| server.run(stop));
        let cluster = self.host.cluster.clone();
        background.spawn(|stop| async move { cluster.keep_fresh(stop).await });
        if let Some(http) = http {
            let routes = http::routes(self.metrics.clone(), self.health.clone());
            background.spawn(|stop| http.run(routes, stop));
        }
        self.metrics
            .register_collector(Box::new(eggs_host::LogMetrics));
        let look = GroupGauges {
            metrics: NodeMetrics::register(&self.metrics),
            health: self.health.clone(),
            node: node.clone(),
        };
        let stopping = self.stop.clone();
        background.spawn(|_| async move {
            let _ = stopping.run_until_cancelled(look.run()).await;
        });
        // Peers may reach the server by another address than it listens on.
        let reached = self.config.advertised().unwrap_or(address);
        let (tasks, serving) = (&background.tasks, &background.serving);
        let host = &self.host;
        host.spawn_reports(
            &node,
            reached.to_string(),
            http_address,
            self.meter.clone(),
            tasks,
            serving,
        );
        let (cluster, incarnation) = (host.cluster.clone(), host.incarnation.clone());
        let confirming = incarnation::confirm_again(cluster, incarnation, self.fault.clone());
        background.spawn(|stop| async move {
            let _ = stop.run_until_cancelled(confirming).await;
        });
        tracing::info!(node = %node.id(), %address, "serving");
        let task = tokio::spawn(self.supervise_node(node, background));
        Ok(RunningServer {
            address,
            stop,
            task,
        })
    }

    /// Starts the Raft node under the confirmed name, or under a new one if its store is lost.
    async fn start_node<S>(&mut self, program: &ProgramSpec<S>) -> anyhow::Result<Arc<Node>> {
        incarnation::confirm_name(&mut self.host).await?;
        let (config, cluster) = (&self.config, self.host.cluster.clone());
        let plan = |node| node_plan(config, &cluster, program, node);
        Ok(self.host.start_replicas(plan).await?)
    }

    async fn supervise_node(
        self,
        node: Arc<Node>,
        background: BackgroundTasks,
    ) -> anyhow::Result<()> {
        let ended = tokio::select! {
            biased;
            () = self.stop.cancelled() => Ok(()),
            reason = node.wait_fatal() => Err(reason),
            reason = self.fault.0.wait() => Err(reason),
        };
        match &ended {
            Ok(()) => {
                self.health.set_not_ready("stopping");
                // The server still answers, so that peers can take over leadership.
                if tokio::time::timeout(SHUTDOWN, node.shutdown())
                    .await
                    .is_err()
                {
                    tracing::warn!("shutdown did not finish in time");
                }
            }
            Err(error) => {
                self.health.set_dead();
                self.host.give_up_rotten_store(error);
                tracing::error!(%error, node = %node.id(), "stopping after a fault");
            }
        }
        self.stop.cancel();
        background.serving.cancel();
        background.tasks.close();
        background.tasks.wait().await;
        Ok(ended?)
    }
}

fn node_plan<S>(
    config: &ServerConfig,
    cluster: &ClusterClient,
    program: &ProgramSpec<S>,
    node: NodeId,
) -> NodePlan {
    let mut raft = NodeConfig::new(node, config.dir.join(STORE), program.tables.clone());
    raft.limits.block_cache_bytes = config.block_cache_bytes;
    raft.limits.check_ms = config.check_ms;
    raft.timing = config.timing;
    let named =
        |(id, address): (&u32, &HostAddress)| (NodeId::new(node.role(), *id), address.clone());
    let peers: BTreeMap<_, _> = config.peers.iter().map(named).collect();
    let known = cluster.clone();
    let lookup: AddressLookup = Box::new(move |node| known.address_of(node));
    NodePlan {
        config: raft,
        groups: program.groups.clone(),
        transport: RpcTransport::with_lookup(cluster.rpc().clone(), peers, lookup),
    }
}

/// Tasks that run until the Raft node has stopped.
struct BackgroundTasks {
    serving: CancellationToken,
    tasks: TaskTracker,
}

impl BackgroundTasks {
    fn spawn<F>(&self, task: impl FnOnce(CancellationToken) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.tasks.spawn(task(self.serving.clone()));
    }
}
