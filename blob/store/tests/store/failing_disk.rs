//! The disk distinguishes unreadable, damaged and missing blocks. After a failed change, it is
//! fenced. The kernel produces the errors. Needs root; skips with a message elsewhere.

use std::path::Path;

use eggs_block_store::{Disk, DiskLayout, PipePool, StoreError};
use eggs_crashfs::forget;
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, PAGE_BYTES};

use crate::common::{
    Aligned, DIRECT, LAYOUTS, NOW, content, files_below, may_erase, may_write, open_as, range,
    refusal, volume, write,
};

const PAGES: usize = 16;
/// Pages of the bad block in front of the place from which nothing can be read. The kernel may give
/// up those, too: it reads several at once.
const GOOD_PAGES: u32 = 4;

fn is_io_error<T: std::fmt::Debug>(result: Result<T, StoreError>) -> bool {
    let code = match result.unwrap_err() {
        StoreError::Io { source, .. } => source.raw_os_error(),
        StoreError::Refused(_) | StoreError::Fenced | StoreError::Missing => None,
    };
    code == Some(rustix::io::Errno::IO.raw_os_error())
}

fn forget_all(disk: &Path) {
    for file in files_below(&disk.join("blocks")) {
        forget(&file).unwrap();
    }
}

#[test]
fn read_error_affects_only_the_unreadable_block() {
    let home = tempfile::tempdir().unwrap();
    let Some(volume) = volume(home.path()) else {
        return;
    };
    let place = volume.path().join("disk");
    let disk = Disk::create(&place, &DIRECT).unwrap();
    let bytes = [1, 2].map(|seed| Aligned::copy(&content(PAGES, seed)));
    let blocks = [BlockId(0x1103), BlockId(0x2203)];
    for (block, bytes) in blocks.iter().zip(&bytes) {
        write(&disk, *block, bytes);
    }
    forget_all(&place);
    let on_device = bytes
        .each_ref()
        .map(|bytes| volume.find(bytes).unwrap().unwrap());
    let (good, bad) = if on_device[0] < on_device[1] {
        (0, 1)
    } else {
        (1, 0)
    };
    volume
        .fail_from(on_device[bad] + u64::from(GOOD_PAGES) * PAGE_BYTES as u64)
        .unwrap();

    let block = blocks[bad];
    assert!(is_io_error(disk.read(block, 0, PAGES as u32)));
    assert!(is_io_error(disk.pin_pages(
        block,
        0,
        PAGES as u32,
        &PipePool::default()
    )));
    assert!(
        disk.read_cached(&[range(block, GOOD_PAGES, 1)])
            .unwrap()
            .is_none()
    );
    assert_eq!(refusal(disk.check_block(block)), BlockRefusal::Unreadable);
    let read = disk.read(blocks[good], 0, PAGES as u32).unwrap();
    assert_eq!(read.bytes, bytes[good][..]);
    assert!(disk.check_block(blocks[good]).is_ok());
    let usage = disk.usage().unwrap();
    assert!(usage.io_errors >= 3, "{}", usage.io_errors);
    assert!(!usage.fenced, "whoever cannot read can write");
}

#[test]
fn a_disk_that_cannot_be_changed_any_more_is_fenced() {
    LAYOUTS.into_iter().for_each(fenced_after_a_failed_change);
}

fn fenced_after_a_failed_change(layout: DiskLayout) {
    let home = tempfile::tempdir().unwrap();
    let Some(volume) = volume(home.path()) else {
        return;
    };
    let place = volume.path().join("disk");
    let bytes = Aligned::copy(&content(2, 1));
    let other = BlockId(0x2203);
    for change in [Change::Write, Change::Erase] {
        let disk = open_as(layout, &place, &DIRECT).unwrap();
        let order = write(&disk, BlockId(0x1103), &bytes);
        volume.cut_power().unwrap();
        let first = match change {
            Change::Write => disk.write(&may_write(&disk, other, &bytes), &bytes, NOW),
            Change::Erase => disk.erase(&may_erase(&disk, &order)),
        };
        assert!(is_io_error(first));
        assert!(disk.is_fenced() && disk.usage().unwrap().fenced);
        let second = disk.write(&may_write(&disk, other, &bytes), &bytes, NOW);
        assert!(matches!(second, Err(StoreError::Fenced)), "{second:?}");
        drop(disk);
        assert!(volume.unmount() && volume.mount());
    }
    // What was acknowledged is there once the disk is well again.
    let disk = Disk::open(&place, &DIRECT).unwrap();
    assert!(disk.check_block(BlockId(0x1103)).is_ok() && !disk.is_fenced());
}

#[test]
fn a_disk_opens_and_serves_the_rest_if_a_pack_is_unreadable() {
    let home = tempfile::tempdir().unwrap();
    let Some(volume) = volume(home.path()) else {
        return;
    };
    let place = volume.path().join("disk");
    let bytes = [1, 2].map(|seed| content(2, seed));
    let blocks = [BlockId(0x1103), BlockId(0x2203)];
    // Each start begins a pack.
    for (block, bytes) in blocks.iter().zip(&bytes) {
        let disk = open_as(DiskLayout::FilesAndPacks, &place, &DIRECT).unwrap();
        write(&disk, *block, bytes);
    }
    let mut packs = files_below(&place.join("packs"));
    packs.sort();
    let table_on_device = |pack: &Path| {
        let table = std::fs::read(pack).unwrap();
        forget(pack).unwrap();
        volume.find(&table[..PAGE_BYTES]).unwrap().unwrap()
    };
    let tables = [0, 1].map(|at| table_on_device(&packs[at]));
    let bad = usize::from(tables[1] > tables[0]);
    volume.fail_from(tables[bad]).unwrap();

    let disk = Disk::open(&place, &DIRECT).unwrap();
    assert_eq!(
        refusal(disk.check_block(blocks[bad])),
        BlockRefusal::NotFound
    );
    assert_eq!(
        disk.list_blocks(None, 10).unwrap().blocks[0].0,
        blocks[1 - bad]
    );
    let usage = disk.usage().unwrap();
    assert!(usage.io_errors > 0 && !usage.fenced, "{usage:?}");
    assert!(packs[bad].exists());
}

#[derive(Clone, Copy)]
enum Change {
    Write,
    Erase,
}
