//! Tests the coordinator together with real shard state machines.

#![allow(clippy::unwrap_used)] // helpers of tests are not seen as tests

mod world;

mod chaos;
mod driver;
mod golden;
mod operations;
mod quotas;
mod random;
mod set_aside;
mod trees;
