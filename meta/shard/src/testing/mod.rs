//! A test bench for one shard. Commands go through [`apply_entry`] as in production. After each
//! one, the bench checks the whole state.

mod content;

use eggs_machine::{
    Command, CommandHeader, Entry, MemoryStore, Store as _, StoreRead as _, apply_entry,
    from_bytes, to_bytes,
};
use eggs_proto::fsck::{FindingCode, ShardFix};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AddExtent, AddInline, AttachDirectory, CertifyExtent, CreateDirectory, CreateFile,
    CreateTransient, Dentry, DestroyTransient, DirectoryCursor, ExtentPage, GarbagePage, GetUsage,
    JobProgress, LastContent, ListDirectory, ListExtents, ListVersions, ListingPage, LockDentry,
    LockPurpose, LookupName, NewDentry, NewExtent, NewTransient, OldVersion, PlacedBlock, Publish,
    PublishTarget, ReleaseAction, ReleaseDentry, Replace, ShardChange, ShardQuery, ShardReply,
    StatInode, VersionPage, VisitGarbage,
};
use eggs_proto::{
    Checksum, ClusterMap, DiskId, DiskInfo, DiskKey, DiskState, ExtentLayout, FailureDomainId,
    InodeId, InodeKind, MacTag, Name, NewAttributes, NodeId, ProcessRole, Refusal, RequestId,
    Scheme, ShardId, Statement, StorageClass, Time, TransactionId, decode, encode,
};

use crate::invariants::check;
use crate::records::{FileRecord, InodeRecord};
use crate::{
    LeaderDecision, PrepareContext, QueryContext, ShardCommand, ShardMachine, answer_query, keys,
    prepare_command, sign_reply,
};
pub(crate) use content::{commit, place, replace, terms};

pub(crate) const ROOT: InodeId = InodeId::ROOT;
pub(crate) const T1: TransactionId = TransactionId(1);
pub(crate) const T2: TransactionId = TransactionId(2);
pub(crate) const NEW: NewAttributes = NewAttributes::new(0o644, 10, 20);

pub(crate) type Answer = Result<ShardReply, Refusal>;

#[derive(Clone)]
pub(crate) struct Bench {
    machine: ShardMachine,
    pub(crate) store: MemoryStore,
    /// The leader's clock.
    pub(crate) now: Time,
    /// How far the date of the cluster is ahead of `now`.
    pub(crate) date_ahead_ms: u64,
    pub(crate) cut_epoch: u64,
    pub(crate) map: ClusterMap,
    pub(crate) sequence: u64,
    dangling_directories: bool,
    broken: bool,
    /// The disks of the next new extents, in place of those that placement draws.
    pub(crate) scripted_disks: &'static [[u64; 6]],
}

pub(crate) fn name(text: &str) -> Name {
    Name::new(text.as_bytes()).expect("a good name")
}

pub(crate) fn key_of(disk_id: DiskId) -> Option<DiskKey> {
    (disk_id.0 < 1000).then(|| DiskKey::new([disk_id.0 as u8; 32]))
}

pub(crate) fn directory_id(shard: ShardId, counter: u64) -> InodeId {
    InodeId::new(InodeKind::Directory, shard, counter)
}

/// A map of `domains` failure domains with one HDD and one flash disk each.
pub(crate) fn map_of(domains: u32) -> ClusterMap {
    let mut disks = Vec::new();
    for domain in 0..domains {
        for (class, offset) in [(StorageClass::Hdd, 1), (StorageClass::Flash, 101)] {
            disks.push(DiskInfo {
                disk_id: DiskId(u64::from(domain) + offset),
                node: NodeId::new(ProcessRole::Blocks, domain),
                domain: FailureDomainId(domain),
                class,
                state: DiskState::Active,
                capacity_bytes: 2 << 40,
                available_bytes: 1 << 40,
                used_bytes: 1 << 40,
                blocks: 1000,
                last_seen: Time(0),
            });
        }
    }
    disks.sort_by_key(|info| info.disk_id);
    ClusterMap {
        disks,
        level: eggs_proto::LevelRange::SUPPORTED.newest,
        fill_epoch: eggs_proto::Epoch(0),
        ..ClusterMap::default()
    }
}

impl Bench {
    /// Shard 0, with root and 16 failure domains.
    pub(crate) fn new() -> Self {
        Self::of_shard(ShardId(0))
    }

    pub(crate) fn of_shard(shard: ShardId) -> Self {
        Self {
            machine: ShardMachine { shard },
            store: MemoryStore::default(),
            now: Time(1_000_000),
            date_ahead_ms: 0,
            cut_epoch: 0,
            map: map_of(16),
            sequence: 0,
            dangling_directories: false,
            broken: false,
            scripted_disks: &[],
        }
    }

    /// Accepts names of removed directories. Only a faulty coordinator causes them, and a shard
    /// cannot notice.
    pub(crate) fn allow_dangling_directories(&mut self) {
        self.dangling_directories = true;
    }

    /// Runs a part of a test without checks of the invariants.
    pub(crate) fn while_broken<T>(&mut self, act: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.broken, true);
        let result = act(self);
        self.broken = before;
        result
    }

    /// Switches off the checks of the invariants.
    pub(crate) fn stay_broken(&mut self) {
        self.broken = true;
    }

    fn entropy(&self) -> [u8; 32] {
        let mut entropy = [0x5a; 32];
        entropy[..8].copy_from_slice(&self.sequence.to_le_bytes());
        entropy
    }

    pub(crate) fn prepare(
        &self,
        origin: PeerRole,
        change: impl Into<ShardChange>,
    ) -> Result<ShardCommand, Refusal> {
        let context = PrepareContext {
            cut_epoch: self.cut_epoch,
            map: &self.map,
            keys: &key_of,
            topology: &eggs_proto::redundancy::Topology::from_map(&self.map),
            weights: &crate::placement::weight::DiskWeights::ALL_FULL,
            entropy: self.entropy(),
            origin,
            now: self.now,
        };
        prepare_command(self.machine.shard, &self.store, &context, change.into()).expect("no fault")
    }

    /// Applies a command under a request id.
    pub(crate) fn apply(&mut self, command: &ShardCommand, sequence: u64) -> Answer {
        let header = CommandHeader {
            clock: eggs_machine::ClockReading {
                date: self.now.plus_ms(self.date_ahead_ms),
                steady: self.now,
            },
            request: Some(RequestId {
                client: 7,
                sequence,
            }),
        };
        let body = encode(command);
        let entry = Entry {
            commands: vec![Command { header, body }],
        };
        let applied = apply_entry(&self.machine, &self.store, &entry).expect("no fault");
        self.store.commit(&applied.changes);
        if !self.broken {
            let mut violations = check(self.machine.shard, &self.store).expect("no fault");
            if self.dangling_directories {
                violations.retain(|found| found.code != FindingCode::NameWithoutInode);
            }
            assert_eq!(violations, [], "after {command:?}");
        }
        let mut answer: Answer = decode(&applied.replies[0]).expect("a reply");
        if let Ok(reply) = &mut answer {
            sign_reply(reply, &key_of);
        }
        answer
    }

    /// Prepares and applies a change as the leader does, a millisecond later.
    pub(crate) fn change_as(&mut self, origin: PeerRole, change: impl Into<ShardChange>) -> Answer {
        self.now = self.now.plus_ms(1);
        self.sequence += 1;
        let mut command = self.prepare(origin, change)?;
        if let Some((disks, later)) = self.scripted_disks.split_first()
            && let LeaderDecision::AtLevel(_, decision) = &mut command.decision
            && let LeaderDecision::Placed(chosen) = &mut **decision
        {
            chosen.disks = disks.map(|disk| Some(DiskId(disk))).into();
            self.scripted_disks = later;
        }
        self.apply(&command, self.sequence)
    }

    pub(crate) fn change(&mut self, change: impl Into<ShardChange>) -> Answer {
        self.change_as(PeerRole::Client, change)
    }

    /// Sends a change as the CDC or the collector.
    pub(crate) fn serve(&mut self, change: impl Into<ShardChange>) -> Answer {
        self.change_as(PeerRole::Server, change)
    }

    /// Runs a fix to its end, with as many requests as it needs.
    pub(crate) fn fix(&mut self, fix: &ShardFix) {
        let mut reply = self.serve(ShardChange::Fix(fix.clone()));
        while reply == Ok(ShardReply::Progress(JobProgress { finished: false })) {
            let next = fix.continuation().expect("a count goes on");
            reply = self.serve(ShardChange::Fix(next));
        }
        assert!(reply.is_ok(), "{reply:?}");
    }

    pub(crate) fn query_as(&self, origin: PeerRole, asked: &ShardQuery) -> Answer {
        let context = QueryContext {
            keys: &key_of,
            origin,
            now: self.now,
        };
        answer_query(self.machine.shard, &self.store, &context, asked).expect("no fault")
    }

    pub(crate) fn query(&self, asked: &ShardQuery) -> Answer {
        self.query_as(PeerRole::Client, asked)
    }

    /// Lets time pass.
    pub(crate) fn wait_ms(&mut self, ms: u64) {
        self.now = self.now.plus_ms(ms);
    }
}

/// Shorthands for common test steps.
impl Bench {
    pub(crate) fn lookup(&self, dir: InodeId, text: &str) -> Result<InodeId, Refusal> {
        let name = name(text);
        match self.query(&ShardQuery::Lookup(LookupName { dir, name }))? {
            ShardReply::Dentry(dentry) => Ok(dentry.inode),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn names(&self, dir: InodeId) -> Result<Vec<String>, Refusal> {
        let mut names = Vec::new();
        let mut after = None;
        loop {
            let query = ShardQuery::List(ListDirectory {
                dir,
                after,
                limit: 3,
            });
            let ShardReply::Listing(ListingPage { entries, more }) = self.query(&query)? else {
                panic!("not a listing");
            };
            names.extend(entries.iter().map(|entry| entry.name.to_string()));
            if !more {
                names.sort();
                return Ok(names);
            }
            after = entries.last().map(|entry| DirectoryCursor {
                hash: entry.hash,
                name: Some(entry.name.clone()),
            });
        }
    }

    pub(crate) fn versions(&self, dir: InodeId) -> Vec<OldVersion> {
        let query = ShardQuery::Versions(ListVersions {
            dir,
            after: None,
            limit: 1000,
        });
        match self.query(&query) {
            Ok(ShardReply::Versions(VersionPage { versions, .. })) => versions,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn stat(&self, inode: InodeId) -> Result<eggs_proto::Attributes, Refusal> {
        match self.query(&ShardQuery::Stat(StatInode { inode }))? {
            ShardReply::Attributes(attributes) => Ok(attributes),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn usage(&self) -> eggs_proto::shard::Usage {
        match self.query(&ShardQuery::Usage(GetUsage)) {
            Ok(ShardReply::Usage(usage)) => usage,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn garbage(&self) -> Vec<eggs_proto::shard::GarbageBlock> {
        let query = ShardQuery::VisitGarbage(VisitGarbage {
            after: None,
            limit: 1000,
        });
        match self.query_as(PeerRole::Server, &query) {
            Ok(ShardReply::Garbage(GarbagePage { blocks, .. })) => blocks,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn extents(&self, file: InodeId) -> Vec<eggs_proto::Extent> {
        let query = ShardQuery::from(ListExtents::current(file, 0, 1000));
        match self.query_as(PeerRole::Server, &query) {
            Ok(ShardReply::Extents(ExtentPage { extents, .. })) => extents,
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn create_file_as(
        &mut self,
        dir: InodeId,
        text: &str,
        replace: Replace,
    ) -> Result<InodeId, Refusal> {
        let change = CreateFile {
            dir,
            name: name(text),
            replace,
            attributes: NEW,
            content: b"content".to_vec(),
        };
        match self.change(change)? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    /// A published file of 7 bytes in root.
    pub(crate) fn create_file(&mut self, text: &str) -> InodeId {
        self.create_file_as(ROOT, text, Replace::Never)
            .expect("the name is free")
    }

    /// A directory of this shard, in root.
    pub(crate) fn create_directory(&mut self, text: &str, counter: u64) -> InodeId {
        let dir = directory_id(self.machine.shard, counter);
        let create = CreateDirectory {
            dir,
            parent: ROOT,
            attributes: NEW,
            transaction: TransactionId(counter),
            default_acl: Default::default(),
        };
        let attach = AttachDirectory {
            parent: ROOT,
            name: name(text),
            dir,
            transaction: TransactionId(counter),
        };
        assert_eq!(self.serve(create), Ok(ShardReply::Done));
        assert!(matches!(
            self.serve(attach),
            Ok(ShardReply::Published { .. })
        ));
        dir
    }

    pub(crate) fn create_transient(&mut self) -> NewTransient {
        let change = CreateTransient {
            dir: ROOT,
            attributes: NEW,
            note: "note".into(),
        };
        match self.change(change) {
            Ok(ShardReply::Transient(NewTransient { file, cookie })) => {
                NewTransient { file, cookie }
            }
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn publish_over(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        text: &str,
    ) -> Result<InodeId, Refusal> {
        self.publish(NewTransient { file, cookie }, text, Replace::Files)
    }

    /// Publishes a file all of whose extents are certified, in root.
    pub(crate) fn publish(
        &mut self,
        file: NewTransient,
        text: &str,
        replace: Replace,
    ) -> Result<InodeId, Refusal> {
        let target = PublishTarget::Name {
            dir: ROOT,
            name: name(text),
            replace,
        };
        self.publish_as(file, LastContent::Proofs(Vec::new()), target)
    }

    pub(crate) fn publish_as(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        content: LastContent,
        target: PublishTarget,
    ) -> Result<InodeId, Refusal> {
        let change = ShardChange::Publish(Publish {
            file,
            cookie,
            content,
            target,
            attributes: NEW,
            ctime: None,
            quota: eggs_proto::QuotaRule::Strict,
        });
        match self.change(change)? {
            ShardReply::Published(NewDentry { inode, .. }) => Ok(inode),
            other => panic!("{other:?}"),
        }
    }

    /// Gives a free name in root to any inode, as a transaction does.
    pub(crate) fn give_name(&mut self, text: &str, inode: InodeId) {
        let lock = LockDentry {
            dir: ROOT,
            name: name(text),
            purpose: LockPurpose::Target {
                replace: Replace::Never,
                kind: inode.kind(),
            },
            transaction: T1,
        };
        self.serve(lock).expect("the name is free");
        let set = ReleaseDentry {
            dir: ROOT,
            name: name(text),
            action: ReleaseAction::Set { inode },
            transaction: T1,
        };
        assert_eq!(self.serve(set), Ok(ShardReply::Done));
    }

    /// Changes the stored record of a file directly.
    pub(crate) fn edit_file(&mut self, file: InodeId, edit: impl FnOnce(&mut FileRecord)) {
        let key = keys::inode(file);
        let stored = self.store.get(keys::INODES, &key).expect("no fault");
        let record = from_bytes(&stored.expect("a file")).expect("an inode");
        let InodeRecord::File(mut record) = record else {
            panic!("a directory");
        };
        edit(&mut record);
        let bytes = to_bytes(&InodeRecord::File(record));
        self.store.put(keys::INODES, &key, &bytes);
    }

    /// The entry that a listing of root shows.
    pub(crate) fn listed(&self, text: &str) -> Option<Dentry> {
        let query = ShardQuery::List(ListDirectory {
            dir: ROOT,
            after: None,
            limit: 1000,
        });
        let Ok(ShardReply::Listing(ListingPage { entries, .. })) = self.query(&query) else {
            panic!("not a listing");
        };
        let mut entries = entries.into_iter();
        let found = entries.find(|entry| entry.name == name(text));
        found.map(|entry| entry.dentry)
    }

    /// Appends three inline bytes.
    pub(crate) fn add_inline(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        offset: u64,
    ) -> Answer {
        self.change(AddInline {
            file,
            cookie,
            offset,
            content: b"abc".to_vec(),
        })
    }

    /// Adds an extent of 100,000 bytes as 4+2.
    pub(crate) fn add_extent(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        offset: u64,
    ) -> Result<Vec<PlacedBlock>, Refusal> {
        match self.change(ShardChange::AddExtent(extent_request(
            NewTransient { file, cookie },
            offset,
        )))? {
            ShardReply::Placed(blocks) => Ok(blocks),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn certify(
        &mut self,
        NewTransient { file, cookie }: NewTransient,
        offset: u64,
        proofs: Vec<Option<MacTag>>,
    ) -> Answer {
        self.change(CertifyExtent {
            file,
            cookie,
            offset,
            proofs,
        })
    }

    /// A published file with one extent of six blocks.
    pub(crate) fn create_big_file(&mut self, text: &str) -> InodeId {
        let file = self.create_transient();
        let placed = self.add_extent(file, 0).expect("there is space");
        assert_eq!(
            self.certify(file, 0, proofs(&placed, 6)),
            Ok(ShardReply::Done)
        );
        self.publish_over(file, text).expect("all is certified")
    }

    /// Destroys a transient file, with as many requests as it needs.
    pub(crate) fn destroy(&mut self, file: InodeId) -> Result<usize, Refusal> {
        for round in 1.. {
            match self.serve(DestroyTransient { file })? {
                ShardReply::Progress(JobProgress { finished: true }) => return Ok(round),
                ShardReply::Progress(JobProgress { finished: false }) => {}
                other => panic!("{other:?}"),
            }
        }
        unreachable!("the loop has no end")
    }
}

pub(crate) const EXTENT_SIZE: u64 = 100_000;

pub(crate) fn extent_request(
    NewTransient { file, cookie }: NewTransient,
    offset: u64,
) -> AddExtent {
    AddExtent {
        file,
        cookie,
        offset,
        extent: new_extent(),
        certify: None,
    }
}

/// An extent of 100,000 bytes as 4+2.
pub(crate) fn new_extent() -> NewExtent {
    let scheme = Scheme { data: 4, parity: 2 };
    NewExtent {
        size: EXTENT_SIZE,
        placement: StorageClass::Hdd.into(),
        layout: ExtentLayout::for_size(EXTENT_SIZE, scheme, 1 << 20),
        checksums: (0..6).map(Checksum).collect(),
        exclude: Vec::new(),
    }
}

/// The proof that a placed block was written.
pub(crate) fn proof(block: &PlacedBlock) -> MacTag {
    let key = key_of(block.facts.disk_id).expect("a known disk");
    let permission = key.verify_write(block.expiry, &block.facts, &block.capability);
    assert!(permission.is_some());
    key.sign(Statement::Written, &block.facts)
}

/// Proofs of the first `count` of six placed blocks, by their indexes.
pub(crate) fn proofs(placed: &[PlacedBlock], count: usize) -> Vec<Option<MacTag>> {
    let mut proofs = vec![None; 6];
    for block in placed.iter().take(count) {
        proofs[usize::from(block.index)] = Some(proof(block));
    }
    proofs
}
