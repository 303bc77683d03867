//! Everything about one path: attributes, versions, the disks that hold it, and how many losses it
//! survives.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, State};
use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::{
    BlockServiceId, BlockState, ClusterMap, Extent, ExtentBody, InodeId, InodeKind, QuotaCharge,
    QuotaUse, ServiceState, Time,
};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::answer::ApiError;
use crate::files::kind_name;
use crate::paths;
use crate::session::DashboardSession;

/// Newest versions to show.
const VERSIONS_MAX: usize = 100;
/// Requests at the same time.
const IN_FLIGHT: usize = 16;

#[derive(Deserialize)]
pub(crate) struct InspectQuery {
    path: String,
}

#[derive(Serialize)]
pub(crate) struct InspectedPath {
    /// What has the name now; `null` if it was deleted.
    current: Option<CurrentInode>,
    /// CurrentInode and old versions, the newest first.
    versions: Vec<VersionJson>,
}

#[derive(Serialize)]
struct CurrentInode {
    inode: String,
    kind: &'static str,
    size: u64,
    physical_bytes: u64,
    mtime_ms: i64,
    mode: u32,
    uid: u32,
    gid: u32,
    /// Of a symlink.
    target: Option<String>,
    /// Totals of everything below a directory.
    below: Option<TreeBelow>,
    /// Of a file.
    placement: Option<BlockPlacement>,
}

#[derive(Serialize)]
struct TreeBelow {
    files: u64,
    bytes: u64,
    /// Bytes that only old versions hold.
    old_bytes: u64,
    /// Quotas that limit the directory, the nearest first.
    quotas: Vec<QuotaJson>,
}

#[derive(Serialize)]
struct QuotaJson {
    bytes: u64,
    bytes_max: Option<u64>,
    files: u64,
    files_max: Option<u64>,
}

#[derive(Serialize)]
struct VersionJson {
    created_ms: u64,
    /// `null` for the current version.
    removed_ms: Option<u64>,
    size: Option<u64>,
    restorable: bool,
}

/// Where the blocks of a file are.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct BlockPlacement {
    extents: usize,
    /// Erasure schemes, as in `10+4`.
    schemes: Vec<String>,
    /// Bytes in the metadata, which all replicas of the shard have.
    inline_bytes: u64,
    /// Further disks that may fail before bytes are lost; `null` without blocks. Negative if bytes
    /// cannot be read now.
    survives: Option<i64>,
    disks: Vec<HoldingDisk>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
struct HoldingDisk {
    service: String,
    domain: String,
    node: String,
    state: &'static str,
    /// Blocks of this file.
    blocks: usize,
}

/// `GET file`: everything about a path.
pub(crate) async fn inspect(
    _session: DashboardSession,
    State(console): State<Arc<Console>>,
    Query(query): Query<InspectQuery>,
) -> Result<Json<InspectedPath>, ApiError> {
    let path = paths::decode(&query.path)?;
    let (client, _permit) = console.client().await?;
    let current = match client.resolve(&path, FollowLast::No).await {
        Ok(found) => Some(current(client, found.inode).await?),
        Err(error) if error.is_not_found() => None,
        Err(error) => return Err(error.into()),
    };
    let versions = if path == b"/" {
        Vec::new()
    } else {
        versions(client, &path).await?
    };
    if current.is_none() && versions.is_empty() {
        return Err(ClientError::from(eggs_proto::Refusal::NotFound).into());
    }
    Ok(Json(InspectedPath { current, versions }))
}

async fn current(client: &Client, inode: InodeId) -> Result<CurrentInode, ClientError> {
    let attributes = client.stat(inode).await?;
    let mut current = CurrentInode {
        inode: inode.to_string(),
        kind: kind_name(inode),
        size: attributes.size,
        physical_bytes: attributes.physical_bytes,
        mtime_ms: attributes.mtime.0 / 1_000_000,
        mode: attributes.mode,
        uid: attributes.uid,
        gid: attributes.gid,
        target: None,
        below: None,
        placement: None,
    };
    match inode.kind() {
        InodeKind::File => {
            let extents = client.extents(inode).await?;
            current.placement = Some(placement(&extents, &client.map()));
        }
        InodeKind::Directory => {
            let totals = client.tree(inode).await?;
            let quotas = client.quotas(inode).await?;
            current.below = Some(TreeBelow {
                files: totals.current.files,
                bytes: narrow(totals.current.bytes),
                old_bytes: narrow(totals.old.bytes),
                quotas: quotas.iter().map(quota_json).collect(),
            });
        }
        InodeKind::Symlink => {
            let target = client.read_link(inode).await.ok(); // a socket or pipe has none
            current.target = target.map(|target| paths::show(&target));
        }
    }
    Ok(current)
}

fn quota_json(quota: &QuotaUse) -> QuotaJson {
    let used = QuotaCharge::from(quota.used);
    QuotaJson {
        bytes: narrow(used.bytes),
        bytes_max: quota.quota.limits.bytes_max,
        files: used.files,
        files_max: quota.quota.limits.files_max,
    }
}

fn narrow(bytes: u128) -> u64 {
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

async fn versions(client: &Client, path: &[u8]) -> Result<Vec<VersionJson>, ClientError> {
    let found = match client.versions(path).await {
        Ok(found) => found,
        Err(error) if error.is_not_found() => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    let current = found.current.iter().map(|dentry| ListedVersion {
        inode: dentry.inode,
        created: found.current_since().unwrap_or(dentry.created),
        removed: None,
        restorable: false,
    });
    let old = found.old.iter().rev().filter(|old| !old.kind.is_marker());
    let old = old.map(|old| ListedVersion {
        inode: old.inode,
        created: old.key.created,
        removed: Some(old.removed),
        restorable: old.owned && !old.collecting,
    });
    let shown = current.chain(old).take(VERSIONS_MAX);
    let shown: Vec<_> = shown.map(|version| version.describe(client)).collect();
    stream::iter(shown).buffered(IN_FLIGHT).try_collect().await
}

struct ListedVersion {
    inode: InodeId,
    created: Time,
    removed: Option<Time>,
    restorable: bool,
}

impl ListedVersion {
    async fn describe(self, client: &Client) -> Result<VersionJson, ClientError> {
        let size = match client.stat(self.inode).await {
            Ok(attributes) => Some(attributes.size),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(error),
        };
        Ok(VersionJson {
            created_ms: self.created.0,
            removed_ms: self.removed.map(|time| time.0),
            size,
            restorable: self.restorable && size.is_some(),
        })
    }
}

/// Summarizes where the blocks of a file are.
fn placement(extents: &[Extent], map: &ClusterMap) -> BlockPlacement {
    let mut placement = BlockPlacement {
        extents: extents.len(),
        ..BlockPlacement::default()
    };
    let mut blocks_on: BTreeMap<BlockServiceId, usize> = BTreeMap::new();
    for extent in extents {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            if let ExtentBody::Inline(bytes) = &extent.body {
                placement.inline_bytes += bytes.len() as u64;
            }
            continue;
        };
        let scheme = layout.scheme.to_string();
        if !placement.schemes.contains(&scheme) {
            placement.schemes.push(scheme);
        }
        let stored = blocks
            .iter()
            .filter(|block| block.state == BlockState::Stored);
        let mut usable = 0;
        for block in stored {
            *blocks_on.entry(block.service).or_default() += 1;
            usable += i64::from(has_data(map, block.service));
        }
        let survives = usable - i64::from(layout.scheme.data);
        let worst = placement.survives.unwrap_or(survives);
        placement.survives = Some(worst.min(survives));
    }
    placement.disks = blocks_on
        .into_iter()
        .map(|(service, blocks)| holding_disk(map, service, blocks))
        .collect();
    placement
}

/// Returns true if the blocks of a disk can be read, if only as a last resort.
fn has_data(map: &ClusterMap, service: BlockServiceId) -> bool {
    map.service(service).is_some_and(|info| match info.state {
        ServiceState::Active | ServiceState::NoRead | ServiceState::NoWrite => true,
        ServiceState::Stale | ServiceState::Decommissioned => false,
    })
}

fn holding_disk(map: &ClusterMap, service: BlockServiceId, blocks: usize) -> HoldingDisk {
    let info = map.service(service);
    let text = |part: Option<String>| part.unwrap_or_else(|| "unknown".to_owned());
    HoldingDisk {
        service: service.to_string(),
        domain: text(info.map(|info| info.domain.to_string())),
        node: text(info.map(|info| info.node.to_string())),
        state: info.map_or("unknown", |info| state_name(info.state)),
        blocks,
    }
}

/// The stable name of a disk's state, as in `/api/v1/status`.
pub(crate) const fn state_name(state: ServiceState) -> &'static str {
    match state {
        ServiceState::Active => "active",
        ServiceState::NoRead => "no_read",
        ServiceState::NoWrite => "no_write",
        ServiceState::Stale => "stale",
        ServiceState::Decommissioned => "decommissioned",
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, BlockServiceInfo, Checksum, ExtentBlock, ExtentLayout, FailureDomainId, NodeId,
        ProcessRole, Scheme, StorageClass,
    };

    use super::*;

    fn map(states: &[ServiceState]) -> ClusterMap {
        let service = |(number, state): (u32, &ServiceState)| BlockServiceInfo {
            service: BlockServiceId(u64::from(number)),
            node: NodeId::new(ProcessRole::Blocks, number),
            domain: FailureDomainId(number),
            class: StorageClass::Hdd,
            state: *state,
            capacity_bytes: 0,
            available_bytes: 0,
            used_bytes: 0,
            blocks: 0,
            last_seen: Time(0),
        };
        ClusterMap {
            services: (1..).zip(states).map(service).collect(),
            ..ClusterMap::default()
        }
    }

    fn extent(services: &[u64], missing: usize) -> Extent {
        let scheme = Scheme { data: 2, parity: 2 };
        let block = |(at, service): (usize, &u64)| ExtentBlock {
            block: BlockId(*service),
            service: BlockServiceId(*service),
            checksum: Checksum(0),
            state: if at < missing {
                BlockState::Missing
            } else {
                BlockState::Stored
            },
        };
        Extent {
            offset: 0,
            size: 100,
            body: ExtentBody::Blocks {
                class: StorageClass::Hdd,
                layout: ExtentLayout::for_size(100, scheme, 1 << 20),
                blocks: services.iter().enumerate().map(block).collect(),
            },
        }
    }

    #[test]
    fn the_worst_extent_decides_what_a_file_survives() {
        let healthy = map(&[ServiceState::Active; 5]);
        let survives = |extents: &[Extent], map| placement(extents, map).survives;
        let whole = extent(&[1, 2, 3, 4], 0);
        assert_eq!(survives(std::slice::from_ref(&whole), &healthy), Some(2));
        let damaged = extent(&[1, 2, 3, 5], 1);
        assert_eq!(survives(&[whole.clone(), damaged], &healthy), Some(1));
        let mut states = [ServiceState::Active; 5];
        states[..3].fill(ServiceState::Stale);
        let placed = placement(&[whole], &map(&states));
        assert_eq!(placed.survives, Some(-1), "it cannot be read now");
        assert_eq!(placed.disks.len(), 4);
        assert_eq!(placed.disks[0].state, "stale");
        assert_eq!(placed.schemes, ["2+2"]);
    }

    #[test]
    fn a_file_in_the_metadata_has_no_disks() {
        let extent = Extent {
            offset: 0,
            size: 3,
            body: ExtentBody::Inline(b"abc".to_vec()),
        };
        let placed = placement(&[extent], &ClusterMap::default());
        assert_eq!((placed.inline_bytes, placed.survives), (3, None));
    }
}
