//! A cluster of full hard disks, of which two have died. Each host has a collector.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use eggs_client::ClientError;
use eggs_client::maintenance::Repaired;
use eggs_gc::planning::{RepairTraffic, ShardAssignment, blocks_of};
use eggs_gc::{RepairCluster, ShardReader};
use eggs_proto::shard::{ExtentPage, FilesOnDisk, InodePage, ListExtents, ShardQuery, ShardReply};
use eggs_proto::{
    BlockId, BlockState, Checksum, ClusterMap, DiskId, DiskInfo, DiskState, Extent, ExtentBlock,
    ExtentBody, ExtentLayout, FailureDomainId, InodeId, InodeKind, NodeId, NodeInfo, ProcessRole,
    Scheme, ShardId, StorageClass, Time,
};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::clock::{JobQueue, VirtualClock};

const DISK_BYTES: u64 = 20_000_000_000_000;
const EXTENT_BYTES: u64 = 20 << 20;
/// Files have 200 MiB. All extents of a file are on the same disks.
const FILE_EXTENTS: u64 = 10;
/// The client reads blocks in such steps.
const STEP_BYTES: u64 = 4 << 20;
/// Assumed: a seek, the rate of a hard disk, and a request to a shard.
const SEEK_US: u64 = 8000;
const DISK_BYTES_PER_US: u64 = 200;
const REQUEST_US: u64 = 2000;
/// Measured on real processes: CPU time for each rebuilt block, and for reading.
const BLOCK_CPU_US: u64 = 2200;
const CPU_BYTES_PER_US: u64 = 2100;
/// Readers fetch 100 KiB from each disk 20 times a second, which keeps it 17 % busy.
const READS_PER_SECOND: f64 = 20.0;
const READ_BYTES: u64 = 100 << 10;
/// As in `blob/server/src/disk_threads.rs`: repair gives way for so many of its own jobs at most.
const TIMEOUT_FACTOR: u64 = 3;
/// The first disks of the first two hosts.
const DEAD: [u64; 2] = [0, 1];

pub struct ModelCluster {
    pub clock: VirtualClock,
    pub hosts: u64,
    /// Extents that lack one block, and two.
    pub damaged: [Cell<u64>; 2],
    /// Latencies of readers, in microseconds.
    pub latencies: RefCell<Vec<u32>>,
    layout: ExtentLayout,
    map: Arc<ClusterMap>,
    /// Each with the arrival of its next reader.
    disks: Vec<(JobQueue, Cell<u64>)>,
    /// The disks of each file, and a bit for each extent that is not repaired yet.
    files: RefCell<BTreeMap<InodeId, (Vec<u64>, u16)>>,
    index: RefCell<BTreeMap<(ShardId, DiskId), BTreeSet<InodeId>>>,
    random: RefCell<StdRng>,
}

const fn make_disk(disk: u64) -> DiskId {
    DiskId(disk + 1)
}

impl ModelCluster {
    /// Has all files that are on both dead disks, and one in `sample` of those on one.
    pub fn new(disks: u64, hosts: u64, scheme: Scheme, sample: u64) -> Self {
        let cluster = Self {
            clock: VirtualClock::default(),
            hosts,
            damaged: Default::default(),
            latencies: RefCell::default(),
            layout: ExtentLayout::for_size(EXTENT_BYTES, scheme, 1 << 20),
            map: map(disks, hosts).into(),
            disks: vec![Default::default(); disks as usize],
            files: RefCell::default(),
            index: RefCell::default(),
            random: StdRng::seed_from_u64(1).into(),
        };
        let on_each = DISK_BYTES / cluster.layout.block_bytes() / FILE_EXTENTS;
        let on_both = on_each * (scheme.blocks() as u64 - 1) / (disks - disks / hosts);
        (0..on_both).for_each(|_| cluster.add_file(&DEAD));
        for dead in DEAD {
            (0..(on_each - on_both) / sample).for_each(|_| cluster.add_file(&[dead]));
        }
        cluster
    }

    fn add_file(&self, dead: &[u64]) {
        let mut disks = dead.to_vec();
        while disks.len() < self.layout.scheme.blocks() {
            let disk = self.live_disk();
            if disks
                .iter()
                .all(|other| other % self.hosts != disk % self.hosts)
            {
                disks.push(disk);
            }
        }
        let mut files = self.files.borrow_mut();
        let shard = ShardId(self.random.borrow_mut().random());
        let file = InodeId::new(InodeKind::File, shard, files.len() as u64);
        files.insert(file, (disks, (1 << FILE_EXTENTS) - 1));
        for disk in dead {
            self.index
                .borrow_mut()
                .entry((shard, make_disk(*disk)))
                .or_default()
                .insert(file);
        }
        self.damaged[dead.len() - 1].update(|extents| extents + FILE_EXTENTS);
    }

    fn live_disk(&self) -> u64 {
        self.random
            .borrow_mut()
            .random_range(DEAD.len() as u64..self.disks.len() as u64)
    }

    /// Serves the readers of a disk up to a time. They arrive as a Poisson process.
    pub fn serve_readers(&self, disk: u64, until: u64) {
        let (queue, arrival) = &self.disks[disk as usize];
        while arrival.get() < until {
            let end = queue.serve(arrival.get(), SEEK_US + READ_BYTES / DISK_BYTES_PER_US);
            self.latencies
                .borrow_mut()
                .push((end - arrival.get()) as u32);
            let gap = -(1.0 - self.random.borrow_mut().random::<f64>()).ln() / READS_PER_SECOND;
            arrival.update(|at| at + (gap * 1e6) as u64);
        }
    }

    /// Runs a job of repair as soon as no reader waits, and returns when it ends.
    fn serve_fix(&self, disk: u64, micros: u64) -> u64 {
        let (queue, arrival) = &self.disks[disk as usize];
        let now = self.clock.now();
        self.serve_readers(disk, now);
        let due = queue.serve(now, 0) + TIMEOUT_FACTOR * micros;
        loop {
            let start = queue.serve(now, 0).min(due);
            if arrival.get() >= start {
                return queue.serve(now, micros);
            }
            self.serve_readers(disk, start);
        }
    }

    /// Reads or writes on all these disks at once.
    async fn transfer(&self, disks: impl Iterator<Item = u64>, bytes: u64) {
        let now = self.clock.now();
        let ends = disks.map(|disk| self.serve_fix(disk, SEEK_US + bytes / DISK_BYTES_PER_US));
        self.clock.until(ends.max().unwrap_or(now)).await;
    }

    fn damaged_extents(&self, file: InodeId) -> Vec<Extent> {
        let (disks, left) = &self.files.borrow()[&file];
        let block = |disk: &u64| ExtentBlock {
            block: BlockId(0),
            disk_id: make_disk(*disk),
            checksum: Checksum(0),
            state: BlockState::Stored,
        };
        let extent = |at| {
            Extent::whole(
                at * EXTENT_BYTES,
                EXTENT_BYTES,
                ExtentBody::Blocks {
                    class: StorageClass::Hdd,
                    layout: self.layout,
                    blocks: disks.iter().map(block).collect(),
                },
            )
        };
        (0..FILE_EXTENTS)
            .filter(|at| left >> at & 1 == 1)
            .map(extent)
            .collect()
    }

    fn repaired(&self, file: InodeId, extent: &Extent, blocks: usize) {
        let mut files = self.files.borrow_mut();
        let (_, left) = files.get_mut(&file).expect("files stay");
        let bit = 1 << (extent.offset / EXTENT_BYTES);
        assert!(*left & bit != 0, "an extent of {file} was repaired twice");
        *left ^= bit;
        self.damaged[blocks - 1].update(|extents| extents - 1);
        for disk in DEAD.into_iter().filter(|_| *left == 0) {
            self.index
                .borrow_mut()
                .entry((file.shard(), make_disk(disk)))
                .or_default()
                .remove(&file);
        }
    }
}

fn map(disks: u64, hosts: u64) -> ClusterMap {
    let collector = |host| NodeInfo {
        node: NodeId::new(ProcessRole::Gc, host),
        address: String::new(),
        last_seen: Time(0),
        started: Time(0),
    };
    let disk = |disk| DiskInfo {
        disk_id: make_disk(disk),
        node: NodeId::new(ProcessRole::Blocks, (disk % hosts) as u32),
        domain: FailureDomainId((disk % hosts) as u32),
        class: StorageClass::Hdd,
        state: if DEAD.contains(&disk) {
            DiskState::Stale
        } else {
            DiskState::Active
        },
        capacity_bytes: 2 * DISK_BYTES,
        available_bytes: DISK_BYTES,
        used_bytes: DISK_BYTES,
        blocks: 0,
        last_seen: Time(0),
    };
    ClusterMap {
        nodes: (0..hosts as u32).map(collector).collect(),
        disks: (0..disks).map(disk).collect(),
        ..ClusterMap::default()
    }
}

/// What the collector of one host sees.
pub struct ModelCollector<'a> {
    pub cluster: &'a ModelCluster,
    pub host: u32,
    /// `--repair-rate`
    pub limit: u64,
    /// For the limit, and for its one thread. The thread is slower than a link of 25 Gbit/s.
    pub queues: [JobQueue; 2],
}

impl ShardReader for ModelCollector<'_> {
    async fn send_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
    ) -> Result<ShardReply, ClientError> {
        let cluster = self.cluster;
        cluster.clock.until(cluster.clock.now() + REQUEST_US).await;
        Ok(match query {
            ShardQuery::FilesOnDisk(FilesOnDisk {
                disk_id,
                after,
                limit,
            }) => {
                let mut index = cluster.index.borrow_mut();
                let from = after.map_or(Bound::Unbounded, Bound::Excluded);
                let mut files = index
                    .entry((shard, disk_id))
                    .or_default()
                    .range((from, Bound::Unbounded));
                let inodes = files.by_ref().take(limit as usize).copied().collect();
                ShardReply::Inodes(InodePage {
                    inodes,
                    more: files.next().is_some(),
                })
            }
            ShardQuery::Extents(ListExtents { file, .. }) => ShardReply::Extents(ExtentPage {
                extents: cluster.damaged_extents(file),
                more: false,
                content: eggs_proto::ContentStamp {
                    version: file,
                    size: 0,
                },
            }),
            other => panic!("the model has no answer to {other:?}"),
        })
    }
}

impl RepairCluster for ModelCollector<'_> {
    fn map(&self) -> Arc<ClusterMap> {
        self.cluster.map.clone()
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        Ok(self.map())
    }

    fn shard_assignment(&self) -> ShardAssignment {
        ShardAssignment::for_collector(&self.cluster.map, NodeId::new(ProcessRole::Gc, self.host))
    }

    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let (cluster, clock, [limit, thread]) = (self.cluster, &self.cluster.clock, &self.queues);
        let (blocks, bytes) = (indexes.len() as u64, cluster.layout.block_bytes());
        let traffic = RepairTraffic::for_extent(extent, indexes.len());
        let assignment = traffic.charged / self.limit;
        clock
            .until(limit.serve(clock.now(), assignment) - assignment + REQUEST_US)
            .await;
        let sources = &blocks_of(extent)[indexes.len()..][..cluster.layout.scheme.data.into()];
        for done in (0..bytes).step_by(STEP_BYTES as usize) {
            let disks = sources.iter().map(|block| block.disk_id.0 - 1);
            cluster.transfer(disks, STEP_BYTES.min(bytes - done)).await;
        }
        clock
            .until(thread.serve(
                clock.now(),
                blocks * BLOCK_CPU_US + traffic.bytes / CPU_BYTES_PER_US,
            ))
            .await;
        cluster
            .transfer(indexes.iter().map(|_| cluster.live_disk()), bytes)
            .await;
        clock.until(clock.now() + REQUEST_US).await;
        cluster.repaired(file, extent, indexes.len());
        Ok(Repaired {
            blocks,
            bytes: blocks * bytes,
        })
    }
}
