//! Three servers in this process.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod cluster;

mod coordinator;
mod cuts;
mod drafts;
mod identities;
mod lost_access;
mod permissions;
mod quotas;
mod shards;
mod trees;
