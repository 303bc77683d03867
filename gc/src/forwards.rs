//! Stores forwards on disks, and restores their copies when disks leave or die (ADR 70).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use eggs_client::{Client, ClientError};
use eggs_proto::block::{ForwardPage, ReadForwards, StoreForwards};
use eggs_proto::forward::{ExtentForward, forward_disks};
use eggs_proto::image::PieceId;
use eggs_proto::{ClusterMap, DiskId, DiskInfo, DiskState, ShardId, encode};
use eggs_rpc::next_tick;
use futures::future::join_all;

use crate::Args;
use crate::cluster::{Cluster, RemoteCluster};
use crate::worker::run_worker;

/// Disks that get each forward. They survive as many losses as the default schemes.
const COPIES: usize = 5;
/// Fewest copies with which the work goes on, if the cluster has so many disks.
const COPIES_MIN: usize = 2;
/// Most disks that one attempt asks.
const DISKS_MAX: usize = 16;
/// Most forwards in one request of a renewal. With inline bytes, they still fit into a frame.
const REQUEST_FORWARDS_MAX: usize = 200;
/// Most forwards whose copies are counted at once. They take about 600 MB of memory.
const CENSUS_FORWARDS_MAX: usize = 4_000_000;
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Longest pause before a renewal is repeated, while a disk fails.
const RETRY_MAX: Duration = Duration::from_secs(3600);

/// Stores forwards of a shard on up to [`COPIES`] disks.
pub(crate) async fn store_forwards(
    client: &Client,
    shard: ShardId,
    forwards: &[ExtentForward],
) -> Result<(), ClientError> {
    let disks = forward_disks(&client.map(), shard.0.into());
    let needed = disks.len().clamp(1, COPIES_MIN);
    let (mut left, mut stored) = (disks.into_iter().take(DISKS_MAX), 0);
    let mut failure = ClientError::Unreachable {
        what: "a disk for forwards".into(),
        cause: "no disk is in service".into(),
    };
    while stored < COPIES && left.len() > 0 {
        let writes = left.by_ref().take(COPIES - stored).map(|disk_id| {
            let forwards = forwards.to_vec();
            let request = StoreForwards { disk_id, forwards };
            client.block_request(disk_id, request, Bytes::new())
        });
        for written in join_all(writes).await {
            match written {
                Ok(_) => stored += 1,
                Err(error) => failure = error,
            }
        }
    }
    if stored < needed {
        Err(failure)
    } else {
        Ok(())
    }
}

/// Restores the copies of all forwards whenever a disk is drained or has died. The collector of
/// shard 0 does so.
pub(crate) async fn renew_loop(client: &Client, cluster: &RemoteCluster, args: &Args) {
    let (mut done, mut pause) = (BTreeSet::new(), LOOK_EVERY);
    run_worker("copy forwards", async || {
        let map = client.map();
        let is_gone = |info: &&DiskInfo| match info.state {
            DiskState::Active | DiskState::NoRead | DiskState::NoWrite => false,
            DiskState::Stale => {
                map.time.ms_since(info.last_seen) / 1000 >= args.repair_after.as_secs()
            }
            DiskState::Decommissioned => true,
        };
        let gone = map.disks.iter().filter(is_gone);
        let gone: BTreeSet<_> = gone.map(|info| info.disk_id).collect();
        done.retain(|disk_id| gone.contains(disk_id));
        if done == gone || !cluster.is_mine(ShardId(0)) {
            pause = LOOK_EVERY;
            return (None, next_tick(pause));
        }
        let disks = map.disks.iter().map(|info| info.disk_id);
        let sources: Vec<_> = disks.filter(|disk| cluster.may_answer(*disk)).collect();
        let renewed = renew_copies(client, &map, &sources).await;
        match renewed {
            Ok(()) => (done, pause) = (gone, LOOK_EVERY),
            Err(_) => pause = RETRY_MAX.min(2 * pause),
        }
        (renewed.err(), next_tick(pause))
    })
    .await;
}

/// Counts the copies of each forward, and adds those that are missing. A disk that fails does not
/// delay the others.
async fn renew_copies(
    client: &Client,
    map: &ClusterMap,
    sources: &[DiskId],
) -> Result<(), ClientError> {
    let (mut census, mut outcome) = (ForwardCensus::default(), Ok(()));
    loop {
        let mut staying = BTreeSet::new();
        for &disk_id in sources {
            let state = map.disk(disk_id).map(|info| info.state);
            let holder = (state != Some(DiskState::Decommissioned)).then_some(disk_id);
            let count = async |forwards: Vec<ExtentForward>| {
                for forward in &forwards {
                    census.count_copy(forward, holder, CENSUS_FORWARDS_MAX);
                }
            };
            match read_log(client, disk_id, count).await {
                Ok(()) => staying.extend(holder),
                Err(error) => outcome = Err(error),
            }
        }
        let next = census.finish_range(CENSUS_FORWARDS_MAX);
        let best = |shard: ShardId| -> Vec<DiskId> {
            let disks = forward_disks(map, shard.0.into()).into_iter();
            let disks = disks.filter(|disk| staying.contains(disk));
            disks.take(COPIES).collect()
        };
        let best: BTreeMap<_, _> = ShardId::all().map(|shard| (shard, best(shard))).collect();
        for &source in sources {
            if census.holders.is_empty() {
                break;
            }
            let copy = async |forwards: Vec<ExtentForward>| {
                for (disk_id, all) in census.take_missing(&forwards, &best) {
                    for part in all.chunks(REQUEST_FORWARDS_MAX) {
                        let forwards = part.to_vec();
                        let request = StoreForwards { disk_id, forwards };
                        let stored = client.block_request(disk_id, request, Bytes::new());
                        if let Err(error) = stored.await {
                            outcome = Err(error);
                            break;
                        }
                    }
                }
            };
            if let Err(error) = read_log(client, source, copy).await {
                outcome = Err(error);
            }
        }
        match next {
            Some(next) => census = next,
            None => return outcome,
        }
    }
}

/// Passes the forwards of a disk to `visit`, file by file.
async fn read_log(
    client: &Client,
    disk_id: DiskId,
    mut visit: impl AsyncFnMut(Vec<ExtentForward>),
) -> Result<(), ClientError> {
    let mut position = Some(0);
    while let Some(from) = position {
        let request = ReadForwards { disk_id, from };
        let (ForwardPage { forwards, next }, _) =
            client.block_request(disk_id, request, Bytes::new()).await?;
        visit(forwards).await;
        position = next;
    }
    Ok(())
}

/// The disks that have each forward. One census covers as many hashes as fit into memory.
#[derive(Debug, Default)]
struct ForwardCensus {
    /// An earlier census has covered the hashes up to this one.
    after: Option<PieceId>,
    holders: BTreeMap<PieceId, Vec<DiskId>>,
}

impl ForwardCensus {
    /// Counts a copy. One on a disk that leaves has no `holder`.
    fn count_copy(&mut self, forward: &ExtentForward, holder: Option<DiskId>, limit: usize) {
        let hash = PieceId::of_bytes(&encode(forward));
        if Some(hash) > self.after {
            let holders = self.holders.entry(hash).or_default();
            let holder = holder.filter(|disk| !holders.contains(disk));
            holders.extend(holder);
        }
        if self.holders.len() > limit {
            self.holders.pop_last();
        }
    }

    /// Keeps only the forwards that lack copies. Returns the next census if this one is full.
    fn finish_range(&mut self, limit: usize) -> Option<Self> {
        let next = (self.holders.len() == limit).then(|| Self {
            after: self.holders.keys().next_back().copied(),
            holders: BTreeMap::new(),
        });
        self.holders.retain(|_, holders| holders.len() < COPIES);
        next
    }

    /// Which of these forwards the best disks of their shards lack. Returns each forward once.
    fn take_missing(
        &mut self,
        forwards: &[ExtentForward],
        best: &BTreeMap<ShardId, Vec<DiskId>>,
    ) -> BTreeMap<DiskId, Vec<ExtentForward>> {
        let mut missing: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for forward in forwards {
            if let Some(holders) = self.holders.remove(&PieceId::of_bytes(&encode(forward)))
                && let Some(disks) = forward.files.first().and_then(|id| best.get(&id.shard()))
            {
                for disk in disks.iter().filter(|disk| !holders.contains(disk)) {
                    missing.entry(*disk).or_default().push(forward.clone());
                }
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::forward::{ExtentFingerprint, ForwardCause, ForwardTarget};
    use eggs_proto::{ExtentLayout, InodeId, Scheme};

    use super::*;

    #[test]
    fn census_adds_each_missing_copy_once_under_any_memory_limit() {
        let layout = ExtentLayout::for_size(4096, Scheme { data: 1, parity: 2 }, 1 << 20);
        let forward = |start| ExtentForward {
            files: vec![InodeId::ROOT],
            cause: ForwardCause::Conversion,
            from: ExtentFingerprint::of_blocks(layout, &[]),
            start,
            size: 1,
            to: ForwardTarget::Hole,
        };
        // Forward N is on the disks 1 to N, twice on each, and on a disk that leaves.
        let forwards: Vec<_> = (0..=5).map(forward).collect();
        let disks = (1..=5).map(DiskId).collect();
        let best = BTreeMap::from([(InodeId::ROOT.shard(), disks)]);
        for limit in [1, 4, 6, 100] {
            let (mut next, mut added) = (Some(ForwardCensus::default()), [0; 6]);
            while let Some(mut census) = next {
                for forward in forwards.iter().chain(&forwards) {
                    census.count_copy(forward, None, limit);
                    for disk in 1..=forward.start {
                        census.count_copy(forward, Some(DiskId(disk)), limit);
                    }
                }
                next = census.finish_range(limit);
                for (disk, copies) in census.take_missing(&forwards, &best) {
                    added[disk.0 as usize] += copies.len();
                }
                assert!(census.take_missing(&forwards, &best).is_empty());
            }
            assert_eq!(added, [0, 1, 2, 3, 4, 5], "{limit}");
        }
    }
}
