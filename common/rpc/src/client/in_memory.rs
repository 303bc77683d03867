//! A network in memory, over which a simulator runs the clients that ship.

use std::fmt::Debug;
use std::net::SocketAddr;

use bytes::BytesMut;
use futures::future::BoxFuture;
use tokio::time::timeout_at;

use super::CallRequest;
use crate::filled_reply::{ReceivedReply, spare_capacity};
use crate::{Delivery, Reply, Request, RpcError};

/// Takes the place of all connections of a [`Client`](crate::Client). It authenticates no one.
pub trait MemoryNetwork: Debug + Send + Sync {
    /// Delivers a request. The client drops the future at the deadline of the request.
    fn exchange(&self, to: SocketAddr, request: Request) -> BoxFuture<'_, Result<Reply, RpcError>>;
}

pub(super) async fn call_in_memory(
    network: &dyn MemoryNetwork,
    address: SocketAddr,
    call: CallRequest,
) -> Result<ReceivedReply, RpcError> {
    let request = Request {
        kind: call.kind,
        body: call.body,
        payload: call.payload.parts().concat().into(),
        deadline: call.deadline,
    };
    let reply = timeout_at(call.deadline, network.exchange(address, request)).await;
    let delivery = Delivery::Unknown;
    let Reply { body, mut payload } =
        reply.unwrap_or(Err(RpcError::Deadline { address, delivery }))?;
    let fits = |parts: &Vec<BytesMut>| spare_capacity(parts) == payload.len();
    let mut parts = call.parts.filter(fits);
    for part in parts.iter_mut().flatten() {
        part.extend_from_slice(&payload.split_to(part.capacity() - part.len()));
    }
    Ok(ReceivedReply {
        body,
        payload,
        parts,
        ..ReceivedReply::default()
    })
}
