//! The log of forwards.

use std::fs;

use eggs_block_store::Disk;
use eggs_proto::forward::{ExtentFingerprint, ExtentForward, ForwardCause, ForwardTarget};
use eggs_proto::{ExtentLayout, Scheme};

use crate::common::fixture;

fn forward(start: u64) -> ExtentForward {
    let from = ExtentFingerprint {
        layout: ExtentLayout::for_size(1, Scheme { data: 1, parity: 0 }, 1),
        checksums: Vec::new(),
    };
    ExtentForward {
        files: Vec::new(),
        cause: ForwardCause::Append,
        from,
        start,
        size: 1,
        to: ForwardTarget::Hole,
    }
}

fn starts(disk: &Disk) -> Vec<u64> {
    let (mut from, mut starts) = (0, Vec::new());
    while let Some((number, forwards)) = disk.read_forwards(from).unwrap() {
        starts.extend(forwards.iter().map(|forward| forward.start));
        from = number + 1;
    }
    starts
}

#[test]
fn a_torn_or_rotten_frame_costs_no_other_forward() {
    let test = fixture();
    assert_eq!(starts(&test.disk), [0; 0]);
    for start in 1..=3 {
        test.disk.store_forwards(&[forward(start)]).unwrap();
    }
    let file = test.files_below("forwards").remove(0);
    let mut bytes = fs::read(&file).unwrap();
    bytes[20] ^= 1;
    bytes.pop();
    fs::write(&file, bytes).unwrap();
    let test = test.reopen();
    test.disk.store_forwards(&[forward(4), forward(5)]).unwrap();
    assert_eq!(starts(&test.disk), [2, 4, 5]);
}

#[test]
fn full_log_drops_the_oldest_forwards() {
    let mut test = fixture();
    for start in 1..=3 {
        test.disk.store_forwards(&[forward(start)]).unwrap();
        test = test.reopen();
    }
    let mut files = test.files_below("forwards");
    files.sort();
    let capacity = test.disk.usage().unwrap().capacity_bytes;
    let second = fs::File::options().write(true).open(&files[1]).unwrap();
    second.set_len((capacity / 1000).max(64 << 20)).unwrap(); // a hole
    test.disk.store_forwards(&[forward(4)]).unwrap();
    assert_eq!(starts(&test.disk), [3, 4]);
}
