//! Everything about one path: attributes, versions, the disks that hold it, and how many losses it
//! survives.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::Query;
use eggs_admin::reports::file::DiskLocation;
use eggs_admin::reports::history::{HistoryReport, fetch_history};
use eggs_admin::reports::listing::InodeReport;
use eggs_admin::reports::quota::{QuotaReport, UsageReport};
use eggs_client::{Client, ClientError, FollowLast, OptionalResult as _};
use eggs_proto::{
    BlockState, ClusterMap, DiskId, DiskState, Extent, ExtentBody, InodeId, InodeKind,
};
use serde::Serialize;

use crate::answer::ApiError;
use crate::paths::{self, PathQuery};
use crate::session::DashboardSession;

/// Newest versions to show.
const VERSIONS_MAX: usize = 100;

#[derive(Serialize)]
pub(crate) struct InspectedPath {
    /// `null` if the path was deleted.
    current: Option<CurrentInode>,
    versions: HistoryReport,
}

#[derive(Serialize)]
struct CurrentInode {
    #[serde(flatten)]
    inode: InodeReport,
    /// The totals of a directory.
    below: Option<UsageReport>,
    /// The quotas that limit a directory, the nearest first. They have no paths, because finding
    /// those would list all ancestors.
    quotas: Vec<QuotaReport>,
    placement: Option<BlockPlacement>,
}

/// Where the blocks of a file are. Unlike the list of extents, it stays small for a large file.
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
    #[serde(flatten)]
    location: DiskLocation,
    blocks: usize,
}

/// `GET file`: everything about a path.
pub(crate) async fn inspect_path(
    session: DashboardSession,
    Query(query): Query<PathQuery>,
) -> Result<Json<InspectedPath>, ApiError> {
    let path = paths::decode(&query.path)?;
    let (client, _permit) = session.acquire_client().await?;
    let current = match client.resolve(&path, FollowLast::No).await.if_found()? {
        Some(found) => Some(describe_inode(client, found.inode).await?),
        None => None,
    };
    let place = client.versions(&path).await.if_found()?;
    let versions = fetch_history(client, place.as_slice(), VERSIONS_MAX).await?;
    if current.is_none() && versions.0.is_empty() {
        return Err(ClientError::from(eggs_proto::Refusal::NotFound).into());
    }
    Ok(Json(InspectedPath { current, versions }))
}

async fn describe_inode(client: &Client, inode: InodeId) -> Result<CurrentInode, ClientError> {
    let mut current = CurrentInode {
        inode: InodeReport::fetch(client, client.stat(inode).await?).await?,
        below: None,
        quotas: Vec::new(),
        placement: None,
    };
    match inode.kind() {
        InodeKind::File => {
            let extents = client.extents(inode).await?;
            current.placement = Some(summarize_placement(&extents, &client.map()));
        }
        InodeKind::Directory => {
            current.below = Some(client.tree_totals(inode).await?.into());
            for quota in client.quotas(inode).await? {
                current.quotas.push(QuotaReport::new(&quota, None));
            }
        }
        InodeKind::Symlink => {}
    }
    Ok(current)
}

/// Summarizes where the blocks of a file are.
fn summarize_placement(extents: &[Extent], map: &ClusterMap) -> BlockPlacement {
    let mut placement = BlockPlacement {
        extents: extents.len(),
        ..BlockPlacement::default()
    };
    let mut blocks_on: BTreeMap<DiskId, usize> = BTreeMap::new();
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
            *blocks_on.entry(block.disk_id).or_default() += 1;
            usable += i64::from(has_data(map, block.disk_id));
        }
        let survives = usable - i64::from(layout.scheme.data);
        let worst = placement.survives.unwrap_or(survives);
        placement.survives = Some(worst.min(survives));
    }
    for (disk_id, blocks) in blocks_on {
        let location = DiskLocation::new(disk_id, map);
        placement.disks.push(HoldingDisk { location, blocks });
    }
    placement
}

/// Returns true if the blocks of a disk can be read, if only as a last resort.
fn has_data(map: &ClusterMap, disk_id: DiskId) -> bool {
    map.disk(disk_id).is_some_and(|info| match info.state {
        DiskState::Active | DiskState::NoRead | DiskState::NoWrite => true,
        DiskState::Stale | DiskState::Decommissioned => false,
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, Checksum, DiskInfo, ExtentBlock, ExtentLayout, FailureDomainId, NodeId,
        ProcessRole, Scheme, StorageClass, Time,
    };

    use super::*;

    fn map(states: &[DiskState]) -> ClusterMap {
        let make_disk = |(number, state): (u32, &DiskState)| DiskInfo {
            disk_id: DiskId(u64::from(number)),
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
            disks: (1..).zip(states).map(make_disk).collect(),
            ..ClusterMap::default()
        }
    }

    fn extent(disks: &[u64], missing: usize) -> Extent {
        let scheme = Scheme { data: 2, parity: 2 };
        let block = |(at, disk_id): (usize, &u64)| ExtentBlock {
            block: BlockId(*disk_id),
            disk_id: DiskId(*disk_id),
            checksum: Checksum(0),
            state: if at < missing {
                BlockState::Missing
            } else {
                BlockState::Stored
            },
        };
        Extent::whole(
            0,
            100,
            ExtentBody::Blocks {
                class: StorageClass::Hdd,
                layout: ExtentLayout::for_size(100, scheme, 1 << 20),
                blocks: disks.iter().enumerate().map(block).collect(),
            },
        )
    }

    #[test]
    fn worst_extent_decides_the_fault_tolerance_of_a_file() {
        let healthy = map(&[DiskState::Active; 5]);
        let survives = |extents: &[Extent], map| summarize_placement(extents, map).survives;
        let whole = extent(&[1, 2, 3, 4], 0);
        assert_eq!(survives(std::slice::from_ref(&whole), &healthy), Some(2));
        let damaged = extent(&[1, 2, 3, 5], 1);
        assert_eq!(survives(&[whole.clone(), damaged], &healthy), Some(1));
        let mut states = [DiskState::Active; 5];
        states[..3].fill(DiskState::Stale);
        let placed = summarize_placement(&[whole], &map(&states));
        assert_eq!(placed.survives, Some(-1), "it cannot be read now");
        assert_eq!(placed.disks.len(), 4);
        assert_eq!(placed.disks[0].location.disk_state, "stale");
        assert_eq!(placed.schemes, ["2+2"]);
    }

    #[test]
    fn a_file_in_the_metadata_has_no_disks() {
        let extent = Extent::whole(0, 3, ExtentBody::Inline(b"abc".to_vec()));
        let placed = summarize_placement(&[extent], &ClusterMap::default());
        assert_eq!((placed.inline_bytes, placed.survives), (3, None));
    }
}
