//! State shared by the parts of this process.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_cluster::ClusterClient;
use eggs_host::propose_error;
use eggs_machine::{Command, Fault, StoreRead};
use eggs_obs::Metrics;
use eggs_proto::registry::SpaceLevel;
use eggs_proto::settings::ClusterSettings;
use eggs_proto::sign_in::{TokenHash, TokenRecord};
use eggs_proto::{CallError, CallResult, Epoch, NodeId, Refusal, RequestId, decode, encode};
use eggs_raft::{Group, ReadPoint};
use eggs_registry_state::{
    ClusterView, HeardProcesses, RegistryCommand, RegistryOutcome, SlowRules, address_of,
    map_version, token_record,
};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::activity_reports::ActivityReports;
use crate::clock_reports::ClockReports;
use crate::config::UnknownProcess;
use crate::damage_reporters::DamageReporters;
use crate::disk_latencies::PendingLatencies;
use crate::map_replies::RecentReplies;
use crate::rate_allowances::RateAllowances;
use crate::staleness::StateAge;
use crate::trouble_reports::TroubleReports;
use crate::view_cache::ViewCache;
use crate::work_reports::WorkReports;

eggs_obs::metric_table! {
    /// What this replica has been asked.
    pub(crate) struct RequestCounters {
        requests: CounterBy = "eggs_registry_requests_total", "Requests by kind, without those of Raft";
    }
}

/// This process's replica of the registry, with its state in memory.
pub(crate) struct Replica {
    pub node: NodeId,
    pub unknown_process: UnknownProcess,
    pub cluster_name: String,
    pub group: Group,
    /// Reaches the other replicas, and has the credential of this process.
    pub cluster: ClusterClient,
    pub heard: Mutex<HeardProcesses>,
    /// Signals a heartbeat with a change that clients act upon.
    pub urgent_report: Notify,
    /// The last read of the map that the leader has confirmed, and when it began.
    pub last_map_read: Mutex<Option<(ReadPoint, Instant)>>,
    pub metrics: Metrics,
    pub counters: RequestCounters,
    pub state_age: StateAge,
    pub stale_ms: u64,
    pub observe_every: Duration,
    pub latencies: PendingLatencies,
    pub judge_every: Duration,
    pub slow: SlowRules,
    pub work: WorkReports,
    pub damage: DamageReporters,
    pub activity: ActivityReports,
    pub allowances: RateAllowances,
    pub clocks: ClockReports,
    pub troubles: TroubleReports,
    pub views: ViewCache,
    pub map_replies: RecentReplies,
    /// The settings as of an epoch. Clients and collectors need them every second.
    pub settings: Mutex<(Epoch, Arc<ClusterSettings>)>,
}

/// The address of a process, from the state that the replica has applied.
pub(crate) fn applied_address(group: &Group, node: NodeId) -> Option<SocketAddr> {
    let known = group.read_local(|store| address_of(store, node));
    known.ok().flatten()?.parse().ok()
}

impl Replica {
    /// The address of a process, from the state that this replica has applied.
    pub(crate) fn address_of(&self, node: NodeId) -> Option<SocketAddr> {
        applied_address(&self.group, node)
    }

    /// Reads the state, and adds what this replica knows about clocks and troubles.
    pub(crate) fn read_view(&self, store: &dyn StoreRead) -> Result<ClusterView, Fault> {
        let mut view = ClusterView::read(store)?;
        view.skewed = self.clocks.skewed_nodes(Instant::now());
        view.troubles = self.troubles.current(Instant::now());
        Ok(view)
    }

    /// Proposes a command and returns its result.
    pub(crate) async fn propose(
        &self,
        command: &RegistryCommand,
        request: Option<RequestId>,
        deadline: Instant,
    ) -> RegistryOutcome {
        self.propose_within(command, request, Duration::ZERO, deadline)
            .await
    }

    /// The command waits for up to `deferral`, so that it can share the entry of the heartbeats.
    pub(crate) async fn propose_within(
        &self,
        command: &RegistryCommand,
        request: Option<RequestId>,
        deferral: Duration,
        deadline: Instant,
    ) -> RegistryOutcome {
        if self.group.space() != SpaceLevel::Ample && self.is_new(command)? {
            return Err(CallError::Refused(Refusal::MetadataFull));
        }
        let command = Command {
            header: self.group.command_header(request),
            body: encode(command),
        };
        let reply = self.group.propose_within(command, deferral, deadline).await;
        decode(&reply.map_err(propose_error)?).unwrap_or(Err(CallError::Malformed))
    }

    /// Returns true if a command would add a process. Only such commands make the state grow, so a
    /// full disk refuses them. A retry of a successful command passes, because its process is
    /// known.
    fn is_new(&self, command: &RegistryCommand) -> Result<bool, CallError> {
        let Some(node) = command.may_add_process() else {
            return Ok(false);
        };
        Ok(self.read_local(|store| address_of(store, node))?.is_none())
    }

    /// Reads the state that this replica has applied. It needs no leader, and may be stale.
    pub(crate) fn read_local<T>(
        &self,
        read: impl FnOnce(&dyn StoreRead) -> Result<T, Fault>,
    ) -> CallResult<T> {
        self.group.read_local(read).map_err(unreadable_state)
    }

    /// Returns the settings, from the cache unless the epoch has changed.
    pub(crate) fn read_settings(
        &self,
        store: &dyn StoreRead,
    ) -> Result<Arc<ClusterSettings>, Fault> {
        let (epoch, _) = map_version(store)?;
        let mut cached = self.settings.lock().clone();
        if cached.0 != epoch {
            cached = (epoch, eggs_registry_state::read_settings(store)?.into());
            *self.settings.lock() = cached.clone();
        }
        Ok(cached.1)
    }

    /// Fails with `NotLeader` on a follower.
    pub(crate) fn require_leader(&self) -> CallResult<()> {
        if self.group.is_leader() {
            return Ok(());
        }
        let leader = self.group.leader().filter(|leader| *leader != self.node);
        Err(CallError::NotLeader { leader })
    }

    pub(crate) fn count_request(&self, kind: &'static str) {
        self.counters
            .requests
            .get_or_create(&[("kind", kind)])
            .inc();
    }

    /// What a dashboard token grants in the state that this replica has applied.
    pub(crate) fn applied_token(&self, token: TokenHash) -> Option<TokenRecord> {
        let grant = self.read_local(|store| token_record(store, token, eggs_rpc::clock::date()));
        grant.ok().flatten()
    }
}

/// Logs that this replica cannot read its state, and returns the error for the caller.
pub(crate) fn unreadable_state(fault: Fault) -> CallError {
    tracing::error!(%fault, "the registry's state cannot be read");
    CallError::Unavailable("the state of this replica cannot be read".into())
}
