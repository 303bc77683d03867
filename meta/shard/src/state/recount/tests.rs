//! Recounts directories and files with wrong counts, while they change between the requests.

use eggs_machine::{Store as _, StoreRead as _, Stored, Table, from_bytes, to_bytes};
use eggs_proto::fsck::{RecountFrom, ShardFix};
use eggs_proto::shard::{
    AbandonDirectory, AttachDirectory, CollectVersion, CommitContent, ContentChange,
    CreateDirectory, HardLink, JobProgress, LockDentry, LockPurpose, ReleaseAction, ReleaseDentry,
    RenameDentry, Replace, ReportTrees, ShardChange, ShardReply, UnlinkFile,
};
use eggs_proto::tree::{TreeReport, TreeSums, TreeTotals};
use eggs_proto::{InodeId, InodeKind, QuotaRule, Refusal, ShardId, TransactionId};

use crate::invariants::check;
use crate::keys;
use crate::random::PlacementRandom;
use crate::records::{FileContent, FileLifecycle, InodeRecord};
use crate::state::{TreeChild, TreeRecord};
use crate::testing::{Bench, ROOT, T1, directory_id, name, proofs};

const SHARD: ShardId = ShardId(0);
const UNFINISHED: Result<ShardReply, Refusal> =
    Ok(ShardReply::Progress(JobProgress { finished: false }));

struct Crowd {
    bench: Bench,
    random: PlacementRandom,
    directories: u64,
}

impl Crowd {
    /// A root directory with names of all kinds.
    fn new(seed: u8) -> Self {
        let mut crowd = Self {
            bench: Bench::new(),
            random: PlacementRandom::new(&[seed; 32]),
            directories: 0,
        };
        crowd.bench.allow_dangling_directories();
        for _ in 0..80 {
            crowd.act();
        }
        crowd
    }

    fn text(&mut self) -> String {
        format!("n{}", self.random.below(40))
    }

    /// Applies some change to the root directory, which may be refused.
    fn act(&mut self) {
        let text = self.text();
        let (dir, name) = (ROOT, name(&text));
        match self.random.below(13) {
            0 | 1 => drop(self.bench.create_file_as(ROOT, &text, Replace::Files)),
            2 => {
                let expected = None;
                let unlink = UnlinkFile {
                    dir,
                    name,
                    expected,
                };
                drop(self.bench.change(unlink));
            }
            3 => {
                let target = crate::testing::name(&self.text());
                let rename = RenameDentry {
                    dir,
                    source: name,
                    target,
                    replace: Replace::Files,
                };
                drop(self.bench.change(rename));
            }
            4 => self.make_directory(&text),
            5 | 6 => self.lock(&text),
            7 => self.collect(),
            8..=10 => self.append(&text),
            11 => self.link(&text),
            _ => self.report(),
        }
    }

    /// Appends to the file with this name, or else to an old version.
    fn append(&mut self, text: &str) {
        let old = self.bench.versions(ROOT).pop().map(|old| old.inode);
        let Some(file) = self.bench.lookup(ROOT, text).ok().or(old) else {
            return;
        };
        let commit = CommitContent {
            file,
            draft: None,
            client: 1,
            change: ContentChange::Append(vec![1; 1 + self.random.below(100) as usize]),
            mtime: None,
            quota: QuotaRule::Strict,
        };
        drop(self.bench.change(commit));
    }

    fn link(&mut self, text: &str) {
        let Ok(file) = self.bench.lookup(ROOT, text) else {
            return;
        };
        let link = HardLink {
            dir: ROOT,
            source: name(text),
            name: name(&self.text()),
            file,
            over: None,
        };
        drop(self.bench.change(link));
    }

    fn make_directory(&mut self, text: &str) {
        self.directories += 1;
        let dir = directory_id(SHARD, self.directories);
        let transaction = TransactionId(self.directories + 100);
        let create = CreateDirectory {
            dir,
            parent: ROOT,
            attributes: crate::testing::NEW,
            transaction,
            default_acl: Default::default(),
        };
        let attach = AttachDirectory {
            parent: ROOT,
            name: name(text),
            dir,
            transaction,
        };
        self.bench.while_broken(|bench| {
            bench.serve(create).unwrap();
            if bench.serve(attach).is_err() {
                let abandon = AbandonDirectory { dir, transaction };
                bench.serve(abandon).unwrap();
            }
        });
    }

    /// Locks a name. Some locks end by giving the name to an inode of another shard.
    fn lock(&mut self, text: &str) {
        let kind = InodeKind::File;
        let replace = Replace::Files;
        let lock = LockDentry {
            dir: ROOT,
            name: name(text),
            purpose: LockPurpose::Target { replace, kind },
            transaction: T1,
        };
        drop(self.bench.serve(lock));
        let counter = 1000 + self.random.below(20) as u64;
        let action = match self.random.below(4) {
            0 => ReleaseAction::Keep,
            1 => ReleaseAction::RemoveMoved,
            2 => ReleaseAction::Set {
                inode: InodeId::new(InodeKind::File, ShardId(3), counter),
            },
            _ => return,
        };
        let release = ReleaseDentry {
            dir: ROOT,
            name: name(text),
            action,
            transaction: T1,
        };
        drop(self.bench.serve(release));
    }

    fn collect(&mut self) {
        let versions = self.bench.versions(ROOT);
        let Some(version) = versions.first() else {
            return;
        };
        let collect = CollectVersion {
            dir: ROOT,
            key: version.key.clone(),
            inode: version.inode,
        };
        drop(self.bench.serve(collect));
    }

    fn report(&mut self) {
        let child = directory_id(SHARD, 1 + self.random.below(10) as u64);
        let number = self.random.below(100) as u64;
        let current = TreeSums {
            files: number,
            bytes: u128::from(number) << 10,
            ..TreeSums::default()
        };
        let report = TreeReport {
            parent: ROOT,
            child,
            version: self.bench.now,
            totals: TreeTotals {
                current,
                old: current,
            },
        };
        let reports = vec![report];
        drop(self.bench.serve(ReportTrees { reports }));
    }

    fn edit<T: Stored>(&mut self, table: Table, key: &[u8], edit: impl FnOnce(&mut T)) {
        let bytes = self.bench.store.get(table, key).unwrap().unwrap();
        let mut value: T = from_bytes(&bytes).unwrap();
        edit(&mut value);
        self.bench.store.put(table, key, &to_bytes(&value));
    }

    /// Stores wrong counts, wrong sums, wrong parents, and wrong, missing or additional child
    /// records.
    fn damage(&mut self) {
        self.edit(keys::INODES, &keys::inode(ROOT), |record| match record {
            InodeRecord::Directory(root) => {
                root.entries += 50;
                root.placeholders += 51;
                root.versions += 52;
            }
            InodeRecord::File(_) => panic!("a file"),
        });
        self.edit(keys::TREES, &keys::inode(ROOT), |tree: &mut TreeRecord| {
            tree.direct.current.files += 7;
            tree.children.old.bytes += 8;
        });
        let before = self.bench.store.clone();
        let inodes = before.iter().filter(|(table, ..)| *table == keys::INODES);
        for (n, (table, key, _)) in inodes.enumerate() {
            self.edit(table, key, |record| match (record, n % 3) {
                (InodeRecord::File(file), 0) => file.parents.local.clear(),
                (InodeRecord::File(file), 1) => {
                    file.parents
                        .local
                        .iter_mut()
                        .for_each(|holder| holder.current += 1);
                }
                (InodeRecord::File(_) | InodeRecord::Directory(_), _) => {}
            });
        }
        let children = before;
        let children = children
            .iter()
            .filter(|(table, ..)| *table == keys::TREE_CHILDREN);
        for (n, (table, key, _)) in children.enumerate() {
            match n % 4 {
                0 => self.edit(table, key, |child: &mut TreeChild| child.current += 3),
                1 => self.edit(table, key, |child: &mut TreeChild| child.old += 1),
                2 => self.bench.store.delete(table, key),
                _ => self.edit(table, key, |child: &mut TreeChild| {
                    (child.current, child.old) = (0, 0);
                }),
            }
        }
        let stranger = keys::tree_child(ROOT, directory_id(SHARD, 999));
        let record = TreeChild {
            current: 1,
            ..TreeChild::default()
        };
        self.bench
            .store
            .put(keys::TREE_CHILDREN, &stranger, &to_bytes(&record));
    }
}

#[test]
fn a_directory_in_use_is_counted_exactly() {
    let mut pieces = 0;
    for seed in 0..60 {
        let mut crowd = Crowd::new(seed);
        crowd.damage();
        assert!(!check(SHARD, &crowd.bench.store).unwrap().is_empty());
        let mut fix = ShardFix::Directory { dir: ROOT };
        crowd.bench.stay_broken(); // they fail until the recount ends
        while crowd.bench.serve(ShardChange::Fix(fix.clone())) == UNFINISHED {
            pieces += 1;
            fix = fix.continuation().unwrap();
            for _ in 0..crowd.random.below(6) {
                crowd.act();
            }
        }
        // Wrong parents show only when their files grow.
        for n in 0..40 {
            crowd.append(&format!("n{n}"));
        }
        let mut left = check(SHARD, &crowd.bench.store).unwrap();
        left.retain(|found| found.inode == Some(ROOT) && !found.fix.is_empty());
        assert_eq!(left, [], "with seed {seed}");
    }
    assert!(pieces > 200, "only {pieces} pieces");
}

#[test]
fn a_file_in_use_is_counted_exactly() {
    let mut bench = Bench::new();
    let file = bench.create_transient();
    let mut placed = Vec::new();
    for n in 0..40 {
        placed.push(
            bench
                .add_extent(file, n * crate::testing::EXTENT_SIZE)
                .unwrap(),
        );
    }
    let key = keys::inode(file.file);
    let bytes = bench.store.get(keys::INODES, &key).unwrap().unwrap();
    let mut record: InodeRecord = from_bytes(&bytes).unwrap();
    if let InodeRecord::File(file) = &mut record
        && let (FileContent::Extents { physical_bytes, .. }, FileLifecycle::Transient(transient)) =
            (&mut file.content, &mut file.lifecycle)
    {
        *physical_bytes += 12345;
        transient.pending_extents += 3;
    }
    bench.store.put(keys::INODES, &key, &to_bytes(&record));
    bench.stay_broken();
    let mut fix = ShardFix::File { file: file.file };
    let mut next = 0;
    while bench.serve(ShardChange::Fix(fix.clone())) == UNFINISHED {
        fix = fix.continuation().unwrap();
        // One extent that the recount has passed, and one that it has not.
        for at in [next, 39 - next] {
            let offset = at as u64 * crate::testing::EXTENT_SIZE;
            let done = bench.certify(file, offset, proofs(&placed[at], 6));
            assert_eq!(done, Ok(ShardReply::Done));
        }
        next += 1;
    }
    assert!(next >= 2, "{next} pieces");
    let mut codes = check(SHARD, &bench.store).unwrap();
    codes.retain(|found| found.inode == Some(file.file));
    assert_eq!(codes, []);
}

#[test]
fn only_one_recount_runs_at_a_time() {
    let mut crowd = Crowd::new(1);
    let bench = &mut crowd.bench;
    let mut send = |fix| bench.serve(ShardChange::Fix(fix));
    let directory = ShardFix::Directory { dir: ROOT };
    assert_eq!(send(directory.clone()), UNFINISHED);
    let file = InodeId::new(InodeKind::File, SHARD, 1);
    let changed = Err(Refusal::Changed);
    assert_eq!(send(ShardFix::GoOn { inode: file }), changed);
    let (shard, from) = (SHARD, RecountFrom::Here);
    assert_eq!(send(ShardFix::Recount { shard, from }), changed);
    let from = RecountFrom::Beginning;
    assert_eq!(send(ShardFix::Recount { shard, from }), UNFINISHED);
    assert_eq!(send(directory.continuation().unwrap()), changed);
    bench.fix(&directory);
    let nothing = bench.serve(ShardChange::Fix(ShardFix::GoOn { inode: file }));
    assert_eq!(
        nothing,
        Ok(ShardReply::Progress(JobProgress { finished: true }))
    );
}
