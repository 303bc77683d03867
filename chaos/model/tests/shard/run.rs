//! Runs operations on the shard and on the model.

mod cases;
mod committing;
mod converting;
pub mod operations;
mod repair;
mod simple;
mod snapshots;
mod totals;
mod transactions;
mod writing;

use crate::cluster::{Cluster, SHARD, key_of};
use crate::compare::{compare, versions};
use crate::frozen::{SnapshotFacts, compare_snapshots};
use crate::recorder::Recorder;
use eggs_model::{Entry, File, Model};
use eggs_proto::shard::{
    BeginCollect, CollectVersion, DirectoryOutcome, ErasedBlock, GarbageErased, LockVersion,
    NewTransient, OldVersion, PlacedBlock, RemoveDirectory, Replace, RestoreDentry,
    ReviveDirectory, SettleDirectory, ShardChange as C, UndeleteFile, UnlinkFile,
};
use eggs_proto::{
    BlockId, Cookie, InodeId, InodeKind, Name, NewAttributes, Refusal, Scheme, Statement,
};
use std::collections::{BTreeMap, BTreeSet};

pub const NEW: NewAttributes = NewAttributes::new(0o755, 0, 0);
const SCHEME: Scheme = Scheme { data: 2, parity: 2 };
/// The scheme of converted extents.
pub const COPIES: Scheme = Scheme { data: 1, parity: 2 };

type Outcome = Result<(), Refusal>;

const fn missing_file() -> InodeId {
    InodeId::new(InodeKind::File, SHARD, 1 << 40)
}

/// Both systems, side by side.
pub struct Run {
    cluster: Cluster,
    model: Model,
    cookies: BTreeMap<InodeId, Cookie>,
    /// Blocks of extents that were not certified yet, by file and offset.
    unproved: BTreeMap<(InodeId, u64), Vec<PlacedBlock>>,
    /// Every block that was ever named; all must be erased in the end.
    placed: BTreeSet<BlockId>,
    /// Replaced content that is not kept, and collected files. They expire, or snapshots hold them.
    dropped: Vec<InodeId>,
    /// The number of collected files that were destroyed.
    destroyed: usize,
    /// Clients that record snapshots, each with the value of `destroyed` at its cut.
    recorders: Vec<(Recorder, usize)>,
    facts: SnapshotFacts,
    /// The number of unfinished snapshots that have expired.
    expiries: usize,
    /// Transactions so far; also numbers directories.
    transactions: u64,
    accepted: BTreeMap<&'static str, usize>,
}

impl Run {
    pub fn new() -> Self {
        Self {
            cluster: Cluster::new(),
            model: Model::default(),
            cookies: BTreeMap::new(),
            unproved: BTreeMap::new(),
            placed: BTreeSet::new(),
            dropped: Vec::new(),
            destroyed: 0,
            recorders: Vec::new(),
            facts: SnapshotFacts::new(),
            expiries: 0,
            transactions: 0,
            accepted: BTreeMap::new(),
        }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    pub fn accepted(&self) -> impl Iterator<Item = (&'static str, usize)> {
        self.accepted.iter().map(|(label, times)| (*label, *times))
    }

    /// Runs an operation, which returns the outcomes of shard and model. Panics where they differ.
    fn perform(
        &mut self,
        label: &'static str,
        operation: impl FnOnce(&mut Self) -> (Outcome, Outcome),
    ) -> Outcome {
        let (real, expected) = operation(self);
        assert_eq!(real, expected, "{label}: {:?}", self.cluster.last_change);
        compare(&self.cluster, &self.model, &self.dropped);
        compare_snapshots(&self.cluster, &self.model, &self.facts);
        self.count_outcome(label, &real);
        real
    }

    fn count_outcome(&mut self, label: &'static str, outcome: &Outcome) {
        *self.accepted.entry(label).or_default() += usize::from(outcome.is_ok());
    }

    fn dir(&self, index: usize) -> InodeId {
        let dirs: Vec<_> = self.model.directories.keys().collect();
        *dirs[index % dirs.len()]
    }

    fn entry(&self, dir: usize, name: &Name) -> Entry {
        Entry {
            dir: self.dir(dir),
            name: name.clone(),
        }
    }

    /// Any file that was ever started.
    fn file(&self, index: usize) -> NewTransient {
        let missing = missing_file();
        let recent: Vec<_> = self.cookies.iter().rev().take(4).collect();
        match recent.get(index % recent.len().max(1)) {
            Some((file, cookie)) => NewTransient {
                file: **file,
                cookie: **cookie,
            },
            None => NewTransient {
                file: missing,
                cookie: Cookie(0),
            },
        }
    }

    fn change(&mut self, change: impl Into<C>) -> Outcome {
        self.cluster.change(change).map(|_| ())
    }

    fn stands_for(&self, at: &Entry) -> InodeId {
        let dir = self.model.directories.get(&at.dir);
        let known = dir.and_then(|dir| dir.entries.get(&at.name));
        known.copied().unwrap_or_else(missing_file)
    }

    /// The shard's row for an old version of the model, whose index is wrapped around; `None` if
    /// there is none at all.
    fn version(&self, dir: InodeId, index: usize) -> Option<(usize, OldVersion)> {
        let old = &self.model.directories[&dir].old;
        let index = index.checked_rem(old.len())?;
        let wanted = &old[index];
        // The model keeps them by age; of several alike take the oldest, as it does.
        let alike = old[..index].iter().filter(|other| *other == wanted).count();
        let found = versions(&self.cluster, dir).unwrap();
        let mut found = found.into_iter().filter(|version| {
            version.key.name == wanted.name
                && version.inode == wanted.inode
                && version.owned == wanted.owned
                && version.kind == wanted.kind
        });
        found.nth(alike).map(|version| (index, version))
    }

    /// As a client brings a file back, or the coordinator a directory.
    fn undelete(&mut self, at: &Entry, index: usize, replace: Replace) -> (Outcome, Outcome) {
        let Some((index, version)) = self.version(at.dir, index) else {
            return (
                Err(Refusal::NoVersion),
                self.model.undelete(at, index, replace),
            );
        };
        let expected = self.model.undelete(at, index, replace);
        let (dir, name) = (at.dir, at.name.clone());
        let OldVersion { key, inode, .. } = version;
        if !inode.is_directory() {
            let real = self.change(UndeleteFile {
                dir,
                key,
                inode,
                name,
                replace,
            });
            return (real, expected);
        }
        let transaction = self.transaction();
        let revived = self.change(ReviveDirectory {
            dir: inode,
            transaction,
        });
        if revived.is_err() {
            return (revived, expected);
        }
        let locked = self.change(LockVersion {
            dir,
            name: name.clone(),
            key: key.clone(),
            inode,
            transaction,
        });
        let outcome = match &locked {
            Ok(()) => DirectoryOutcome::Moved { parent: dir },
            Err(_) => DirectoryOutcome::Removed,
        };
        let settle = SettleDirectory {
            dir: inode,
            outcome,
            transaction,
        };
        assert_eq!(self.change(settle), Ok(()));
        if locked.is_ok() {
            let restore = RestoreDentry {
                dir,
                name,
                key,
                inode,
                transaction,
            };
            assert_eq!(self.change(restore), Ok(()));
        }
        (locked, expected)
    }

    fn collect(&mut self, dir: InodeId, index: usize) -> (Outcome, Outcome) {
        let Some((index, version)) = self.version(dir, index) else {
            return (Err(Refusal::NoVersion), self.model.collect(dir, index));
        };
        let expected = self.model.collect(dir, index);
        if version.owned && version.inode.is_directory() {
            let removed = self.change(RemoveDirectory { dir: version.inode });
            if let Err(refusal) = removed {
                return (Err(refusal), expected);
            }
        }
        if version.owned && index.is_multiple_of(2) {
            let (key, inode) = (version.key.clone(), version.inode);
            let marked = self.change(BeginCollect { dir, key, inode });
            assert_eq!(marked, Ok(())); // as if the file were on another shard
        }
        let real = self.change(CollectVersion {
            dir,
            key: version.key,
            inode: version.inode,
        });
        if real.is_ok() && version.owned && !version.inode.is_directory() {
            self.destroy_collected(version.inode);
        }
        (real, expected)
    }

    /// Removes, collects and erases everything; nothing may be left.
    pub fn delete_everything(&mut self) {
        self.settle_totals();
        while let Some(NewTransient { file, cookie }) = self.any_transient() {
            let (real, expected) = self.abort(NewTransient { file, cookie });
            assert_eq!((real, expected), (Ok(()), Ok(())));
        }
        // Snapshots outlive all files, but keep their directories.
        self.collect_everything();
        compare_snapshots(&self.cluster, &self.model, &self.facts);
        self.release_all_snapshots();
        self.collect_everything();
        self.cluster.now = self.cluster.now.plus_ms(eggs_proto::TRANSIENT_MS);
        while let Some(file) = self.dropped.pop() {
            self.destroy(file);
        }
        compare(&self.cluster, &self.model, &self.dropped);
        let erased = self.cluster.garbage().into_iter().map(|block| {
            let key = key_of(block.facts.disk_id);
            let capability = block.capability.unwrap();
            let may_erase = Statement::MayErase(block.write_expiry);
            assert!(key.verify(may_erase, &block.facts, &capability));
            ErasedBlock {
                block: block.facts.block,
                proof: key.sign(Statement::Erased, &block.facts),
            }
        });
        let erased: Vec<_> = erased.collect();
        let blocks: BTreeSet<_> = erased.iter().map(|block| block.block).collect();
        assert_eq!(blocks, self.placed, "blocks leaked");
        assert_eq!(
            self.change(GarbageErased {
                erased,
                forwarded: None
            }),
            Ok(())
        );
        let usage = self.cluster.usage();
        assert_eq!(
            (usage.files, usage.directories, usage.transients),
            (0, 1, 0)
        );
        assert_eq!((usage.bytes, usage.physical_bytes), (0, 0));
        assert_eq!(usage.garbage_blocks, 0);
    }

    /// Removes all names that can be removed, and collects their old versions.
    fn collect_everything(&mut self) {
        while self.remove_one() {}
        while let Some((dir, index)) = self.any_collectable() {
            let (real, expected) = self.collect(dir, index);
            assert_eq!((real, expected), (Ok(()), Ok(())));
        }
    }

    fn any_transient(&self) -> Option<NewTransient> {
        let transient = |(id, file): (&InodeId, &File)| match file {
            File::Transient { .. } => Some(*id),
            File::Published(_) | File::Symlink(_) => None,
        };
        let file = self.model.files.iter().find_map(transient)?;
        Some(NewTransient {
            file,
            cookie: self.cookies[&file],
        })
    }

    /// Removes one name, if one can be removed.
    fn remove_one(&mut self) -> bool {
        let entries = self.model.directories.iter().flat_map(|(dir, directory)| {
            let entry = |(name, inode): (&Name, &InodeId)| {
                let name = name.clone();
                (Entry { dir: *dir, name }, *inode)
            };
            directory.entries.iter().map(entry)
        });
        let entries: Vec<_> = entries.collect();
        for (at, inode) in entries {
            let (real, expected) = if inode.is_directory() {
                self.remove_directory(at)
            } else {
                self.apply_simple(UnlinkFile::new(at.dir, at.name).into())
            };
            assert_eq!(real, expected);
            if real.is_ok() {
                return true;
            }
        }
        false
    }

    /// An old version that does not own a directory with old versions in it.
    fn any_collectable(&self) -> Option<(InodeId, usize)> {
        let mut all = self.model.directories.iter().flat_map(|(dir, directory)| {
            let old = directory.old.iter().enumerate();
            old.map(move |(index, version)| (*dir, index, version))
        });
        all.find(|(_, _, version)| {
            let owned = self.model.directories.get(&version.inode);
            !version.owned || owned.is_none_or(|directory| directory.old.is_empty())
        })
        .map(|(dir, index, _)| (dir, index))
    }
}
