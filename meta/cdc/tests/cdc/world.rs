//! The coordinator and all shards in memory, with a simulated clock.

pub mod model;

use std::collections::{BTreeMap, BTreeSet};

use eggs_cdc::{CdcAnswer, CdcCommand, NextStep, StepOutcome};
use eggs_fixture::MemoryCluster;
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::fsck::Finding;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    CheckRecords, CheckTrees, CommitContent, CommittedFile, ContentChange, CreateFile,
    CreateTransient, DescribeDirectory, DirectoryInfo, InodePage, KeepOld, LastContent,
    ListDirectory, ListVersions, ListingPage, LookupName, NewContent, NewDentry, NewTransient,
    OldVersion, Replace, ShardChange, ShardQuery, ShardReply, TransientPage, UndeleteFile,
    UnlinkFile, VersionPage, VisitDirectories, VisitFiles, VisitTransients,
};
use eggs_proto::{InodeId, Name, NewAttributes, QuotaRule, Refusal, RequestId, ShardId};

use model::Version;

pub const ATTRIBUTES: NewAttributes = NewAttributes::new(0o755, 1, 2);

#[derive(Default)]
pub struct World {
    cluster: MemoryCluster,
    sequence: u64,
}

impl std::ops::Deref for World {
    type Target = MemoryCluster;
    fn deref(&self) -> &MemoryCluster {
        &self.cluster
    }
}

impl std::ops::DerefMut for World {
    fn deref_mut(&mut self) -> &mut MemoryCluster {
        &mut self.cluster
    }
}

impl World {
    pub fn next_id(&mut self) -> RequestId {
        self.sequence += 1;
        RequestId {
            client: 77,
            sequence: self.sequence,
        }
    }

    pub fn begin(&mut self, id: RequestId, operation: CdcOperation) -> CdcAnswer {
        self.command(&CdcCommand::Begin { id, operation })
    }

    pub fn report(&mut self, step: &NextStep, outcome: StepOutcome) -> CdcAnswer {
        self.command(&CdcCommand::StepDone {
            transaction: step.transaction,
            serial: step.serial,
            outcome,
        })
    }

    pub fn pending(&self) -> Vec<NextStep> {
        eggs_cdc::pending_steps(&self.cdc, None, usize::MAX).unwrap()
    }

    pub fn change(
        &mut self,
        shard: ShardId,
        change: impl Into<ShardChange>,
    ) -> Result<ShardReply, Refusal> {
        let change = change.into();
        let id = self.next_id();
        self.apply_change(shard, PeerRole::Server, Some(id), change)
    }

    pub fn query(&self, shard: ShardId, query: &ShardQuery) -> Result<ShardReply, Refusal> {
        self.answer_query(shard, PeerRole::Server, self.now, query)
    }

    pub fn create_file(&mut self, entry: &EntryName) -> Result<InodeId, Refusal> {
        let change = CreateFile {
            dir: entry.dir,
            name: entry.name.clone(),
            replace: Replace::Never,
            attributes: ATTRIBUTES,
            content: Vec::new(),
        };
        match self.change(entry.dir.shard(), change)? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    /// Gives a file so many new bytes. The old ones become an old version of `place`.
    pub fn replace(&mut self, file: InodeId, place: &EntryName, bytes: usize) -> CommittedFile {
        let create = CreateTransient {
            dir: place.dir,
            attributes: ATTRIBUTES,
            note: String::new(),
        };
        let created = self.change(file.shard(), create).unwrap();
        let created = NewTransient::try_from(created).unwrap();
        let change = ContentChange::Replace {
            base: None,
            content: NewContent {
                file: created.file,
                cookie: created.cookie,
                last: LastContent::Inline(vec![2; bytes]),
            },
            place: place.clone(),
            keep: KeepOld::Always,
        };
        self.commit(file, change).unwrap()
    }

    pub fn append(&mut self, file: InodeId, bytes: usize) -> Result<CommittedFile, Refusal> {
        self.commit(file, ContentChange::Append(vec![3; bytes]))
    }

    fn commit(&mut self, file: InodeId, change: ContentChange) -> Result<CommittedFile, Refusal> {
        let commit = CommitContent {
            file,
            draft: None,
            client: 77,
            change,
            mtime: None,
            quota: QuotaRule::Strict,
        };
        Ok(self.change(file.shard(), commit)?.try_into().unwrap())
    }

    pub fn unlink(&mut self, entry: &EntryName) -> Result<(), Refusal> {
        let change = UnlinkFile::new(entry.dir, entry.name.clone());
        self.change(entry.dir.shard(), change).map(drop)
    }

    pub fn undelete_file(&mut self, entry: &EntryName, version: &Version) -> Result<(), Refusal> {
        let change = UndeleteFile {
            dir: entry.dir,
            key: version.key.clone(),
            inode: version.inode,
            name: entry.name.clone(),
            replace: Replace::Never,
        };
        self.change(entry.dir.shard(), change).map(drop)
    }

    pub fn lookup(&self, entry: &EntryName) -> Result<InodeId, Refusal> {
        let query = ShardQuery::Lookup(LookupName {
            dir: entry.dir,
            name: entry.name.clone(),
        });
        match self.query(entry.dir.shard(), &query)? {
            ShardReply::Dentry(dentry) => Ok(dentry.inode),
            other => panic!("{other:?}"),
        }
    }

    pub fn directory(&self, dir: InodeId) -> Result<DirectoryInfo, Refusal> {
        match self.query(
            dir.shard(),
            &ShardQuery::Directory(DescribeDirectory { dir }),
        )? {
            ShardReply::Directory(info) => Ok(info),
            other => panic!("{other:?}"),
        }
    }

    pub fn list(&self, dir: InodeId) -> Vec<(Name, InodeId)> {
        let query = ShardQuery::List(ListDirectory {
            dir,
            after: None,
            limit: 4096,
        });
        match self.query(dir.shard(), &query).unwrap() {
            ShardReply::Listing(ListingPage { entries, more }) => {
                assert!(!more);
                let pair = |e: eggs_proto::shard::ListEntry| (e.name, e.dentry.inode);
                entries.into_iter().map(pair).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    pub fn versions(&self, dir: InodeId) -> Vec<OldVersion> {
        let query = ShardQuery::Versions(ListVersions {
            dir,
            after: None,
            limit: 4096,
        });
        match self.query(dir.shard(), &query) {
            Ok(ShardReply::Versions(VersionPage { versions, .. })) => versions,
            Err(Refusal::NotFound) => Vec::new(), // collected
            other => panic!("{other:?}"),
        }
    }

    /// All existing directories of any shard, with root.
    pub fn directories(&self) -> Vec<(InodeId, DirectoryInfo)> {
        let mut found = self.all_directories();
        found.retain(|(_, info)| !info.removed);
        found
    }

    fn all_directories(&self) -> Vec<(InodeId, DirectoryInfo)> {
        let mut found = Vec::new();
        for shard in self.shards.keys() {
            let query = ShardQuery::VisitDirectories(VisitDirectories {
                after: None,
                limit: 4096,
            });
            let ShardReply::Inodes(InodePage { inodes, .. }) = self.query(*shard, &query).unwrap()
            else {
                panic!("not a list of inodes")
            };
            let with_info = |dir| (dir, self.directory(dir).unwrap());
            found.extend(inodes.into_iter().map(with_info));
        }
        found
    }

    /// Files and symlinks that are published on their shard.
    pub fn published_files(&self) -> BTreeSet<InodeId> {
        let mut found = BTreeSet::new();
        for shard in self.shards.keys() {
            let (after, limit) = (None, 4096);
            let all = self.query(*shard, &ShardQuery::VisitFiles(VisitFiles { after, limit }));
            let after = None;
            let transient = self.query(
                *shard,
                &ShardQuery::VisitTransients(VisitTransients { after, limit }),
            );
            let (
                Ok(ShardReply::Inodes(InodePage { inodes, .. })),
                Ok(ShardReply::Transients(TransientPage { transients, .. })),
            ) = (all, transient)
            else {
                panic!("not lists of inodes")
            };
            found.extend(inodes);
            for transient in transients {
                found.remove(&transient.file);
            }
        }
        found
    }

    /// Runs one transaction alone.
    pub fn run(&mut self, operation: CdcOperation) -> Result<Option<InodeId>, Refusal> {
        let id = self.next_id();
        match self.run_transaction(id, operation) {
            eggs_cdc::TransactionOutcome::Done => Ok(None),
            eggs_cdc::TransactionOutcome::Made { dir } => Ok(Some(dir)),
            eggs_cdc::TransactionOutcome::Refused(refusal) => Err(refusal),
            eggs_cdc::TransactionOutcome::Stuck => {
                panic!("{:?}", eggs_cdc::stuck_transactions(&self.cdc))
            }
        }
    }

    /// Checks the whole cluster like `fsck`: first the shards, then the coordinator.
    pub fn suspects(&self) -> Vec<Finding> {
        let mut join = eggs_fsck::Join::new(eggs_fsck::ScratchSpace::MEMORY);
        let mut findings = Vec::new();
        for shard in self.shards.keys() {
            let mut of_shard = eggs_fsck::ShardJoin::new(eggs_fsck::ScratchSpace::MEMORY);
            let mut after = None;
            loop {
                let query = ShardQuery::Fsck(CheckRecords { after, limit: 10 });
                let Ok(ShardReply::Fsck(mut page)) = self.query(*shard, &query) else {
                    panic!("no fsck")
                };
                assert_eq!(page.findings, [], "what one shard sees is certain");
                after = page.next.take();
                of_shard.add_page(page).unwrap();
                if after.is_none() {
                    break;
                }
            }
            findings.extend(of_shard.finish(*shard, Some(&mut join)).unwrap());
            let mut after = None;
            loop {
                let query = ShardQuery::FsckTrees(CheckTrees { after, limit: 3 });
                let Ok(ShardReply::TreeFsck(page)) = self.query(*shard, &query) else {
                    panic!("no fsck of trees")
                };
                after = page.next;
                join.add_trees(page).unwrap();
                if after.is_none() {
                    break;
                }
            }
        }
        join.add_cdc(eggs_cdc::check_page(&self.cdc, None, 4096).unwrap())
            .unwrap();
        findings.extend(join.finish().unwrap());
        findings
    }

    /// Checks the rules that hold when no transaction is running.
    pub fn check_at_rest(&self, names: &[EntryName]) {
        assert_eq!(eggs_cdc::stuck_transactions(&self.cdc).unwrap(), []);
        self.check_consistent(names);
    }

    /// The same, but shards may have refused steps of committed transactions.
    pub fn check_consistent(&self, names: &[EntryName]) {
        assert_eq!(self.suspects(), []);
        assert_eq!(eggs_cdc::check_state(&self.cdc).unwrap(), []);
        assert_eq!(self.pending(), []);
        let directories = self.directories();
        let mut dentries: BTreeMap<InodeId, Vec<InodeId>> = BTreeMap::new();
        for (dir, _) in &directories {
            for (_, inode) in self.list(*dir) {
                dentries.entry(inode).or_default().push(*dir);
            }
            for entry in names {
                let entry = at(*dir, &entry.name.to_string());
                let found = self.lookup(&entry);
                assert_ne!(found, Err(Refusal::Locked), "{entry:?} is still locked");
            }
        }
        let parents: BTreeMap<_, _> = eggs_cdc::list_parents(&self.cdc)
            .unwrap()
            .into_iter()
            .collect();
        for (dir, info) in &directories {
            if *dir == InodeId::ROOT {
                continue;
            }
            assert_eq!(dentries.get(dir), Some(&vec![info.parent]), "{dir}");
            assert_eq!(parents.get(dir), Some(&info.parent), "{dir}");
        }
        let others = directories.iter().filter(|(d, _)| *d != InodeId::ROOT);
        assert_eq!(others.count(), parents.len(), "parents of what is gone");
        self.check_owners(dentries.into_keys().collect());
    }

    /// Each directory has exactly one owner, a name or an old version. Each file has at least one.
    /// Each owned inode exists.
    fn check_owners(&self, named: BTreeSet<InodeId>) {
        let mut owned = named;
        let mut marked = BTreeSet::new();
        let directories = self.all_directories();
        let files = self.published_files();
        for (dir, _) in &directories {
            for version in self.versions(*dir).into_iter().filter(|s| s.owned) {
                let inode = version.inode;
                let first = owned.insert(inode);
                assert!(first || !inode.is_directory(), "{inode} has several owners");
                if version.collecting || inode.is_directory() {
                    marked.insert(inode);
                }
            }
        }
        for file in owned.iter().filter(|inode| !inode.is_directory()) {
            let exists = files.contains(file) || marked.contains(file);
            assert!(exists, "{file} is owned and does not exist");
        }
        for inode in files.iter().chain(directories.iter().map(|(dir, _)| dir)) {
            assert!(
                *inode == InodeId::ROOT || owned.contains(inode),
                "nobody owns {inode}"
            );
        }
        for (shard, store) in &self.shards {
            let violations = eggs_shard::invariants::check(*shard, store).unwrap();
            assert_eq!(violations, [], "on shard {shard}");
        }
    }
}

pub fn at(dir: InodeId, name: &str) -> EntryName {
    EntryName::new(dir, Name::new(name).unwrap())
}

pub fn mkdir(entry: EntryName) -> CdcOperation {
    CdcOperation::MakeDirectory {
        entry,
        attributes: ATTRIBUTES,
        shard: None,
        default_acl: Default::default(),
    }
}

pub fn rmdir(entry: EntryName) -> CdcOperation {
    CdcOperation::RemoveDirectory {
        entry,
        condition: None,
    }
}

pub fn undelete(entry: EntryName, version: Version) -> CdcOperation {
    let Version { key, inode } = version;
    CdcOperation::UndeleteDirectory { entry, key, inode }
}

pub fn link(file: InodeId, source: EntryName, target: EntryName) -> CdcOperation {
    CdcOperation::Link {
        file,
        source,
        target,
    }
}

pub fn rename(source: EntryName, target: EntryName, replace: Replace) -> CdcOperation {
    CdcOperation::Rename {
        source,
        target,
        replace,
    }
}

pub fn set_aside(file: InodeId, place: EntryName) -> CdcOperation {
    CdcOperation::SetAside { file, place }
}
