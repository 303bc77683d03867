//! Limits how much repair asks of each disk and of its own memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eggs_proto::{DiskId, Extent, ExtentBody};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::planning::blocks_of;

/// Extents that are repaired from one disk at the same time.
const PER_DISK: usize = 4;
/// Memory for all extents that are repaired at the same time.
const MEMORY_MIB: u32 = 768;
/// Most memory for each source: the client reads blocks in steps.
const SOURCE_BYTES_MAX: u64 = 4 << 20;

/// Limits the extents that are repaired at the same time.
pub(crate) struct RepairSlots {
    disks: RefCell<BTreeMap<DiskId, Arc<Semaphore>>>,
    memory: Arc<Semaphore>,
}

impl Default for RepairSlots {
    fn default() -> Self {
        Self {
            disks: RefCell::default(),
            memory: Arc::new(Semaphore::new(MEMORY_MIB as usize)),
        }
    }
}

impl RepairSlots {
    /// Waits until the lost blocks of an extent may be repaired. Returns what to drop afterwards.
    ///
    /// All extents wait for disks in the same order, and for memory last. So none waits for another
    /// one that waits for it.
    pub(crate) async fn acquire(&self, extent: &Extent, lost: &[u8]) -> Vec<OwnedSemaphorePermit> {
        let numbered = (0u8..).zip(blocks_of(extent));
        let kept = numbered.filter(|(index, _)| !lost.contains(index));
        let sources: BTreeSet<DiskId> = kept.map(|(_, block)| block.disk_id).collect();
        let mut permits = Vec::new();
        for disk in sources {
            let slots = self.slots_of(disk);
            permits.extend(slots.acquire_owned().await);
        }
        let memory = Arc::clone(&self.memory);
        permits.extend(memory.acquire_many_owned(memory_mib(extent, lost)).await);
        permits
    }

    fn slots_of(&self, disk: DiskId) -> Arc<Semaphore> {
        let mut disks = self.disks.borrow_mut();
        let slots = disks.entry(disk);
        Arc::clone(slots.or_insert_with(|| Arc::new(Semaphore::new(PER_DISK))))
    }
}

fn memory_mib(extent: &Extent, lost: &[u8]) -> u32 {
    let ExtentBody::Blocks { layout, .. } = &extent.body else {
        return 0;
    };
    let made = layout.block_bytes() * lost.len() as u64;
    let read = layout.block_bytes().min(SOURCE_BYTES_MAX) * u64::from(layout.scheme.data);
    let mib = (made + read).div_ceil(1 << 20);
    u32::try_from(mib).unwrap_or(u32::MAX).min(MEMORY_MIB)
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, BlockState, Checksum, ExtentBlock, ExtentLayout, Scheme, StorageClass,
    };
    use futures::FutureExt;

    use super::*;

    /// 2+1 on the given disks.
    fn extent(disks: [u64; 3]) -> Extent {
        let block = |disk_id| ExtentBlock {
            block: BlockId(disk_id),
            disk_id: DiskId(disk_id),
            checksum: Checksum(0),
            state: BlockState::Stored,
        };
        let scheme = Scheme { data: 2, parity: 1 };
        Extent::whole(
            0,
            5000,
            ExtentBody::Blocks {
                class: StorageClass::Hdd,
                layout: ExtentLayout::for_size(5000, scheme, 1 << 20),
                blocks: disks.map(block).to_vec(),
            },
        )
    }

    #[test]
    fn busy_disk_delays_only_its_own_extents() {
        let slots = RepairSlots::default();
        let take = |extent: &Extent| slots.acquire(extent, &[0]).now_or_never();
        let (busy, other) = (extent([1, 2, 3]), extent([1, 4, 5]));
        let mut held: Vec<_> = (0..PER_DISK).map(|_| take(&busy).unwrap()).collect();
        assert!(take(&busy).is_none());
        assert!(take(&extent([2, 3, 9])).is_none());
        assert!(take(&other).is_some(), "the lost block needs no slot");
        held.pop();
        assert!(take(&busy).is_some());
    }
}
