//! Empties disks permanently. The garbage collectors rebuild their blocks on other disks.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use eggs_client::Client;
use eggs_proto::redundancy::Topology;
use eggs_proto::{ClusterMap, DiskId, DiskState, InodeId, PolicySet, ShardId, StorageClass};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::Serialize;

use crate::disks::{DiskReport, set_disk_state, unknown_disk_error};
use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::size::show_size;
use crate::format::{show_list, to_strings};
use crate::outcome::ChangeReceipt;
use crate::requests::{SHARDS_IN_FLIGHT, fetch_map, list_files_on_disk};
use crate::session::AdminSession;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Default)]
pub struct DrainOptions {
    /// Skip the check that the other disks can take the blocks.
    pub force: bool,
    /// Return only when the disks are empty.
    pub wait: bool,
}

/// A disk, and what draining it would need.
#[derive(Debug, Serialize)]
pub struct DrainPreview {
    #[serde(flatten)]
    disk: DiskReport,
    #[serde(flatten)]
    capacity: DrainCapacity,
    domains_needed: usize,
    /// Why the disk cannot be drained; `None` if it can.
    pub objection: Option<String>,
}

/// What a drain moves within one storage class, and what the other writable disks offer.
#[derive(Debug, PartialEq, Eq, Serialize)]
struct DrainCapacity {
    moving_bytes: u64,
    room_bytes: u64,
    domains_left: usize,
}

/// Checks whether one disk can be drained. Returns `None` if the disk is unknown.
///
/// # Errors
/// Fails if the registry or the shard of the root directory is unreachable.
pub async fn preview_drain(client: &Client, disk: DiskId) -> AdminResult<Option<DrainPreview>> {
    let map = fetch_map(client).await?;
    let Some(info) = map.disk(disk) else {
        return Ok(None);
    };
    let capacity = DrainCapacity::new(&map, &[disk].into(), info.class);
    let needs = DrainNeeds::fetch(client, &map, &[disk].into(), info.class).await?;
    Ok(Some(DrainPreview {
        disk: DiskReport::new(info),
        objection: (capacity.objection(info.class, needs.domains)).or(needs.objection),
        capacity,
        domains_needed: needs.domains,
    }))
}

/// Decommissions disks, and reports how many files still have blocks on them.
///
/// # Errors
/// `Rejected`, without any change, if a disk is unknown or the others lack space or failure
/// domains. A retry is safe.
pub async fn drain_disks(
    session: &AdminSession,
    disks: &BTreeSet<DiskId>,
    options: DrainOptions,
) -> AdminResult<ChangeReceipt> {
    let client = &session.client;
    let (map, mut classes) = (fetch_map(client).await?, BTreeSet::new());
    for &disk in disks {
        let info = map.disk(disk).ok_or_else(|| unknown_disk_error(disk))?;
        classes.insert(info.class);
    }
    for class in classes.into_iter().filter(|_| !options.force) {
        let needs = DrainNeeds::fetch(client, &map, disks, class).await?;
        let objection = DrainCapacity::new(&map, disks, class).objection(class, needs.domains);
        if let Some(objection) = objection.or(needs.objection) {
            reject!("{objection}; nothing was changed (add --force to drain anyway)");
        }
    }
    for &disk in disks {
        set_disk_state(client, disk, DiskState::Decommissioned).await?;
    }
    let mut left = count_files(client, disks).await?;
    let (progress, begin) = (session.count_items("files moved", left), Instant::now());
    while options.wait && left > 0 {
        tokio::time::sleep(POLL_INTERVAL).await;
        let before = std::mem::replace(&mut left, count_files(client, disks).await?);
        progress.advance(before.saturating_sub(left) as u64);
    }
    let names = show_list(disks);
    let message = match left {
        0 => format!("{names}: empty; it can be taken away"),
        _ => format!(
            "{names}: {left} files are being moved away\n`eggscli disk drain --wait` shows the \
             progress; `eggscli disk set DISK active` cancels the drain"
        ),
    };
    Ok(ChangeReceipt::new(message)
        .with_value("disks", to_strings(disks))
        .with_value("files_left", left)
        .with_value("seconds", begin.elapsed().as_secs_f64()))
}

/// What the policy of the root directory needs from the disks of a class that stay.
struct DrainNeeds {
    domains: usize,
    /// Why enough failure domains do not suffice.
    objection: Option<String>,
}

impl DrainNeeds {
    async fn fetch(
        client: &Client,
        map: &ClusterMap,
        drained: &BTreeSet<DiskId>,
        class: StorageClass,
    ) -> AdminResult<Self> {
        let before = client.policies(InodeId::ROOT).await;
        let before = before.context("read the policies of /")?;
        Ok(Self::new(&before, map, drained, class))
    }

    /// If EggsFS chooses the schemes, files may get a narrower one that survives as much.
    fn new(
        before: &PolicySet,
        map: &ClusterMap,
        drained: &BTreeSet<DiskId>,
        class: StorageClass,
    ) -> Self {
        let mut left = map.clone();
        left.disks.retain(|it| !drained.contains(&it.disk_id));
        let topology = Topology::from_map(&left);
        let after = PolicySet::resolve(before.all(), map.level, &topology);
        let kept = if after.promise() < before.promise() {
            before
        } else {
            &after
        };
        let sizes = kept.extent.rows.iter().map(|row| row.extent_bytes_max);
        let forms = Vec::from_iter(sizes.map(|size| kept.plan_on_class(size, class).form()));
        let unfit = forms
            .iter()
            .find(|it| !topology.of_class(class).can_hold(**it));
        let unfit = unfit.map(|form| format!("too few {class} disks would remain for {form}"));
        // In another form, all large files are stored anew, and may need more space than now.
        let (old, new) = (before.plan_largest().form(), kept.plan_largest().form());
        let content = before.usable_space(&Topology::from_map(map)).stored_bytes;
        let space = kept.usable_space(&topology);
        let room = space.stored_bytes + space.writable_bytes + space.reserved_bytes;
        let too_large = (old != new && content > room).then(|| {
            let (content, room) = (show_size(content), show_size(room));
            format!("{content} of files need the form {new}, in which the other disks hold {room}")
        });
        Self {
            domains: forms.iter().map(|it| it.domains()).max().unwrap_or(1),
            objection: unfit.or(too_large),
        }
    }
}

async fn count_files(client: &Client, disks: &BTreeSet<DiskId>) -> AdminResult<usize> {
    let lists_of = |&disk| ShardId::all().map(move |shard| list_files_on_disk(client, shard, disk));
    let counts = stream::iter(disks.iter().flat_map(lists_of))
        .map(|files| files.try_fold(0, async |count, _| Ok(count + 1)))
        .buffered(SHARDS_IN_FLIGHT);
    let total = counts.try_fold(0, async |sum, count| Ok(sum + count));
    total.await.context("count the files on the disks")
}

impl DrainCapacity {
    fn new(map: &ClusterMap, drained: &BTreeSet<DiskId>, class: StorageClass) -> Self {
        let disks = map.disks.iter().filter(|info| info.class == class);
        let (leaving, mut staying): (Vec<_>, _) =
            disks.partition(|it| drained.contains(&it.disk_id));
        staying.retain(|info| info.state.takes_writes());
        Self {
            moving_bytes: leaving.iter().map(|info| info.used_bytes).sum(),
            room_bytes: staying.iter().map(|info| info.available_bytes).sum(),
            domains_left: BTreeSet::from_iter(staying.iter().map(|info| info.domain)).len(),
        }
    }

    fn objection(&self, class: StorageClass, needed: usize) -> Option<String> {
        let (moving, room) = (show_size(self.moving_bytes), show_size(self.room_bytes));
        let left = self.domains_left;
        Some(if self.moving_bytes > self.room_bytes {
            format!("{moving} must move, but the other {class} disks have room for {room}")
        } else if left < needed {
            format!("{left} failure domains with {class} disks would remain; files need {needed}")
        } else {
            return None;
        })
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{DiskInfo, FailureDomainId, NodeId, ProcessRole, Time};

    use super::*;

    fn map_of(domains: u32, used_bytes: u64, available_bytes: u64) -> ClusterMap {
        let make_disk = |number: u32| DiskInfo {
            disk_id: DiskId(u64::from(number)),
            node: NodeId::new(ProcessRole::Blocks, number),
            domain: FailureDomainId(number),
            class: StorageClass::Hdd,
            state: DiskState::Active,
            capacity_bytes: used_bytes + available_bytes,
            available_bytes,
            used_bytes,
            blocks: 1,
            last_seen: Time(0),
        };
        ClusterMap {
            disks: (1..=domains).map(make_disk).collect(),
            ..ClusterMap::default()
        }
    }

    #[test]
    fn a_drain_needs_room_for_the_narrower_form() {
        // Without the fourth host, files take 1.71 times their size in place of 1.45.
        let objection = |percent: u64| {
            let mut map = map_of(16, percent << 30, (100 - percent) << 30);
            map.level = eggs_proto::SHARED_DOMAINS.since;
            for (number, info) in (0..).zip(&mut map.disks) {
                info.domain = FailureDomainId(number / 4);
            }
            let policies = PolicySet::resolve([], map.level, &Topology::from_map(&map));
            let (leaving, hdd) = ((13..=16).map(DiskId).collect(), StorageClass::Hdd);
            assert_eq!(
                DrainCapacity::new(&map, &leaving, hdd).objection(hdd, 3),
                None
            );
            DrainNeeds::new(&policies, &map, &leaving, hdd).objection
        };
        assert_eq!(objection(60), None);
        assert!(objection(70).unwrap().contains("need the form 7+5"));
    }

    #[test]
    fn a_drain_needs_room_and_failure_domains_elsewhere() {
        let leaving = BTreeSet::from([DiskId(1), DiskId(2)]);
        let hdd = StorageClass::Hdd;
        let objection = |map: &ClusterMap, needed| {
            DrainCapacity::new(map, &leaving, hdd).objection(hdd, needed)
        };
        assert_eq!(objection(&map_of(16, 100, 50), 14), None);
        let narrow = objection(&map_of(15, 100, 50), 14).unwrap();
        assert!(narrow.starts_with("13 failure domains with HDD disks"));
        let full = map_of(16, 100, 10);
        let no_room = objection(&full, 14).unwrap();
        assert!(no_room.ends_with("HDD disks have room for 140B"));
        assert_eq!(
            DrainCapacity::new(&full, &leaving, hdd),
            DrainCapacity {
                moving_bytes: 200,
                room_bytes: 140,
                domains_left: 14,
            }
        );
        let mut map = map_of(17, 100, 50);
        for info in &mut map.disks[4..8] {
            info.state = DiskState::NoWrite;
        }
        assert!(objection(&map, 14).is_some());
        assert_eq!(objection(&map, 11), None);
    }
}
