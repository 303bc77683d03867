//! The part of a client that talks to disks, and remembers how they have behaved.
//!
//! It knows nothing of files or names. Readers and writers tell it which blocks they want.

mod damage_reports;
mod health;
mod latencies;
mod probe;
mod requests;

use eggs_cluster::ClusterClient;
use eggs_proto::BlockId;
use tokio::runtime::Handle;

use crate::config::ClientConfig;
use crate::flow::LinkFlow;
use crate::read_from::ReplicaPreference;
use damage_reports::DamageReports;
pub(crate) use damage_reports::{ExtentPosition, RefusedRead};
pub(crate) use health::{AvoidedDisks, DiskFault, DiskHealth, DiskStatus};
use latencies::ReadLatency;
pub(crate) use probe::{NO_BLOCK, probe_disk};

pub(crate) struct DiskClient {
    pub(crate) cluster: ClusterClient,
    pub(crate) runtime: Handle,
    pub(crate) health: DiskHealth,
    pub(crate) latencies: ReadLatency,
    pub(crate) downloads: LinkFlow,
    pub(crate) uploads: LinkFlow,
    pub(crate) damage_reports: DamageReports,
    /// A restricted client has to prove to a disk that it has seen the extent of a block.
    is_restricted: bool,
    preference: ReplicaPreference,
}

impl DiskClient {
    /// Background tasks run on the current runtime.
    pub(crate) fn new(cluster: ClusterClient, config: &ClientConfig) -> Self {
        Self {
            cluster,
            runtime: Handle::current(),
            health: DiskHealth::default(),
            latencies: ReadLatency::default(),
            downloads: LinkFlow::default(),
            uploads: LinkFlow::default(),
            damage_reports: DamageReports::default(),
            is_restricted: config.credentials.identity().is_some(),
            preference: ReplicaPreference::random(),
        }
    }

    /// Returns which of `count` copies this client reads first. `first` is the id of the first one.
    pub(crate) fn preferred_copy(&self, first: BlockId, count: usize) -> usize {
        self.preference.first_for(first.0) % count
    }
}
