//! What servers do with questions, as `meta/server`, `registry/server` and `blob/server` do.

use eggs_cdc::CdcCommand;
use eggs_machine::bugs::{Bug, planted};
use eggs_machine::{Command, CommandHeader};
use eggs_proto::block::{
    BlockRequest, CheckBlock, DescribeBlocks, EraseBlock, ListBlocks, ListDamagedBlocks,
    LocateBlocks, ReadBlock, ReadBlocks, ReadForwards, ReportBlock, StoreForwards, WriteBlocks,
    WriteOrder,
};
use eggs_proto::cdc::CdcRequest;
use eggs_proto::hello::PeerRole;
use eggs_proto::registry::{Heartbeat, RegistryCall, RegistryReply, RegistryRequest, SpaceLevel};
use eggs_proto::shard::{ShardChange, ShardQuery, ShardReply};
use eggs_proto::{CallError, CallResult, GroupId, NodeId, Refusal, RequestId, ShardId, encode};
use eggs_registry_state::{ClusterView, RegistryChange, RegistryCommand};
use eggs_shard::leader::{Admission, admit_change};
use eggs_shard::{PrepareContext, QueryContext, ShardCommand};

use crate::coverage::label;
use crate::group::{Known, Proposal, Waiter};
use crate::message::{Request, Response};
use crate::process::{ArrivedRequest, Caller};
use crate::world::{Event, World};

impl World {
    /// A question reaches a process.
    pub(crate) fn serve(&mut self, caller: Caller, to: NodeId, request: Request, deadline_us: u64) {
        let Some(process) = self.processes.get(&to).filter(|process| process.up) else {
            return;
        };
        if let Some(group) = request.group()
            && !process.leads(group, self.now_us)
        {
            let leader = self.groups.get(&group).and_then(|group| group.leader);
            let leader = leader.filter(|leader| *leader != to);
            let refused = request.refuse(CallError::NotLeader { leader });
            return self.respond(to, caller, refused);
        }
        match request {
            Request::Shard { call, origin } => self.serve_shard(ArrivedRequest {
                caller,
                to,
                call,
                origin,
                at_us: self.now_us,
                deadline_us,
            }),
            Request::Capture(snapshot, shard, query) => {
                let answer = self.read_pinned(to, snapshot, shard, &query);
                self.respond(to, caller, Response::Captured(answer));
            }
            Request::Cdc(request) => self.serve_cdc(caller, to, request),
            Request::Registry(request) => self.serve_registry(caller, to, request),
            Request::Block(request) => self.serve_block(caller, to, request),
        }
    }

    /// Whether a process really leads a group and a majority can be reached, as a lease would tell.
    pub(crate) fn may_read(&self, node: NodeId, group: GroupId) -> bool {
        let Some(known) = self.groups.get(&group) else {
            return false;
        };
        known.leader == Some(node) && self.has_majority(node, &known.members)
    }

    /// Whether a process reaches a majority, itself included.
    pub(crate) fn has_majority(&self, node: NodeId, members: &[NodeId]) -> bool {
        let is_up = |member: &NodeId| self.processes.get(member).is_some_and(|p| p.up);
        let reached = members
            .iter()
            .filter(|member| is_up(member) && self.network.is_open_both_ways(node, **member));
        is_up(&node) && reached.count() * 2 > members.len()
    }

    /// Refuses a read on a process that may no longer lead.
    pub(crate) fn require_majority(&mut self, to: NodeId, shard: ShardId) -> CallResult<()> {
        if self.may_read(to, GroupId::of_shard(shard)) {
            return Ok(());
        }
        self.coverage.hit("read refused without a majority");
        Err(CallError::Unavailable("no lease".into()))
    }

    /// Answers a query from the current state.
    pub(crate) fn shard_query(
        &mut self,
        to: NodeId,
        shard: ShardId,
        query: &ShardQuery,
        origin: PeerRole,
    ) -> CallResult<Result<ShardReply, Refusal>> {
        let group = GroupId::of_shard(shard);
        self.require_majority(to, shard)?;
        let now = self.clock(to, group).steady;
        let Some(keys) = self.processes.get(&to).map(|p| p.memory.keys.clone()) else {
            return Err(CallError::NotHosted);
        };
        let context = QueryContext {
            keys: &|disk_id| keys.get(&disk_id).cloned(),
            origin,
            now,
        };
        let answer = eggs_shard::answer_query(shard, &self.group(group).state, &context, query);
        match answer {
            Ok(answer) => {
                if let Err(refusal) = &answer {
                    let (asked, refusal) = (label(query), label(refusal));
                    self.coverage.hit(format!("refused {asked}: {refusal}"));
                }
                self.watch_read(shard, query, &answer);
                Ok(answer)
            }
            Err(fault) => {
                self.violate(|| format!("{group}: {query:?} is a fault: {fault}"));
                Err(CallError::NotHosted)
            }
        }
    }

    /// The encoded command for a change: the change itself, or its refusal.
    pub(crate) fn command(
        &mut self,
        to: NodeId,
        shard: ShardId,
        change: &ShardChange,
        origin: PeerRole,
    ) -> CallResult<Vec<u8>> {
        let quota = self.check_quotas(to, shard, change);
        match admit_change(eggs_shard::growth(change), origin, SpaceLevel::Ample, quota) {
            Admission::Propose => self.prepare(to, shard, change.clone(), origin),
            Admission::RefuseInLog(refusal) => Ok(encode(&ShardCommand::refused(refusal))),
            Admission::RefuseAtOnce(refusal) => Err(refusal.into()),
        }
    }

    /// The leader's part of a change, from a state that may be old.
    fn prepare(
        &mut self,
        to: NodeId,
        shard: ShardId,
        change: ShardChange,
        origin: PeerRole,
    ) -> Result<Vec<u8>, CallError> {
        let kind = change.kind();
        let entropy = self.random.bytes();
        let lag = if self.random.permille(900) {
            usize::MAX
        } else {
            1
        };
        let id = GroupId::of_shard(shard);
        let now = self.clock(to, id).date;
        self.group(id);
        let Some(group) = self.groups.get_mut(&id) else {
            return Err(CallError::NotHosted);
        };
        if let Err(fault) = group.follow(lag) {
            self.violate(|| format!("{id}: replay is a fault: {fault}"));
            return Err(CallError::NotHosted);
        }
        let Some(process) = self.processes.get(&to) else {
            return Err(CallError::NotHosted);
        };
        let level = process.memory.map.level;
        if !change.fits_level(level) {
            return Err(CallError::Unavailable("the cluster map is old".into()));
        }
        let keys = &process.memory.keys;
        let context = PrepareContext {
            cut_epoch: self
                .oracle
                .snapshots
                .keys()
                .map(|id| id.root.get())
                .max()
                .unwrap_or(0),
            map: &process.memory.map,
            keys: &|disk_id| keys.get(&disk_id).cloned(),
            topology: &eggs_proto::redundancy::Topology::from_map(&process.memory.map),
            weights: &eggs_shard::DiskWeights::ALL_FULL,
            entropy,
            origin,
            now,
        };
        match eggs_shard::prepare_command(shard, group.behind(), &context, change) {
            Ok(Ok(command)) => Ok(encode(&command)),
            Ok(Err(refusal)) => {
                let state = format!("refused {kind}: {}", label(&refusal));
                self.coverage.hit(state);
                Err(CallError::Refused(refusal))
            }
            Err(fault) => {
                self.violate(|| format!("{id}: preparing is a fault: {fault}"));
                Err(CallError::NotHosted)
            }
        }
    }

    fn propose_request(
        &mut self,
        to: NodeId,
        group: GroupId,
        request: Option<RequestId>,
        body: Vec<u8>,
        known: Known,
        caller: Caller,
    ) {
        let waiter = Waiter::Caller(caller);
        self.propose(to, group, request, body, known, waiter);
    }

    /// Proposes a command with the proposer's clock.
    pub(crate) fn propose(
        &mut self,
        to: NodeId,
        group: GroupId,
        request: Option<RequestId>,
        body: Vec<u8>,
        known: Known,
        waiter: Waiter,
    ) {
        let header = CommandHeader {
            clock: self.clock(to, group),
            request,
        };
        let command = Command { header, body };
        self.propose_command(to, group, command, known, waiter);
    }

    pub(crate) fn propose_command(
        &mut self,
        to: NodeId,
        group: GroupId,
        command: Command,
        known: Known,
        waiter: Waiter,
    ) {
        let incarnation = self.processes.get(&to).map_or(0, |p| p.incarnation);
        let proposal = Proposal {
            command,
            known,
            waiter,
        };
        if planted(Bug::ReplyBeforeCommit) {
            self.answer_before_commit(to, group, &proposal);
        }
        let batch = self.group(group).propose(to, incarnation, proposal);
        self.replicate(group, to, batch);
    }

    /// What no leader may do.
    fn answer_before_commit(&mut self, to: NodeId, group: GroupId, proposal: &Proposal) {
        if let (Waiter::Caller(caller), Known::Shard { .. }) = (&proposal.waiter, &proposal.known)
            && let Ok(reply) = self.group(group).foresee(&proposal.command)
        {
            self.answer_shard(to, group, *caller, &reply);
        }
    }

    /// Sends a batch to the other replicas.
    pub(crate) fn replicate(&mut self, group: GroupId, process: NodeId, batch: Option<u64>) {
        if let Some(batch) = batch {
            let delay = self.random.between(500, self.log_delay_us);
            let event = Event::Commit {
                group,
                process,
                batch,
            };
            self.after(delay, event);
        }
    }

    fn serve_cdc(&mut self, caller: Caller, to: NodeId, request: CdcRequest) {
        match request {
            CdcRequest::Status | CdcRequest::Fsck { .. } | CdcRequest::FixParent { .. } => {
                let refused = CallError::Unavailable("nobody asks for this here".into());
                self.respond(to, caller, Response::Cdc(Err(refused)));
            }
            CdcRequest::Run { id, operation } => {
                if let Some(process) = self.processes.get_mut(&to) {
                    process.memory.waiters.entry(id).or_default().push(caller);
                }
                let command = CdcCommand::Begin { id, operation };
                let body = command.encode();
                let known = Known::Cdc(command);
                self.propose_request(to, GroupId::CDC, None, body, known, caller);
            }
        }
    }

    fn serve_registry(&mut self, caller: Caller, to: NodeId, call: RegistryCall) {
        let answer = match call.request {
            RegistryRequest::Heartbeat(heartbeat) => self.receive_heartbeat(to, &heartbeat),
            RegistryRequest::GetMap(_) => self.read_map(to),
            request => match RegistryChange::from_request(request) {
                Some(change) => {
                    let command = RegistryCommand::Change(change);
                    let (body, known) = (encode(&command), Known::Registry(command));
                    return self.propose_request(
                        to,
                        GroupId::REGISTRY,
                        call.id,
                        body,
                        known,
                        caller,
                    );
                }
                // No simulated process sends other requests.
                None => Err(Refusal::Unsupported.into()),
            },
        };
        self.respond(to, caller, Response::Registry(answer));
    }

    fn receive_heartbeat(
        &mut self,
        to: NodeId,
        heartbeat: &Heartbeat,
    ) -> CallResult<RegistryReply> {
        let state = &self.groups[&GroupId::REGISTRY].state;
        let process = self.processes.get_mut(&to).ok_or(CallError::NotHosted)?;
        let received = process
            .memory
            .heard
            .receive_heartbeat(state, heartbeat)
            .expect("the simulated store has no faults");
        self.coverage.hit(match received {
            Ok(_) => "registry: a heartbeat",
            Err(Refusal::Changed) => "registry: changes of an unknown report",
            Err(_) => "registry: a heartbeat of somebody unknown",
        });
        received?;
        Ok(RegistryReply::Heard(None))
    }

    fn read_map(&mut self, to: NodeId) -> CallResult<RegistryReply> {
        if !self.may_read(to, GroupId::REGISTRY) {
            return Err(CallError::Unavailable("no lease".into()));
        }
        let view = ClusterView::read(&self.group(GroupId::REGISTRY).state);
        let view = view.map_err(|fault| CallError::Unavailable(fault.to_string()))?;
        Ok(view.map.into())
    }

    fn serve_block(&mut self, caller: Caller, to: NodeId, request: BlockRequest) {
        let disk_id = match &request {
            BlockRequest::Write(WriteOrder { facts, .. })
            | BlockRequest::Erase(EraseBlock { facts, .. }) => facts.disk_id,
            BlockRequest::WriteMany(WriteBlocks { orders }) => orders[0].facts.disk_id,
            BlockRequest::Read(ReadBlock { disk_id, .. })
            | BlockRequest::ReadMany(ReadBlocks { disk_id, .. })
            | BlockRequest::Check(CheckBlock { disk_id, .. })
            | BlockRequest::List(ListBlocks { disk_id, .. })
            | BlockRequest::Locate(LocateBlocks { disk_id, .. })
            | BlockRequest::Describe(DescribeBlocks { disk_id, .. })
            | BlockRequest::StoreForwards(StoreForwards { disk_id, .. })
            | BlockRequest::ReadForwards(ReadForwards { disk_id, .. })
            | BlockRequest::Report(ReportBlock { disk_id, .. })
            | BlockRequest::Damaged(ListDamagedBlocks { disk_id }) => *disk_id,
        };
        let incarnation = self.processes.get(&to).map_or(0, |p| p.incarnation);
        let delay = self.random.between(200, 6_000);
        let event = Event::Disk {
            disk_id,
            node: to,
            incarnation,
            caller,
            request,
        };
        self.after(delay, event);
    }
}
