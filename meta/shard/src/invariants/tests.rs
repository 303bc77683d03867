//! Breaks each invariant on purpose. fsck must find it, and fix it where that is possible.

use eggs_machine::{Store as _, StoreRead as _, Stored, Table, from_bytes, to_bytes};
use eggs_proto::cdc::EntryName;
use eggs_proto::fsck::{FindingCode as Code, FixStep, RecountFrom, ShardFix};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AbortTransient, AddReference, CheckRecords, CreateSymlink, JobProgress, LockDentry,
    LockPurpose, NewTransient, ReleaseAction, ReleaseDentry, RenameDentry, Replace, ShardChange,
    ShardQuery, ShardReply, ShareExtents, UnlinkFile,
};
use eggs_proto::{
    BlockId, BlockState, Checksum, DiskId, ExtentBody, FSCK_CURSOR_BYTES_MAX, InodeId, InodeKind,
    InvalidArgument, Refusal, ShardId, Time, TransactionId,
};

use super::{PageBudget, check, check_by_pages};
use crate::keys;
use crate::records::{
    BlockCount, DentryRecord, DentryTarget, DirectoryRecord, DirectoryStatus, ExtentRecord,
    FileContent, FileLifecycle, FileRecord, GarbageRecord, InodeRecord, ShardCounters,
    WHOLE_BYTES_MAX,
};
use crate::state::{TreeChild, TreeRecord};
use crate::testing::{Bench, ROOT, name};

const SHARD: ShardId = ShardId(0);

/// A state with some of everything: files with and without blocks, old versions, a transient file,
/// garbage, directories.
struct Sample {
    bench: Bench,
    dir: InodeId,
    small: InodeId,
    big: InodeId,
    transient: InodeId,
}

impl Sample {
    fn new() -> Self {
        let mut bench = Bench::new();
        let dir = bench.create_directory("d", 1);
        let small = bench.create_file_as(dir, "small", Replace::Never).unwrap();
        let big = bench.create_big_file("big");
        bench.create_big_file("old");
        let unlink = UnlinkFile::new(ROOT, name("old"));
        bench.change(unlink).unwrap();
        let open = bench.create_transient();
        bench.add_extent(open, 0).unwrap();
        let given_up = bench.create_transient();
        bench.add_extent(given_up, 0).unwrap();
        let NewTransient { file, cookie } = given_up;
        bench.change(AbortTransient { file, cookie }).unwrap();
        bench.destroy(file).unwrap();
        assert!(!bench.garbage().is_empty());
        Self {
            bench,
            dir,
            small,
            big,
            transient: open.file,
        }
    }

    fn codes(&self) -> Vec<Code> {
        let findings = check(SHARD, &self.bench.store).unwrap();
        let paged = PageBudget {
            records: 1,
            bytes: usize::MAX,
        };
        let by_pages = check_by_pages(SHARD, &self.bench.store, paged).unwrap();
        assert_eq!(findings, by_pages);
        findings.into_iter().map(|finding| finding.code).collect()
    }

    fn edit<T: Stored>(&mut self, table: Table, key: &[u8], edit: impl FnOnce(&mut T)) {
        let bytes = self.bench.store.get(table, key).unwrap().unwrap();
        let mut value: T = from_bytes(&bytes).unwrap();
        edit(&mut value);
        self.bench.store.put(table, key, &to_bytes(&value));
    }

    fn edit_directory(&mut self, edit: impl FnOnce(&mut DirectoryRecord)) {
        let key = keys::inode(self.dir);
        self.edit(keys::INODES, &key, |record| match record {
            InodeRecord::Directory(directory) => edit(directory),
            InodeRecord::File(_) => panic!("a file"),
        });
    }

    fn edit_file(&mut self, id: InodeId, edit: impl FnOnce(&mut FileRecord)) {
        self.bench.edit_file(id, edit);
    }

    fn edit_extent(&mut self, id: InodeId, edit: impl FnOnce(&mut ExtentRecord)) {
        self.edit(keys::EXTENTS, &keys::extent(id, 0), edit);
    }

    fn dentry_key(&self, dir: InodeId, text: &str) -> Vec<u8> {
        keys::dentry(dir, name(text).hash_in(dir), &name(text))
    }

    fn delete(&mut self, table: Table, key: &[u8]) {
        assert!(self.bench.store.get(table, key).unwrap().is_some());
        self.bench.store.delete(table, key);
    }

    fn send(&mut self, fix: ShardFix) -> Result<ShardReply, Refusal> {
        self.bench.serve(ShardChange::Fix(fix))
    }

    /// Runs the fixes in the findings. The bench skips its own checks, which cannot pass yet.
    fn fix(&mut self) {
        let mut findings = check(SHARD, &self.bench.store).unwrap();
        findings.sort(); // `fsck` also fixes the sums of trees last
        for finding in findings {
            assert!(!finding.fix.is_empty(), "{finding:?}");
            for step in finding.fix {
                let FixStep::Shard(fix) = step else {
                    panic!("{step:?}")
                };
                self.bench.while_broken(|bench| bench.fix(&fix));
            }
        }
        assert_eq!(self.codes(), []);
    }
}

#[test]
fn sound_state_has_no_findings() {
    assert_eq!(Sample::new().codes(), []);
    assert_eq!(
        check(ShardId(9), &Bench::of_shard(ShardId(9)).store).unwrap(),
        []
    );
}

#[test]
fn names_are_compared_with_directories() {
    let mut sample = Sample::new();
    let key = sample.dentry_key(sample.dir, "small");
    let lost = sample.bench.store.get(keys::DENTRIES, &key);
    let lost = lost.unwrap().unwrap();
    sample.delete(keys::DENTRIES, &key);
    let counts = [Code::TreeSums, Code::DirectoryCounts];
    let codes = [counts, [Code::NameIndex, Code::FileOwners]].concat();
    assert_eq!(sample.codes(), codes);
    sample.fix();

    let mut sample = Sample::new();
    let elsewhere = InodeId::new(InodeKind::Directory, SHARD, 77);
    let key = sample.dentry_key(elsewhere, "small");
    sample.bench.store.put(keys::DENTRIES, &key, &lost);
    assert_eq!(
        sample.codes(),
        [Code::NameWithoutDirectory, Code::FileOwners]
    );

    let mut sample = Sample::new();
    let mut key = sample.dentry_key(sample.dir, "small");
    sample.delete(keys::DENTRIES, &key);
    key[15] ^= 1;
    sample.bench.store.put(keys::DENTRIES, &key, &lost);
    assert_eq!(sample.codes(), [Code::NameMisplaced, Code::NameIndex]);
}

#[test]
fn stray_placeholders_and_detached_directories_are_found() {
    // A free name without a lock, and one reserved for a missing file.
    for target in [
        DentryTarget::Placeholder,
        DentryTarget::Writer(Sample::new().small),
    ] {
        let mut sample = Sample::new();
        let free = DentryRecord {
            target,
            created: Time(1),
            lock: None,
            cached: None,
        };
        let key = sample.dentry_key(sample.dir, "x");
        let value = to_bytes(&free);
        sample.bench.store.put(keys::DENTRIES, &key, &value);
        let codes = [Code::PlaceholderUnlocked, Code::DirectoryCounts];
        assert_eq!(sample.codes(), codes);
        sample.fix();
    }

    let mut sample = Sample::new();
    let by = DirectoryStatus::Detaching(TransactionId(5));
    sample.edit_directory(|dir| dir.status = by);
    assert_eq!(sample.codes(), [Code::DetachedWithEntries]);
}

#[test]
fn names_are_compared_with_their_inodes() {
    let mut sample = Sample::new();
    let (small, dir) = (sample.small, sample.dir);
    sample.delete(keys::INODES, &keys::inode(small));
    let codes = [Code::NameWithoutFile, Code::TreeSums, Code::UsageCounters];
    assert_eq!(sample.codes(), codes);

    let mut sample = Sample::new();
    let big = sample.big;
    sample.delete(keys::INODES, &keys::inode(big));
    let codes = [
        Code::NameWithoutFile,
        Code::TreeSums,
        Code::ExtentWithoutFile,
        Code::UsageCounters,
    ];
    assert_eq!(sample.codes(), codes);

    let mut sample = Sample::new();
    sample.delete(keys::INODES, &keys::inode(dir));
    let codes = [
        Code::NameWithoutInode,
        Code::NameWithoutDirectory,
        Code::TreeSums,
        Code::UsageCounters,
    ];
    assert_eq!(sample.codes(), codes);

    let mut sample = Sample::new();
    sample.edit_file(small, |file| {
        file.lifecycle = FileLifecycle::Published {
            owners: 3,
            links: 1,
        }
    });
    assert_eq!(sample.codes(), [Code::FileOwners]);
    sample.fix();
}

#[test]
fn files_are_compared_with_the_references_of_other_shards() {
    let mut sample = Sample::new();
    let file = sample.small;
    for transaction in [TransactionId(7), TransactionId(8)] {
        let source = EntryName::new(sample.dir, name("small"));
        let add = AddReference {
            file,
            source,
            transaction,
        };
        sample.bench.serve(add).unwrap();
    }
    assert_eq!(sample.codes(), []);
    for wrong in [0, 1, 3] {
        sample.edit_file(file, |file| match &mut file.lifecycle {
            FileLifecycle::CrossLinked { away, .. } => *away = wrong,
            other => panic!("{other:?}"),
        });
        assert_eq!(sample.codes(), [Code::FileOwners], "{wrong}");
        sample.fix();
    }
}

#[test]
fn files_are_compared_with_their_extents() {
    let mut sample = Sample::new();
    let big = sample.big;
    sample.edit_file(big, |file| match &mut file.content {
        FileContent::Extents { physical_bytes, .. } => *physical_bytes += 1,
        FileContent::Target(_) | FileContent::Whole(_) => panic!("no extents"),
    });
    let codes = [
        Code::CarriedAttributes,
        Code::TreeSums,
        Code::FileCounts,
        Code::UsageCounters,
    ];
    assert_eq!(sample.codes(), codes);
    sample.fix();

    let mut sample = Sample::new();
    sample.edit_file(big, |file| match &mut file.content {
        FileContent::Extents { size, .. } => *size += 1,
        FileContent::Target(_) | FileContent::Whole(_) => panic!("no extents"),
    });
    let codes = [
        Code::CarriedAttributes,
        Code::TreeSums,
        Code::ExtentGap,
        Code::UsageCounters,
    ];
    assert_eq!(sample.codes(), codes);

    let mut sample = Sample::new();
    let transient = sample.transient;
    sample.edit_file(transient, |file| match &mut file.lifecycle {
        FileLifecycle::Transient(transient) => transient.pending_extents = 0,
        other => panic!("{other:?}"),
    });
    assert_eq!(sample.codes(), [Code::FileCounts]);
    sample.fix();
}

#[test]
fn oversized_or_mixed_inline_content_is_found() {
    let mut sample = Sample::new();
    let (small, big) = (sample.small, sample.big);
    sample.edit_file(small, |file| {
        file.content = FileContent::Whole(vec![1; WHOLE_BYTES_MAX + 1]);
    });
    assert!(sample.codes().contains(&Code::ExtentMalformed));

    let mut sample = Sample::new();
    let mut extents = None;
    sample.edit_file(big, |file| {
        let whole = FileContent::Whole(Vec::new());
        extents = Some(std::mem::replace(&mut file.content, whole));
    });
    assert!(matches!(extents, Some(FileContent::Extents { .. })));
    assert!(sample.codes().contains(&Code::ExtentGap));
}

#[test]
fn extents_are_well_formed_and_certified() {
    let mut sample = Sample::new();
    let big = sample.big;
    sample.edit_extent(big, |record| match &mut record.extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks[1].state = BlockState::Pending,
        ExtentBody::Inline(_) | ExtentBody::Hole => panic!("no blocks"),
    });
    assert_eq!(sample.codes(), [Code::PublishedUncertified]);

    let mut sample = Sample::new();
    sample.edit_extent(big, |record| match &mut record.extent.body {
        ExtentBody::Blocks { blocks, .. } => blocks[1].disk_id = blocks[0].disk_id,
        ExtentBody::Inline(_) | ExtentBody::Hole => panic!("no blocks"),
    });
    let codes = sample.codes();
    assert!(codes.contains(&Code::ExtentMalformed) && codes.contains(&Code::DiskIndex));
}

#[test]
fn block_with_two_owners_is_found() {
    let mut sample = Sample::new();
    let mut copied = None;
    let (big, transient) = (sample.big, sample.transient);
    sample.edit_extent(big, |record| copied = Some(record.clone()));
    let Some(ExtentBody::Blocks { blocks, .. }) = copied.map(|record| record.extent.body) else {
        panic!("no blocks")
    };
    sample.edit_extent(transient, |record| match &mut record.extent.body {
        ExtentBody::Blocks { blocks: own, .. } => own[0].block = blocks[0].block,
        ExtentBody::Inline(_) | ExtentBody::Hole => panic!("no blocks"),
    });
    assert_eq!(sample.codes(), [Code::BlockTwice]);

    let mut sample = Sample::new();
    let known = sample.bench.garbage()[0].facts;
    let record = GarbageRecord {
        facts: eggs_proto::BlockFacts {
            block: blocks[0].block,
            ..known
        },
        write_expiry: Time(1),
    };
    let key = keys::garbage(blocks[0].block);
    sample
        .bench
        .store
        .put(keys::GARBAGE, &key, &to_bytes(&record));
    assert_eq!(sample.codes(), [Code::BlockTwice, Code::UsageCounters]);
    let far = BlockId::new(SHARD, 1_000_000);
    sample.delete(keys::GARBAGE, &key);
    sample
        .bench
        .store
        .put(keys::GARBAGE, &keys::garbage(far), &to_bytes(&record));
    let codes = [
        Code::GarbageMisfiled,
        Code::UsageCounters,
        Code::NumberReused,
    ];
    assert_eq!(sample.codes(), codes);
}

#[test]
fn indexes_are_compared_with_files() {
    let mut sample = Sample::new();
    let big = sample.big;
    let on = |disk_id: u64| keys::disk_file(DiskId(disk_id), big);
    let used = (1..200).find(|s| {
        sample
            .bench
            .store
            .get(keys::DISK_FILES, &on(*s))
            .unwrap()
            .is_some()
    });
    sample.delete(keys::DISK_FILES, &on(used.unwrap()));
    assert_eq!(sample.codes(), [Code::DiskIndex]);
    sample.fix();
    sample
        .bench
        .store
        .put(keys::DISK_FILES, &on(999), &to_bytes(&BlockCount(1)));
    assert_eq!(sample.codes(), [Code::DiskIndex]);
    sample.fix();

    let stray = keys::transient(Time(5), big);
    sample.bench.store.put(keys::TRANSIENTS, &stray, &[]);
    assert_eq!(sample.codes(), [Code::DeadlineIndex]);
    sample.fix();
    let transient = sample.transient;
    let mut deadline = None;
    sample.edit_file(transient, |file| deadline = file.deadline());
    sample.delete(
        keys::TRANSIENTS,
        &keys::transient(deadline.unwrap(), transient),
    );
    assert_eq!(sample.codes(), [Code::DeadlineIndex]);
    sample.fix();
}

#[test]
fn counters_are_compared_with_all_records() {
    let edits: [fn(&mut ShardCounters); 6] = [
        |counters| counters.files += 1,
        |counters| counters.directories -= 1,
        |counters| counters.transients += 1,
        |counters| counters.bytes += 1,
        |counters| counters.physical_bytes -= 1,
        |counters| counters.garbage_blocks += 1,
    ];
    for edit in edits {
        let mut sample = Sample::new();
        sample.edit(keys::COUNTERS, keys::USAGE, edit);
        assert_eq!(sample.codes(), [Code::UsageCounters]);
        sample.fix();
    }
    let mut sample = Sample::new();
    sample.edit(
        keys::COUNTERS,
        keys::USAGE,
        |counters: &mut ShardCounters| counters.next_inode = 2,
    );
    assert_eq!(sample.codes(), [Code::NumberReused]);
    let mut sample = Sample::new();
    let foreign = InodeId::new(InodeKind::File, ShardId(3), 1);
    let bytes = sample
        .bench
        .store
        .get(keys::INODES, &keys::inode(sample.small))
        .unwrap()
        .unwrap();
    sample
        .bench
        .store
        .put(keys::INODES, &keys::inode(foreign), &bytes);
    let codes = [Code::InodeOnWrongShard, Code::UsageCounters];
    assert_eq!(sample.codes(), codes);
}

#[test]
fn sums_of_trees_are_compared_with_names_and_children() {
    let edits: [fn(&mut TreeRecord); 3] = [
        |tree| tree.direct.current.bytes += 1,
        |tree| tree.direct.old.files = 9,
        |tree| tree.children.current.directories += 1,
    ];
    for edit in edits {
        let mut sample = Sample::new();
        sample.edit(keys::TREES, &keys::inode(ROOT), edit);
        assert_eq!(sample.codes(), [Code::TreeSums]);
        sample.fix();
    }
    let mut sample = Sample::new();
    let child = keys::tree_child(ROOT, sample.dir);
    sample.delete(keys::TREE_CHILDREN, &child);
    assert_eq!(sample.codes(), [Code::TreeSums]);
    sample.fix();
    let stray = keys::tree_child(sample.dir, ROOT);
    let record = TreeChild {
        current: 1,
        ..TreeChild::default()
    };
    sample
        .bench
        .store
        .put(keys::TREE_CHILDREN, &stray, &to_bytes(&record));
    assert_eq!(sample.codes(), [Code::TreeSums]);
    sample.fix();
    let nowhere = InodeId::new(InodeKind::Directory, SHARD, 78);
    let tree = TreeRecord {
        children: eggs_proto::tree::TreeTotals {
            current: crate::state::unit_sums(nowhere).current,
            ..eggs_proto::tree::TreeTotals::default()
        },
        ..TreeRecord::default()
    };
    sample
        .bench
        .store
        .put(keys::TREES, &keys::inode(nowhere), &to_bytes(&tree));
    assert_eq!(sample.codes(), [Code::TreeSums]);
}

/// A cluster from before the sums has no records of them. It keeps working until `fsck` counts
/// them.
#[test]
fn state_without_sums_is_served_and_fixed() {
    let mut sample = Sample::new();
    for table in [keys::TREES, keys::TREE_CHILDREN, keys::TREE_DIRTY] {
        let all = sample.bench.store.iter().filter(|(at, ..)| *at == table);
        let all: Vec<Vec<u8>> = all.map(|(_, key, _)| key.to_vec()).collect();
        for key in all {
            sample.bench.store.delete(table, &key);
        }
    }
    let transaction = TransactionId(9);
    let (dir, d) = (ROOT, name("d"));
    let lock = ShardChange::LockDentry(LockDentry {
        dir,
        name: d.clone(),
        purpose: LockPurpose::Source { expected: None },
        transaction,
    });
    let release = ShardChange::ReleaseDentry(ReleaseDentry {
        dir,
        name: d,
        action: ReleaseAction::RemoveMoved,
        transaction,
    });
    let unlink = ShardChange::Unlink(UnlinkFile::new(dir, name("big")));
    sample.bench.while_broken(|bench| {
        for change in [lock, release, unlink] {
            assert!(bench.serve(change).is_ok());
        }
    });
    assert!(sample.codes().contains(&Code::TreeSums));
    sample.fix();
    assert!(!sample.codes().contains(&Code::TreeSums));
}

#[test]
fn extended_attributes_belong_to_inodes_and_have_limits() {
    let mut sample = Sample::new();
    let nobody = InodeId::new(InodeKind::File, SHARD, 9);
    let attribute = eggs_proto::XattrName::new("user.a").unwrap();
    let small = to_bytes(&crate::records::XattrRecord(vec![1]));
    let key = keys::xattr(nobody, &attribute);
    sample.bench.store.put(keys::XATTRS, &key, &small);
    assert_eq!(sample.codes(), [Code::XattrWithoutInode]);
    sample.delete(keys::XATTRS, &key);
    let large = vec![1; eggs_proto::XATTR_VALUE_BYTES_MAX + 1];
    let key = keys::xattr(sample.small, &attribute);
    let value = to_bytes(&crate::records::XattrRecord(large));
    sample.bench.store.put(keys::XATTRS, &key, &value);
    assert_eq!(sample.codes(), [Code::XattrsTooLarge]);
}

/// fsck of a shard that changes between pages must not report false findings.
#[test]
fn fsck_of_a_busy_shard_has_no_false_findings() {
    let mut sample = Sample::new();
    let dir = sample.dir;
    for n in 0..50 {
        let text = format!("file-{n}");
        sample
            .bench
            .create_file_as(dir, &text, Replace::Never)
            .unwrap();
    }
    for limit in [1, 7, 60] {
        let (mut after, mut pages, mut moved) = (None, 0, false);
        loop {
            let query = ShardQuery::Fsck(CheckRecords { after, limit });
            let Ok(ShardReply::Fsck(page)) = sample.bench.query(&query) else {
                panic!("no fsck");
            };
            assert_eq!(page.findings, []);
            pages += 1;
            moved |= page.moved;
            let source = name(&format!("file-{}", pages % 50));
            let target = name(&format!("file-{}", (pages + 7) % 50));
            let replace = Replace::Files;
            let rename = RenameDentry {
                dir,
                source,
                target,
                replace,
            };
            drop(sample.bench.change(rename));
            let text = format!("new-{limit}-{pages}");
            sample
                .bench
                .create_file_as(dir, &text, Replace::Files)
                .unwrap();
            if page.next.is_none() {
                break;
            }
            // fsck never ends if the directory grows as fast as it is read.
            if pages > 300 {
                let cursor = page.next.as_ref().unwrap();
                assert!(cursor.0.len() < 1000);
                break;
            }
            after = page.next;
        }
        assert!(pages > 1 && (moved || pages > 300));
    }
}

#[test]
fn forged_cursors_are_refused() {
    let bench = Bench::new();
    let ask = |bytes| {
        let after = Some(eggs_proto::fsck::FsckCursor(bytes));
        bench.query_as(
            PeerRole::Client,
            &ShardQuery::Fsck(CheckRecords { after, limit: 1 }),
        )
    };
    let encoding = Err(Refusal::Invalid(InvalidArgument::Encoding));
    assert_eq!(ask(vec![1, 2, 3]), encoding);
    let list = Err(Refusal::Invalid(InvalidArgument::List));
    assert_eq!(ask(vec![0; FSCK_CURSOR_BYTES_MAX + 1]), list);
}

#[test]
fn fix_needs_a_server_and_the_right_shard() {
    let mut sample = Sample::new();
    let fix = ShardFix::Directory { dir: sample.dir };
    let as_client = sample.bench.change(ShardChange::Fix(fix.clone()));
    assert_eq!(as_client, Err(Refusal::Forbidden));
    let finished = Ok(ShardReply::Progress(JobProgress { finished: true }));
    assert_eq!(sample.send(fix), finished);
    let (shard, from) = (ShardId(4), RecountFrom::Beginning);
    let elsewhere = sample.send(ShardFix::Recount { shard, from });
    assert_eq!(elsewhere, Err(Refusal::WrongShard));
    let file = sample.small;
    let owners = Vec::new();
    sample.edit_file(file, |file| file.lifecycle = FileLifecycle::NAMED);
    let known = sample.dir;
    let wrong = sample.send(ShardFix::Parent {
        dir: sample.dir,
        known,
        parent: known,
    });
    assert_eq!(wrong, Err(Refusal::Changed));
    let transient = sample.transient;
    let refused = sample.send(ShardFix::Owners {
        file: transient,
        owners,
    });
    assert_eq!(refused, Err(Refusal::Changed));
}

#[test]
fn orphan_inode_is_adopted() {
    let mut sample = Sample::new();
    let (file, dir) = (sample.small, sample.dir);
    let key = sample.dentry_key(dir, "small");
    sample.delete(keys::DENTRIES, &key);
    sample.fix();
    let adopt = |inode| ShardFix::Adopt {
        dir: ROOT,
        name: name("found"),
        inode,
    };
    assert_eq!(sample.send(adopt(sample.big)), Err(Refusal::Changed));
    for _ in 0..2 {
        assert!(matches!(
            sample.send(adopt(file)),
            Ok(ShardReply::Published { .. })
        ));
    }
    assert_eq!(sample.bench.lookup(ROOT, "found"), Ok(file));
    assert_eq!(sample.send(adopt(sample.big)), Err(Refusal::Exists));
    let gone = InodeId::new(InodeKind::File, SHARD, 99_999);
    let other = ShardFix::Adopt {
        dir: ROOT,
        name: name("other"),
        inode: gone,
    };
    assert_eq!(sample.send(other), Err(Refusal::NotFound));
}

/// Files are created, extended and deleted during the recount.
#[test]
fn a_recount_of_a_shard_in_use_is_exact() {
    let mut sample = Sample::new();
    let begin = |from| ShardChange::Fix(ShardFix::Recount { shard: SHARD, from });
    for n in 0..40 {
        let mut record = None;
        sample.edit_file(sample.small, |file| record = Some(file.clone()));
        let mut file = record.unwrap();
        file.lifecycle = FileLifecycle::Published {
            owners: 0,
            links: 1,
        };
        let id = InodeId::new(InodeKind::File, SHARD, 100_000 + n);
        sample.bench.store.put(
            keys::INODES,
            &keys::inode(id),
            &to_bytes(&InodeRecord::File(file)),
        );
    }
    sample.bench.while_broken(|bench| {
        let first = bench.serve(begin(RecountFrom::Beginning));
        assert_eq!(
            first,
            Ok(ShardReply::Progress(JobProgress { finished: false }))
        );
        // One change before the position of the recount and one after it.
        let symlink = CreateSymlink {
            dir: ROOT,
            name: name("link"),
            target: b"x".to_vec(),
            attributes: crate::testing::NEW,
        };
        bench.change(symlink).unwrap();
        bench.create_file("early");
        let NewTransient { file, cookie } = bench.create_transient();
        bench.add_extent(NewTransient { file, cookie }, 0).unwrap();
        bench.change(AbortTransient { file, cookie }).unwrap();
        bench.destroy(file).unwrap();
        let mut reply = bench.serve(begin(RecountFrom::Here));
        while reply == Ok(ShardReply::Progress(JobProgress { finished: false })) {
            let file = bench.create_transient();
            bench.add_extent(file, 0).unwrap();
            reply = bench.serve(begin(RecountFrom::Here));
        }
        assert_eq!(
            reply,
            Ok(ShardReply::Progress(JobProgress { finished: true }))
        );
    });
    let codes = sample.codes();
    assert!(
        !codes.contains(&Code::UsageCounters),
        "{:?}",
        check(SHARD, &sample.bench.store)
    );
    let again = sample
        .bench
        .while_broken(|bench| bench.serve(begin(RecountFrom::Here)));
    assert_eq!(
        again,
        Ok(ShardReply::Progress(JobProgress { finished: true }))
    );
}

#[test]
fn an_extent_is_shared_with_those_in_its_list() {
    let share = |sample: &mut Sample| {
        let NewTransient { file, cookie } = sample.bench.create_transient();
        let big = sample.big;
        let change = ShardChange::ShareExtents(ShareExtents {
            file,
            cookie,
            offset: 0,
            from: big,
            version: big,
            from_cookie: None,
            start: 0,
            end: u64::MAX,
        });
        sample.bench.change(change).unwrap();
        file
    };
    let mut sample = Sample::new();
    let copy = share(&mut sample);
    assert_eq!(sample.codes(), []);
    let mut group = None;
    sample.edit_extent(copy, |record| {
        group = record.group;
        if let ExtentBody::Blocks { blocks, .. } = &mut record.extent.body {
            blocks[0].checksum = Checksum(99);
        }
    });
    assert_eq!(sample.codes(), [Code::SharedExtent]);

    let mut sample = Sample::new();
    let copy = share(&mut sample);
    let row = keys::sharer(group.unwrap(), copy, 0);
    sample.delete(keys::SHARERS, &row);
    assert_eq!(sample.codes(), [Code::SharedExtent]);
    sample.bench.store.put(keys::SHARERS, &row, &[]);
    let lost = keys::sharer(group.unwrap(), copy, 1);
    sample.bench.store.put(keys::SHARERS, &lost, &[]);
    assert_eq!(sample.codes(), [Code::SharedExtent]);
}
