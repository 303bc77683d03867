//! Block services and their injected faults.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eggs_block_store::{Disk, DiskOptions, WriteOrder};
use eggs_proto::block::{BlockRefusal, BlockReply, BlockRequest, BlockResult, DamagedBlock};
use eggs_proto::{
    BlockId, BlockServiceId, BlockServiceInfo, FailureDomainId, NodeId, StorageClass,
};
use parking_lot::Mutex;

use eggs_rpc::clock::wall;

#[derive(Default)]
pub struct Blocks {
    pub disks: HashMap<BlockServiceId, (Arc<Disk>, PathBuf)>,
    /// Delay of each request to these services.
    pub delays: Mutex<HashMap<BlockServiceId, Duration>>,
    /// These services answer reads with `Overloaded`.
    pub overloaded: Mutex<HashSet<BlockServiceId>>,
    /// Number of pages of each read request, whether it was answered or not.
    pub reads: Mutex<HashMap<BlockServiceId, Vec<u32>>>,
    /// Number of write requests per service, whether they succeeded or not.
    pub writes: Mutex<HashMap<BlockServiceId, usize>>,
    /// Reads do not find these blocks.
    pub erased: Mutex<HashSet<BlockId>>,
    /// Received damage reports.
    pub reports: Mutex<Vec<DamagedBlock>>,
    /// If true, damage reports are refused.
    pub deaf: AtomicBool,
}

impl Blocks {
    /// Adds an HDD and a flash disk.
    pub fn add(
        &mut self,
        dir: &Path,
        node: NodeId,
        domain: FailureDomainId,
    ) -> Vec<BlockServiceInfo> {
        let classes = [StorageClass::Hdd, StorageClass::Flash];
        let mut infos = Vec::new();
        for class in classes {
            let path = dir.join(format!("{domain}-{class}"));
            let disk = Disk::create(&path, &DiskOptions::new(class, domain)).unwrap();
            let service = disk.label().service;
            self.disks.insert(service, (Arc::new(disk), path));
            infos.push(eggs_fixture::describe_disk(service, node.index(), class));
        }
        infos
    }

    pub async fn answer(&self, request: BlockRequest, payload: Bytes) -> (BlockResult, Bytes) {
        let service = match &request {
            BlockRequest::Write { facts, .. } => facts.service,
            BlockRequest::WriteMany { orders } => orders[0].facts.service,
            BlockRequest::Read { service, .. } | BlockRequest::Report { service, .. } => *service,
            other => panic!("{other:?}"),
        };
        if let BlockRequest::Read { pages, .. } = &request {
            let mut reads = self.reads.lock();
            reads.entry(service).or_default().push(*pages);
        }
        if let BlockRequest::Read { .. } = &request
            && self.overloaded.lock().contains(&service)
        {
            return (Err(BlockRefusal::Overloaded), Bytes::new());
        }
        if let BlockRequest::Read { block, .. } = &request
            && self.erased.lock().contains(block)
        {
            return (Err(BlockRefusal::NotFound), Bytes::new());
        }
        if let BlockRequest::Write { .. } | BlockRequest::WriteMany { .. } = &request {
            let mut writes = self.writes.lock();
            *writes.entry(service).or_default() += 1;
        }
        if let BlockRequest::Report {
            service,
            block,
            file,
            offset,
        } = request
        {
            let told = DamagedBlock {
                service,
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
        let delay = self.delays.lock().get(&service).copied();
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let disk = self.disks[&service].0.clone();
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
    pub fn file(&self, service: BlockServiceId, block: BlockId) -> PathBuf {
        let mut open = vec![self.disks[&service].1.clone()];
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
        panic!("block {block} is not on {service}");
    }
}

fn run(
    disk: &Disk,
    request: BlockRequest,
    payload: &[u8],
) -> Result<(BlockReply, Bytes), BlockRefusal> {
    match request {
        BlockRequest::Write {
            facts,
            expiry,
            certificate,
        } => {
            let order = WriteOrder {
                facts,
                expiry,
                certificate,
            };
            let proof = disk.write(&order, payload, wall())?;
            Ok((BlockReply::Written { proof }, Bytes::new()))
        }
        BlockRequest::WriteMany { orders } => {
            let mut rest: &[u8] = payload;
            let blocks = orders.iter().map(|it| {
                let block;
                (block, rest) = rest.split_at(it.facts.size as usize);
                (it, block)
            });
            let results = disk.write_many(&Vec::from_iter(blocks), wall());
            let proofs = results.into_iter().map(|it| Ok(it?)).collect();
            Ok((BlockReply::WrittenMany { proofs }, Bytes::new()))
        }
        BlockRequest::Read {
            block, page, pages, ..
        } => {
            let read = disk.read(block, page, pages)?;
            let checksums = read.checksums;
            Ok((BlockReply::Pages { checksums }, read.bytes))
        }
        other => panic!("{other:?}"),
    }
}
