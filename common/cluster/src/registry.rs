//! Requests to the registry. Any of its processes may answer, because followers forward requests.

use std::net::SocketAddr;
use std::time::Duration;

use crate::error::extract_reply;
use bytes::Bytes;
use eggs_proto::clock::ClockSkew;
use eggs_proto::recovery::LastKnown;
use eggs_proto::registry::{
    DiskCondition, GetKeys, GetLastKnown, GetMap, Heartbeat, ListDisks, RegistryCall,
    RegistryReply, TypedRequest,
};
use eggs_proto::{
    CallResult, Checksum, ClusterMap, DiskId, DiskKey, GroupId, MessageKind, NAMED_ENTRIES_MAX,
    PAGE_DISKS_MAX, ProcessRole, Time, decode, encode,
};
use futures::future::join_all;
use tokio::time::Instant;

use crate::confirmation::SteadyPeriod;
use crate::map::FillInterest;
use crate::{ClusterClient, Deadline, GroupCall, GroupError, ReplicaChoice};

/// Time-out of one attempt.
const ATTEMPT: Duration = Duration::from_millis(1500);

impl ClusterClient {
    /// Sends a request to the registry until it replies or the time-out passes. All attempts carry
    /// the same request id, so the registry applies a change at most once.
    pub async fn call_registry<R: TypedRequest>(
        &self,
        request: R,
        timeout: Duration,
    ) -> Result<R::Reply, GroupError> {
        let call = request.into_call(Some(self.next_request_id()));
        self.ask_registry(ReplicaChoice::Leader, call, timeout)
            .await
    }

    async fn ask_registry<T: TryFrom<RegistryReply>>(
        &self,
        replica: ReplicaChoice,
        call: RegistryCall,
        timeout: Duration,
    ) -> Result<T, GroupError> {
        let call = GroupCall {
            group: GroupId::REGISTRY,
            kind: MessageKind::Registry,
            name: call.request.kind(),
            body: encode(&call).into(),
            attempt: ATTEMPT,
            replica,
        };
        let reply: RegistryReply = self.call_group(&call, Deadline::after(timeout)).await?;
        extract_reply(GroupId::REGISTRY, reply)
    }

    /// Sends a query once to one replica. Returns `None` if that fails.
    pub(crate) async fn ask_replica<R: TypedRequest>(
        &self,
        address: SocketAddr,
        request: R,
        timeout: Duration,
    ) -> Option<R::Reply> {
        let body = encode(&request.into_call(None)).into();
        let call = (self.rpc()).call(address, MessageKind::Registry, timeout, body, Bytes::new());
        let reply: CallResult<RegistryReply> = decode(&call.await.ok()?.body).ok()?;
        reply.ok()?.try_into().ok()
    }

    /// Fetches the whole cluster map, past the cache.
    pub async fn fetch_map(&self, timeout: Duration) -> Result<ClusterMap, GroupError> {
        let (known, known_fills) = (None, None);
        let request = GetMap {
            known,
            known_fills,
            is_poll: false,
        };
        let first_page = self.ask_any_replica(request, timeout).await?;
        let first_page = extract_reply(GroupId::REGISTRY, first_page)?;
        self.complete_map(first_page, timeout).await
    }

    /// Fetches the pages of a map after its first one.
    pub(crate) async fn complete_map(
        &self,
        mut map: ClusterMap,
        timeout: Duration,
    ) -> Result<ClusterMap, GroupError> {
        let mut next = map.next_page(map.nodes.len(), map.disks.len());
        while let Some(part) = next {
            let page = self.ask_any_replica(part, timeout).await?;
            let (nodes, disks) = (page.nodes.len(), page.disks.len());
            map.add_part(page);
            next = map.next_page(nodes, disks);
        }
        Ok(map)
    }

    /// Sends a query that every replica can answer. Clients spread over the followers, because
    /// the leader has the heartbeats to answer.
    pub(crate) async fn ask_any_replica<R: TypedRequest>(
        &self,
        request: R,
        timeout: Duration,
    ) -> Result<R::Reply, GroupError> {
        let (targets, leader) = (
            self.targets_of(GroupId::REGISTRY),
            self.leader_of(GroupId::REGISTRY),
        );
        let leader = targets
            .iter()
            .position(|it| leader.is_some() && it.node == leader);
        let own = usize::from(self.state.client as u16);
        let follower = leader.and_then(|at| Some(at + 1 + own.checked_rem(targets.len() - 1)?));
        let replica = ReplicaChoice::AnyReplica(follower.unwrap_or(own));
        self.ask_registry(replica, request.into_call(None), timeout)
            .await
    }

    /// Fetches the keys of disks; for servers only. Unknown ones are left out.
    pub async fn fetch_keys(
        &self,
        disks: &[DiskId],
        timeout: Duration,
    ) -> Result<Vec<(DiskId, DiskKey)>, GroupError> {
        let mut keys = Vec::new();
        for disks in disks.chunks(NAMED_ENTRIES_MAX).map(<[_]>::to_vec) {
            let request = GetKeys { disks };
            keys.append(&mut self.call_registry(request, timeout).await?);
        }
        Ok(keys)
    }

    /// Sends a heartbeat. Its reply confirms the cached map and the date, or invalidates them.
    pub async fn send_heartbeat(
        &self,
        request: impl Into<Heartbeat>,
        timeout: Duration,
    ) -> Result<(), GroupError> {
        let (mut request, asked): (Heartbeat, _) = (request.into(), Instant::now());
        if request.report.node.role() == ProcessRole::Registry {
            request.clock_and_trust = Some((eggs_rpc::clock::wall(), self.trust_checksum()));
        }
        if request.since.is_none() {
            *self.state.steady.lock() = None;
        }
        if let Some(ack) = self.call_registry(request, timeout).await? {
            let mut steady = self.state.steady.lock();
            *steady = (ack.trust == self.trust_checksum())
                .then(|| SteadyPeriod::after_answer(*steady, ack.epoch, Instant::now()));
            self.rpc().credentials().learn_date(ack.date);
            let is_same_date = ClockSkew::between(ack.date, eggs_rpc::clock::date()).is_none();
            self.state.date.record_answer(asked, is_same_date);
            let (cache, map) = (&self.state.map, self.map());
            let has_fills =
                ack.fill_epoch <= map.fill_epoch || self.fill_interest() == FillInterest::None;
            cache
                .confirmation
                .record_answer(asked, ack.epoch <= map.epoch && has_fills);
        }
        Ok(())
    }

    /// Returns true if a report that was sent at `sent` has to be repeated, although it has not
    /// changed. That is after `pause`, unless the answers to heartbeats show no news.
    pub fn is_repeat_due(&self, sent: Instant, pause: Duration) -> bool {
        let (steady, now) = (*self.state.steady.lock(), Instant::now());
        now - sent >= pause && !steady.is_some_and(|it| it.covers_report(sent, now))
    }

    /// Waits as long as the answers to heartbeats show that a query from `sent` is current.
    pub async fn wait_for_repeat(&self, sent: Instant) {
        while !self.is_repeat_due(sent, Duration::ZERO) {
            eggs_rpc::next_tick(Duration::from_secs(1)).await;
        }
    }

    /// The checksum of the authority and the revocations that this process knows.
    pub fn trust_checksum(&self) -> Checksum {
        self.rpc().credentials().current().trust_checksum()
    }

    /// The registry's leader answers its own heartbeats, so they confirm nothing. This makes it
    /// ask the other replicas as soon as one of them has another clock or another authority.
    pub fn compare_with_replica(&self, wall: Time, trust: Checksum) {
        if ClockSkew::between(wall, eggs_rpc::clock::date()).is_some() {
            self.state.date.record_answer(Instant::now(), false);
        }
        if trust != self.trust_checksum() {
            *self.state.steady.lock() = None;
        }
    }

    /// Fetches latencies, errors and reasons of all disks.
    pub async fn fetch_disks(&self, timeout: Duration) -> Result<Vec<DiskCondition>, GroupError> {
        let mut disks = Vec::<DiskCondition>::new();
        loop {
            let after = disks.last().map(|disk| disk.latencies.disk_id);
            let request = ListDisks { after };
            let mut page: Vec<DiskCondition> = self.call_registry(request, timeout).await?;
            let is_last = page.len() < PAGE_DISKS_MAX;
            disks.append(&mut page);
            if is_last {
                return Ok(disks);
            }
        }
    }

    /// Asks each process of the registry once what it knows, and returns the newest answer. This
    /// needs no leader.
    pub async fn last_known(&self, timeout: Duration) -> Option<LastKnown> {
        let ask = |address| self.ask_replica(address, GetLastKnown, timeout);
        let answers = join_all(self.registry_addresses().into_iter().map(ask)).await;
        let known = answers.into_iter().flatten();
        known.max_by_key(|known| known.map.epoch)
    }
}
