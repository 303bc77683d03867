//! Followers forward requests to the leader, so a client needs the address of only one process.
//!
//! **Invariant:** a request is forwarded at most once. A replica never forwards requests from
//! another replica.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bytes::Bytes;
use eggs_proto::{CallError, MessageKind, NodeId, ProcessRole};
use eggs_rpc::{Client, HostAddress, Peer, Reply, Request};

/// Name under which replicas open connections for forwarding.
const PROGRAM: &str = "eggsshuckle-forward";

/// Returns true if another replica forwards the requests of this connection.
pub(crate) fn is_forwarded(peer: &Peer) -> bool {
    peer.program == PROGRAM && peer.subject().process_role() == Some(ProcessRole::Registry)
}

pub(crate) struct LeaderForwarder {
    rpc: Client,
    members: BTreeMap<NodeId, HostAddress>,
}

impl LeaderForwarder {
    /// `connect` opens connections under the given name.
    pub(crate) fn new(
        connect: impl FnOnce(&str) -> Client,
        members: BTreeMap<NodeId, HostAddress>,
    ) -> Self {
        let rpc = connect(PROGRAM);
        Self { rpc, members }
    }

    /// Forwards the request if `error` names another leader. Returns `None` if there is none to
    /// ask. The caller has already checked the permissions of the connection.
    pub(crate) async fn ask_leader(
        &self,
        peer: &Peer,
        error: &CallError,
        request: &Request,
        known: impl FnOnce(NodeId) -> Option<SocketAddr>,
    ) -> Option<Reply> {
        let CallError::NotLeader {
            leader: Some(leader),
        } = error
        else {
            return None;
        };
        if is_forwarded(peer) {
            return None;
        }
        let given = |node| self.members.get(&node)?.choose_address();
        // A successor serves at the address of its predecessor.
        let address = given(*leader)
            .or_else(|| known(*leader))
            .or_else(|| given(leader.place()))?;
        let timeout = request
            .deadline
            .saturating_duration_since(tokio::time::Instant::now());
        let body = request.body.clone();
        let asked = self
            .rpc
            .call(address, MessageKind::Registry, timeout, body, Bytes::new());
        match asked.await {
            Ok(reply) => Some(reply),
            Err(error) => {
                self.members
                    .get(&leader.place())
                    .inspect(|it| it.note_failure());
                tracing::debug!(%leader, %error, "the leader did not answer");
                None
            }
        }
    }
}
