//! The library against a cluster in this process: real connections, real state machines in
//! memory, and real disks in a temporary directory. Groups are not replicated; each test chooses
//! the leader.

#![allow(clippy::unwrap_used)] // a test fails on any error

mod blocks;
mod cluster;
mod node;

mod appending;
mod blocking;
mod cache;
mod content;
mod converting;
mod documented;
mod failures;
mod hedging;
mod locked;
mod names;
mod once;
mod repair;
mod reports;
mod requests;
mod trees;
mod undelete;
mod versions;
mod writers;
