//! Connects nodes of one process without sockets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use eggs_proto::NodeId;
use parking_lot::Mutex;

use crate::{Node, Transport, TransportError};

/// A network of nodes in one process. Clones share it.
#[derive(Clone, Default)]
pub struct MemoryNetwork {
    inner: Arc<Mutex<NetworkState>>,
}

#[derive(Default)]
struct NetworkState {
    nodes: BTreeMap<NodeId, Weak<Node>>,
    cut: BTreeSet<(NodeId, NodeId)>,
    /// The size in bytes from which frames to a node get lost.
    lost_from: BTreeMap<NodeId, usize>,
    frames: u64,
}

impl MemoryNetwork {
    fn with<R>(&self, f: impl FnOnce(&mut NetworkState) -> R) -> R {
        f(&mut self.inner.lock())
    }

    pub fn transport(&self, from: NodeId) -> Arc<dyn Transport> {
        Arc::new(MemoryTransport {
            from,
            network: self.clone(),
        })
    }

    /// Makes a node reachable until it is dropped.
    pub fn attach(&self, node: &Arc<Node>) {
        self.with(|inner| inner.nodes.insert(node.id(), Arc::downgrade(node)));
    }

    pub fn nodes(&self) -> Vec<Arc<Node>> {
        self.with(|inner| inner.nodes.values().filter_map(Weak::upgrade).collect())
    }

    pub fn detach(&self, node: NodeId) {
        self.with(|inner| inner.nodes.remove(&node));
    }

    /// Drops all frames between two nodes.
    pub fn cut(&self, one: NodeId, other: NodeId) {
        self.with(|inner| inner.cut.extend([(one, other), (other, one)]));
    }

    /// Drops all frames from one node to the other, but not those of the other direction.
    pub fn cut_one_way(&self, from: NodeId, to: NodeId) {
        self.with(|inner| inner.cut.insert((from, to)));
    }

    /// Drops the frames to a node that have at least so many bytes.
    pub fn lose_large_frames(&self, to: NodeId, bytes: usize) {
        self.with(|inner| inner.lost_from.insert(to, bytes));
    }

    pub fn heal(&self) {
        self.with(|inner| {
            inner.cut.clear();
            inner.lost_from.clear();
        });
    }

    /// Number of frames sent so far.
    pub fn frames(&self) -> u64 {
        self.with(|inner| inner.frames)
    }
}

struct MemoryTransport {
    from: NodeId,
    network: MemoryNetwork,
}

impl MemoryTransport {
    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.network.with(|inner| inner.cut.contains(&(from, to)))
    }
}

#[async_trait::async_trait]
impl Transport for MemoryTransport {
    async fn send(
        &self,
        to: NodeId,
        body: Bytes,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), TransportError> {
        let node = self.network.with(|inner| {
            inner.frames += 1;
            inner.nodes.get(&to).and_then(Weak::upgrade)
        });
        let Some(node) = node else {
            return Err(TransportError::Unreachable(to, "not there".into()));
        };
        let lost_from = self.network.with(|inner| inner.lost_from.get(&to).copied());
        if self.is_cut(self.from, to) || lost_from.is_some_and(|bytes| body.len() >= bytes) {
            tokio::time::sleep(deadline).await;
            return Err(TransportError::Timeout(to));
        }
        let answered = tokio::time::timeout(deadline, node.handle_peer(body, payload)).await;
        match answered {
            Ok(answer) if !self.is_cut(to, self.from) => Ok(answer),
            Ok(_) | Err(_) => Err(TransportError::Timeout(to)),
        }
    }
}
