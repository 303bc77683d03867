//! The disk writes and erases only with a matching capability, and an erased block never returns.

use eggs_block_store::{Disk, EraseOrder, WriteOrder};
use eggs_proto::block::BlockRefusal;
use eggs_proto::{
    BlockFacts, BlockId, CAPABILITY_MS, CLOCK_SKEW_MS_MAX, Checksum, DiskId, MacTag,
    PREALLOCATED_BLOCK_BYTES_MAX, ShardId, Statement, Time,
};

use crate::common::{NOW, content, fixture, may_erase, may_write, refusal, write};

const BLOCK: BlockId = BlockId(0x0507);

#[test]
fn write_round_trips_and_is_idempotent() {
    let f = fixture();
    let bytes = content(5, 1);
    let order = write(&f.disk, BLOCK, &bytes);
    let first = f.disk.usage().unwrap();
    assert_eq!((first.blocks, first.used_bytes), (1, bytes.len() as u64));
    let again = f.disk.write(&order, &bytes, NOW).unwrap();
    assert!(
        f.disk
            .label()
            .key
            .verify(Statement::Written, &order.facts, &again)
    );
    assert_eq!(f.disk.usage().unwrap().blocks, 1);

    let f = f.reopen();
    let read = f.disk.read(BLOCK, 1, 3).unwrap();
    assert_eq!(read.bytes, bytes[4096..4 * 4096]);
    for (number, page) in read.bytes.chunks(4096).enumerate() {
        let expected = Checksum::of_page(BLOCK, number as u32 + 1, page);
        assert_eq!(read.checksums[number], expected);
    }
    assert_eq!(
        f.disk.check_block(BLOCK).unwrap().checksum,
        order.facts.checksum
    );
    let usage = f.disk.usage().unwrap();
    assert_eq!((usage.blocks, usage.used_bytes), (1, bytes.len() as u64));
}

#[test]
fn mismatched_capability_is_refused() {
    let f = fixture();
    let bytes = content(2, 1);
    let good = may_write(&f.disk, BLOCK, &bytes);
    let forged = WriteOrder {
        capability: MacTag([7; 16]),
        ..good
    };
    let other_block = WriteOrder {
        facts: BlockFacts {
            block: BlockId(9),
            ..good.facts
        },
        ..good
    };
    let longer = WriteOrder {
        expiry: good.expiry.plus_ms(1),
        ..good
    };
    let to_erase = WriteOrder {
        capability: may_erase(&f.disk, &good).capability,
        ..good
    };
    for order in [forged, other_block, longer, to_erase] {
        let result = f.disk.write(&order, &bytes, NOW);
        assert_eq!(refusal(result), BlockRefusal::BadCapability);
    }
    let elsewhere = WriteOrder {
        facts: BlockFacts {
            disk_id: DiskId(1),
            ..good.facts
        },
        ..good
    };
    let result = f.disk.write(&elsewhere, &bytes, NOW);
    assert_eq!(refusal(result), BlockRefusal::WrongDisk);
    let result = f.disk.write(&good, &content(2, 2), NOW);
    assert_eq!(refusal(result), BlockRefusal::BadPayload);
    let result = f.disk.write(&good, &bytes[..4096], NOW);
    assert_eq!(refusal(result), BlockRefusal::BadPayload);
    assert_eq!(f.files_below("."), [f.dir.path().join("./label")]);
}

#[test]
fn invalid_block_sizes_are_refused() {
    let f = fixture();
    for bytes in [vec![], vec![1; 4095], vec![1; 4097]] {
        let order = may_write(&f.disk, BLOCK, &bytes);
        let result = f.disk.write(&order, &bytes, NOW);
        assert_eq!(refusal(result), BlockRefusal::BadPayload);
    }
}

#[test]
fn capability_is_refused_outside_its_validity_period() {
    let f = fixture();
    let bytes = content(1, 1);
    let order = may_write(&f.disk, BLOCK, &bytes);
    let late = f.disk.write(&order, &bytes, order.expiry.plus_ms(1));
    assert_eq!(refusal(late), BlockRefusal::Expired);
    let earliest = Time(order.expiry.0 - CAPABILITY_MS - CLOCK_SKEW_MS_MAX);
    let early = f.disk.write(&order, &bytes, Time(earliest.0 - 1));
    assert_eq!(refusal(early), BlockRefusal::Expired);
    f.disk.write(&order, &bytes, earliest).unwrap();
    f.disk.write(&order, &bytes, order.expiry).unwrap();
}

#[test]
fn rewrite_with_different_content_is_refused() {
    let f = fixture();
    write(&f.disk, BLOCK, &content(1, 1));
    let other = content(1, 2);
    let order = may_write(&f.disk, BLOCK, &other);
    let result = f.disk.write(&order, &other, NOW);
    assert_eq!(refusal(result), BlockRefusal::BadPayload);
    assert_eq!(f.disk.read(BLOCK, 0, 1).unwrap().bytes, content(1, 1));
}

#[test]
fn an_erased_block_cannot_be_replayed() {
    let f = fixture();
    let bytes = content(2, 1);
    let order = write(&f.disk, BLOCK, &bytes);
    let erase = may_erase(&f.disk, &order);
    let proof = f.disk.erase(&erase).unwrap();
    assert!(
        f.disk
            .label()
            .key
            .verify(Statement::Erased, &order.facts, &proof)
    );
    assert_eq!(refusal(f.disk.read(BLOCK, 0, 1)), BlockRefusal::NotFound);
    assert_eq!(f.disk.usage().unwrap().blocks, 0);
    assert_eq!(
        refusal(f.disk.write(&order, &bytes, NOW)),
        BlockRefusal::WasErased
    );
    assert_eq!(f.disk.erase(&erase).unwrap(), proof);

    let f = f.reopen();
    assert_eq!(
        refusal(f.disk.write(&order, &bytes, NOW)),
        BlockRefusal::WasErased
    );
    let until = order.expiry.plus_ms(CLOCK_SKEW_MS_MAX);
    assert_eq!(f.disk.sweep_tombstones(until), 0);
    assert_eq!(f.disk.sweep_tombstones(until.plus_ms(1)), 1);
    assert_eq!(f.files_below("gone").len(), 1, "only the watermark");
    let late = f.disk.write(&order, &bytes, until.plus_ms(1));
    assert_eq!(refusal(late), BlockRefusal::Expired);
}

#[test]
fn erase_of_an_unwritten_block_prevents_later_writes() {
    let f = fixture();
    let bytes = content(1, 1);
    let order = may_write(&f.disk, BLOCK, &bytes);
    f.disk.erase(&may_erase(&f.disk, &order)).unwrap();
    assert_eq!(
        refusal(f.disk.write(&order, &bytes, NOW)),
        BlockRefusal::WasErased
    );
}

#[test]
fn erased_blocks_stay_erased_after_the_date_steps_back() {
    let (f, bytes) = (fixture(), content(1, 1));
    let block = |counter| BlockId::new(ShardId(3), (5_u64 << 32) + counter);
    let orders = [1, 2, 3].map(|counter| write(&f.disk, block(counter), &bytes));
    let next_day = NOW.plus_ms(86_400_000);
    // The watermark of the others covers the first block, which therefore needs no tombstone.
    for (order, tombstones) in [(orders[1], 1), (orders[2], 1), (orders[0], 0)] {
        f.disk.erase(&may_erase(&f.disk, &order)).unwrap();
        assert_eq!(f.disk.sweep_tombstones(next_day), tombstones);
        assert_eq!(f.files_below("gone").len(), 1);
    }
    let f = f.reopen();
    for order in &orders {
        let replayed = f.disk.write(order, &bytes, NOW);
        assert_eq!(refusal(replayed), BlockRefusal::Expired);
    }
    write(&f.disk, block(4), &bytes);
    write(&f.disk, BlockId::new(ShardId(4), 5 << 32), &bytes);
    write(&f.disk, BlockId::new(ShardId(3), 4 << 32), &bytes); // as after a restore
    assert_eq!(f.disk.usage().unwrap().blocks, 3);
}

#[test]
fn erasing_needs_its_own_capability() {
    let f = fixture();
    let order = write(&f.disk, BLOCK, &content(1, 1));
    let with_write_capability = EraseOrder {
        capability: order.capability,
        ..may_erase(&f.disk, &order)
    };
    let shorter = EraseOrder {
        write_expiry: Time(0),
        ..may_erase(&f.disk, &order)
    };
    for erase in [with_write_capability, shorter] {
        assert_eq!(refusal(f.disk.erase(&erase)), BlockRefusal::BadCapability);
    }
    assert!(f.disk.check_block(BLOCK).is_ok());
}

#[test]
fn many_writers_and_erasers_agree_with_the_counters() {
    let f = fixture();
    std::thread::scope(|scope| {
        for worker in 0..4u64 {
            let disk = &f.disk;
            scope.spawn(move || {
                for number in 0..20 {
                    // Workers 0 and 1 write the same blocks, and so do 2 and 3.
                    let block = BlockId((number << 8) + worker / 2);
                    let bytes = content(1, number as u8);
                    let order = may_write(disk, block, &bytes);
                    let is_erased = worker >= 2 && number % 2 == 0;
                    let written = disk.write(&order, &bytes, NOW);
                    if written.is_err() {
                        assert!(is_erased, "{written:?}");
                        assert_eq!(refusal(written), BlockRefusal::WasErased);
                    }
                    if is_erased {
                        disk.erase(&may_erase(disk, &order)).unwrap();
                    }
                }
            });
        }
    });
    let usage = f.disk.usage().unwrap();
    let listed = f.disk.list_blocks(None, 1000).unwrap();
    assert_eq!(usage.blocks, listed.blocks.len() as u64);
    let counted = f.reopen().disk.usage().unwrap();
    assert_eq!(
        (usage.blocks, usage.used_bytes),
        (counted.blocks, counted.used_bytes)
    );
}

/// An order for any content, under the capability of a preallocated block.
fn preallocated(disk: &Disk, block: BlockId, bytes: &[u8]) -> WriteOrder {
    let order = may_write(disk, block, bytes);
    let open = BlockFacts {
        size: 4096,
        checksum: Checksum::OF_PREALLOCATION,
        ..order.facts
    };
    let capability = (disk.label().key).sign(Statement::MayWrite(order.expiry), &open);
    WriteOrder {
        capability,
        ..order
    }
}

#[test]
fn a_preallocated_block_takes_only_one_content() {
    let f = fixture();
    for (round, allows_packs) in [(0, false), (100, true)] {
        if allows_packs {
            f.disk.allow_packs();
        }
        for block in (round..round + 20).map(BlockId) {
            let write = |seed| {
                let bytes = content(3, seed);
                let order = preallocated(&f.disk, block, &bytes);
                f.disk
                    .write(&order, &bytes, NOW)
                    .ok()
                    .map(|_| order.facts.checksum)
            };
            let proved = std::thread::scope(|scope| {
                let writers = [1, 2, 3].map(|seed| scope.spawn(move || write(seed)));
                writers.map(|writer| writer.join().unwrap())
            });
            let proved: Vec<_> = proved.into_iter().flatten().collect();
            assert_eq!(write(4), None);
            assert_eq!(proved, [f.disk.check_block(block).unwrap().checksum]);
        }
    }
}

#[test]
fn a_preallocation_permits_no_large_block() {
    let f = fixture();
    let bytes = content(PREALLOCATED_BLOCK_BYTES_MAX as usize / 4096 + 1, 1);
    let result = f
        .disk
        .write(&preallocated(&f.disk, BLOCK, &bytes), &bytes, NOW);
    assert_eq!(refusal(result), BlockRefusal::BadCapability);
}
