//! Sends each request to the service for its kind.

use std::future::Future;
use std::sync::{Arc, OnceLock};

use eggs_authorize::AuditLog;
use eggs_cluster::ClusterClient;
use eggs_host::RecoveryAgent;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::settings::RateLimits;
use eggs_proto::{
    AdmissionVerdict, CallError, CallResult, ClientIdentity, MessageKind, Refusal, decode_request,
};
use eggs_raft::Node;
use eggs_rpc::{Answer, Handler, Peer, Reply, Request};

use crate::errors;

/// The service of a server, besides Raft.
pub(crate) trait MessageService: Send + Sync + 'static {
    /// The kind of messages that it handles.
    const KIND: MessageKind;

    /// Handles one message.
    fn serve_message(
        &self,
        node: &Arc<Node>,
        peer: &Peer,
        request: Request,
    ) -> impl Future<Output = Reply> + Send;

    /// Knows which restricted clients may connect, and their limits.
    fn cluster(&self) -> &ClusterClient;

    /// The audit log of the process.
    fn audit_log(&self) -> &AuditLog;

    /// Delays new transactions for `ms` milliseconds. Only the coordinator supports it.
    fn pause_transactions(&self, _node: &Node, _ms: u32) -> CallResult<MetaReply> {
        Err(CallError::NotHosted)
    }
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
    async fn route_request(&self, peer: &Peer, request: Request) -> Reply {
        let Some(node) = self.node.get() else {
            return error_reply(CallError::Unavailable("starting".into()));
        };
        if request.kind == S::KIND {
            return self.service.serve_message(node, peer, request).await;
        }
        match request.kind {
            kind if !peer.holder().may_send(kind, node.id().role()) => {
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
                    Ok(MetaRequest::Hold { ms }) => self.service.pause_transactions(node, ms),
                    Ok(MetaRequest::Recovery(step)) => {
                        self.recovery.answer_step(Some(node), step).await
                    }
                    Ok(asked) => node.handle_meta(asked, request.deadline.into_std()).await,
                    Err(error) => Err(error),
                };
                errors::log_bad_peer(peer, &answer);
                errors::encode_reply(&answer)
            }
            MessageKind::Hello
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

    /// Short requests run on the connection's own task. Queries read memory, and other requests
    /// only pass messages on.
    fn runs_inline(&self) -> bool {
        true
    }
}

fn error_reply(error: CallError) -> Reply {
    errors::encode_reply::<()>(&Err(error))
}
