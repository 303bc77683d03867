//! After a power cut, what was acknowledged is there and what was erased is gone.

mod boundaries;
mod new_disk;
mod on_ext4;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use eggs_block_store::{Disk, DiskLayout};
use eggs_crashfs::{CrashPolicy, CrashTree, MountedCrashFs, PowerBudget, SurvivalRate};
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockFacts, BlockId};
use parking_lot::Mutex;

use crate::common::{Aligned, NOW, content, may_erase, may_write, refusal};

#[derive(Default)]
struct Acknowledged {
    written: BTreeMap<BlockId, BlockFacts>,
    erased: BTreeSet<BlockId>,
    /// Damaged by the test, and not yet written again.
    rotten: BTreeSet<BlockId>,
}

impl Acknowledged {
    fn check(&self, disk: &Disk) {
        for (block, facts) in &self.written {
            let found = disk
                .check_block(*block)
                .unwrap_or_else(|error| panic!("block {block} was lost: {error}"));
            assert_eq!((found.size, found.checksum), (facts.size, facts.checksum));
        }
        for (block, _) in disk.list_blocks(None, 4096).unwrap().blocks {
            assert!(!self.erased.contains(&block), "block {block} came back");
            let whole = disk.check_block(block);
            // The others were not acknowledged, and a pack may have a part of such a block.
            let may_be_torn = disk.label().layout == DiskLayout::FilesAndPacks;
            assert!(
                whole.is_ok() || self.rotten.contains(&block) || may_be_torn,
                "block {block}: {whole:?}"
            );
        }
        for block in &self.erased {
            let bytes = content(1, 0);
            let replayed = disk.write(&may_write(disk, *block, &bytes), &bytes, NOW);
            assert_eq!(refusal(replayed), BlockRefusal::WasErased);
        }
    }
}

/// Writes blocks, and erases every third, until the power is gone. An answer that comes while `off`
/// is set does not count: a machine without power gives none.
fn write_until_the_cut(
    disk: &Disk,
    next: &AtomicU64,
    known: &Mutex<Acknowledged>,
    off: &AtomicBool,
) {
    while !off.load(Ordering::SeqCst) {
        let number = next.fetch_add(1, Ordering::SeqCst);
        let block = BlockId(number << 8);
        // Small ones through the page cache, large ones past it.
        let bytes = Aligned::copy(&content(1 + number as usize % 8, number as u8));
        let order = may_write(disk, block, &bytes);
        if disk.write(&order, &bytes, NOW).is_err() || off.load(Ordering::SeqCst) {
            return;
        }
        known.lock().written.insert(block, order.facts);
        if number.is_multiple_of(3) {
            known.lock().written.remove(&block); // may be gone from here on
            if disk.erase(&may_erase(disk, &order)).is_err() || off.load(Ordering::SeqCst) {
                return;
            }
            known.lock().erased.insert(block);
        }
    }
}

/// Runs `work` on the mounted tree until it ends or the power fails. Returns the tree, with synced
/// and unsynced changes, and the result of `work`. Returns `None` where mounting is not allowed.
fn with_power<T>(
    tree: CrashTree,
    power: PowerBudget,
    work: impl FnOnce(&Path) -> T,
) -> Option<(CrashTree, T)> {
    let point = tempfile::tempdir().unwrap();
    let machine = MountedCrashFs::new(tree, power, point.path()).unwrap()?;
    let done = work(machine.path());
    Some((machine.unmount().unwrap(), done))
}

/// The same without a cut, after which nothing survives that was not synced.
fn without_a_cut<T>(tree: CrashTree, work: impl FnOnce(&Path) -> T) -> Option<(CrashTree, T)> {
    let (tree, done) = with_power(tree, PowerBudget::endless(), work)?;
    Some((
        tree.survivor(&mut CrashPolicy::new(SurvivalRate::Nothing, 0)),
        done,
    ))
}
