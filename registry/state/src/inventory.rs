//! Where processes run, and which drives hold the disks. The registry remembers both when a process
//! or a disk fails, because that is when an operator needs them.

use std::collections::BTreeMap;

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::activity::DiskDevice;
use eggs_proto::{DiskId, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::tables::{self, DEVICES, HOSTS};

/// Where a process runs, and since when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    pub host: String,
    /// The random number that the process drew when it started.
    pub run: u64,
    /// When the registry first heard of this run.
    pub since: Time,
}

impl Stored for HostRecord {
    const WHAT: &'static str = "registry_hosts";
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DeviceRecord(pub DiskDevice);

impl Stored for DeviceRecord {
    const WHAT: &'static str = "registry_devices";
}

/// The hosts of all processes that have described themselves.
pub fn read_hosts(store: &dyn StoreRead) -> Result<BTreeMap<NodeId, HostRecord>, Fault> {
    Ok(tables::list(store, HOSTS)?.into_iter().collect())
}

/// The hardware of all disks that were described.
pub fn read_devices(store: &dyn StoreRead) -> Result<BTreeMap<DiskId, DiskDevice>, Fault> {
    let all = tables::list::<DiskId, DeviceRecord>(store, DEVICES)?;
    Ok(all.into_iter().map(|(id, found)| (id, found.0)).collect())
}
