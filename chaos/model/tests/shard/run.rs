//! Runs operations on the shard and on the model.

mod attributes;
mod committing;
mod converting;
mod repair;
mod snapshots;
mod transactions;
mod versioning;
mod writing;

use crate::cluster::{Cluster, SHARD, key_of};
use crate::compare::{compare, versions};
use crate::frozen::{SnapshotFacts, compare_snapshots};
use crate::operation::Operation;
use crate::recorder::Recorder;
use eggs_model::{Entry, File, Model, Piece};
use eggs_proto::shard::{
    AbortTransient, BeginCollect, CollectVersion, CreateFile, CreateSymlink, DirectoryOutcome,
    ErasedBlock, GarbageErased, HardLink, LastContent, LockVersion, MarkerKind, NewDentry,
    NewTransient, OldVersion, PlacedBlock, Publish, PublishTarget, RemoveDirectory, RenameDentry,
    Replace, ReserveFiles, RestoreDentry, ReviveDirectory, SettleDirectory, ShardChange as C,
    ShardReply, UndeleteFile, UnlinkFile,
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

    /// Does the same on both; panics where they differ.
    pub fn perform(&mut self, operation: &Operation) {
        let (real, expected) = self.both(operation);
        assert_eq!(real, expected, "{operation:?}");
        compare(&self.cluster, &self.model, &self.dropped);
        compare_snapshots(&self.cluster, &self.model, &self.facts);
        if real.is_ok() {
            *self.accepted.entry(operation.label()).or_default() += 1;
        } else {
            self.accepted.entry(operation.label()).or_default();
        }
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

    fn both(&mut self, operation: &Operation) -> (Outcome, Outcome) {
        match operation {
            Operation::Start { dir } => self.start(self.dir(*dir)),
            Operation::StartWithExtent { dir, kind } => {
                self.start_with_extent(self.dir(*dir), *kind)
            }
            Operation::ProveAndPublish {
                file,
                dir,
                name,
                becomes,
            } => self.prove_and_publish(self.file(*file), self.entry(*dir, name), *becomes),
            Operation::Commit {
                file,
                new,
                dir,
                name,
                how,
            } => self.commit(*file, self.file(*new), &self.entry(*dir, name), *how),
            Operation::ReserveName { file, dir, name } => {
                self.reserve_name(self.file(*file), self.entry(*dir, name))
            }
            Operation::HardLink {
                dir,
                source,
                name,
                over,
            } => self.hard_link(&self.entry(*dir, source), name, *over),
            Operation::Append { file, kind } => self.append(self.file(*file), *kind),
            Operation::Share { file, from } => self.share(self.file(*file), *from),
            Operation::Prove { file } => self.prove(self.file(*file)),
            Operation::Abort { file } => self.abort(self.file(*file)),
            Operation::PublishName {
                file,
                dir,
                name,
                replace,
            } => self.publish_name(self.file(*file), self.entry(*dir, name), *replace),
            Operation::Create {
                dir,
                name,
                replace,
                bytes,
            } => self.create(self.entry(*dir, name), *replace, vec![7; *bytes]),
            Operation::Symlink { dir, name } => self.symlink(self.entry(*dir, name)),
            Operation::Unlink { dir, name } => self.unlink(self.entry(*dir, name)),
            Operation::Rename {
                dir,
                source,
                target,
                replace,
            } => self.rename(self.entry(*dir, source), self.entry(*dir, target), *replace),
            Operation::MoveFile {
                dirs,
                source,
                target,
            } => self.move_file(self.entry(dirs.0, source), self.entry(dirs.1, target)),
            Operation::MakeDirectory { dir, name } => self.make_directory(self.entry(*dir, name)),
            Operation::RemoveDirectory { dir, name } => {
                self.remove_directory(self.entry(*dir, name))
            }
            Operation::Collect { dir, index } => self.collect(self.dir(*dir), *index),
            Operation::Undelete {
                dir,
                index,
                name,
                replace,
            } => self.undelete(&self.entry(*dir, name), *index, *replace),
            Operation::MarkDeleted { dir, name, is_null } => {
                let kind = [MarkerKind::Numbered, MarkerKind::Null][usize::from(*is_null)];
                self.mark_deleted(&self.entry(*dir, name), kind)
            }
            Operation::DiscardVersion { dir, name, age } => {
                self.discard_version(&self.entry(*dir, name), *age)
            }
            Operation::SetXattr {
                inode,
                name,
                bytes,
                mode,
            } => self.set_xattr(self.inode(*inode), name, vec![3; *bytes], *mode),
            Operation::RemoveXattr { inode, name } => self.remove_xattr(self.inode(*inode), name),
            Operation::SetMode { inode, mode } => self.set_mode(self.inode(*inode), *mode),
            Operation::SetPolicy { dir, policy } => self.set_policy(self.dir(*dir), policy),
            Operation::ClearPolicy { dir, kind } => self.clear_policy(self.dir(*dir), *kind),
            Operation::Repair { file, which } => (self.repair(*file, *which), Ok(())),
            Operation::Convert { file, which } => self.convert(*file, *which),
            Operation::Snapshot(step) => self.snapshot(step),
            Operation::Report { forgotten } => (self.report(*forgotten), Ok(())),
        }
    }

    /// Any directory or file, or one that does not exist.
    fn inode(&self, index: usize) -> InodeId {
        let missing = missing_file();
        let known = self.model.directories.keys().chain(self.model.files.keys());
        let all: Vec<InodeId> = known.copied().chain([missing]).collect();
        all[index % all.len()]
    }

    fn change(&mut self, change: impl Into<C>) -> Outcome {
        self.cluster.change(change).map(|_| ())
    }

    fn published(&mut self, change: impl Into<C>) -> Result<InodeId, Refusal> {
        match self.cluster.change(change)? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    fn create(&mut self, at: Entry, replace: Replace, content: Vec<u8>) -> (Outcome, Outcome) {
        let expected = self.model.may_enter(&at, replace);
        let pieces = match content.as_slice() {
            [] => Vec::new(),
            bytes => vec![Piece::Bytes(bytes.to_vec())],
        };
        let made = match content.len() % 2 {
            0 => self.published(CreateFile {
                dir: at.dir,
                name: at.name.clone(),
                replace,
                attributes: NEW,
                content,
            }),
            _ => self.create_reserved(&at, replace, content),
        };
        let file = File::Published(pieces);
        let real = made.map(|inode| self.model.created(&at, inode, file, replace));
        (real, expected)
    }

    /// As a mount does it: the inode first, everything else later. What was refused is given up.
    fn create_reserved(
        &mut self,
        at: &Entry,
        replace: Replace,
        content: Vec<u8>,
    ) -> Result<InodeId, Refusal> {
        let reserve = ReserveFiles {
            dir: InodeId::ROOT,
            count: 1,
        };
        let (file, cookie) = match self.cluster.change(reserve)? {
            ShardReply::Reserved(files) => files[0],
            other => panic!("{other:?}"),
        };
        let made = self.published(C::Publish(Publish {
            file,
            cookie,
            content: LastContent::Inline(content),
            target: PublishTarget::Name {
                dir: at.dir,
                name: at.name.clone(),
                replace,
            },
            attributes: NEW,
            ctime: None,
            quota: eggs_proto::QuotaRule::Strict,
        }));
        if made.is_err() {
            self.cluster
                .change(AbortTransient { file, cookie })
                .unwrap();
            self.destroy(file);
        }
        made
    }

    fn symlink(&mut self, at: Entry) -> (Outcome, Outcome) {
        let expected = self.model.may_enter(&at, Replace::Never);
        let target = b"target".to_vec();
        let made = self.published(CreateSymlink {
            dir: at.dir,
            name: at.name.clone(),
            target: target.clone(),
            attributes: NEW,
        });
        let file = File::Symlink(target);
        let real = made.map(|inode| self.model.created(&at, inode, file, Replace::Never));
        (real, expected)
    }

    fn unlink(&mut self, at: Entry) -> (Outcome, Outcome) {
        let expected = self.model.unlink(&at);
        let real = self.change(UnlinkFile::new(at.dir, at.name));
        (real, expected)
    }

    /// Asks for the inode that the name stands for, or for one that does not exist.
    fn hard_link(&mut self, source: &Entry, name: &Name, over: bool) -> (Outcome, Outcome) {
        let file = self.stands_for(source);
        let dir = self.model.directories.get(&source.dir);
        let reserved = dir.and_then(|dir| dir.reserved.get(name)).copied();
        let holder = reserved.unwrap_or_else(|| {
            self.stands_for(&Entry {
                dir: source.dir,
                name: name.clone(),
            })
        });
        let over = over.then_some(holder);
        let expected = self.model.hard_link(source, name, file, over);
        let real = self.change(HardLink {
            dir: source.dir,
            source: source.name.clone(),
            name: name.clone(),
            file,
            over,
        });
        (real, expected)
    }

    fn stands_for(&self, at: &Entry) -> InodeId {
        let dir = self.model.directories.get(&at.dir);
        let known = dir.and_then(|dir| dir.entries.get(&at.name));
        known.copied().unwrap_or_else(missing_file)
    }

    fn rename(&mut self, source: Entry, target: Entry, replace: Replace) -> (Outcome, Outcome) {
        let expected = self.model.rename(&source, &target, replace);
        let real = self.change(RenameDentry {
            dir: source.dir,
            source: source.name,
            target: target.name,
            replace,
        });
        (real, expected)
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
                self.unlink(at)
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
