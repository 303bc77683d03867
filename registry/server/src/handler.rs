//! Handles requests of the wire protocol: authorizes them, forwards them and audits them.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use eggs_authorize::AuditLog;
use eggs_host::{NameBinding, ProcessIncarnation, RecoveryAgent};
use eggs_proto::credential::CertificateSubject;
use eggs_proto::meta::{MetaReply, MetaRequest, Standing};
use eggs_proto::recovery::RecoveryStep;
use eggs_proto::registry::{RegistryCall, Severity};
use eggs_proto::{
    AccessDenial, AccessProblem, AdmissionVerdict, CallError, CallResult, ClientIdentity,
    MessageKind, ProcessRole, Refusal, decode, decode_request, encode,
};
use eggs_raft::Node;
use eggs_registry_state::{ClusterEvent, EventKind, RegistryOutcome, client_identity};
use eggs_rpc::{Answer, Credentials, Handler, Peer, Reply, Request};
use eggs_trace::name_request;
use parking_lot::Mutex;

use crate::authority::AuthorityService;
use crate::chronicle;
use crate::leader_forwarding::{LeaderForwarder, is_forwarded};
use crate::operation::{AuditEntry, METADATA_SERVERS, RequestContext};
use crate::ops::{authorize_request, serve_request};
use crate::replica::Replica;

/// Handles requests once the replica has started. Until then it answers "starting".
pub(crate) struct RegistryHandler {
    /// The process's generation state, which is served even before the replica starts.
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

/// The generation state of a process, for other processes that found a registry.
pub(crate) fn standing_of(incarnation: &ProcessIncarnation) -> Standing {
    match &incarnation.binding {
        NameBinding::New => Standing::New {
            incarnation: incarnation.id,
        },
        NameBinding::Settled { founders } => Standing::Started {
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
    pub(crate) fn set_standing(&self, standing: Standing) {
        *self.standing.lock() = standing;
    }

    /// Handles questions about the replicas of this process.
    async fn answer_meta(&self, request: &Request) -> CallResult<MetaReply> {
        let asked = decode_request(&request.body)?;
        if asked == MetaRequest::Standing {
            return Ok(MetaReply::Standing(self.standing.lock().clone()));
        }
        if let MetaRequest::Recovery(step) = asked {
            let node = self.started.get().map(|started| &*started.node);
            return self.recovery.answer_step(node, step).await;
        }
        let deadline = request.deadline.into_std();
        self.require_started()?
            .node
            .handle_meta(asked, deadline)
            .await
    }

    /// Starts serving requests with the replica.
    pub(crate) fn start_serving(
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

    fn require_started(&self) -> CallResult<&StartedReplica> {
        let starting = || CallError::Unavailable("starting".into());
        self.started.get().ok_or_else(starting)
    }

    async fn route_request(&self, peer: &Peer, request: Request) -> CallResult<Reply> {
        if !permits_kind(peer.subject(), &request) {
            self.audit.log_denial(peer, "Meta", &CallError::Forbidden);
            return Err(CallError::Forbidden);
        }
        if request.kind == MessageKind::Meta {
            return Ok(reply_with(encode(
                &Box::pin(self.answer_meta(&request)).await,
            )));
        }
        let StartedReplica {
            node, authority, ..
        } = self.require_started()?;
        match request.kind {
            MessageKind::Authority => {
                authority.replica.count_request("Authority");
                let asked = decode(&request.body).map_err(|_| CallError::Malformed)?;
                Ok(reply_with(encode(
                    &Box::pin(authority.answer_request(peer, asked)).await,
                )))
            }
            MessageKind::Registry => {
                let reply = self.serve_call(peer, &request).await;
                if let Err(error) = &reply
                    && error.is_suspicious()
                {
                    peer.log_violation(error);
                }
                reply
            }
            MessageKind::Raft => {
                let (body, payload) =
                    Box::pin(node.handle_peer(request.body, request.payload)).await;
                Ok(Reply { body, payload })
            }
            MessageKind::Meta
            | MessageKind::Hello
            | MessageKind::Echo
            | MessageKind::Shard
            | MessageKind::Cdc
            | MessageKind::Block => Err(CallError::NotHosted),
            MessageKind::Unknown => Err(Refusal::Unsupported.into()),
        }
    }

    /// Serves a [`RegistryCall`], or forwards it to the leader.
    async fn serve_call(&self, peer: &Peer, message: &Request) -> CallResult<Reply> {
        let (started, subject) = (self.require_started()?, peer.subject());
        if self.credentials.check_peer(peer.claims()) != AdmissionVerdict::Accepted {
            let cause = format!("the certificate of {subject} has expired or is revoked");
            return Err(CallError::Unavailable(cause));
        }
        let RegistryCall { request, id } = decode_request(&message.body)?;
        let Some(permitted) = authorize_request(subject, &request) else {
            let error = denial_for(peer);
            self.audit.log_denial(peer, request.kind(), &error);
            return Err(error);
        };
        name_request(request.kind());
        started.replica.count_request(request.kind());
        let cx = RequestContext {
            node: &started.node,
            replica: &started.replica,
            peer,
            id,
            deadline: message.deadline.into_std(),
        };
        let reply = match serve_request(request, &cx).await {
            Ok(reply) => {
                if let Some(entry) = &permitted.audit_entry {
                    Box::pin(chronicle::note_command(
                        cx.replica,
                        command_event(entry, peer),
                    ))
                    .await;
                }
                reply_with(reply.0)
            }
            Err(error) if permitted.is_forwarded => {
                let known = |node| cx.replica.address_of(node);
                let forwarded = Box::pin(started.forward.ask_leader(peer, &error, message, known));
                forwarded.await.ok_or(error)?
            }
            Err(error) => return Err(error),
        };
        // The replica that the operator has asked writes the audit log: only it knows the address.
        if let Some(entry) = permitted.audit_entry
            && !is_forwarded(peer)
            && let Ok(RegistryOutcome::Ok(_)) = decode(&reply.body)
        {
            AuditLog::log_change(peer, entry.event, &entry.subject);
        }
        Ok(reply)
    }
}

impl Handler for RegistryHandler {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        let refuse = |error| reply_with(encode(&RegistryOutcome::Err(error)));
        let reply = self.route_request(peer, request).await;
        reply.unwrap_or_else(refuse).into()
    }

    /// Only to the other processes of the registry.
    fn relays_to(&self, address: std::net::SocketAddr) -> bool {
        let node = self
            .started
            .get()
            .and_then(|it| it.replica.cluster.node_at(address));
        node.is_some_and(|node| node.role() == ProcessRole::Registry)
    }

    fn admit_client(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        let Ok(StartedReplica { replica, .. }) = self.require_started() else {
            return AdmissionVerdict::NotReady;
        };
        match replica.read_local(|store| client_identity(store, &identity.name)) {
            Ok(Some(issued)) if identity.serial < issued.valid_from => AdmissionVerdict::Revoked,
            Ok(_) => AdmissionVerdict::Accepted,
            Err(_) => AdmissionVerdict::NotReady,
        }
    }
}

fn reply_with(body: impl Into<Bytes>) -> Reply {
    let (body, payload) = (body.into(), Bytes::new());
    Reply { body, payload }
}

/// Guards Raft and the replicas. Other metadata servers may only say where a recovery finds them.
fn permits_kind(subject: &CertificateSubject, request: &Request) -> bool {
    let tells_own_address = || match decode(&request.body) {
        Ok(MetaRequest::Recovery(RecoveryStep::Present { node, .. })) => {
            subject.is_process(node) && METADATA_SERVERS.contains(&node.role())
        }
        Ok(_) | Err(_) => false,
    };
    subject.may_send(request.kind, ProcessRole::Registry)
        || (request.kind == MessageKind::Meta && tells_own_address())
}

/// The error for a request that this peer may not send.
fn denial_for(peer: &Peer) -> CallError {
    let Some(identity) = &peer.identity else {
        return CallError::Forbidden;
    };
    let denial = AccessDenial {
        identity: identity.name.clone(),
        problem: AccessProblem::Request,
        inode: None,
    };
    Refusal::Denied(Box::new(denial)).into()
}

/// An operator's change as an entry of the event log.
fn command_event(entry: &AuditEntry, peer: &Peer) -> ClusterEvent {
    let mut detail = entry.subject.clone();
    if !is_forwarded(peer) {
        detail += &format!(" ({} at {})", peer.program, peer.address.ip());
    }
    ClusterEvent {
        kind: EventKind::Command,
        severity: Severity::Ok,
        node: None,
        text: entry.event.to_owned(),
        detail,
    }
}
