//! What fsck says.

use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{
    Claim, Finding, FindingCode, FixStep, FsckCursor, FsckPage, HeldLock, OwnerKey, PresentInode,
    RecountFrom, ShardFix,
};
use eggs_proto::*;
use expect_test::expect;

use crate::values::{BLOCK, DIR, DISK, FILE, TRANSACTION, name, version_key};
use crate::{bytes_of, hex};

fn entry() -> EntryName {
    EntryName {
        dir: DIR,
        name: name(),
    }
}

#[test]
fn finding_codes_are_pinned() {
    let mut text = String::new();
    for (number, code) in FindingCode::ALL.iter().enumerate() {
        assert_eq!(bytes_of(code), [u8::try_from(number).unwrap()]);
        text.push_str(&format!("{number} {}\n", code.words().0));
    }
    expect![[r#"
        0 inode-on-wrong-shard
        1 name-without-directory
        2 name-misplaced
        3 placeholder-unlocked
        4 directory-counts
        5 detached-with-entries
        6 name-without-file
        7 name-without-inode
        8 file-owners
        9 extent-without-file
        10 extent-gap
        11 file-counts
        12 published-uncertified
        13 extent-malformed
        14 block-twice
        15 garbage-misfiled
        16 disk-index
        17 deadline-index
        18 usage-counters
        19 number-reused
        20 file-without-name
        21 file-with-several-names
        22 directory-without-name
        23 directory-with-several-names
        24 directory-parent
        25 coordinator-parent
        26 coordinator-parent-of-nothing
        27 lock-leaked
        28 bar-leaked
        29 parents-loop
        30 coordinator-counters
        31 tree-sums
        32 xattr-without-inode
        33 xattrs-too-large
        34 tree-report
        35 carried-attributes
        36 shared-extent
        37 draft-index
        38 name-index
        39 snapshot-damaged
        40 snapshot-index
    "#]]
    .assert_eq(&text);
}

#[test]
fn fixes_are_pinned() {
    let (shard, from) = (ShardId(1), RecountFrom::Here);
    pin!(
        ShardFix[
            Directory, File, DiskIndex, DeadlineIndex, Owners, Parent, Adopt, Recount, GoOn,
            ForgetReport, ReportAgain, Carry,
            EndName,
            InodeDates, NameDates,
            References, NameIndex,
        ],
        [
            ShardFix::Directory { dir: DIR },
            ShardFix::File { file: FILE },
            ShardFix::DiskIndex { disk_id: DISK, file: FILE },
            ShardFix::DeadlineIndex { deadline: Time(1), file: FILE },
            ShardFix::Owners {
                file: FILE,
                owners: vec![OwnerKey::Current { name: entry(), created: Time(1) }],
            },
            ShardFix::Parent { dir: DIR, known: DIR, parent: InodeId::ROOT },
            ShardFix::Adopt { dir: DIR, name: name(), inode: FILE },
            ShardFix::Recount { shard, from },
            ShardFix::GoOn { inode: FILE },
            ShardFix::ForgetReport { dir: DIR, child: FILE },
            ShardFix::ReportAgain { dir: DIR },
            ShardFix::Carry { dir: DIR, name: name() },
            ShardFix::EndName {
                owner: OwnerKey::Current { name: entry(), created: Time(1) },
                inode: FILE,
                end: eggs_proto::fsck::NameEnd::Removed,
            },
            ShardFix::InodeDates { inode: FILE },
            ShardFix::NameDates { dir: DIR, name: name() },
            ShardFix::References {
                file: FILE,
                known: 2,
                foreign: vec![eggs_proto::fsck::ForeignName {
                    reference: eggs_proto::ReferenceId(3),
                    is_current: true,
                }],
            },
            ShardFix::NameIndex { shard, key: vec![1] },
        ],
        expect![[r#"
            Directory 008184808080808004
            File 018186808080808008
            DiskIndex 02098186808080808008
            DeadlineIndex 03018186808080808008
            Owners 04818680808080800801008184808080808004016e01
            Parent 05818480808080800481848080808080048080808080808004
            Adopt 068184808080808004016e8186808080808008
            Recount 070101
            GoOn 088186808080808008
            ForgetReport 0981848080808080048186808080808008
            ReportAgain 0a8184808080808004
            Carry 0b8184808080808004016e
            EndName 0c008184808080808004016e01818680808080800801
            InodeDates 0d8186808080808008
            NameDates 0e8184808080808004016e
            References 0f818680808080800802010301
            NameIndex 10010101
        "#]]
    );
    pin!(
        RecountFrom[Beginning, Here],
        [RecountFrom::Beginning, RecountFrom::Here],
        expect![[r#"
            Beginning 00
            Here 01
        "#]]
    );
    pin!(
        FixStep[Shard, Parent, Adopt, Unlock, Unbar,
            Revive,
        ],
        [
            FixStep::Shard(ShardFix::File { file: FILE }),
            FixStep::Parent { dir: DIR, known: None, parent: Some(DIR) },
            FixStep::Adopt { inode: FILE, parent: None, known: Some(DIR) },
            FixStep::Unlock { name: entry(), transaction: TRANSACTION },
            FixStep::Unbar { dir: DIR, transaction: TRANSACTION },
            FixStep::Revive { dir: DIR },
        ],
        expect![[r#"
            Shard 00018186808080808008
            Parent 01818480808080800400018184808080808004
            Adopt 02818680808080800800018184808080808004
            Unlock 038184808080808004016e05
            Unbar 04818480808080800405
            Revive 058184808080808004
        "#]]
    );
}

#[test]
fn pages_are_pinned() {
    pin!(
        OwnerKey[Current, OldVersion],
        [
            OwnerKey::Current { name: entry(), created: Time(1) },
            OwnerKey::OldVersion { dir: DIR, key: version_key() },
        ],
        expect![[r#"
            Current 008184808080808004016e01
            OldVersion 0181848080808080041b016e1c
        "#]]
    );
    pin!(
        PresentInode[Published, Directory, Removed, CrossLinked],
        [
            PresentInode::Published { inode: FILE, owners: 1, links: 2 },
            PresentInode::Directory { inode: DIR, parent: DIR, barred: Some(TRANSACTION) },
            PresentInode::Removed { inode: DIR },
            PresentInode::CrossLinked { inode: FILE, owners: 1, away: 2 },
        ],
        expect![[r#"
            Published 0081868080808080080102
            Directory 01818480808080800481848080808080040105
            Removed 028184808080808004
            CrossLinked 0381868080808080080102
        "#]]
    );
    let owner = OwnerKey::OldVersion {
        dir: DIR,
        key: version_key(),
    };
    let claim = Claim {
        inode: FILE,
        owner,
        owned: true,
        collecting: false,
        lock: Some(TRANSACTION),
        reference: None,
    };
    let finding = Finding::new(FindingCode::BlockTwice, "x").with_inode(FILE);
    let finding = finding
        .with_block(BLOCK)
        .with_disk(DISK)
        .with_name(DIR, name());
    let page = FsckPage {
        findings: vec![finding],
        claims: vec![claim],
        inodes: vec![PresentInode::Removed { inode: DIR }],
        locks: vec![HeldLock {
            name: entry(),
            transaction: TRANSACTION,
        }],
        blocks: vec![(BLOCK, FILE)],
        next: Some(FsckCursor(vec![7])),
        moved: true,
    };
    expect!["010e018186808080808008018184808080808004016e010a01090178000181868080808080080181848080808080041b016e1c010001050001028184808080808004018184808080808004016e05010a818680808080800801010701"].assert_eq(&hex(&bytes_of(&page)));
}
