//! Sends frames to peers over [`eggs_rpc`].

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::{MessageKind, NodeId};
use eggs_rpc::{Client, Delivery, HostAddress, RpcError};
use parking_lot::Mutex;

use crate::net::is_misdirected;
use crate::{Transport, TransportError};

/// Returns the last known address of a process.
pub type AddressLookup = Box<dyn Fn(NodeId) -> Option<SocketAddr> + Send + Sync>;

/// Reaches peers at configured addresses, or at those of a lookup. After a failure it switches to
/// the other address.
pub struct RpcTransport {
    client: Client,
    peers: BTreeMap<NodeId, HostAddress>,
    lookup: AddressLookup,
    /// The address at which each peer last failed to answer.
    elsewhere: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

impl RpcTransport {
    /// Reaches each peer at its configured address.
    pub fn new(client: Client, peers: BTreeMap<NodeId, SocketAddr>) -> Arc<Self> {
        let peers = peers
            .into_iter()
            .map(|(node, at)| (node, at.into()))
            .collect();
        Self::with_lookup(client, peers, Box::new(|_| None))
    }

    /// Reaches peers at their configured addresses. `lookup` serves peers without one, and peers
    /// that do not answer there.
    pub fn with_lookup(
        client: Client,
        peers: BTreeMap<NodeId, HostAddress>,
        lookup: AddressLookup,
    ) -> Arc<Self> {
        Arc::new(Self {
            client,
            peers,
            lookup,
            elsewhere: Mutex::default(),
        })
    }

    fn address_of(&self, peer: NodeId) -> Option<SocketAddr> {
        let given = self.peers.get(&peer).and_then(HostAddress::choose_address);
        let elsewhere = self.elsewhere.lock();
        match (elsewhere.get(&peer), given) {
            (None, Some(given)) => Some(given),
            (Some(failed), Some(given)) if *failed != given => Some(given),
            (Some(_) | None, _) => (self.lookup)(peer).or(given),
        }
    }

    /// The peer did not answer at this address; the next attempt uses another one.
    fn note_failure(&self, peer: NodeId, address: SocketAddr) {
        let mut elsewhere = self.elsewhere.lock();
        elsewhere.insert(peer, address);
        self.resolve_soon(peer);
    }

    fn resolve_soon(&self, peer: NodeId) {
        if let Some(host) = self.peers.get(&peer) {
            host.note_failure();
        }
    }
}

#[async_trait::async_trait]
impl Transport for RpcTransport {
    async fn send(
        &self,
        to: NodeId,
        body: Bytes,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), TransportError> {
        let Some(address) = self.address_of(to) else {
            self.resolve_soon(to);
            let cause = "its address is not known".into();
            return Err(TransportError::Unreachable(to, cause));
        };
        let asked = self
            .client
            .call(address, MessageKind::Raft, deadline, body, payload)
            .await;
        match asked {
            Ok(reply) => {
                if is_misdirected(&reply.body) {
                    self.note_failure(to, address);
                }
                Ok((reply.body, reply.payload))
            }
            // The former address of a host that has moved answers nothing at all.
            Err(RpcError::Deadline {
                delivery: Delivery::NotExecuted,
                ..
            }) => {
                self.note_failure(to, address);
                Err(TransportError::Timeout(to))
            }
            Err(RpcError::Deadline { .. }) => Err(TransportError::Timeout(to)),
            Err(other) => {
                self.note_failure(to, address);
                Err(TransportError::Unreachable(to, other.to_string()))
            }
        }
    }
}
