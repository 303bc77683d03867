//! The part of a client that sends requests to shards.
//!
//! It gives each change its request id, and keeps the client's own view true around it: a request
//! first waits for the queued changes that it depends on, and its reply updates the leased
//! directories and the places of files. It answers nothing from a cache; `metadata` does that.

mod change_queue;
mod fan_out;
mod lock_wait;
mod places;
mod requests;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use eggs_cluster::ClusterClient;
use eggs_proto::RequestId;

use crate::config::ClientConfig;
use crate::leases::DirectoryLeases;
use crate::read_from::{ReadFrom, ReplicaPreference};
pub use change_queue::{ChangeQueue, QueueNeed};
pub(crate) use fan_out::{REQUESTS_IN_FLIGHT, group_by_shard, run_all};
pub(crate) use lock_wait::LockWait;
use places::FilePlaces;
pub(crate) use requests::poll_recall;
pub use requests::shard_reply;

/// Time-out of one attempt of a query.
pub(crate) const QUERY_ATTEMPT: Duration = Duration::from_secs(1);
/// The same for a page of fsck. A busy shard needs seconds for it, and each retry starts anew.
const FSCK_ATTEMPT: Duration = Duration::from_secs(12);
/// Time-out of one attempt of a change.
pub(crate) const CHANGE_ATTEMPT: Duration = Duration::from_secs(3);

pub(crate) struct ShardClient {
    pub(crate) cluster: ClusterClient,
    pub(crate) leases: DirectoryLeases,
    /// Only of a restricted client.
    pub(crate) places: Option<FilePlaces>,
    /// Only of a mount.
    pub(crate) queue: OnceLock<Arc<dyn ChangeQueue>>,
    read_from: ReadFrom,
    preference: ReplicaPreference,
    sequence: AtomicU64,
}

impl ShardClient {
    pub(crate) fn new(cluster: ClusterClient, config: &ClientConfig) -> Self {
        Self {
            cluster,
            leases: DirectoryLeases::new(),
            places: config.credentials.identity().map(|_| FilePlaces::default()),
            queue: OnceLock::new(),
            read_from: config.read_from,
            preference: ReplicaPreference::random(),
            sequence: AtomicU64::new(1),
        }
    }

    pub(crate) fn next_request_id(&self) -> RequestId {
        RequestId {
            client: self.leases.client_id(),
            sequence: self.sequence.fetch_add(1, Ordering::Relaxed),
        }
    }
}
