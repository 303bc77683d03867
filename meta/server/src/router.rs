//! Sends each request to the service for its kind.

use std::future::Future;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use eggs_authorize::AuditLog;
use eggs_cluster::ClusterClient;
use eggs_host::RecoveryAgent;
use eggs_proto::credential::CertificateSubject;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::settings::RateLimits;
use eggs_proto::{
    AdmissionVerdict, CallError, CallResult, ClientIdentity, MessageKind, ProcessRole, Refusal,
    decode_request,
};
use eggs_raft::Node;
use eggs_rpc::{Answer, Handler, Peer, Reply, Request};

use crate::errors;

/// The service of a server, besides Raft.
pub(crate) trait MessageService: Send + Sync + 'static {
    const KIND: MessageKind;

    fn serve_message(
        &self,
        node: &Arc<Node>,
        peer: &Peer,
        request: Request,
    ) -> impl Future<Output = Reply> + Send;

    /// Knows which restricted clients may connect, and their limits.
    fn cluster(&self) -> &ClusterClient;

    fn audit_log(&self) -> &AuditLog;

    /// Handles the requests for a cut that concern this service, and passes all others to the node.
    fn serve_meta(
        &self,
        node: &Node,
        request: MetaRequest,
        deadline: Instant,
    ) -> impl Future<Output = CallResult<MetaReply>> + Send;
}

/// Sends each request to the service for its kind. It exists before the Raft node, so that a port
/// in use is reported at once.
pub(crate) struct RequestRouter<S> {
    pub service: S,
    pub node: OnceLock<Arc<Node>>,
    recovery: Arc<RecoveryAgent>,
}

impl<S: MessageService> RequestRouter<S> {
    pub fn new(service: S, recovery: Arc<RecoveryAgent>) -> Arc<Self> {
        Arc::new(Self {
            service,
            node: OnceLock::new(),
            recovery,
        })
    }
}

impl<S: MessageService> RequestRouter<S> {
    async fn refresh_rules(&self, request: &Request) -> CallResult<MetaReply> {
        let timeout = request.deadline - tokio::time::Instant::now();
        match self.service.cluster().refresh_rules(timeout).await {
            Ok(()) => Ok(MetaReply::Done),
            Err(error) => Err(CallError::Unavailable(error.to_string())),
        }
    }

    async fn route_request(&self, peer: &Peer, request: Request) -> Reply {
        let Some(node) = self.node.get() else {
            return error_reply(CallError::Unavailable("starting".into()));
        };
        if request.kind == S::KIND {
            return self.service.serve_message(node, peer, request).await;
        }
        match request.kind {
            kind if !peer.subject().may_send(kind, node.id().role())
                && !records_snapshot(peer, &request) =>
            {
                let error = CallError::Forbidden;
                self.service.audit_log().log_denial(peer, "Meta", &error);
                peer.log_violation(&error);
                error_reply(error)
            }
            MessageKind::Raft => {
                let (body, payload) = node.handle_peer(request.body, request.payload).await;
                Reply { body, payload }
            }
            MessageKind::Meta => {
                let answer = match decode_request(&request.body) {
                    Ok(MetaRequest::Recovery(step)) => {
                        self.recovery.answer_step(Some(node), step).await
                    }
                    Ok(MetaRequest::Refresh) => Box::pin(self.refresh_rules(&request)).await,
                    Ok(asked) => {
                        let deadline = request.deadline.into_std();
                        Box::pin(self.service.serve_meta(node, asked, deadline)).await
                    }
                    Err(error) => Err(error),
                };
                errors::log_bad_peer(peer, &answer);
                errors::encode_reply(&answer)
            }
            MessageKind::Hello
            | MessageKind::Echo
            | MessageKind::Shard
            | MessageKind::Cdc
            | MessageKind::Block
            | MessageKind::Authority
            | MessageKind::Registry => error_reply(CallError::NotHosted),
            MessageKind::Unknown => error_reply(Refusal::Unsupported.into()),
        }
    }
}

impl<S: MessageService> Handler for RequestRouter<S> {
    async fn handle(&self, peer: &Peer, request: Request) -> Answer {
        self.route_request(peer, request).await.into()
    }

    fn admit_client(&self, identity: &ClientIdentity) -> AdmissionVerdict {
        self.service.cluster().admit_client(identity)
    }

    fn limits_of(&self, identity: &ClientIdentity) -> RateLimits {
        self.service.cluster().limits_of(identity)
    }

    /// Only to the other processes of this role, so that no client reaches anything else.
    fn relays_to(&self, address: std::net::SocketAddr) -> bool {
        let role = self
            .service
            .cluster()
            .node_at(address)
            .map(|node| node.role());
        role.is_some() && role == self.node.get().map(|node| node.id().role())
    }

    /// Short requests run on the connection's own task. Queries read memory, and other requests
    /// only pass messages on.
    fn runs_inline(&self) -> bool {
        true
    }
}

/// Returns true if the request is part of a snapshot, and the peer may make snapshots.
fn records_snapshot(peer: &Peer, request: &Request) -> bool {
    let may_record = match peer.subject() {
        CertificateSubject::Operator | CertificateSubject::Client(_) => true,
        subject @ CertificateSubject::Process(_) => subject.process_role() == Some(ProcessRole::Gc),
        CertificateSubject::Identity(_) | CertificateSubject::Token(_) => false,
    };
    may_record
        && request.kind == MessageKind::Meta
        && decode_request(&request.body).is_ok_and(|asked: MetaRequest| asked.serves_snapshots())
}

fn error_reply(error: CallError) -> Reply {
    errors::encode_reply::<()>(&Err(error))
}
