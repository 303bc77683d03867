//! `make bench WHAT=scale`: what the registry, the shards and the collector spend on many hosts.
//!
//! Hosts and clients are stand-ins in this process. They send real heartbeats and follow the map by
//! its changes, but they store nothing and answer no request. A host shares its connections with
//! its ten clients.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use eggs_cluster::HeartbeatSender;
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::{
    DiskFigures, DiskRegistration, GetMap, GetUpgradeStatus, HeartbeatAck, ProcessReport,
    RegisterNode, RegistryReply, ReportProgram, TypedRequest,
};
use eggs_proto::upgrade::UpgradeStatus;
use eggs_proto::{
    CallResult, DiskId, DiskKey, Epoch, FailureDomainId, GroupId, MessageKind, NodeId, ProcessRole,
    StorageClass, decode, encode,
};
use eggs_rpc::{Client, ClientLimits, Credentials};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::cpu;
use crate::report::BenchReport;

const DISKS_PER_HOST: u64 = 20;
const CLIENTS_PER_HOST: u32 = 10;
const DISK_BYTES: u64 = 20_000_000_000_000;
/// The numbers of the stand-ins begin above those of the real block servers.
const FIRST_HOST: u32 = 1000;
/// As often as real hosts and busy clients ask.
const HEARTBEAT: Duration = Duration::from_secs(1);
const REFRESH: Duration = Duration::from_secs(2);
/// Each phase lasts this long. A dead host becomes stale after half of it.
const PHASE: Duration = Duration::from_secs(16);
const TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Debug, clap::Args)]
pub struct ScalePlan {
    /// Numbers of hosts, one cluster for each.
    #[arg(long, value_delimiter = ',', default_values_t = [10, 100, 1000])]
    hosts: Vec<u32>,
}

/// What all stand-ins share.
struct SharedFleet {
    /// The replicas of the registry. The first one leads.
    replicas: Vec<SocketAddr>,
    received_bytes: AtomicU64,
    failures: AtomicU64,
}

struct StandInHost {
    number: u32,
    rpc: Client,
    fleet: Arc<SharedFleet>,
    /// How full its first disk is.
    percent: AtomicU64,
    is_dead: AtomicBool,
}

impl StandInHost {
    fn node(&self) -> NodeId {
        NodeId::new(ProcessRole::Blocks, FIRST_HOST + self.number)
    }

    fn disks(&self) -> impl Iterator<Item = DiskId> {
        let first = 0xd15c_0000_0000_0000 + u64::from(self.number) * DISKS_PER_HOST;
        (first..first + DISKS_PER_HOST).map(DiskId)
    }

    async fn ask(&self, replica: usize, request: impl TypedRequest) -> Result<RegistryReply> {
        let body = encode(&request.into_call(None)).into();
        let fleet = &self.fleet;
        let (address, kind) = (
            fleet.replicas[replica % fleet.replicas.len()],
            MessageKind::Registry,
        );
        let call = (self.rpc).call(address, kind, TIMEOUT, body, Bytes::new());
        let body = call.await?.body;
        (fleet.received_bytes).fetch_add(body.len() as u64, Ordering::Relaxed);
        Ok(decode::<CallResult<RegistryReply>>(&body)??)
    }

    async fn register(&self, upgrade: &UpgradeStatus) -> Result<()> {
        let node = self.node();
        let program = upgrade
            .processes
            .first()
            .context("find a version")?
            .program
            .clone();
        self.ask(0, ReportProgram { node, program }).await?;
        let disk = |disk_id| DiskRegistration {
            disk_id,
            key: DiskKey::new([7; 32]),
            domain: FailureDomainId(FIRST_HOST + self.number),
            class: StorageClass::Hdd,
        };
        let request = RegisterNode {
            node,
            address: format!("127.1.{}.{}:1", self.number >> 8, self.number & 255),
            groups: Vec::new(),
            disks: self.disks().map(disk).collect(),
        };
        self.ask(0, request).await.map(drop)
    }

    /// Sends a heartbeat, and fetches the changes that its answer announces.
    async fn beat(&self, sender: &mut HeartbeatSender, known: &mut Epoch) -> Result<()> {
        let mut percent = self.percent.load(Ordering::Relaxed);
        let report = |disk_id| {
            let used_bytes = DISK_BYTES / 100 * std::mem::replace(&mut percent, 50);
            DiskFigures {
                disk_id,
                capacity_bytes: DISK_BYTES,
                available_bytes: DISK_BYTES - used_bytes,
                used_bytes,
                blocks: 5_000_000,
                io_errors: 0,
                fenced: false,
            }
        };
        let (node, leads, disks) = (self.node(), Vec::new(), self.disks().map(report).collect());
        let report = ProcessReport { node, leads, disks };
        let reply = self.ask(0, sender.next_heartbeat(&report)).await?;
        sender.record_accepted(report);
        match reply {
            // A real host fetches the whole map once, at its start.
            RegistryReply::Heard(Some(HeartbeatAck { epoch, .. })) if *known == Epoch(0) => {
                *known = epoch
            }
            RegistryReply::Heard(Some(HeartbeatAck { epoch, .. })) if epoch > *known => {
                self.refresh(self.number, known, false).await?;
            }
            _unchanged => {}
        }
        Ok(())
    }

    async fn refresh(&self, peer: u32, known: &mut Epoch, is_poll: bool) -> Result<()> {
        let replica = 1 + peer as usize % (self.fleet.replicas.len() - 1); // a follower

        let request = GetMap {
            known: Some(*known),
            known_fills: None,
            is_poll,
        };
        match self.ask(replica, request).await? {
            RegistryReply::Unchanged => {}
            RegistryReply::MapChanges(changes) => *known = changes.epoch,
            RegistryReply::Map(map) => *known = map.epoch,
            other => bail!("the registry has answered {other:?}"),
        }
        Ok(())
    }

    /// Runs one peer until the host dies. It begins at a random moment of its period.
    async fn repeat(&self, period: Duration, mut step: impl AsyncFnMut() -> Result<()>) {
        tokio::time::sleep(period.mul_f64(rand::random())).await;
        while !self.is_dead.load(Ordering::Relaxed) {
            if let Err(error) = step().await
                && self
                    .fleet
                    .failures
                    .fetch_add(1, Ordering::Relaxed)
                    .is_multiple_of(1000)
            {
                eprintln!("a request of host {} has failed: {error:#}", self.number);
            }
            tokio::time::sleep(period).await;
        }
    }
}

pub fn measure(plan: &ScalePlan, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let mut files = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    files.current = files.maximum;
    rustix::process::setrlimit(rustix::process::Resource::Nofile, files)?;
    for &hosts in &plan.hosts {
        let cluster = TestCluster::start(ClusterOptions::default())?;
        let local = tokio::task::LocalSet::new();
        local.block_on(runtime, measure_fleet(&cluster, hosts, report))?;
    }
    Ok(())
}

async fn measure_fleet(cluster: &TestCluster, count: u32, report: &mut BenchReport) -> Result<()> {
    let client = cluster.server_client().await?;
    let map = client.refresh_map().await?;
    let registry = &map.groups[usize::from(GroupId::REGISTRY.0)];
    let mut replicas = registry.replicas.clone();
    replicas.sort_by_key(|node| Some(*node) != registry.leader);
    let address = |node: &NodeId| map.node(*node)?.address.parse().ok();
    let fleet = Arc::new(SharedFleet {
        replicas: replicas.iter().filter_map(address).collect(),
        received_bytes: AtomicU64::new(0),
        failures: AtomicU64::new(0),
    });
    let credentials =
        Credentials::from_file(&cluster.dir().join("secret/cluster"), PeerRole::Server)?;
    let host = |number| {
        Arc::new(StandInHost {
            number,
            rpc: Client::new(credentials.clone(), "stand-in", ClientLimits::default()),
            fleet: fleet.clone(),
            percent: AtomicU64::new(10),
            is_dead: AtomicBool::new(false),
        })
    };
    let hosts: Vec<_> = (0..count).map(host).collect();
    let upgrade: UpgradeStatus = client.call_registry(GetUpgradeStatus).await?;
    eprintln!("registering {count} hosts");
    let registering = stream::iter(&hosts).map(|host| host.register(&upgrade));
    registering.buffer_unordered(64).try_collect::<()>().await?;
    let mut peers = JoinSet::new();
    for host in hosts.clone() {
        let (mut sender, mut known) = (HeartbeatSender::new(0), Epoch(0));
        peers.spawn_local(async move {
            host.repeat(HEARTBEAT, async || host.beat(&mut sender, &mut known).await)
                .await
        });
    }
    tokio::time::sleep(PHASE).await;
    let mut known = client.refresh_map().await?.epoch;
    for (host, number) in hosts
        .iter()
        .flat_map(|it| (0..CLIENTS_PER_HOST).map(|n| (it.clone(), n)))
    {
        peers.spawn_local(async move {
            let refresh = async || host.refresh(number, &mut known, true).await;
            host.repeat(REFRESH, refresh).await;
        });
    }
    tokio::time::sleep(PHASE / 2).await;

    let peer_count = f64::from(count * (1 + CLIENTS_PER_HOST));
    let mut phase = async |name: &str, each_second: &dyn Fn(u64)| -> Result<()> {
        let (before, began) = (cpu::seconds_by_role(cluster)?, Instant::now());
        let named = cpu::seconds_by_name(cluster)?;
        fleet.received_bytes.store(0, Ordering::Relaxed);
        fleet.failures.store(0, Ordering::Relaxed);
        for second in 0..PHASE.as_secs() {
            each_second(second);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let (used, seconds) = (
            cpu::difference(&before, &cpu::seconds_by_role(cluster)?),
            began.elapsed().as_secs_f64(),
        );
        report.under(&format!("{count} hosts, {name}"));
        for role in ["shuckle", "shard", "gc"] {
            let percent = 100.0 * used.get(role).unwrap_or(&0.0) / seconds;
            report.add(
                &format!("CPU of all {role} processes"),
                percent,
                "% of a core",
            );
        }
        let by_name = cpu::difference(&named, &cpu::seconds_by_name(cluster)?);
        let replicas = by_name.iter().filter(|it| it.0.starts_with("shuckle"));
        let busiest = replicas.map(|it| *it.1).fold(0.0, f64::max);
        let percent = 100.0 * busiest / seconds;
        report.add("CPU of the busiest shuckle process", percent, "% of a core");
        let leader = client.refresh_map().await?.groups[usize::from(GroupId::REGISTRY.0)].leader;
        let of_leader = leader.and_then(|it| by_name.get(&it.to_string()));
        let percent = 100.0 * of_leader.context("find the leader of the registry")? / seconds;
        report.add("CPU of the leading shuckle process", percent, "% of a core");
        let received = fleet.received_bytes.load(Ordering::Relaxed) as f64;
        report.add(
            "answers to each peer",
            received / seconds / peer_count,
            "bytes/s",
        );
        report.add(
            "failed requests",
            fleet.failures.load(Ordering::Relaxed) as f64,
            "",
        );
        Ok(())
    };
    phase("at rest", &|_| {}).await?;
    // Each second, one disk of every hundredth host fills by two percent.
    let fill = |second: u64| {
        for host in hosts.iter().skip(second as usize % 10).step_by(100) {
            host.percent.fetch_add(2, Ordering::Relaxed);
        }
    };
    phase("while disks fill", &fill).await?;
    phase("when a host dies", &|_| {
        hosts[0].is_dead.store(true, Ordering::Relaxed)
    })
    .await?;
    report.under(&format!("{count} hosts"));
    for role in ["shuckle", "shard", "gc"] {
        report.add(
            &format!("memory of one {role} process"),
            cpu::peak_mb(cluster, role)?,
            "MB",
        );
    }
    Ok(())
}
