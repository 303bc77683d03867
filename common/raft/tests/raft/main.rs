//! Groups of replicas with real stores and connections, in this process. `tests/crash` is a program
//! of its own, because it has other stores.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod common;

mod backup;
mod catch_up;
mod cluster;
mod commit_index;
mod follower_reads;
mod lease_reads;
mod members;
mod memory_network;
mod one_way;
mod power_cut;
mod quiesce;
mod rebootstrap;
mod reclaim;
mod reset;
mod scrub;

// For `memory_network`, which the unit tests of the crate share.
use eggs_raft::{Node, Transport, TransportError};
