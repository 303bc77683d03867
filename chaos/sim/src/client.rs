//! A client core, without a network. `common/cluster` decides which replica it asks next.
//!
//! The same request id until there is a decision, from any leader; a new one after `Locked`, which
//! is a decision; a deadline for all of it. Every answer is shown to the oracle.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

use eggs_cluster::{NextAttempt, ReplicaOrder, RetryPause, after_call_error};
use eggs_proto::block::{BlockRefusal, BlockReply, BlockRequest, BlockWritten, WriteOrder};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest};
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::{RegistryCall, RegistryReply, SetDiskState, TypedRequest as _};
use eggs_proto::shard::{
    CaptureQuery, CaptureReply, PlacedBlock, QueryRoute, ShardCall, ShardChange, ShardQuery,
    ShardReply, ShardRequest,
};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{
    CallError, DiskId, DiskState, GroupId, MacTag, NodeId, Refusal, RequestId, ShardId,
};

use crate::message::{Request, Response};
use crate::random::Random;
use crate::sim::Sim;

/// How long one process is waited for.
const ATTEMPT_US: u64 = 3_000_000;
/// How often a client asks the process that has a pin.
const PINNED_ATTEMPTS: usize = 4;
/// Pauses between attempts: the first and the longest.
const PAUSE_US_MIN: u64 = 5_000;
const PAUSE_US_MAX: u64 = 100_000;

/// Fraction of transactions whose client dies soon after the first request, and never repeats it.
const GONE_PERMILLE: u64 = 30;
/// The longest time until then.
const GONE_US_MAX: u64 = 200_000;

/// Why an operation came to nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The group said no.
    Refused(Refusal),
    /// A disk said no.
    Block(BlockRefusal),
    /// Nobody answered in time.
    TooLate,
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// What an operation comes to.
pub type Outcome<T> = Result<T, Failure>;

/// One client, or the collector.
pub struct Client {
    pub sim: Sim,
    /// Its place in the network.
    pub node: NodeId,
    /// What servers let it do.
    pub origin: PeerRole,
    id: u64,
    sequence: Cell<u64>,
    leaders: RefCell<BTreeMap<GroupId, NodeId>>,
}

impl Client {
    /// A client that was never heard of.
    pub fn new(sim: Sim, node: NodeId, origin: PeerRole, random: &mut Random) -> Self {
        Self {
            sim,
            node,
            origin,
            id: random.word(),
            sequence: Cell::new(0),
            leaders: RefCell::default(),
        }
    }

    /// The number in the ids of its changes.
    pub const fn number(&self) -> u64 {
        self.id
    }

    pub fn next_id(&self) -> RequestId {
        let sequence = self.sequence.get() + 1;
        self.sequence.set(sequence);
        RequestId {
            client: self.id,
            sequence,
        }
    }

    /// When something that begins now has to end.
    pub fn deadline(&self, seconds: u64) -> u64 {
        self.sim.now_us() + seconds * 1_000_000
    }

    /// Asks a group until it decides or the deadline has passed.
    async fn ask(&self, group: GroupId, request: &Request, deadline_us: u64) -> Outcome<Response> {
        let members = self.sim.with(|world| {
            world.ensure_group(group);
            world.group(group).members.clone()
        });
        let mut order = ReplicaOrder::new(self.sequence.get() as usize);
        let mut pause_us = PAUSE_US_MIN;
        loop {
            let now_us = self.sim.now_us();
            let leader = self.leaders.borrow().get(&group).copied();
            let Some(target) = order
                .choose_replica(&members, leader)
                .filter(|_| now_us < deadline_us)
            else {
                return Err(Failure::TooLate);
            };
            let timeout_us = ATTEMPT_US.min(deadline_us - now_us);
            let answer = self
                .sim
                .call(self.node, target, request.clone(), timeout_us)
                .await;
            let next = match answer.map(|response| (error_of(&response), response)) {
                Some((None | Some(CallError::Refused(_)), response)) => {
                    self.leaders.borrow_mut().insert(group, target);
                    return Ok(response);
                }
                Some((Some(error), _)) => after_call_error(&error, Some(target)),
                None => NextAttempt::Elsewhere,
            };
            if next == NextAttempt::GiveUp {
                return Err(Failure::Refused(Refusal::Forbidden));
            }
            self.leaders.borrow_mut().remove(&group);
            if order.record_attempt(next, target) == RetryPause::Yes {
                self.sim.sleep_us(pause_us).await;
                pause_us = (pause_us * 2).min(PAUSE_US_MAX);
            }
        }
    }

    /// Waits a little; whether there is time left.
    async fn pause(&self, pause_us: &mut u64, deadline_us: u64) -> bool {
        self.sim.sleep_us(*pause_us).await;
        *pause_us = (*pause_us * 2).min(PAUSE_US_MAX);
        self.sim.now_us() < deadline_us
    }

    /// Changes something on a shard.
    pub async fn change(
        &self,
        shard: ShardId,
        change: impl Into<ShardChange>,
        deadline_us: u64,
    ) -> Outcome<ShardReply> {
        let change = change.into();
        let mut pause_us = PAUSE_US_MIN;
        loop {
            let id = self.next_id();
            let request = ShardRequest::change(id, change.clone());
            let answer = self.ask_shard(shard, request, deadline_us).await?;
            self.sim
                .with(|world| world.told_of_change(shard, id, &answer));
            match decided(answer) {
                Err(Failure::Refused(Refusal::Locked)) => {
                    if !self.pause(&mut pause_us, deadline_us).await {
                        return Err(Failure::Refused(Refusal::Locked));
                    }
                }
                other => return other,
            }
        }
    }

    pub async fn query(
        &self,
        shard: ShardId,
        query: ShardQuery,
        deadline_us: u64,
    ) -> Outcome<ShardReply> {
        let mut pause_us = PAUSE_US_MIN;
        loop {
            let request = ShardRequest::query(QueryRoute::Leader, query.clone());
            let answer = self.ask_shard(shard, request, deadline_us).await?;
            match decided(answer) {
                Err(Failure::Refused(Refusal::Locked)) => {
                    if !self.pause(&mut pause_us, deadline_us).await {
                        return Err(Failure::Refused(Refusal::Locked));
                    }
                }
                other => return other,
            }
        }
    }

    /// Sends a request that is neither a query nor a change.
    pub async fn send(
        &self,
        shard: ShardId,
        request: ShardRequest,
        deadline_us: u64,
    ) -> Outcome<ShardReply> {
        decided(self.ask_shard(shard, request, deadline_us).await?)
    }

    async fn ask_shard(
        &self,
        shard: ShardId,
        request: ShardRequest,
        deadline_us: u64,
    ) -> Outcome<eggs_proto::CallResult<ShardReply>> {
        let call = ShardCall { shard, request };
        let origin = self.origin;
        let request = Request::Shard { call, origin };
        match self
            .ask(GroupId::of_shard(shard), &request, deadline_us)
            .await?
        {
            Response::Shard(answer) => Ok(answer),
            Response::Captured(_)
            | Response::Cdc(_)
            | Response::Registry(_)
            | Response::Block(_) => Err(Failure::TooLate),
        }
    }

    /// Reads the state that a process has pinned for a snapshot.
    pub async fn read_pinned(
        &self,
        node: NodeId,
        snapshot: SnapshotId,
        shard: ShardId,
        query: CaptureQuery,
    ) -> Outcome<CaptureReply> {
        let request = Request::Capture(snapshot, shard, query);
        for _ in 0..PINNED_ATTEMPTS {
            let answer = self.sim.call(self.node, node, request.clone(), ATTEMPT_US);
            if let Some(Response::Captured(answer)) = answer.await {
                return decided(answer);
            }
        }
        Err(Failure::TooLate)
    }

    pub async fn transact(&self, operation: CdcOperation, deadline_us: u64) -> Outcome<CdcReply> {
        let deadline_us = self.sim.with(|world| {
            let is_gone = world.random.permille(GONE_PERMILLE);
            let gone_us = world.now_us + world.random.below(GONE_US_MAX);
            if is_gone {
                gone_us.min(deadline_us)
            } else {
                deadline_us
            }
        });
        let mut pause_us = PAUSE_US_MIN;
        loop {
            let id = self.next_id();
            let operation = operation.clone();
            let request = Request::Cdc(CdcRequest::Run { id, operation });
            let Response::Cdc(answer) = self.ask(GroupId::CDC, &request, deadline_us).await? else {
                return Err(Failure::TooLate);
            };
            self.sim
                .with(|world| world.told_of_transaction(id, &answer));
            match decided(answer) {
                Err(Failure::Refused(Refusal::Locked)) => {
                    if !self.pause(&mut pause_us, deadline_us).await {
                        return Err(Failure::Refused(Refusal::Locked));
                    }
                }
                other => return other,
            }
        }
    }

    pub async fn set_disk(
        &self,
        disk_id: DiskId,
        state: DiskState,
        deadline_us: u64,
    ) -> Outcome<RegistryReply> {
        let id = self.next_id();
        let request = SetDiskState { disk_id, state };
        self.registry(request.into_call(Some(id)), deadline_us)
            .await
    }

    pub async fn registry(
        &self,
        request: RegistryCall,
        deadline_us: u64,
    ) -> Outcome<RegistryReply> {
        let request = Request::Registry(request);
        match self.ask(GroupId::REGISTRY, &request, deadline_us).await? {
            Response::Registry(answer) => decided(answer),
            Response::Shard(_) | Response::Captured(_) | Response::Cdc(_) | Response::Block(_) => {
                Err(Failure::TooLate)
            }
        }
    }

    /// Asks a disk once.
    pub async fn block(&self, disk_id: DiskId, request: BlockRequest) -> Outcome<BlockReply> {
        let home = self
            .sim
            .with(|world| world.disks.get(&disk_id).map(|disk| disk.node));
        let node = home.ok_or(Failure::Block(BlockRefusal::WrongDisk))?;
        let request = Request::Block(request);
        match self.sim.call(self.node, node, request, ATTEMPT_US).await {
            Some(Response::Block(answer)) => answer.map_err(Failure::Block),
            Some(
                Response::Shard(_)
                | Response::Captured(_)
                | Response::Cdc(_)
                | Response::Registry(_),
            )
            | None => Err(Failure::TooLate),
        }
    }

    pub async fn write_block(&self, block: &PlacedBlock) -> Outcome<MacTag> {
        let request = BlockRequest::Write(WriteOrder {
            facts: block.facts,
            expiry: block.expiry,
            capability: block.capability,
        });
        match self.block(block.facts.disk_id, request).await? {
            BlockReply::Written(BlockWritten { proof }) => Ok(proof),
            _ => Err(Failure::TooLate),
        }
    }
}

fn error_of(response: &Response) -> Option<CallError> {
    match response {
        Response::Shard(answer) => answer.as_ref().err().cloned(),
        Response::Captured(answer) => answer.as_ref().err().cloned(),
        Response::Cdc(answer) => answer.as_ref().err().cloned(),
        Response::Registry(answer) => answer.as_ref().err().cloned(),
        Response::Block(_) => None,
    }
}

fn decided<T>(answer: eggs_proto::CallResult<T>) -> Outcome<T> {
    answer.map_err(|error| match error {
        CallError::Refused(refusal) => Failure::Refused(refusal),
        CallError::NotLeader { .. }
        | CallError::NotHosted
        | CallError::Overloaded
        | CallError::Deadline
        | CallError::Unavailable(_)
        | CallError::Malformed
        | CallError::Forbidden => Failure::TooLate,
    })
}
