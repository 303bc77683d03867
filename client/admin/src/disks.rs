//! Lists disks, and sets their states.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use eggs_client::{Client, ClientError};
use eggs_proto::registry::{Latency, SetDiskState};
use eggs_proto::{ClusterMap, DiskId, DiskInfo, DiskState, FailureDomainId, Refusal, StorageClass};
use itertools::Itertools as _;
use serde::Serialize;

use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::format::disk::{show_p95, show_reason, show_state};
use crate::format::size::show_size;
use crate::format::table::TextTable;
use crate::format::{as_text, show_optional};
use crate::outcome::ChangeReceipt;
use crate::requests::fetch_map;

#[derive(Debug, Serialize)]
#[serde(transparent)]
pub struct DiskList {
    disks: Vec<DiskReport>,
    /// Why the error counts and latencies are missing, if the request for them failed.
    #[serde(skip)]
    pub warning: Option<AdminError>,
}

/// A disk as the cluster map describes it.
#[derive(Debug, Serialize)]
pub struct DiskReport {
    #[serde(serialize_with = "as_text")]
    disk_id: DiskId,
    node: String,
    #[serde(serialize_with = "as_text")]
    failure_domain: FailureDomainId,
    #[serde(serialize_with = "as_text")]
    class: StorageClass,
    state: DiskState,
    capacity_bytes: u64,
    used_bytes: u64,
    available_bytes: u64,
    blocks: u64,
    last_seen_ms: u64,
    #[serde(flatten)]
    health: Option<DiskHealth>,
}

/// Facts about a disk that the cluster map lacks.
#[derive(Clone, Copy, Debug, Serialize)]
struct DiskHealth {
    io_errors: u64,
    reason: Option<&'static str>,
    reads: Latency,
    writes: Latency,
}

/// Lists all disks with their error counts and latencies.
///
/// # Errors
/// Fails if the registry is unreachable.
pub async fn list_disks(client: &Client) -> AdminResult<DiskList> {
    let mut list = DiskList::new(&*fetch_map(client).await?);
    let conditions = client.disk_conditions().await;
    let by_disk = BTreeMap::from_iter(
        conditions
            .iter()
            .flatten()
            .map(|it| (it.latencies.disk_id, it)),
    );
    for disk in &mut list.disks {
        disk.health = by_disk.get(&disk.disk_id).map(|condition| DiskHealth {
            io_errors: condition.io_errors,
            reason: condition.reason.map(show_reason),
            reads: condition.latencies.reads,
            writes: condition.latencies.writes,
        });
    }
    list.warning = conditions.context("fetch I/O errors and latencies").err();
    Ok(list)
}

/// Sets the state of a disk, without the capacity check of [`crate::drain`].
///
/// # Errors
/// Fails if the disk is unknown, or the client lacks the cluster secret. A retry is safe.
pub async fn set_disk_state(
    client: &Client,
    disk_id: DiskId,
    state: DiskState,
) -> AdminResult<ChangeReceipt> {
    let changed = client.call_registry(SetDiskState { disk_id, state }).await;
    if let Err(ClientError::Refused(Refusal::NotFound)) = changed {
        return Err(unknown_disk_error(disk_id));
    }
    changed.context(format!("set the state of disk {disk_id}"))?;
    let receipt = ChangeReceipt::new(format!("disk {disk_id} is {}", show_state(state)));
    let receipt = receipt.with_value("disk_id", disk_id.to_string());
    Ok(receipt.with_value("state", state))
}

pub(crate) fn unknown_disk_error(disk: DiskId) -> AdminError {
    AdminError::Rejected(format!("there is no disk {disk}; see `eggscli disk list`"))
}

impl DiskReport {
    /// Describes a disk, without its I/O errors and latencies.
    pub fn new(info: &DiskInfo) -> Self {
        Self {
            disk_id: info.disk_id,
            node: info.node.to_string(),
            failure_domain: info.domain,
            class: info.class,
            state: info.state,
            capacity_bytes: info.capacity_bytes,
            used_bytes: info.used_bytes,
            available_bytes: info.available_bytes,
            blocks: info.blocks,
            last_seen_ms: info.last_seen.0,
            health: None,
        }
    }
}

impl DiskList {
    /// `30 active, 2 stale`.
    pub(crate) fn count_states(&self) -> String {
        let states = self
            .disks
            .iter()
            .map(|disk| disk.state)
            .sorted()
            .dedup_with_count();
        let counts = states.map(|(count, state)| format!("{count} {}", show_state(state)));
        counts.pad_using(1, |_| "none".into()).join(", ")
    }

    pub(crate) fn new(map: &ClusterMap) -> Self {
        Self {
            disks: map.disks.iter().map(DiskReport::new).collect(),
            warning: None,
        }
    }
}

impl Display for DiskList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut titles = "DISK|PROCESS|DOMAIN|CLASS|STATE|>USED|>AVAILABLE|>BLOCKS".to_owned();
        if self.disks.iter().any(|disk| disk.health.is_some()) {
            titles += "|>ERRORS|>READ P95|>WRITE P95";
        }
        let (mut table, mut sorted) = (TextTable::new(&titles), Vec::from_iter(&self.disks));
        sorted.sort_by_key(|disk| (disk.failure_domain, disk.class, disk.disk_id));
        for disk in sorted {
            let (state, reason) = (show_state(disk.state), disk.health.and_then(|it| it.reason));
            table.add_row(&[
                &disk.disk_id,
                &disk.node,
                &disk.failure_domain,
                &disk.class,
                &reason.map_or(state.into(), |reason| format!("{state} ({reason})")),
                &show_size(disk.used_bytes),
                &show_size(disk.available_bytes),
                &disk.blocks,
                &show_optional(disk.health.map(|health| health.io_errors)),
                &show_optional(disk.health.map(|health| show_p95(health.reads))),
                &show_optional(disk.health.map(|health| show_p95(health.writes))),
            ]);
        }
        table.fmt(f)
    }
}
