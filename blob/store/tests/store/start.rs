//! A disk with many blocks serves before it has read them all.

use std::fs::{self, File};

use eggs_block_store::{Disk, WriteOrder};
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, PAGE_BYTES};

use crate::common::{Fixture, NOW, content, fixture, may_erase, may_write, refusal, write};

const PAGE: u64 = PAGE_BYTES as u64;

fn block(number: u64) -> BlockId {
    BlockId(number << 8)
}

fn counted(disk: &Disk) -> [u64; 2] {
    let usage = disk.usage().unwrap();
    [usage.blocks, usage.used_bytes / PAGE]
}

/// A disk with so many sparse block files of two pages.
fn with_files(count: u64) -> Fixture {
    let f = fixture();
    write(&f.disk, block(0), &content(2, 0));
    let length = f.only_block_file().metadata().unwrap().len();
    for BlockId(id) in (1..count).map(block) {
        let slot = id.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 56;
        let file = File::create(f.dir.path().join(format!("blocks/{slot:02x}/{id:016x}")));
        file.unwrap().set_len(length).unwrap();
    }
    f.reopen()
}

#[test]
fn count_begins_as_an_estimate_and_ends_exact_in_spite_of_changes() {
    const FILES: u64 = 20_000;
    let (disk, bytes) = (with_files(FILES), content(5, 1));
    let disk = &disk.disk;
    assert!(
        counted(disk)[0].abs_diff(FILES) < FILES / 20,
        "{:?}",
        counted(disk)
    );
    let mut steps = 0;
    while disk.count_further() {
        steps += 1;
        for number in 4 * steps..4 * steps + 4 {
            disk.erase(&may_erase(disk, &may_write(disk, block(number), &bytes)))
                .unwrap();
            write(disk, block(FILES + number), &bytes);
        }
    }
    assert!(steps > FILES / 400, "the start has read most files");
    assert_eq!(counted(disk), [FILES, 2 * FILES + 4 * steps * 3]);
}

/// Writes blocks of one page in batches.
fn write_packed(disk: &Disk, numbers: std::ops::Range<u64>) -> Vec<WriteOrder> {
    disk.allow_packs();
    let bytes = content(1, 7);
    let orders = Vec::from_iter(numbers.map(|number| may_write(disk, block(number), &bytes)));
    for batch in orders.chunks(256) {
        let batch = Vec::from_iter(batch.iter().map(|order| (order, &bytes[..])));
        assert!(disk.write_many(&batch, NOW).iter().all(Result::is_ok));
        disk.update_pack_list();
    }
    orders
}

#[test]
fn listed_packs_are_read_when_their_blocks_are_needed() {
    const BLOCKS: u64 = 81 * 256 + 10;
    let f = fixture();
    let orders = write_packed(&f.disk, 0..BLOCKS);
    f.disk.erase(&may_erase(&f.disk, &orders[300])).unwrap();
    let f = f.reopen();
    assert_eq!(
        counted(&f.disk),
        [BLOCKS; 2],
        "it has not read the erasure yet"
    );
    assert_eq!(f.disk.read(block(5), 0, 1).unwrap().bytes, content(1, 7));
    assert_eq!(
        refusal(f.disk.read(block(300), 0, 1)),
        BlockRefusal::NotFound
    );
    f.disk.erase(&may_erase(&f.disk, &orders[600])).unwrap();
    let other = content(1, 8);
    let rewritten = f
        .disk
        .write(&may_write(&f.disk, block(900), &other), &other, NOW);
    assert_eq!(refusal(rewritten), BlockRefusal::BadPayload);
    assert_eq!(
        refusal(f.disk.list_blocks(None, 1)),
        BlockRefusal::Overloaded
    );
    while f.disk.count_further() {}
    assert_eq!(counted(&f.disk), [BLOCKS - 2; 2]);
    let listed = f.disk.list_blocks(None, u32::MAX).unwrap().blocks;
    assert_eq!(listed.len() as u64, BLOCKS - 2);
}

#[test]
fn a_listed_pack_that_does_not_open_is_not_taken_for_empty() {
    let f = fixture();
    let orders = write_packed(&f.disk, 0..81 * 256);
    let f = f.reopen();
    let packs = fs::read_dir(f.dir.path().join("packs")).unwrap();
    let first = packs.map(|it| it.unwrap().path()).min().unwrap();
    let away = f.dir.path().join("away");
    fs::rename(&first, &away).unwrap();
    std::os::unix::fs::symlink(&first, &first).unwrap();
    assert!(f.disk.erase(&may_erase(&f.disk, &orders[0])).is_err());
    fs::rename(&away, &first).unwrap();
    assert_eq!(f.disk.read(block(0), 0, 1).unwrap().bytes, content(1, 7));
}

#[test]
fn a_damaged_list_hides_no_block() {
    const BLOCKS: u64 = 33 * 256;
    let mut f = fixture();
    write_packed(&f.disk, 0..BLOCKS);
    let path = f.dir.path().join("pack-list");
    let whole = fs::read(&path).unwrap();
    let mut flipped = whole.clone();
    flipped[100] ^= 1;
    let longer = [&whole[..], &[0; 40]].concat();
    for damaged in [
        &whole[..whole.len() - 1],
        &flipped,
        &longer,
        &whole[..9],
        &[],
    ] {
        fs::write(&path, damaged).unwrap();
        f = f.reopen();
        for number in (0..BLOCKS).step_by(200) {
            f.disk.check_block(block(number)).unwrap();
        }
    }
}

#[test]
fn a_new_pack_never_takes_the_number_of_a_listed_one() {
    let f = fixture();
    write_packed(&f.disk, 0..16 * 256);
    fs::remove_file(f.files_below("packs").into_iter().max().unwrap()).unwrap();
    let f = f.reopen();
    write_packed(&f.disk, 10_000..10_001);
    f.reopen().disk.check_block(block(10_000)).unwrap();
}
