//! Small blocks share files, and behave like all other blocks.

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use eggs_block_store::{Disk, DiskLayout, DiskOptions, PipePool};
use eggs_proto::block::BlockRefusal;
use eggs_proto::{BlockId, Checksum, PAGE_BYTES};
use expect_test::expect;
use proptest::prelude::*;

use crate::common::{
    Fixture, NOW, OPTIONS, content, find_content, fixture, may_erase, may_write, range, refusal,
    write,
};

const TABLE_BYTES: u64 = 64 << 10;

fn packing() -> Fixture {
    let f = fixture();
    f.disk.allow_packs();
    f
}

fn restarted(f: Fixture) -> Fixture {
    let f = f.reopen();
    f.disk.allow_packs();
    f
}

fn block(number: u64) -> BlockId {
    BlockId(number << 8)
}

fn overwrite(path: &Path, offset: u64, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(bytes, offset).unwrap();
}

/// Bytes that all packs take on the disk.
fn allocated(f: &Fixture) -> u64 {
    let packs = f.files_below("packs").into_iter();
    packs
        .map(|pack| fs::metadata(pack).unwrap().blocks() * 512)
        .sum()
}

/// Reads the last pages of a block in all ways.
fn assert_readable(disk: &Disk, block: BlockId, bytes: &[u8]) {
    let first = (bytes.len() / PAGE_BYTES / 2) as u32;
    let tail = &bytes[first as usize * PAGE_BYTES..];
    let pages = (tail.len() / PAGE_BYTES) as u32;
    let sums: Vec<Checksum> = Checksum::of_pages(block, first, tail).collect();
    let read = disk.read(block, first, pages).unwrap();
    assert!(read.bytes == tail && read.checksums == sums);
    if let Some(cached) = disk.read_cached(&[range(block, first, pages)]).unwrap() {
        assert!(cached == read);
    }
    let pinned = disk.pin_pages(block, first, pages, &PipePool::default());
    let mut pinned = pinned.unwrap().unwrap();
    let mut piped = vec![0; tail.len()];
    assert_eq!(pinned.read_into(&mut piped).unwrap(), tail.len());
    assert!(piped == tail && pinned.checksums == sums);
    let beyond = disk.read(block, first, pages + 1);
    assert_eq!(refusal(beyond), BlockRefusal::BadRange);
    let whole = Checksum::of_block(bytes);
    assert_eq!(disk.check_block(block).unwrap().checksum, whole);
    assert_eq!(disk.recorded_checksum(block).unwrap(), whole);
}

#[derive(Clone, Debug)]
enum DiskStep {
    Write(u64),
    Erase(u64),
    Restart,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// Block `n` has `n` pages, so the last three get files.
    #[test]
    fn packed_disk_matches_a_map_model(steps in prop::collection::vec(prop_oneof![
        6 => (1..20u64).prop_map(DiskStep::Write),
        2 => (1..20u64).prop_map(DiskStep::Erase),
        1 => Just(DiskStep::Restart),
    ], 40)) {
        let mut f = packing();
        // `None` for erased blocks.
        let mut model = BTreeMap::<u64, Option<Vec<u8>>>::new();
        for step in steps {
            match step {
                DiskStep::Write(number) => {
                    let bytes = content(number as usize, number as u8);
                    let order = may_write(&f.disk, block(number), &bytes);
                    let written = f.disk.write(&order, &bytes, NOW);
                    prop_assert_eq!(written.is_ok(), model.entry(number).or_insert(Some(bytes)).is_some());
                }
                DiskStep::Erase(number) => {
                    let order = may_write(&f.disk, block(number), &content(number as usize, 0));
                    f.disk.erase(&may_erase(&f.disk, &order)).unwrap();
                    model.insert(number, None);
                }
                DiskStep::Restart => f = restarted(f),
            }
            let mut stored = Vec::new();
            for (number, bytes) in &model {
                let Some(bytes) = bytes else {
                    let read = f.disk.read(block(*number), 0, 1);
                    prop_assert_eq!(refusal(read), BlockRefusal::NotFound);
                    continue;
                };
                assert_readable(&f.disk, block(*number), bytes);
                stored.push((block(*number), bytes.len() as u64));
            }
            let usage = f.disk.usage().unwrap();
            prop_assert_eq!(usage.blocks, stored.len() as u64);
            prop_assert_eq!(usage.used_bytes, stored.iter().map(|(_, size)| size).sum::<u64>());
            let mut listed = f.disk.list_blocks(None, 4).unwrap();
            while listed.more {
                let next = f.disk.list_blocks(listed.blocks.last().map(|last| last.0), 4).unwrap();
                listed.blocks.extend(next.blocks);
                listed.more = next.more;
            }
            listed.blocks.sort();
            prop_assert_eq!(listed.blocks, stored);
        }
    }
}

#[test]
fn erase_frees_the_space_of_a_packed_block() {
    let f = packing();
    let bytes = content(3, 0);
    let mut orders: Vec<_> = (1..=300)
        .map(|number| write(&f.disk, block(number), &bytes))
        .collect();
    assert_eq!(f.files_below("packs").len(), 2);
    assert!(f.files_below("blocks").is_empty());
    let (before, kept) = (allocated(&f), orders.remove(100));
    for order in orders.drain(50..150) {
        f.disk.erase(&may_erase(&f.disk, &order)).unwrap();
    }
    // The file system may need a page to record the holes.
    assert!(before - allocated(&f) >= 99 * bytes.len() as u64);
    for order in &orders {
        f.disk.erase(&may_erase(&f.disk, order)).unwrap();
    }
    assert_eq!(f.files_below("packs").len(), 1);
    assert_readable(&f.disk, kept.facts.block, &bytes);
    f.disk.erase(&may_erase(&f.disk, &kept)).unwrap();
    assert!(f.files_below("packs").is_empty());
}

#[test]
fn a_disk_gets_packs_only_when_allowed_and_while_its_index_has_room() {
    let f = fixture();
    let (path, bytes) = (f.dir.path(), content(1, 0));
    write(&f.disk, block(1), &bytes);
    assert!(!path.join("packs").exists());
    drop(f.disk);
    let small = DiskOptions {
        packed_blocks_max: 2,
        ..OPTIONS
    };
    let disk = Disk::open(path, &small).unwrap();
    assert_eq!(disk.label().layout, DiskLayout::Files);
    disk.allow_packs();
    for number in 1..=4 {
        write(&disk, block(number), &bytes);
    }
    let files = crate::common::files_below(&path.join("blocks"));
    assert_eq!(files.len(), 2, "the first and the last block");
    assert_eq!(disk.usage().unwrap().blocks, 4);
    let label = fs::read_to_string(path.join("label")).unwrap();
    assert!(label.contains("\"format_version\": 4"), "{label}");
}

#[test]
fn a_damaged_block_is_replaced_and_spares_its_neighbours() {
    let mut f = packing();
    let all = [1, 2, 3].map(|seed| content(2, seed));
    for (number, bytes) in (1..).zip(&all) {
        write(&f.disk, block(number), bytes);
    }
    let (pack, offset) = find_content(f.dir.path(), &all[1]).unwrap();
    overwrite(&pack, offset + 5000, b"rot");
    assert_eq!(refusal(f.disk.check_block(block(2))), BlockRefusal::Damaged);
    write(&f.disk, block(2), &all[1]);
    f = restarted(f);
    for (number, bytes) in (1..).zip(&all) {
        assert_readable(&f.disk, block(number), bytes);
    }
    let other = may_write(&f.disk, block(2), &all[0]);
    let written = f.disk.write(&other, &all[0], NOW);
    assert_eq!(refusal(written), BlockRefusal::BadPayload);
}

#[test]
fn a_start_frees_the_space_of_a_damaged_entry() {
    let f = packing();
    let (lost, kept) = (content(16, 1), content(1, 2));
    write(&f.disk, block(1), &lost);
    write(&f.disk, block(2), &kept);
    let before = allocated(&f);
    overwrite(&f.files_below("packs")[0], 9, &[0xff]);
    let f = restarted(f);
    assert_eq!(
        refusal(f.disk.check_block(block(1))),
        BlockRefusal::NotFound
    );
    assert_readable(&f.disk, block(2), &kept);
    assert_eq!(f.disk.usage().unwrap().io_errors, 1);
    // The whole table has been written.
    assert!(allocated(&f) <= before + TABLE_BYTES - PAGE_BYTES as u64 - lost.len() as u64);
}

#[test]
fn the_bytes_of_a_pack_are_pinned() {
    let f = packing();
    write(&f.disk, BlockId(0x0102_0304_0506_0708), &content(1, 0));
    let pack = fs::read(f.dir.path().join("packs/0000000000000000")).unwrap();
    let (table, data) = pack.split_at(TABLE_BYTES as usize);
    assert!(data == content(1, 0) && table[88..].iter().all(|byte| *byte == 0));
    let word = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let words: Vec<String> = table[..88].chunks(8).map(word).collect();
    expect![[r#"
        0807060504030201
        1000000001000000
        da35f56b47055522
        7690d245168a3c2a
        45474753424c4b0a
        0100000000000000
        0807060504030201
        0010000000000000
        ecd34a998d8c2a12
        ca3bc48d899b8bfb
        28aedfee57ea5bc9"#]]
    .assert_eq(&words.join("\n"));
}

#[test]
fn each_block_of_a_request_is_stored_or_refused_by_itself() {
    let f = packing();
    // They fill more than one pack, and one of them is too large for any.
    let contents =
        Vec::from_iter((0..300).map(|it| content(if it == 9 { 17 } else { 1 }, it as u8)));
    let orders = Vec::from_iter(
        (1..)
            .zip(&contents)
            .map(|(it, bytes)| may_write(&f.disk, block(it), bytes)),
    );
    let mut blocks = Vec::from_iter(orders.iter().zip(contents.iter().map(Vec::as_slice)));
    (blocks[1].1, blocks[2]) = (blocks[0].1, blocks[0]);
    let mut results = f.disk.write_many(&blocks, NOW);
    let refusals = Vec::from_iter(results.drain(1..3).map(refusal));
    assert_eq!(
        refusals,
        [BlockRefusal::BadPayload, BlockRefusal::Malformed]
    );
    assert!(results.iter().all(Result::is_ok));
    let f = restarted(f);
    for (order, bytes) in &blocks[2..] {
        assert_readable(&f.disk, order.facts.block, bytes);
    }
}

/// Neighbours in a pack are read with one call, and all other ranges one by one.
#[test]
fn ranges_of_several_blocks_read_as_each_does_alone() {
    let f = packing();
    // The last block is too large for a pack.
    for (number, pages) in [(1, 7), (2, 7), (3, 6), (4, 3), (5, 20)] {
        write(&f.disk, block(number), &content(pages, number as u8));
    }
    let wanted: [&[(u64, u32, u32)]; 4] = [
        &[(1, 0, 7), (2, 0, 7), (3, 0, 6), (4, 0, 3)],
        &[(1, 5, 2), (2, 0, 7), (3, 0, 1), (4, 0, 3)],
        &[(2, 0, 7), (1, 0, 7), (3, 1, 5), (4, 0, 3)],
        &[(4, 0, 3), (5, 2, 9), (1, 0, 3), (1, 3, 4)],
    ];
    for ranges in wanted {
        let ranges = Vec::from_iter(ranges.iter().map(|it| range(block(it.0), it.1, it.2)));
        let (mut bytes, mut checksums) = (Vec::new(), Vec::new());
        for it in &ranges {
            let alone = f.disk.read(it.block, it.page, it.pages).unwrap();
            bytes.extend_from_slice(&alone.bytes);
            checksums.extend(alone.checksums);
        }
        let together = f.disk.read_ranges(&ranges).unwrap();
        assert!(together.bytes == bytes && together.checksums == checksums);
        let cached = f.disk.read_cached(&ranges).unwrap();
        assert!(cached.is_none_or(|it| it == together));
    }
    let with_second = |second| f.disk.read_ranges(&[range(block(1), 0, 7), second]);
    assert_eq!(
        refusal(with_second(range(block(2), 0, 8))),
        BlockRefusal::BadRange
    );
    assert_eq!(
        refusal(with_second(range(block(9), 0, 1))),
        BlockRefusal::NotFound
    );
}
