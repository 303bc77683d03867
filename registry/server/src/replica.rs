//! State shared by the parts of this process.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_host::not_proposed;
use eggs_machine::{Command, Fault, StoreRead};
use eggs_proto::registry::SpaceLevel;
use eggs_proto::settings::ClusterSettings;
use eggs_proto::{CallError, Epoch, NodeId, Refusal, RequestId, decode, encode};
use eggs_raft::Group;
use eggs_registry_state::{ClusterView, RegistryCommand, RegistryOutcome, SlowRules, address_of};
use parking_lot::Mutex;

use crate::activity_reports::ActivityReports;
use crate::clock_reports::ClockReports;
use crate::config::UnknownProcess;
use crate::damage_reporters::DamageReporters;
use crate::disk_latencies::PendingLatencies;
use crate::heartbeats::PendingHeartbeats;
use crate::map_requests::RecentReplies;
use crate::rate_shares::RateShares;
use crate::staleness::StateAge;
use crate::view_cache::ViewCache;
use crate::work_reports::WorkReports;

/// This process's replica of the registry, with its state in memory.
pub(crate) struct Replica {
    pub node: NodeId,
    pub unknown_process: UnknownProcess,
    pub cluster_name: String,
    pub group: Group,
    pub beats: PendingHeartbeats,
    pub state_age: StateAge,
    pub stale_ms: u64,
    pub observe_every: Duration,
    pub paces: PendingLatencies,
    pub judge_every: Duration,
    pub slow: SlowRules,
    pub work: WorkReports,
    pub damage: DamageReporters,
    pub activity: ActivityReports,
    pub shares: RateShares,
    pub clocks: ClockReports,
    pub views: ViewCache,
    pub map_replies: RecentReplies,
    /// The settings as of an epoch. Clients and collectors need them every second.
    pub settings: Mutex<(Epoch, Arc<ClusterSettings>)>,
}

/// The address of a process, from the state that the replica has applied.
pub(crate) fn address(group: &Group, node: NodeId) -> Option<SocketAddr> {
    let known = group.read_local(|store| address_of(store, node));
    known.ok().flatten()?.parse().ok()
}

impl Replica {
    /// The address of a process, from the state that this replica has applied.
    pub(crate) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        address(&self.group, node)
    }

    /// Reads the state, and adds what this replica knows about clocks.
    pub(crate) fn view(&self, store: &dyn StoreRead) -> Result<ClusterView, Fault> {
        let mut view = ClusterView::read(store)?;
        view.skewed = self.clocks.skewed(Instant::now());
        Ok(view)
    }

    /// Proposes a command and returns its result.
    pub(crate) async fn propose(
        &self,
        command: &RegistryCommand,
        request: Option<RequestId>,
        deadline: Instant,
    ) -> RegistryOutcome {
        if self.group.space() != SpaceLevel::Ample && self.is_new(command)? {
            return Err(CallError::Refused(Refusal::MetadataFull));
        }
        let command = Command {
            header: self.group.header(request),
            body: encode(command),
        };
        let reply = self.group.propose(command, deadline).await;
        match reply.map_err(not_proposed) {
            Ok(reply) => decode(&reply).unwrap_or(Err(CallError::Malformed)),
            Err(error) => Err(error),
        }
    }
}

impl Replica {
    /// Returns true if a command would add a process. Only such commands make the state grow, so a
    /// full disk refuses them. A retry of a successful command passes, because its process is
    /// known.
    fn is_new(&self, command: &RegistryCommand) -> Result<bool, CallError> {
        let Some(node) = command.may_add_process() else {
            return Ok(false);
        };
        let known = self.group.read_local(|store| address_of(store, node));
        known
            .map(|known| known.is_none())
            .map_err(|fault| crate::queries::unreadable(&fault))
    }
}
