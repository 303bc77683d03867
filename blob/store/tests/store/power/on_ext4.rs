//! Power cuts on a real file system: the test shuts ext4 down during writes, without flushing its
//! journal, and mounts it again. Unsynced data are lost. Needs root; skips with a message
//! elsewhere.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use eggs_block_store::{Disk, DiskLayout};
use parking_lot::Mutex;

use super::{Acknowledged, write_until_the_cut};
use crate::common::{DIRECT, LAYOUTS, open_as, volume};

const CUTS: u64 = 4;
const WRITERS: u64 = 4;
const BLOCKS_BEFORE_CUT: u64 = 60;

#[test]
fn power_cut_on_ext4_keeps_acknowledged_writes_and_erases() {
    LAYOUTS.into_iter().for_each(cut_again_and_again);
}

fn cut_again_and_again(layout: DiskLayout) {
    let home = tempfile::tempdir().unwrap();
    let Some(volume) = volume(home.path()) else {
        return;
    };
    let place = volume.path().join("disk");
    let (next, known) = (AtomicU64::new(1), Mutex::new(Acknowledged::default()));
    for cut in 1..=CUTS {
        let disk = open_as(layout, &place, &DIRECT).unwrap();
        known.lock().check(&disk);
        let off = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for _ in 0..WRITERS {
                scope.spawn(|| write_until_the_cut(&disk, &next, &known, &off));
            }
            while next.load(Ordering::SeqCst) < cut * BLOCKS_BEFORE_CUT {
                std::thread::yield_now();
            }
            off.store(true, Ordering::SeqCst);
            volume.cut_power().unwrap();
        });
        drop(disk);
        assert!(
            volume.unmount() && volume.mount(),
            "the file system cannot be mounted again"
        );
    }
    let disk = Disk::open(&place, &DIRECT).unwrap();
    let known = known.lock();
    assert!(known.written.len() > 40 && known.erased.len() > 10);
    known.check(&disk);
}
