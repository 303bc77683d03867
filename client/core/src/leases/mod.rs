//! Directory leases: the client answers lookups from its cache while it holds a lease
//! (`docs/design/decisions/0049-lease-directories-to-clients.md`).
//!
//! Every change passes `begin_change`, so that the cache knows its effect on names. If the client
//! does not learn the outcome, the change may still happen at any time. Then the client takes a new
//! client id. The servers treat the late change as that of another client, and delay it until the
//! leases of this client have ended.

mod directory_cache;
mod file_cache;
mod pending;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::time::Duration;

use eggs_proto::ShardId;
pub use eggs_rpc::clock::boot_time;
use parking_lot::{Mutex, MutexGuard};
use rand::TryRng as _;
use rand::rngs::SysRng;

pub(crate) use directory_cache::{
    DirectoryCache, DirectoryEffect, DirectoryUse, KnownContent, NameState, NamesOffer, PathLease,
    QueryStamp, SentLeaseRequest, WantedLease,
};

/// The cached directories, and the client id of changes.
#[derive(Debug)]
pub(crate) struct DirectoryLeases(Mutex<LeaseState>);

#[derive(Debug)]
pub(crate) struct LeaseState {
    pub(crate) client: u64,
    pub(crate) cache: DirectoryCache,
    /// The number under which the client awaits recalls. Unlike `client`, it never changes.
    pub(crate) recall_owner: u64,
    /// The shards whose recalls a task awaits, each with the end of its last long lease.
    pub(crate) recallable: HashMap<ShardId, Duration>,
}

/// A number that no other client has. From the operating system: the generators of a thread go on
/// twice after fork(2), and the servers would take two children for one client.
fn unused_number() -> u64 {
    SysRng
        .try_next_u64()
        .expect("the operating system has random numbers")
}

impl DirectoryLeases {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(LeaseState {
            client: unused_number(),
            cache: DirectoryCache::default(),
            recall_owner: unused_number(),
            recallable: HashMap::new(),
        }))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, LeaseState> {
        self.0.lock()
    }

    pub(crate) fn client_id(&self) -> u64 {
        self.0.lock().client
    }

    /// Drops all cached directories and takes a new client id.
    pub(crate) fn reset_client_id(&self) {
        let mut state = self.0.lock();
        state.client = unused_number();
        state.cache = DirectoryCache::default();
    }
}
