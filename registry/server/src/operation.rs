//! The interface of all requests: who may send one, and how a replica serves it.
//!
//! **Invariant:** a process reports only about itself.
//! **Invariant:** only shards and the authority learn the keys of disks.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eggs_host::read_error;
use eggs_machine::{Fault, StoreRead};
use eggs_proto::ProcessRole::{self, Blocks, Cdc, Gc, Shard};
use eggs_proto::credential::CertificateSubject;

use eggs_proto::registry::{RegistryReply, TypedRequest};
use eggs_proto::{
    AccessRight, CallError, CallResult, IdentityRoot, InodeId, InvalidArgument, NodeId, Refusal,
    RequestId, encode,
};
use eggs_raft::Node;
use eggs_registry_state::{RegistryCommand, RegistryOutcome};
use eggs_rpc::Peer;

use crate::replica::{Replica, unreadable_state};

/// One kind of request. A request whose replies are cached sets `R` to [`EncodedReply`].
pub(crate) trait Operation<R = <Self as TypedRequest>::Reply>: TypedRequest {
    /// Who may send the request, besides the authority.
    const CALLER: Caller<Self>;

    /// Whether a follower forwards the request to the leader. It does so with its own credential,
    /// so this must be false if the reply depends on the caller.
    const IS_FORWARDED: bool = true;

    /// [`Operation::CALLER`], if it depends on the request.
    fn caller(&self) -> Caller<Self> {
        Self::CALLER
    }

    /// What the audit log and the event log record if the request succeeds.
    fn audit_entry(&self) -> Option<AuditEntry> {
        None
    }

    /// Serves a request that the peer may send.
    async fn serve(self, cx: &RequestContext<'_>) -> CallResult<R>;
}

/// The roles of all processes outside of the registry.
pub(crate) const SERVERS: &[ProcessRole] = &[Shard, Cdc, Blocks, Gc];
/// Those of them that have replicas.
pub(crate) const METADATA_SERVERS: &[ProcessRole] = &[Shard, Cdc];

/// Who may send a request of type `T`.
pub(crate) enum Caller<T> {
    /// Every process and every client.
    Anyone,
    /// Every process, and holders of a client secret.
    Unrestricted,
    ClientSecret,
    /// Holders of a client secret, and every process with this role.
    ClientSecretOr(ProcessRole),
    /// Restricted clients (ADR 57).
    RestrictedClient,
    /// Holders of a client secret, and identities that have this directory as a read-only root.
    ReaderOf(InodeId),
    Role(&'static [ProcessRole]),
    /// The process that the request names, if it has one of these roles.
    Itself(&'static [ProcessRole], fn(&T) -> NodeId),
    /// Only the operator and the processes of the registry.
    Authority,
}

impl<T> Caller<T> {
    /// Returns true if the subject may send the request.
    pub(crate) fn permits(self, subject: &CertificateSubject, request: &T) -> bool {
        let role = subject.process_role();
        let has_role = |roles: &[ProcessRole]| role.is_some_and(|role| roles.contains(&role));
        let has_client_secret = matches!(subject, CertificateSubject::Client(_));
        let is_restricted = subject.identity().is_some();
        let is_named = match self {
            Self::Anyone => role.is_some() || has_client_secret || is_restricted,
            Self::Unrestricted => role.is_some() || has_client_secret,
            Self::ClientSecret => has_client_secret,
            Self::ClientSecretOr(role) => has_client_secret || has_role(&[role]),
            Self::RestrictedClient => is_restricted,
            Self::ReaderOf(dir) => {
                let root = IdentityRoot {
                    dir,
                    right: AccessRight::Read,
                };
                has_client_secret
                    || subject
                        .identity()
                        .is_some_and(|it| it.identity.roots.contains(&root))
            }
            Self::Role(roles) => has_role(roles),
            Self::Itself(roles, node) => has_role(roles) && subject.is_process(node(request)),
            Self::Authority => false,
        };
        // A follower forwards requests under its own name, after this check.
        is_named || subject.is_authority()
    }
}

/// A change by the operator.
pub(crate) struct AuditEntry {
    pub event: &'static str,
    pub subject: String,
}

impl AuditEntry {
    pub(crate) fn new(event: &'static str, subject: impl ToString) -> Self {
        let subject = subject.to_string();
        Self { event, subject }
    }
}

/// A successful [`RegistryOutcome`], encoded.
pub(crate) struct EncodedReply(pub Bytes);

impl<T: Into<RegistryReply>> From<T> for EncodedReply {
    fn from(reply: T) -> Self {
        Self(encode(&RegistryOutcome::Ok(reply.into())).into())
    }
}

/// The replica that serves a request, and the sender.
pub(crate) struct RequestContext<'a> {
    pub node: &'a Node,
    pub replica: &'a Arc<Replica>,
    pub peer: &'a Peer,
    pub id: Option<RequestId>,
    pub deadline: Instant,
}

impl RequestContext<'_> {
    /// Reads the state on the leader. Linearizable.
    pub(crate) async fn read_state<T>(
        &self,
        read: impl FnOnce(&dyn StoreRead) -> Result<T, Fault>,
    ) -> CallResult<T> {
        let read = self.replica.group.read(read, self.deadline).await;
        read.map_err(read_error)?.map_err(unreadable_state)
    }

    /// Proposes a command under the id of the request, and returns its reply.
    pub(crate) async fn propose<T: TryFrom<RegistryReply>>(
        &self,
        command: impl Into<RegistryCommand>,
    ) -> CallResult<T> {
        self.propose_within(command, Duration::ZERO).await
    }

    /// The command waits for up to `deferral`, so that it can share an entry.
    pub(crate) async fn propose_within<T: TryFrom<RegistryReply>>(
        &self,
        command: impl Into<RegistryCommand>,
        deferral: Duration,
    ) -> CallResult<T> {
        let command = command.into();
        let reply = self
            .replica
            .propose_within(&command, self.id, deferral, self.deadline);
        // The type differs only if the sender has used the id for another request.
        reply.await?.try_into().map_err(|_| CallError::Malformed)
    }

    /// Proposes an idempotent command, which needs no row in the reply table.
    pub(crate) async fn propose_without_id(&self, command: RegistryCommand) -> CallResult<()> {
        let reply = self.replica.propose(&command, None, self.deadline);
        reply.await.map(drop)
    }
}

/// Refuses a list with more than `max` items.
pub(crate) fn check_length<T>(list: &[T], max: usize) -> Result<(), Refusal> {
    if list.len() > max {
        return Err(Refusal::Invalid(InvalidArgument::List));
    }
    Ok(())
}
