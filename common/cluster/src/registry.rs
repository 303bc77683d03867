//! Requests to the registry. Any of its processes may answer, because followers forward requests.

use std::time::Duration;

use bytes::Bytes;
use eggs_proto::clock::ClockSkew;
use eggs_proto::meta::GroupMembers;
use eggs_proto::recovery::LastKnown;
use eggs_proto::registry::{
    DiskCondition, DiskPace, HealthReport, RegistryReply, RegistryRequest, SchemeInUse,
    ServiceRegistration, ServiceReport, SpaceReport, Succession,
};
use eggs_proto::upgrade::{Admission, ProgramVersion};
use eggs_proto::{
    BlockServiceId, CallResult, ClusterMap, GroupId, MapChanges, MessageKind, NAMED_ENTRIES_MAX,
    NodeId, PAGE_DISKS_MAX, Refusal, ServiceKey, ServiceState, decode, encode,
};
use futures::future::join_all;

use crate::ReplicaChoice;
use crate::map::FillInterest;
use crate::{ClusterClient, Deadline, GroupCall, GroupError};

/// Time-out of one attempt.
const ATTEMPT: Duration = Duration::from_millis(1500);

/// Whether the registry still knows a data directory that it bound earlier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// The directory acts as the process.
    Acts,
    /// Another directory acts as the process, or the name was retired.
    Replaced,
    /// This registry does not know the process. Another registry bound it, or this one lost its
    /// data.
    Unknown,
}

impl ClusterClient {
    /// Sends a request to the registry until it decides or the time-out passes. Returns the reply
    /// that belongs to it, or any as a [`RegistryReply`].
    pub async fn registry<T: TryFrom<RegistryReply>>(
        &self,
        request: &RegistryRequest,
        timeout: Duration,
    ) -> Result<T, GroupError> {
        self.ask_registry(ReplicaChoice::Leader, request, timeout)
            .await
    }

    async fn ask_registry<T: TryFrom<RegistryReply>>(
        &self,
        replica: ReplicaChoice,
        request: &RegistryRequest,
        timeout: Duration,
    ) -> Result<T, GroupError> {
        let registry = (GroupId::REGISTRY, MessageKind::Registry);
        let call = GroupCall {
            replica,
            ..GroupCall::to_leader(registry, (request.kind(), request), ATTEMPT)
        };
        let reply: RegistryReply = self.call_group(&call, Deadline::after(timeout)).await?;
        reply.try_into().map_err(|_| GroupError::Protocol {
            what: GroupId::REGISTRY.to_string(),
        })
    }

    /// Fetches the whole cluster map, past the cache.
    pub async fn fetch_map(&self, timeout: Duration) -> Result<ClusterMap, GroupError> {
        let (known, known_fills) = (None, None);
        let request = RegistryRequest::Map { known, known_fills };
        let first_page = self.ask_any_replica(&request, timeout).await?;
        self.complete_map(first_page, timeout).await
    }

    /// Fetches the pages of a map after its first one.
    pub(crate) async fn complete_map(
        &self,
        mut map: ClusterMap,
        timeout: Duration,
    ) -> Result<ClusterMap, GroupError> {
        let mut next = map.next_page(map.nodes.len(), map.services.len());
        while let Some(part) = next {
            let request = RegistryRequest::MapPart(part);
            let page: MapChanges = self.ask_any_replica(&request, timeout).await?;
            let (nodes, services) = (page.nodes.len(), page.services.len());
            map.add_part(page);
            next = map.next_page(nodes, services);
        }
        Ok(map)
    }

    /// Like [`ClusterClient::registry`]. Each client prefers another replica.
    pub(crate) async fn ask_any_replica<T: TryFrom<RegistryReply>>(
        &self,
        request: &RegistryRequest,
        timeout: Duration,
    ) -> Result<T, GroupError> {
        let replica = ReplicaChoice::AnyReplica(usize::from(self.state.client as u16));
        self.ask_registry(replica, request, timeout).await
    }

    /// Fetches the keys of block services; for servers only. Unknown ones are left out.
    pub async fn keys(
        &self,
        services: &[BlockServiceId],
        timeout: Duration,
    ) -> Result<Vec<(BlockServiceId, ServiceKey)>, GroupError> {
        let mut keys = Vec::new();
        for services in services.chunks(NAMED_ENTRIES_MAX).map(<[_]>::to_vec) {
            let request = RegistryRequest::Keys { services };
            keys.append(&mut self.registry(&request, timeout).await?);
        }
        Ok(keys)
    }

    /// Registers a process that has started or moved; for servers only.
    pub async fn register(
        &self,
        node: NodeId,
        address: String,
        groups: Vec<(GroupId, Vec<NodeId>)>,
        services: Vec<ServiceRegistration>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let request = RegistryRequest::RegisterNode {
            id: self.next_request_id(),
            node,
            address,
            groups,
            services,
        };
        self.registry(&request, timeout).await
    }

    /// Sends a heartbeat; for servers only.
    pub async fn heartbeat(
        &self,
        node: NodeId,
        leads: Vec<GroupId>,
        services: Vec<ServiceReport>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let request = RegistryRequest::Heartbeat {
            node,
            leads,
            services,
        };
        let asked = tokio::time::Instant::now();
        if let RegistryReply::Heard {
            epoch,
            fill_epoch,
            date,
        } = self.registry(&request, timeout).await?
        {
            let is_same_date = ClockSkew::of(date, eggs_rpc::clock::date()).is_none();
            self.state.date.note(asked, is_same_date);
            let (cache, map) = (&self.state.map, self.map());
            let has_fills =
                fill_epoch <= map.fill_epoch || self.fill_interest() == FillInterest::None;
            cache
                .confirmation
                .note(asked, epoch <= map.epoch && has_fills);
        }
        Ok(())
    }

    /// Fetches latencies, errors and reasons of all disks.
    pub async fn disks(&self, timeout: Duration) -> Result<Vec<DiskCondition>, GroupError> {
        let mut disks = Vec::<DiskCondition>::new();
        loop {
            let after = disks.last().map(|disk| disk.pace.service);
            let request = RegistryRequest::Disks { after };
            let mut page: Vec<DiskCondition> = self.registry(&request, timeout).await?;
            let is_last = page.len() < PAGE_DISKS_MAX;
            disks.append(&mut page);
            if is_last {
                return Ok(disks);
            }
        }
    }

    /// Reports disk latencies; for servers only.
    pub async fn pace(
        &self,
        node: NodeId,
        disks: Vec<DiskPace>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        self.registry(&RegistryRequest::Pace { node, disks }, timeout)
            .await
    }

    /// Sets the state of a disk for the operator.
    pub async fn set_service_state(
        &self,
        service: BlockServiceId,
        state: ServiceState,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let request = RegistryRequest::SetServiceState {
            id: self.next_request_id(),
            service,
            state,
        };
        self.registry(&request, timeout).await
    }

    /// Binds a process to a data directory; for servers only. Returns `false` if another directory
    /// has the name, or if it was retired.
    pub async fn claim(
        &self,
        node: NodeId,
        incarnation: u64,
        timeout: Duration,
    ) -> Result<bool, GroupError> {
        let request = RegistryRequest::Claim {
            id: self.next_request_id(),
            node,
            incarnation,
        };
        match self.registry(&request, timeout).await {
            Ok(()) => Ok(true),
            Err(GroupError::Refused(Refusal::Exists)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Binds a process again to the directory that the registry bound it to before; for servers
    /// only.
    pub async fn confirm(
        &self,
        node: NodeId,
        incarnation: u64,
        timeout: Duration,
    ) -> Result<Confirmation, GroupError> {
        let request = RegistryRequest::Confirm {
            id: self.next_request_id(),
            node,
            incarnation,
        };
        match self.registry(&request, timeout).await {
            Ok(()) => Ok(Confirmation::Acts),
            Err(GroupError::Refused(Refusal::Exists)) => Ok(Confirmation::Replaced),
            Err(GroupError::Refused(Refusal::NotFound)) => Ok(Confirmation::Unknown),
            Err(error) => Err(error),
        }
    }

    /// Requests the next identity of a process that lost its data directory; for servers only.
    /// Returns `None` if the directory is not lost, or if the operator has replaced the process.
    pub async fn succeed(
        &self,
        node: NodeId,
        (was, incarnation): (Option<u64>, u64),
        timeout: Duration,
    ) -> Result<Option<Succession>, GroupError> {
        let request = RegistryRequest::Succeed {
            id: self.next_request_id(),
            node,
            was,
            incarnation,
        };
        match self.registry(&request, timeout).await {
            Ok(succession) => Ok(Some(succession)),
            Err(GroupError::Refused(Refusal::Exists | Refusal::NotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes a process from the map for ever; for servers only. Returns `false` if it still votes
    /// in a group.
    pub async fn retire(&self, node: NodeId, timeout: Duration) -> Result<bool, GroupError> {
        let id = self.next_request_id();
        match self
            .registry(&RegistryRequest::Retire { id, node }, timeout)
            .await
        {
            Ok(()) | Err(GroupError::Refused(Refusal::NotFound)) => Ok(true),
            Err(GroupError::Refused(Refusal::NotEmpty)) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reports the voters of groups; for servers only. Returns newer memberships that the registry
    /// knows.
    pub async fn members(
        &self,
        node: NodeId,
        groups: Vec<GroupMembers>,
        timeout: Duration,
    ) -> Result<Vec<GroupMembers>, GroupError> {
        let request = RegistryRequest::Members {
            id: self.next_request_id(),
            node,
            groups,
        };
        self.registry(&request, timeout).await
    }

    /// Reports the free space for metadata of a process.
    pub async fn space(
        &self,
        node: NodeId,
        report: SpaceReport,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::Space { id, node, report };
        self.registry(&request, timeout).await
    }

    /// Reports the erasure schemes that the shards of a process used recently.
    pub async fn schemes(
        &self,
        node: NodeId,
        in_use: Vec<SchemeInUse>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::Schemes { id, node, in_use };
        self.registry(&request, timeout).await
    }

    /// Reports the schemes of the root directory's new extent policy. They replace all others.
    pub async fn root_schemes(
        &self,
        node: NodeId,
        in_use: Vec<SchemeInUse>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::RootSchemes { id, node, in_use };
        self.registry(&request, timeout).await
    }

    /// Reports news about the data.
    pub async fn note_data(
        &self,
        news: eggs_proto::damage::DataNews,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::NoteData { id, news };
        self.registry(&request, timeout).await
    }

    /// Reports where a process serves its metrics; `None` if it serves none.
    pub async fn metrics_address(
        &self,
        node: NodeId,
        address: Option<String>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::MetricsAddress { id, node, address };
        self.registry(&request, timeout).await
    }

    /// Reports the program of a process; for servers only. Returns whether it may run.
    pub async fn report_program(
        &self,
        node: NodeId,
        program: ProgramVersion,
        timeout: Duration,
    ) -> Result<Admission, GroupError> {
        let id = self.next_request_id();
        let request = RegistryRequest::Program { id, node, program };
        self.registry(&request, timeout).await
    }

    /// Asks each process of the registry once what it knows, and returns the newest answer. This
    /// needs no leader.
    pub async fn last_known(&self, timeout: Duration) -> Option<LastKnown> {
        let body = Bytes::from(encode(&RegistryRequest::LastKnown));
        let ask = |address| {
            let (kind, body) = (MessageKind::Registry, body.clone());
            self.rpc().call(address, kind, timeout, body, Bytes::new())
        };
        let answers = join_all(self.registry_addresses().into_iter().map(ask)).await;
        let known = answers.into_iter().filter_map(|answer| {
            let reply: CallResult<RegistryReply> = decode(&answer.ok()?.body).ok()?;
            LastKnown::try_from(reply.ok()?).ok()
        });
        known.max_by_key(|known| known.map.epoch)
    }

    /// Fetches the health of the cluster.
    pub async fn health(&self, timeout: Duration) -> Result<HealthReport, GroupError> {
        self.registry(&RegistryRequest::Health, timeout).await
    }
}
