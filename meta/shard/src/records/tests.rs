//! Pins the bytes of stored values. They may change only with a new version number.

use eggs_proto::shard::VersionKind;
use eggs_proto::{
    BlockFacts, BlockId, BlockState, Checksum, DiskId, ExtentBlock, ExtentBody, ExtentLayout,
    InlinePolicy, InodeKind, Scheme, ShardId, StorageClass,
};
use expect_test::{Expect, expect};

use super::*;
use eggs_machine::{from_bytes, to_bytes};

const COMMON: CommonAttributes = CommonAttributes {
    mode: 0o644,
    uid: 1,
    gid: 2,
    mtime: FileTime(3),
    ctime: FileTime(4),
    atime: FileTime(-5),
    created: FileTime(6),
};
const DIR: InodeId = InodeId::new(InodeKind::Directory, ShardId(1), 2);
const FILE: InodeId = InodeId::new(InodeKind::File, ShardId(1), 3);

fn check<T: Stored + PartialEq + std::fmt::Debug>(value: &T, expected: Expect) {
    let bytes = to_bytes(value);
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    expected.assert_eq(&hex);
    assert_eq!(from_bytes::<T>(&bytes).unwrap(), *value);
    for end in 0..bytes.len() {
        assert!(from_bytes::<T>(&bytes[..end]).is_err(), "cut at {end}");
    }
    let longer = [bytes.as_slice(), &[0]].concat();
    assert!(from_bytes::<T>(&longer).is_err());
    let newer = [&[T::VERSION + 1], &bytes[1..]].concat();
    assert!(from_bytes::<T>(&newer).is_err());
}

#[test]
fn inode_records_are_pinned() {
    let file = |lifecycle, content| InodeRecord::File(FileRecord::new(COMMON, content, lifecycle));
    let extents = FileContent::Extents {
        size: 7,
        physical_bytes: 8,
    };
    let transient = FileLifecycle::Transient(TransientState {
        deadline: Time(9),
        cookie: Some(Cookie(10)),
        note: "n".into(),
        pending_extents: 11,
        reserves: Some(ReservedName {
            dir: DIR,
            name: Name::new("r").unwrap(),
        }),
        draft: None,
    });
    check(
        &file(transient, extents),
        expect!["0300a40301020c0503150007080009010a016e0b01818480808080800401720000000000"],
    );
    let published = FileLifecycle::NAMED;
    check(
        &file(published, FileContent::Target(b"t".to_vec())),
        expect!["0300a40301020c05031501017401010100000000"],
    );
    let published = FileLifecycle::NAMED;
    check(
        &file(published, FileContent::Whole(b"w".to_vec())),
        expect!["0300a40301020c05031502017701010100000000"],
    );
    let mut directory = DirectoryRecord::new(COMMON, InodeId::ROOT, Some(TransactionId(12)));
    directory.policies.push(Policy::Inline(InlinePolicy {
        inline_bytes_max: 13,
    }));
    directory.status = DirectoryStatus::Removed(TransactionId(14));
    check(
        &InodeRecord::Directory(directory),
        expect!["0301a40301020c050315808080808080800401040d00000000010c020e0001"],
    );
}

#[test]
fn name_records_are_pinned() {
    let dentry = DentryRecord {
        target: DentryTarget::Inode(DIR),
        created: Time(1),
        lock: Some(DentryLock {
            transaction: TransactionId(2),
            purpose: LockedFor::Exchange,
        }),
        cached: None,
    };
    check(&dentry, expect!["030181848080808080040101020200"]);
    let reserved = DentryRecord {
        target: DentryTarget::Writer(FILE),
        lock: None,
        ..dentry
    };
    check(&reserved, expect!["03028186808080808008010000"]);
    let cache_owner = |created, time| {
        let attributes = CommonAttributes {
            created: FileTime(time),
            mtime: FileTime(time.wrapping_add(1)),
            ctime: FileTime(time),
            atime: FileTime(i64::MAX),
            ..COMMON
        };
        DentryRecord {
            target: DentryTarget::Inode(FILE),
            created,
            lock: None,
            cached: Some(CachedAttributes {
                size_and_links: SizeAndLinks {
                    size: 100,
                    physical_bytes: 0,
                    links: 2,
                    version: None,
                    generation: 0,
                },
                attributes,
            }),
        }
    };
    check(
        &cache_owner(Time(1), 1_000_000),
        expect!["030181868080808080080100016400020000a4030102000200fef685ffffffffffff01"],
    );
    // Times as far from each other as they can be.
    for created in [Time(0), Time(u64::MAX)] {
        let dentry = cache_owner(created, i64::MIN);
        let read: DentryRecord = from_bytes(&to_bytes(&dentry)).unwrap();
        assert_eq!(read, dentry);
    }
    let old_version = VersionRecord {
        inode: DIR,
        removed: Time(1),
        removed_steady: Time(1),
        owned: true,
        collecting: false,
        reference: None,
        kind: VersionKind::Version,
        search_end: None,
    };
    check(&old_version, expect!["01818480808080800401010100000000"]);
    let published = VersionRecord {
        reference: Some(ReferenceId(5)),
        ..old_version
    };
    check(&published, expect!["0181848080808080040101010001050000"]);
    let marker = |kind| VersionRecord {
        owned: false,
        kind,
        ..old_version
    };
    let (numbered, null) = (VersionKind::Marker, VersionKind::NullMarker);
    check(
        &marker(numbered),
        expect!["01818480808080800401010000000200"],
    );
    check(&marker(null), expect!["01818480808080800401010000000300"]);
    let discarded = VersionRecord {
        kind: VersionKind::Discarded,
        search_end: Some(Time(7)),
        ..published
    };
    check(&discarded, expect!["018184808080808004010101000105010107"]);
    let dentry = DentryRecord {
        target: DentryTarget::Reference(FILE, ReferenceId(5)),
        created: Time(1),
        lock: None,
        cached: None,
    };
    check(&dentry, expect!["0303818680808080800805010000"]);
    let reference = ReferenceRecord {
        named: true,
        since: Time(1),
    };
    check(&reference, expect!["010101"]);
}

#[test]
fn block_records_are_pinned() {
    let facts = BlockFacts {
        disk_id: DiskId(1),
        block: BlockId(2),
        size: 4096,
        checksum: Checksum(3),
    };
    let write_expiry = Time(4);
    let garbage = GarbageRecord {
        facts,
        write_expiry,
    };
    check(&garbage, expect!["01010280200304"]);
    let block = ExtentBlock {
        block: facts.block,
        disk_id: facts.disk_id,
        checksum: facts.checksum,
        state: BlockState::Missing,
    };
    let layout = ExtentLayout {
        scheme: Scheme { data: 1, parity: 0 },
        stripes: 1,
        cell_bytes: 4096,
    };
    let body = ExtentBody::Blocks {
        class: StorageClass::Flash,
        layout,
        blocks: vec![block],
    };
    let extent = Extent::whole(5, 6, body);
    let record = ExtentRecord {
        extent,
        write_expiry,
        group: Some(BlockId(5)),
    };
    check(&record, expect!["02050602010100018020010201030200040105"]);
    check(&BlockCount(300), expect!["01ac02"]);
}

#[test]
fn tree_records_are_pinned() {
    let sums = |n| eggs_proto::tree::TreeSums {
        files: n,
        directories: n + 1,
        bytes: u128::from(n) + 2,
        physical_bytes: 300,
    };
    let totals = eggs_proto::tree::TreeTotals {
        current: sums(1),
        old: sums(5),
    };
    let tree = crate::state::TreeRecord {
        direct: totals,
        children: eggs_proto::tree::TreeTotals::default(),
        changed: Time(4),
    };
    check(&tree, expect!["01010203ac02050607ac02000000000000000004"]);
    let child = crate::state::TreeChild {
        current: 1,
        old: 2,
        version: Time(3),
        totals,
        counted: None,
    };
    check(&child, expect!["01010203010203ac02050607ac0200"]);
    check(&crate::state::TreeDirty(Time(300)), expect!["01ac02"]);
}

#[test]
fn counter_records_are_pinned() {
    let counters = ShardCounters {
        next_inode: 1,
        next_block: 2,
        next_frozen_directory: 11,
        restored_frozen_directory: 10,
        files: 3,
        directories: 4,
        transients: 5,
        bytes: 6,
        physical_bytes: 7,
        garbage_blocks: 8,
        now: Time(9),
    };
    check(&counters, expect!["0101020b0a03040506070809"]);
    let recount = crate::state::ShardRecount {
        place: crate::state::RecountPosition::Garbage(Some(BlockId(10))),
        sums: counters,
    };
    check(
        &crate::state::RunningRecount::Shard(recount),
        expect!["010001010a01020b0a03040506070809"],
    );
}

#[test]
fn xattr_records_are_pinned() {
    check(&XattrRecord(vec![1, 2]), expect!["01020102"]);
}
