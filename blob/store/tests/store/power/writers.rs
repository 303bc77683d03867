//! Several writers at once, who share fsyncs, and a cut before a change that is drawn.

use std::sync::atomic::{AtomicBool, AtomicU64};

use eggs_block_store::{Disk, DiskLayout};
use eggs_crashfs::{CrashPolicy, CrashTree, PowerBudget, SurvivalRate};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{Acknowledged, with_power, without_a_cut, write_until_the_cut};
use crate::common::{DIRECT, LAYOUTS, open_as};

const CUTS: u64 = 24;
const WRITERS: u64 = 4;

#[test]
fn power_cut_under_concurrent_writers_keeps_acknowledged_blocks() {
    LAYOUTS.into_iter().for_each(cut_again_and_again);
}

fn cut_again_and_again(layout: DiskLayout) {
    let seed = eggs_seeds::shift_seed(1);
    println!("seed {seed:#x}");
    let mut rng = StdRng::seed_from_u64(seed);
    let make = |path: &std::path::Path| drop(open_as(layout, path, &DIRECT).unwrap());
    let Some((mut tree, ())) = without_a_cut(CrashTree::default(), make) else {
        return;
    };
    let (next, known) = (AtomicU64::new(1), Mutex::new(Acknowledged::default()));
    for _ in 0..CUTS {
        let power = PowerBudget::for_changes(rng.random_range(0..300));
        let (left, ()) = with_power(tree, power, |path| {
            // What an earlier cut left to clear away may need more power than there is.
            let disk = Disk::open(path, &DIRECT).ok();
            let Some(disk) = disk.filter(|disk| !disk.is_fenced()) else {
                return;
            };
            known.lock().check(&disk);
            if layout == DiskLayout::FilesAndPacks {
                disk.allow_packs();
            }
            let off = AtomicBool::new(false);
            std::thread::scope(|scope| {
                for _ in 0..WRITERS {
                    scope.spawn(|| write_until_the_cut(&disk, &next, &known, &off));
                }
            });
        })
        .unwrap();
        let mut ending = CrashPolicy::new(SurvivalRate::Some, rng.random());
        tree = left.survivor(&mut ending);
    }
    let known = known.into_inner();
    println!(
        "{} written, {} erased",
        known.written.len(),
        known.erased.len()
    );
    assert!(known.written.len() > 40 && known.erased.len() > 10);
    let check = |path: &std::path::Path| known.check(&Disk::open(path, &DIRECT).unwrap());
    without_a_cut(tree, check).unwrap();
}
