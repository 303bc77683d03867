//! The protocol between replicas, and how its messages share frames.
//!
//! **Invariant:** every request of a peer gets a response. Malformed bytes never reach the
//! consensus.
//! **Invariant:** a replica that has just restarted grants no vote, because it has forgotten the
//! leases that it granted.

mod channel;
mod checkpoint;
mod client;
mod commit_index;
pub(crate) mod consensus;
#[cfg(test)]
mod hostile_tests;
mod reachability;
pub(crate) mod rpc_transport;
mod server;
mod stalls;
#[cfg(test)]
mod tests;
pub(crate) mod transport;
pub(crate) mod wire;

pub(crate) use checkpoint::RECEIVER_SILENCE;
pub(crate) use client::{GroupNetwork, PeerChannels};
pub(crate) use commit_index::CommitNotices;
pub(crate) use consensus::AppendAnswer;
pub(crate) use server::PeerServer;
pub(crate) use stalls::Stalls;
pub(crate) use wire::{
    PROBE_GROUP, PeerRequest, PeerResponse, ProbeRequest, ProbeResponse, QuiesceRequest,
    is_misdirected,
};
