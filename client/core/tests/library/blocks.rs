//! Disks and their injected faults.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_block_store::{Disk, DiskOptions, WriteOrder};
use eggs_proto::block::{
    BlockRefusal, BlockReply, BlockRequest, BlockResult, BlockWritten, BlocksWritten, DamagedBlock,
    PageChecksums, ReadBlock, ReportBlock, WriteBlocks,
};
use eggs_proto::{BlockId, DiskId, DiskInfo, FailureDomainId, NodeId, StorageClass};
use parking_lot::Mutex;

use eggs_rpc::clock::wall;

#[derive(Default)]
pub struct Blocks {
    pub disks: HashMap<DiskId, (Arc<Disk>, PathBuf)>,
    /// Delay of each request to these disks.
    pub delays: Mutex<HashMap<DiskId, Duration>>,
    /// These disks answer reads with `Overloaded`.
    pub overloaded: Mutex<HashSet<DiskId>>,
    /// Number of pages of each read request, whether it was answered or not.
    pub reads: Mutex<HashMap<DiskId, Vec<u32>>>,
    /// Number of write requests per disk, whether they succeeded or not.
    pub writes: Mutex<HashMap<DiskId, usize>>,
    /// Reads do not find these blocks.
    pub erased: Mutex<HashSet<BlockId>>,
    /// Received damage reports.
    pub reports: Mutex<Vec<DamagedBlock>>,
    /// If true, damage reports are refused.
    pub deaf: AtomicBool,
}

impl Blocks {
    /// Adds an HDD and a flash disk.
    pub fn add(&mut self, dir: &Path, node: NodeId, domain: FailureDomainId) -> Vec<DiskInfo> {
        let classes = [StorageClass::Hdd, StorageClass::Flash];
        let mut infos = Vec::new();
        for class in classes {
            let path = dir.join(format!("{domain}-{class}"));
            let disk = Disk::create(&path, &DiskOptions::new(class, domain)).unwrap();
            let disk_id = disk.label().disk_id;
            self.disks.insert(disk_id, (Arc::new(disk), path));
            infos.push(eggs_fixture::describe_disk(disk_id, node.index(), class));
        }
        infos
    }

    pub async fn answer(&self, request: BlockRequest, payload: Bytes) -> (BlockResult, Bytes) {
        let disk_id = match &request {
            BlockRequest::Write(WriteOrder { facts, .. }) => facts.disk_id,
            BlockRequest::WriteMany(WriteBlocks { orders }) => orders[0].facts.disk_id,
            BlockRequest::Read(ReadBlock { disk_id, .. })
            | BlockRequest::Report(ReportBlock { disk_id, .. }) => *disk_id,
            other => panic!("{other:?}"),
        };
        if let BlockRequest::Read(ReadBlock { pages, .. }) = &request {
            let mut reads = self.reads.lock();
            reads.entry(disk_id).or_default().push(*pages);
        }
        if let BlockRequest::Read(_) = &request
            && self.overloaded.lock().contains(&disk_id)
        {
            return (Err(BlockRefusal::Overloaded), Bytes::new());
        }
        if let BlockRequest::Read(ReadBlock { block, .. }) = &request
            && self.erased.lock().contains(block)
        {
            return (Err(BlockRefusal::NotFound), Bytes::new());
        }
        if let BlockRequest::Write(_) | BlockRequest::WriteMany(_) = &request {
            let mut writes = self.writes.lock();
            *writes.entry(disk_id).or_default() += 1;
        }
        if let BlockRequest::Report(ReportBlock {
            disk_id,
            block,
            file,
            offset,
        }) = request
        {
            let told = DamagedBlock {
                disk_id,
                block,
                file,
                offset,
            };
            self.reports.lock().push(told);
            return if self.deaf.load(Ordering::Relaxed) {
                (Err(BlockRefusal::Overloaded), Bytes::new())
            } else {
                (Ok(BlockReply::Noted), Bytes::new())
            };
        }
        let delay = self.delays.lock().get(&disk_id).copied();
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let disk = self.disks[&disk_id].0.clone();
        let work = tokio::task::spawn_blocking(move || run(&disk, request, &payload));
        match work.await.unwrap() {
            Ok((reply, pages)) => (Ok(reply), pages),
            Err(refusal) => (Err(refusal), Bytes::new()),
        }
    }

    /// Returns the number of blocks on all disks.
    pub fn count(&self) -> u64 {
        let usage = |(disk, _): &(Arc<Disk>, PathBuf)| disk.usage().unwrap().blocks;
        self.disks.values().map(usage).sum()
    }

    /// Returns the file that contains a block.
    pub fn file(&self, disk_id: DiskId, block: BlockId) -> PathBuf {
        let mut open = vec![self.disks[&disk_id].1.clone()];
        while let Some(dir) = open.pop() {
            for entry in std::fs::read_dir(dir).unwrap() {
                let path = entry.unwrap().path();
                let named = path
                    .file_name()
                    .is_some_and(|name| name == &*block.to_string());
                if named {
                    return path;
                }
                if path.is_dir() {
                    open.push(path);
                }
            }
        }
        panic!("block {block} is not on {disk_id}");
    }
}

fn run(
    disk: &Disk,
    request: BlockRequest,
    payload: &[u8],
) -> Result<(BlockReply, Bytes), BlockRefusal> {
    match request {
        BlockRequest::Write(WriteOrder {
            facts,
            expiry,
            capability,
        }) => {
            let order = WriteOrder {
                facts,
                expiry,
                capability,
            };
            let proof = disk.write(&order, payload, wall())?;
            Ok((BlockReply::Written(BlockWritten { proof }), Bytes::new()))
        }
        BlockRequest::WriteMany(WriteBlocks { orders }) => {
            let mut rest: &[u8] = payload;
            let blocks = orders.iter().map(|it| {
                let block;
                (block, rest) = rest.split_at(it.facts.size as usize);
                (it, block)
            });
            let results = disk.write_many(&Vec::from_iter(blocks), wall());
            let proofs = results.into_iter().map(|it| Ok(it?)).collect();
            Ok((
                BlockReply::WrittenMany(BlocksWritten { proofs }),
                Bytes::new(),
            ))
        }
        BlockRequest::Read(ReadBlock {
            block, page, pages, ..
        }) => {
            let read = disk.read(block, page, pages)?;
            let checksums = read.checksums;
            Ok((BlockReply::Pages(PageChecksums { checksums }), read.bytes))
        }
        other => panic!("{other:?}"),
    }
}
