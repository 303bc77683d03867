//! Sends frames to peers: the interface between consensus and connections.

use std::time::Duration;

use bytes::Bytes;
use eggs_proto::NodeId;

use crate::TransportError;

/// Sends one [`eggs_proto::MessageKind::Raft`] request and returns its response. The peer's server
/// passes the request to [`crate::Node::handle_peer`].
#[async_trait::async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Sends a request to `to` and waits at most `deadline` for the response.
    async fn send(
        &self,
        to: NodeId,
        body: Bytes,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<(Bytes, Bytes), TransportError>;
}
