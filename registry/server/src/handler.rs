//! Handles requests of the wire protocol.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use bytes::Bytes;
use eggs_cluster::access::AuditLog;
use eggs_cluster::program_version;
use eggs_host::{NameBinding, ProcessIdentity, RecoveryAgent, not_read};
use eggs_machine::StoreRead;
use eggs_proto::meta::{MetaReply, MetaRequest, Standing};
use eggs_proto::registry::{
    DiskPace, RegistryReply, RegistryRequest, SCHEMES_MAX, SchemeInUse, ServiceReport, SpaceLevel,
    SpaceReport, Succession,
};
use eggs_proto::upgrade::{Admission, ProgramVersion};
use eggs_proto::{
    AdmissionVerdict, CallError, CallResult, ClientIdentity, InvalidArgument, MessageKind, NodeId,
    ProcessRole, Refusal, RequestId, decode, decode_request, encode,
};
use eggs_raft::Node;
use eggs_registry_state::{
    Beat, GROUPS_MAX, Registration, RegistryCommand, RegistryOutcome, SERVICES_PER_NODE_MAX,
    is_bound, is_registered, schemes_need_note, space_of,
};
use eggs_rpc::{Answer, Credentials, Handler, Peer, Reply, Request};
use eggs_trace::name_request;
use parking_lot::{Mutex, MutexGuard};

use crate::administrative::AdministrativeAct;
use crate::authority::AuthorityService;
use crate::chronicle;
use crate::config::UnknownProcess;
use crate::dashboard_access;
use crate::last_known::last_known;
use crate::leader_forwarding::LeaderForwarder;
use crate::locations;
use crate::map_requests;
use crate::members;
use crate::permissions::{permits, permits_kind};
use crate::queries;
use crate::replica::Replica;
use crate::restricted;

/// Handles requests once the replica has started. Until then it answers "starting".
pub(crate) struct RegistryHandler {
    /// The process's founding state, which is served even before the replica starts.
    standing: Mutex<Standing>,
    started: OnceLock<StartedReplica>,
    audit: AuditLog,
    credentials: Credentials,
    recovery: Arc<RecoveryAgent>,
}

struct StartedReplica {
    node: Arc<Node>,
    replica: Arc<Replica>,
    forward: LeaderForwarder,
    authority: AuthorityService,
}

/// The founding state of a process, for other processes that found a registry.
pub(crate) fn standing(identity: &ProcessIdentity) -> Standing {
    match &identity.binding {
        NameBinding::New => Standing::New {
            incarnation: identity.incarnation,
        },
        NameBinding::Settled { founders } => Standing::Settled {
            founders: founders.clone(),
        },
    }
}

impl RegistryHandler {
    pub(crate) fn new(
        standing: Standing,
        credentials: Credentials,
        recovery: Arc<RecoveryAgent>,
    ) -> Self {
        Self {
            standing: Mutex::new(standing),
            started: OnceLock::new(),
            audit: AuditLog::default(),
            recovery,
            credentials,
        }
    }

    /// Records that this process is part of a registry.
    pub(crate) fn settle(&self, standing: Standing) {
        *self.standing() = standing;
    }

    fn standing(&self) -> MutexGuard<'_, Standing> {
        self.standing.lock()
    }

    /// Handles questions about the replicas of this process.
    async fn meta(&self, request: &Request) -> CallResult<MetaReply> {
        let asked = decode_request(&request.body)?;
        if asked == MetaRequest::Standing {
            return Ok(MetaReply::Standing(self.standing().clone()));
        }
        if let MetaRequest::Recovery(step) = asked {
            let node = self.started.get().map(|started| &*started.node);
            return self.recovery.answer(node, step).await;
        }
        match self.started.get() {
            Some(started) => {
                let deadline = request.deadline.into_std();
                started.node.handle_meta(asked, deadline).await
            }
            None => Err(CallError::Unavailable("starting".into())),
        }
    }

    /// Starts serving requests with the replica.
    pub(crate) fn start(
        &self,
        node: Arc<Node>,
        authority: AuthorityService,
        forward: LeaderForwarder,
    ) {
        // This is the only call, so the cell is empty.
        let _ = self.started.set(StartedReplica {
            node,
            replica: authority.replica.clone(),
            authority,
            forward,
        });
    }
}

impl RegistryHandler {
    async fn reply(&self, peer: &Peer, request: Request) -> Reply {
        if !permits_kind(peer.holder(), &request) {
            self.audit.denied(peer, "Meta", &CallError::Forbidden);
            return refuse(CallError::Forbidden);
        }
        if request.kind == MessageKind::Meta {
            return Reply {
                body: encode(&self.meta(&request).await).into(),
                payload: Bytes::new(),
            };
        }
        let Some(started) = self.started.get() else {
            return refuse(CallError::Unavailable("starting".into()));
        };
        match request.kind {
            MessageKind::Authority => {
                let outcome = match decode(&request.body) {
                    Ok(asked) => started.authority.answer(peer, asked).await,
                    Err(_) => Err(CallError::Malformed),
                };
                Reply {
                    body: encode(&outcome).into(),
                    payload: Bytes::new(),
                }
            }
            MessageKind::Registry
                if self.credentials.judge_peer(peer.claims()) != AdmissionVerdict::Accepted =>
            {
                refuse(CallError::Unavailable(format!(
                    "the certificate of {} has expired or is revoked",
                    peer.holder()
                )))
            }
            MessageKind::Registry => {
                let deadline = request.deadline.into_std();
                let (act, outcome) = match decode_request::<RegistryRequest>(&request.body) {
                    Ok(asked) if !permits(peer.holder(), &asked) => {
                        let error = restricted::denial(peer);
                        self.audit.denied(peer, asked.kind(), &error);
                        (None, Err(error))
                    }
                    // A follower does not forward it, because the leader has to know the client.
                    Ok(RegistryRequest::RateShare { client, demand })
                        if let Some(identity) = &peer.identity =>
                    {
                        let share = queries::rate_share(
                            &started.replica,
                            &identity.name,
                            (client, demand),
                            deadline,
                        );
                        return reply_of(&share.await);
                    }
                    Ok(RegistryRequest::Map { known, known_fills }) => {
                        name_request("Map");
                        let (identity, known) = (peer.identity.clone(), (known, known_fills));
                        let answer =
                            map_requests::answer(&started.replica, identity, known, deadline);
                        return answer.await.map_or_else(refuse, |body| Reply {
                            body,
                            payload: Bytes::new(),
                        });
                    }
                    Ok(RegistryRequest::LastKnown) => {
                        (None, last_known(&started.node, &started.replica).await)
                    }
                    Ok(RegistryRequest::Dashboard { id, request }) => {
                        let answer =
                            dashboard_access::answer(&started.replica, peer, id, request, deadline);
                        return reply_of(&answer.await);
                    }
                    Ok(asked) => {
                        let act = AdministrativeAct::of(&asked);
                        let outcome = answer(&started.replica, asked, deadline).await;
                        (act, outcome)
                    }
                    Err(error) => (None, Err(error)),
                };
                if let Err(error) = &outcome
                    && error.is_suspicious()
                {
                    peer.complain(error);
                }
                let known = |node| started.replica.address(node);
                let forwarded = started.forward.ask_leader(peer, &outcome, &request, known);
                if let Some(reply) = forwarded.await {
                    if let Some(act) = act {
                        act.note_reply(peer, &reply);
                    }
                    return reply;
                }
                if let Some(act) = act {
                    if outcome.is_ok() {
                        chronicle::note_command(&started.replica, act.to_event(peer)).await;
                    }
                    act.note(peer, &outcome);
                }
                Reply {
                    body: encode(&outcome).into(),
                    payload: Bytes::new(),
                }
            }
            MessageKind::Raft => {
                let (body, payload) = started
                    .node
                    .handle_peer(request.body, request.payload)
                    .await;
                Reply { body, payload }
            }
            MessageKind::Meta
            | MessageKind::Hello
            | MessageKind::Shard
            | MessageKind::Cdc
            | MessageKind::Block => refuse(CallError::NotHosted),
            MessageKind::Unknown => refuse(Refusal::Unsupported.into()),
        }
    }
}

impl Handler for RegistryHandler {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        self.reply(peer, request).await.into()
    }

    fn admit(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        match self.started.get() {
            Some(started) => restricted::admit(&started.replica, identity),
            None => AdmissionVerdict::NotReady,
        }
    }
}

fn refuse(error: CallError) -> Reply {
    reply_of(&Err(error))
}

fn reply_of(outcome: &RegistryOutcome) -> Reply {
    Reply {
        body: encode(outcome).into(),
        payload: Bytes::new(),
    }
}

/// Handles a request that the peer may send.
async fn answer(
    replica: &Arc<Replica>,
    request: RegistryRequest,
    deadline: Instant,
) -> RegistryOutcome {
    name_request(request.kind());
    match request {
        RegistryRequest::Clock { report } => crate::clock_reports::answer(replica, report),
        RegistryRequest::Health => queries::cluster_health(replica, deadline).await,
        RegistryRequest::Disks { after } => queries::disks(replica, after, deadline).await,
        RegistryRequest::MapPart(part) => map_requests::answer_part(replica, part, deadline).await,
        RegistryRequest::Damage { reporter } => note_damage(replica, reporter),
        RegistryRequest::Pace { node, disks } => note_pace(replica, node, disks),
        RegistryRequest::Describe {
            id,
            node,
            description,
        } => {
            let command = RegistryCommand::Describe { node, description };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Activity { node, report } => {
            leader_only(replica)?;
            chronicle::receive_report(replica, node, report)
        }
        RegistryRequest::Keys { services } => queries::keys(replica, services, deadline).await,
        RegistryRequest::RegisterNode {
            id,
            node,
            address,
            groups,
            services,
        } => {
            let registration = Registration {
                node,
                address,
                groups,
                services,
            };
            register(replica, id, registration, deadline).await
        }
        RegistryRequest::Heartbeat {
            node,
            leads,
            services,
        } => {
            let beat = Beat {
                node,
                leads,
                services,
            };
            heartbeat(replica, beat)?;
            Ok(queries::confirm(replica, deadline).await)
        }
        RegistryRequest::SetServiceState { id, service, state } => {
            let command = RegistryCommand::SetServiceState { service, state };
            tracing::info!(%service, ?state, "state of a disk is set by hand");
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Claim {
            id,
            node,
            incarnation,
        } => {
            let command = RegistryCommand::Claim { node, incarnation };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Confirm {
            id,
            node,
            incarnation,
        } => {
            check_binding(replica, node, deadline).await?;
            let command = RegistryCommand::Claim { node, incarnation };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::ClaimLocation { id, claim } => {
            locations::claim(replica, id, claim, deadline).await
        }
        RegistryRequest::Reviews => locations::reviews(replica, deadline).await,
        RegistryRequest::Reviewed { progress } => {
            let command = RegistryCommand::NoteReview(progress);
            replica.propose(&command, None, deadline).await
        }
        RegistryRequest::Members { id, node, groups } => {
            members::note(replica, (id, node), groups, deadline).await
        }
        RegistryRequest::Retire { id, node } => {
            tracing::info!(%node, "a process retires");
            let command = RegistryCommand::Retire { node };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Succeed {
            id,
            node,
            was,
            incarnation,
        } => succeed(replica, (id, node), (was, incarnation), deadline).await,
        RegistryRequest::Schemes { id, node, in_use } => {
            note_schemes(replica, (id, node), in_use, deadline).await
        }
        RegistryRequest::RootSchemes { id, node, in_use } => {
            let command = RegistryCommand::ReplaceSchemes { node, in_use };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::MetricsAddress { id, node, address } => {
            let command = RegistryCommand::NoteMetricsAddress { node, address };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::SetQuota { id, dir, limits } => {
            tracing::info!(%dir, ?limits, "the quota of a directory is set");
            let command = RegistryCommand::SetQuota { dir, limits };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::RenewIdentity { id, identity } => {
            let command = RegistryCommand::RenewIdentity {
                serial: identity.serial,
                identity,
            };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Certificates => queries::certificates(replica, deadline).await,
        RegistryRequest::ChangeCertificates { id, change } => {
            let command = RegistryCommand::ChangeCertificates(change);
            replica.propose(&command, Some(id), deadline).await
        }
        // Restricted clients are answered before.
        RegistryRequest::RateShare { .. } => Err(CallError::Forbidden),
        RegistryRequest::Settings => queries::settings(replica, deadline).await,
        RegistryRequest::ChangeSetting { id, change } => {
            let command = RegistryCommand::ChangeSetting(change);
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Data => queries::data(replica, deadline).await,
        RegistryRequest::NoteData { id, news } => {
            crate::data_news::note(replica, id, news, deadline).await
        }
        RegistryRequest::Work => queries::work(replica, deadline).await,
        RegistryRequest::ReportWork { node, progress } => {
            leader_only(replica)?;
            replica.work.put(node, progress, Instant::now());
            queries::work(replica, deadline).await
        }
        RegistryRequest::Identities => queries::identities(replica, deadline).await,
        RegistryRequest::IssueIdentity { id, identity } => {
            let command = RegistryCommand::IssueIdentity(identity);
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::RevokeIdentity { id, name } => {
            let command = RegistryCommand::RevokeIdentity { name };
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::ReportReplicas { node, report } => {
            crate::replica_reports::note(replica, (node, report), deadline).await
        }
        RegistryRequest::Position { node } => {
            crate::replica_reports::position(replica, node, deadline).await
        }
        RegistryRequest::Space { id, node, report } => {
            note_space(replica, (id, node), report, deadline).await
        }
        RegistryRequest::Program { id, node, program } => {
            note_program(replica, (id, node), program, deadline).await
        }
        // These are answered before.
        RegistryRequest::Map { .. }
        | RegistryRequest::LastKnown
        | RegistryRequest::Dashboard { .. } => Err(CallError::NotHosted),
        RegistryRequest::LostProcesses => queries::lost_processes(replica, deadline).await,
        RegistryRequest::NoteRecovery { id, plan } => {
            let command = RegistryCommand::NoteRecovery(plan);
            replica.propose(&command, Some(id), deadline).await
        }
        RegistryRequest::Upgrade => queries::upgrade(replica, deadline).await,
        RegistryRequest::RaiseLevel { id, level } => {
            tracing::info!(%level, "an upgrade is finished by hand");
            let version = program_version().version;
            let command = RegistryCommand::RaiseLevel { level, version };
            replica.propose(&command, Some(id), deadline).await
        }
    }
}

async fn register(
    replica: &Replica,
    id: RequestId,
    registration: Registration,
    deadline: Instant,
) -> RegistryOutcome {
    let (node, address) = (registration.node, registration.address.clone());
    match node.role() {
        // Shards and the CDC claim their names before they register. An unknown one was bound by
        // another registry.
        ProcessRole::Shard | ProcessRole::Cdc => is_known(replica, node, deadline).await?,
        // Registry processes are bound once the registry works. The others have no replicas.
        ProcessRole::Registry | ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => {}
    }
    let command = RegistryCommand::RegisterNode(registration);
    let outcome = replica.propose(&command, Some(id), deadline).await;
    match &outcome {
        Ok(_) => tracing::info!(%node, address, "process registered"),
        Err(CallError::Refused(refusal)) => {
            tracing::warn!(%node, address, %refusal, "registration refused");
        }
        Err(_) => {} // the process retries
    }
    outcome
}

/// Refuses a process that only another registry can have bound, unless that registry is lost.
async fn check_binding(
    replica: &Replica,
    node: NodeId,
    deadline: Instant,
) -> Result<(), CallError> {
    match replica.unknown_process {
        UnknownProcess::Accept => Ok(()),
        UnknownProcess::Refuse => is_known(replica, node, deadline).await,
    }
}

async fn is_known(replica: &Replica, node: NodeId, deadline: Instant) -> Result<(), CallError> {
    let bound = replica.group.read(|store| is_bound(store, node), deadline);
    let bound = bound.await.map_err(not_read)?;
    if bound.map_err(|fault| queries::unreadable(&fault))? {
        return Ok(());
    }
    tracing::warn!(
        %node,
        "a process was bound by a registry that is not this one, and is refused: this one may have been founded because \
         the disks of another were missing. If those are lost, start the registry with --found-anew"
    );
    Err(CallError::Refused(Refusal::NotFound))
}

/// Gives a process that lost its data directory its next identity.
async fn succeed(
    replica: &Replica,
    (id, lost): (RequestId, NodeId),
    (was, incarnation): (Option<u64>, u64),
    deadline: Instant,
) -> RegistryOutcome {
    let command = RegistryCommand::NameSuccessor {
        node: lost,
        was,
        incarnation,
    };
    let outcome = replica.propose(&command, Some(id), deadline).await;
    match &outcome {
        Ok(RegistryReply::Succession(Succession::Named { node, .. })) => {
            tracing::warn!(%lost, %node, "a process has lost its directory and is rebuilt under a new name");
        }
        Ok(_) => {}
        Err(error) => tracing::debug!(%lost, %error, "no new name"),
    }
    outcome
}

/// Records the program of a process, unless it does not support the level of the cluster.
async fn note_program(
    replica: &Replica,
    (id, node): (RequestId, NodeId),
    program: ProgramVersion,
    deadline: Instant,
) -> RegistryOutcome {
    let version = program.version.clone();
    let command = RegistryCommand::NoteProgram { node, program };
    let outcome = replica.propose(&command, Some(id), deadline).await;
    if let Ok(RegistryReply::Admission(Admission::WrongLevel { level, .. })) = &outcome {
        tracing::warn!(%node, version, %level, "a process is refused: its program does not support the level of the cluster");
    }
    outcome
}

/// Proposes a changed report. Most processes have enough space and report that at each start.
async fn note_space(
    replica: &Replica,
    (id, node): (RequestId, NodeId),
    report: SpaceReport,
    deadline: Instant,
) -> RegistryOutcome {
    let known = replica.group.read(|store| space_of(store, node), deadline);
    let known = known
        .await
        .map_err(not_read)?
        .map_err(|fault| queries::unreadable(&fault))?;
    if known.is_none() && report.level == SpaceLevel::Ample {
        return Ok(RegistryReply::Done);
    }
    if known.is_none_or(|known| known.level != report.level) {
        let (level, available_bytes) = (report.level, report.available_bytes);
        tracing::info!(%node, ?level, available_bytes, "space for metadata has changed");
    }
    let command = RegistryCommand::NoteSpace { node, report };
    replica.propose(&command, Some(id), deadline).await
}

/// Proposes a changed report. The schemes in use rarely change.
async fn note_schemes(
    replica: &Replica,
    (id, node): (RequestId, NodeId),
    in_use: Vec<SchemeInUse>,
    deadline: Instant,
) -> RegistryOutcome {
    if in_use.len() > SCHEMES_MAX {
        return Err(CallError::Refused(Refusal::Invalid(InvalidArgument::List)));
    }
    let are_news = |store: &dyn StoreRead| schemes_need_note(store, &in_use);
    let news = replica.group.read(are_news, deadline).await;
    let news = news
        .map_err(not_read)?
        .map_err(|fault| queries::unreadable(&fault))?;
    if !news {
        return Ok(RegistryReply::Done);
    }
    let command = RegistryCommand::NoteSchemes { node, in_use };
    replica.propose(&command, Some(id), deadline).await
}

/// Stores latencies for the next evaluation.
fn note_pace(replica: &Replica, node: NodeId, disks: Vec<DiskPace>) -> RegistryOutcome {
    if disks.len() > SERVICES_PER_NODE_MAX {
        return Err(CallError::Refused(Refusal::Invalid(InvalidArgument::List)));
    }
    accept_reporter(replica, node, &[])?;
    replica.paces.put(node, disks);
    Ok(RegistryReply::Done)
}

/// Notes a block server that knows of damage, or lists those for a collector.
fn note_damage(replica: &Replica, reporter: Option<NodeId>) -> RegistryOutcome {
    let Some(node) = reporter else {
        leader_only(replica)?;
        return Ok(RegistryReply::Nodes(replica.damage.recent(Instant::now())));
    };
    accept_reporter(replica, node, &[])?;
    replica.damage.put(node, Instant::now());
    Ok(RegistryReply::Nodes(Vec::new()))
}

/// The leader keeps reports in memory, but only those of registered processes and disks.
fn accept_reporter(
    replica: &Replica,
    node: NodeId,
    disks: &[ServiceReport],
) -> Result<(), CallError> {
    leader_only(replica)?;
    let known = replica
        .group
        .read_local(|store| is_registered(store, node, disks));
    if !known.map_err(|fault| queries::unreadable(&fault))? {
        return Err(CallError::Refused(Refusal::NotFound));
    }
    Ok(())
}

fn leader_only(replica: &Replica) -> Result<(), CallError> {
    if replica.group.is_leader() {
        return Ok(());
    }
    let leader = replica
        .group
        .leader()
        .filter(|leader| *leader != replica.node);
    Err(CallError::NotLeader { leader })
}

/// Stores a heartbeat for the next observation. `NotFound` asks the process to register (again).
fn heartbeat(replica: &Replica, beat: Beat) -> RegistryOutcome {
    if beat.leads.len() > GROUPS_MAX || beat.services.len() > SERVICES_PER_NODE_MAX {
        return Err(CallError::Refused(Refusal::Invalid(InvalidArgument::List)));
    }
    accept_reporter(replica, beat.node, &beat.services)?;
    replica.beats.put(beat);
    Ok(RegistryReply::Done)
}
