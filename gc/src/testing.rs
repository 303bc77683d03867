//! A cluster in memory: 256 shard machines, driven as in production, and disks that only
//! sign proofs.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use eggs_cdc::{CdcCommand, TransactionOutcome};
use eggs_client::ClientError;
use eggs_client::maintenance::{ExtentRepair, RepairAction, RepairEvent, Repaired};
use eggs_fixture::{MemoryCluster, key_of};
use eggs_machine::{Fault, MemoryStore, Scan, StoreRead, Table, Visit};
use eggs_proto::block::{BlockRefusal, DamagedBlock};
use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::forward::ExtentForward;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AddExtent, CaptureQuery, CaptureReply, CertifyExtent, CreateFile, CreateTransient, ExtentPage,
    GarbageBlock, GetUsage, LastContent, ListExtents, ListVersions, LookupName, NewDentry,
    NewExtent, NewTransient, OldVersion, PlacedBlock, Publish, PublishTarget, Replace, SetPolicy,
    ShardChange, ShardQuery, ShardReply, UndeleteFile, UnlinkFile, Usage, VersionPage,
};
use eggs_proto::{
    Checksum, ClusterMap, Cookie, DiskId, DiskState, Extent, ExtentBlock, ExtentLayout, InodeId,
    MacTag, Name, NewAttributes, NodeId, NodeInfo, Policy, ProcessRole, Refusal, RequestId,
    RetentionPolicy, Scheme, ShardId, Statement, StorageClass, Time,
};

use crate::cluster::{Cluster, Erasure};
use crate::planning::{ShardAssignment, is_shard_of};
use crate::repairer::{BlockCondition, RepairCluster, ScrubCluster};
use crate::shard_reader::ShardReader;

pub const ROOT: InodeId = InodeId::ROOT;
pub const NEW: NewAttributes = NewAttributes::new(0o755, 0, 0);

#[derive(Default)]
pub struct TestCluster {
    metadata: RefCell<MemoryCluster>,
    /// How far the clock of reads is ahead, in milliseconds.
    pub ahead_ms: Cell<u64>,
    sequence: Cell<u64>,
    /// Parity blocks of new files.
    pub parity: Cell<u8>,
    /// Disks that do not answer.
    pub down: RefCell<BTreeSet<DiskId>>,
    /// Shards that do not answer.
    pub lost: RefCell<BTreeSet<ShardId>>,
    pub erased: RefCell<BTreeSet<eggs_proto::BlockId>>,
    /// The forwards on disks; `None` while no disk takes any.
    pub forwards: RefCell<Option<Vec<ExtentForward>>>,
    pub queries: Cell<u64>,
    pub changes: Cell<u64>,
    /// The old versions, extents and queued files in all replies, and the rows that snapshots read.
    pub rows: Cell<u64>,
    /// Whether shards refuse changes that need space.
    pub is_full: Cell<bool>,

    /// Damage that disks confirm.
    pub reported: RefCell<Vec<DamagedBlock>>,
    pub rotten: RefCell<BTreeSet<eggs_proto::BlockId>>,
    /// Repaired extents in order: their files, and where the lost blocks were.
    pub repaired: RefCell<Vec<(InodeId, Vec<DiskId>)>>,
    /// Checked blocks in order.
    pub checked: RefCell<Vec<ExtentBlock>>,
    node: Cell<u32>,
    /// Interventions, each before the collector's request with this number.
    pub meanwhile: RefCell<Vec<(u64, Deed)>>,
}

pub type Deed = Box<dyn FnOnce(&TestCluster)>;

/// Counts each lookup, each scan and each row of a scan.
struct CountedStore<'a>(&'a MemoryStore, &'a Cell<u64>);

impl StoreRead for CountedStore<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        self.1.update(|rows| rows + 1);
        self.0.get(table, key)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        self.1.update(|rows| rows + 1);
        self.0.scan(scan, &mut |key, value| {
            self.1.update(|rows| rows + 1);
            visit(key, value)
        })
    }
}

pub fn at(dir: InodeId, text: &str) -> EntryName {
    let name = name(text);
    EntryName { dir, name }
}

pub fn name(text: &str) -> Name {
    Name::new(text.as_bytes()).unwrap()
}

impl TestCluster {
    pub fn new() -> Self {
        Self {
            metadata: MemoryCluster::with_disks(8, StorageClass::Flash).into(),
            parity: Cell::new(2),
            forwards: RefCell::new(Some(Vec::new())),
            ..Self::default()
        }
    }

    pub fn map_mut(&self) -> RefMut<'_, ClusterMap> {
        RefMut::map(self.metadata.borrow_mut(), |it| &mut it.map)
    }

    /// A disk has been silent for a day.
    pub fn lose(&self, disk_id: DiskId) {
        self.set_state(disk_id, DiskState::Stale);
        let mut map = self.map_mut();
        let map_time = Time(86_400_000);
        map.time = map_time;
        for info in &mut map.disks {
            let is_silent = info.state == DiskState::Stale;
            info.last_seen = if is_silent { Time(0) } else { map_time };
        }
    }

    /// Lets so many collectors run.
    pub fn run_collectors(&self, count: u32) {
        let mut map = self.map_mut();
        let info = |index| NodeInfo {
            node: NodeId::new(ProcessRole::Gc, index),
            address: String::new(),
            last_seen: map.time,
            started: map.time,
        };
        map.nodes = (0..count).map(info).collect();
    }

    /// The block servers that would tell the registry of damage.
    pub fn servers_with_damage(&self) -> Vec<NodeId> {
        let (reported, map) = (self.reported.borrow(), self.map_mut());
        let node = |block: &DamagedBlock| Some(map.disk(block.disk_id)?.node);
        Vec::from_iter(reported.iter().filter_map(node).collect::<BTreeSet<_>>())
    }

    /// The next requests come from this collector.
    pub fn act_as(&self, index: u32) {
        self.node.set(index);
    }

    pub fn wait_ms(&self, ms: u64) {
        self.metadata.borrow_mut().tick(ms);
    }

    /// Lets all shards log the time in which mounts tell that they have a removed file open.
    pub fn wait_for_open_files(&self) {
        self.wait_ms(eggs_proto::OPEN_NOTICE_MS);
        for shard in ShardId::all() {
            self.must(shard, eggs_proto::shard::AdvanceTime);
        }
    }

    pub fn apply(
        &self,
        shard: ShardId,
        origin: PeerRole,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        self.wait_ms(1);
        self.metadata
            .borrow_mut()
            .apply_change(shard, origin, None, change)
    }

    pub fn read(&self, shard: ShardId, asked: &ShardQuery) -> Result<ShardReply, Refusal> {
        let metadata = self.metadata.borrow();
        let now = metadata.now.plus_ms(self.ahead_ms.get());
        metadata.answer_query(shard, PeerRole::Server, now, asked)
    }

    /// The state of all shards, for the cut of a snapshot.
    pub fn pin_shards(&self) -> BTreeMap<ShardId, MemoryStore> {
        self.metadata.borrow().shards.clone()
    }

    /// Reads for a snapshot, and counts the rows.
    pub fn capture(
        &self,
        shard: ShardId,
        pinned: &MemoryStore,
        query: &CaptureQuery,
    ) -> Result<CaptureReply, Refusal> {
        let mut metadata = self.metadata.borrow_mut();
        let current = &CountedStore(metadata.shards.entry(shard).or_default(), &self.rows);
        let pinned = &CountedStore(pinned, &self.rows);
        eggs_shard::answer_capture(shard, eggs_shard::CaptureStates { pinned, current }, query)
            .unwrap()
    }

    fn be_interrupted(&self) {
        let number = self.queries.get() + self.changes.get();
        let (now, later) = self
            .meanwhile
            .take()
            .into_iter()
            .partition(|due| due.0 <= number);
        self.meanwhile.replace(later);
        let now: Vec<(u64, Deed)> = now;
        now.into_iter().for_each(|(_, deed)| deed(self));
    }

    /// The counters of all shards together.
    pub fn usage(&self) -> Usage {
        let mut sum = Usage::default();
        for shard in ShardId::all() {
            let Ok(ShardReply::Usage(usage)) = self.read(shard, &ShardQuery::Usage(GetUsage))
            else {
                panic!("no counters");
            };
            sum.files += usage.files;
            sum.directories += usage.directories;
            sum.transients += usage.transients;
            sum.physical_bytes += usage.physical_bytes;
            sum.garbage_blocks += usage.garbage_blocks;
        }
        sum
    }
}

/// Actions of users.
impl TestCluster {
    pub fn must(&self, shard: ShardId, change: impl Into<ShardChange>) -> ShardReply {
        let change = change.into();
        let described = format!("{change:?}");
        let answer = self.apply(shard, PeerRole::Server, change);
        answer.unwrap_or_else(|refusal| panic!("{described}: {refusal}"))
    }

    pub fn keep(&self, dir: InodeId, keep_ms: Option<u64>, keep_versions: Option<u32>) {
        let policy = Policy::Retention(RetentionPolicy {
            keep_ms,
            keep_versions,
            versioned: false,
        });
        self.must(dir.shard(), SetPolicy { dir, policy });
    }

    pub fn create(&self, dir: InodeId, text: &str) -> InodeId {
        let change = CreateFile {
            dir,
            name: name(text),
            replace: Replace::Files,
            attributes: NEW,
            content: b"inline".to_vec(),
        };
        match self.must(dir.shard(), change) {
            ShardReply::Published(NewDentry { inode, .. }) => inode,
            other => panic!("{other:?}"),
        }
    }

    /// A transient file with one extent of three blocks.
    pub fn begin(&self, dir: InodeId) -> (InodeId, Cookie, Vec<PlacedBlock>) {
        let create = CreateTransient {
            dir,
            attributes: NEW,
            note: "test".to_owned(),
        };
        let ShardReply::Transient(NewTransient { file, cookie }) = self.must(dir.shard(), create)
        else {
            panic!("not a transient file");
        };
        let placed = self.add_extent(NewTransient { file, cookie }, (0, 5000), Vec::new());
        (file, cookie, placed)
    }

    fn add_extent(
        &self,
        NewTransient { file, cookie }: NewTransient,
        (offset, size): (u64, u64),
        exclude: Vec<DiskId>,
    ) -> Vec<PlacedBlock> {
        let scheme = Scheme {
            data: 1,
            parity: self.parity.get(),
        };
        let extent = ShardChange::AddExtent(AddExtent {
            file,
            cookie,
            offset,
            extent: NewExtent {
                size,
                placement: StorageClass::Flash.into(),
                layout: ExtentLayout::for_size(size, scheme, 1 << 20),
                checksums: vec![Checksum(7); scheme.blocks()],
                exclude,
            },
            certify: None,
        });
        match self.must(file.shard(), extent) {
            ShardReply::Placed(placed) => placed,
            other => panic!("{other:?}"),
        }
    }

    fn certify(
        &self,
        NewTransient { file, cookie }: NewTransient,
        offset: u64,
        placed: &[PlacedBlock],
    ) {
        let proof = |block: &PlacedBlock| {
            let key = key_of(block.facts.disk_id);
            Some(key.sign(Statement::Written, &block.facts))
        };
        let certify = CertifyExtent {
            file,
            cookie,
            offset,
            proofs: placed.iter().map(proof).collect(),
        };
        self.must(file.shard(), certify);
    }

    /// A transient file whose three blocks are stored.
    pub fn store(&self, dir: InodeId) -> NewTransient {
        let (file, cookie, placed) = self.begin(dir);
        self.certify(NewTransient { file, cookie }, 0, &placed);
        NewTransient { file, cookie }
    }

    /// A published file whose extents avoid the disks of the one before.
    pub fn write_large(&self, dir: InodeId, text: &str, extents: u64) -> InodeId {
        let (attributes, note) = (NEW, String::new());
        let created = self.must(
            dir.shard(),
            CreateTransient {
                dir,
                attributes,
                note,
            },
        );
        let (file, mut last) = (created.try_into().unwrap(), Vec::new());
        for offset in (0..extents).map(|number| number * 8192) {
            let placed = self.add_extent(file, (offset, 8192), last);
            self.certify(file, offset, &placed);
            last = placed.iter().map(|block| block.facts.disk_id).collect();
        }
        self.publish(file, dir, text)
    }

    /// A published file of three blocks.
    pub fn write(&self, dir: InodeId, text: &str) -> InodeId {
        self.publish(self.store(dir), dir, text)
    }

    fn publish(
        &self,
        NewTransient { file, cookie }: NewTransient,
        dir: InodeId,
        text: &str,
    ) -> InodeId {
        let publish = ShardChange::Publish(Publish {
            file,
            cookie,
            content: LastContent::Proofs(Vec::new()),
            target: PublishTarget::Name {
                dir,
                name: name(text),
                replace: Replace::Files,
            },
            attributes: NEW,
            ctime: None,
            quota: eggs_proto::QuotaRule::Strict,
        });
        self.must(dir.shard(), publish);
        file
    }

    pub fn unlink(&self, dir: InodeId, text: &str) {
        let name = name(text);
        let expected = None;
        self.must(
            dir.shard(),
            UnlinkFile {
                dir,
                name,
                expected,
            },
        );
    }
}

impl TestCluster {
    pub fn only_version(&self, dir: InodeId) -> OldVersion {
        let (after, limit) = (None, 10);
        let query = ListVersions { dir, after, limit };
        match self.read(dir.shard(), &query.into()) {
            Ok(ShardReply::Versions(VersionPage { mut versions, .. })) => {
                versions.retain(|version| version.owned);
                assert_eq!(versions.len(), 1);
                versions.remove(0)
            }
            other => panic!("{other:?}"),
        }
    }

    pub fn undelete(&self, dir: InodeId, version: &OldVersion) -> Result<(), Refusal> {
        let change = ShardChange::Undelete(UndeleteFile {
            dir,
            key: version.key.clone(),
            inode: version.inode,
            name: name("back"),
            replace: Replace::Never,
        });
        self.apply(dir.shard(), PeerRole::Client, change).map(drop)
    }

    pub fn lookup(&self, dir: InodeId, text: &str) -> Option<InodeId> {
        let name = name(text);
        match self.read(dir.shard(), &ShardQuery::Lookup(LookupName { dir, name })) {
            Ok(ShardReply::Dentry(dentry)) => Some(dentry.inode),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    /// Breaks that any shard finds in its state.
    pub fn violations(&self) -> usize {
        let shards = &self.metadata.borrow().shards;
        shards
            .iter()
            .map(|(shard, store)| eggs_shard::invariants::check(*shard, store).unwrap().len())
            .sum()
    }
}

/// Actions of the coordinator.
impl TestCluster {
    fn next_id(&self) -> RequestId {
        let sequence = self.sequence.replace(self.sequence.get() + 1);
        RequestId {
            client: 1,
            sequence,
        }
    }

    fn run_transaction(&self, operation: CdcOperation) -> TransactionOutcome {
        self.metadata
            .borrow_mut()
            .run_transaction(self.next_id(), operation)
    }

    fn begin_transaction(&self, operation: CdcOperation) {
        let id = self.next_id();
        self.metadata
            .borrow_mut()
            .command(&CdcCommand::Begin { id, operation });
    }

    /// Returns false if no transaction runs.
    pub fn step_transaction(&self) -> bool {
        self.metadata.borrow_mut().step_transactions(1)
    }

    pub fn mkdir(&self, parent: InodeId, text: &str, shard: u8) -> InodeId {
        match self.run_transaction(CdcOperation::MakeDirectory {
            entry: at(parent, text),
            attributes: NEW,
            shard: Some(ShardId(shard)),
            default_acl: Default::default(),
        }) {
            TransactionOutcome::Made { dir } => dir,
            other => panic!("{other:?}"),
        }
    }

    pub fn rmdir(&self, parent: InodeId, text: &str) {
        let (entry, condition) = (at(parent, text), None);
        assert_eq!(
            self.run_transaction(CdcOperation::RemoveDirectory { entry, condition }),
            TransactionOutcome::Done
        );
    }

    /// Gives a file its name in another directory, while the old one stays locked.
    pub fn begin_move(&self, source: InodeId, target: InodeId, text: &str) {
        self.begin_transaction(CdcOperation::Rename {
            source: at(source, text),
            target: at(target, text),
            replace: Replace::Never,
        });
        while self.lookup(target, text).is_none() {
            assert!(self.step_transaction());
        }
    }

    pub fn end_transaction(&self) {
        self.metadata.borrow_mut().drain();
    }

    pub fn begin_undelete(&self, parent: InodeId, version: &OldVersion) {
        let (entry, key, inode) = (at(parent, "back"), version.key.clone(), version.inode);
        self.begin_transaction(CdcOperation::UndeleteDirectory { entry, key, inode });
    }
}

/// Changes of disks.
impl TestCluster {
    pub fn set_state(&self, disk_id: DiskId, state: DiskState) {
        let mut map = self.map_mut();
        let infos = map.disks.iter_mut();
        for info in infos.filter(|info| info.disk_id == disk_id) {
            info.state = state;
        }
    }

    pub fn blocks(&self, file: InodeId) -> Vec<ExtentBlock> {
        let query = ListExtents::current(file, 0, 10);
        match self.read(file.shard(), &query.into()) {
            Ok(ShardReply::Extents(ExtentPage { extents, .. })) => {
                crate::planning::blocks_of(&extents[0]).to_vec()
            }
            other => panic!("{other:?}"),
        }
    }
}

/// No blocks are stored here, so repairing one only signs the proof.
impl RepairCluster for TestCluster {
    fn map(&self) -> Arc<ClusterMap> {
        Arc::new(self.map_mut().clone())
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        Ok(self.map())
    }

    fn shard_assignment(&self) -> ShardAssignment {
        ShardAssignment::for_collector(
            &self.map_mut(),
            NodeId::new(ProcessRole::Gc, self.node.get()),
        )
    }

    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let blocks = crate::planning::blocks_of(extent);
        let lost = indexes.iter().map(|at| blocks[usize::from(*at)].disk_id);
        self.repaired.borrow_mut().push((file, lost.collect()));
        self.be_interrupted();
        let bad = |block: &ExtentBlock| self.rotten.borrow().contains(&block.block);
        if blocks.iter().all(bad) {
            let offset = extent.offset;
            return Err(ClientError::Damaged { file, offset });
        }
        let mut repair = ExtentRepair::new(file, extent, indexes, Vec::new()).unwrap();
        let mut event = RepairEvent::Begun;
        let proof = |place: &PlacedBlock| {
            let key = key_of(place.facts.disk_id);
            Some(key.sign(Statement::Written, &place.facts))
        };
        loop {
            event = match repair.next_action(event) {
                RepairAction::Change(change) => {
                    RepairEvent::Changed(self.change(file.shard(), change).await?)
                }
                RepairAction::Write(placed) => {
                    RepairEvent::Written(placed.iter().map(proof).collect())
                }
                RepairAction::End(repaired) => return Ok(repaired),
                other => panic!("{other:?}"),
            };
        }
    }
}

impl ScrubCluster for TestCluster {
    fn is_mine(&self, shard: ShardId) -> bool {
        Cluster::is_mine(self, shard)
    }

    async fn check_block(&self, block: &ExtentBlock, _bytes: u64) -> BlockCondition {
        self.checked.borrow_mut().push(*block);
        let is_rotten = self.rotten.borrow().contains(&block.block);
        match (self.down.borrow().contains(&block.disk_id), is_rotten) {
            (true, _) => BlockCondition::Unknown,
            (false, true) => BlockCondition::Damaged,
            (false, false) => BlockCondition::Intact,
        }
    }

    async fn mark_blocks(&self, marks: eggs_proto::shard::MarkBlocks) -> Result<(), ClientError> {
        self.change(marks.file.shard(), marks).await
    }

    /// These disks fill from their end.
    async fn locate_blocks(&self, _: DiskId, blocks: Vec<eggs_proto::BlockId>) -> Vec<u64> {
        let absent = self.rotten.borrow();
        let position =
            |block: &eggs_proto::BlockId| if absent.contains(block) { 0 } else { !block.0 };
        blocks.iter().map(position).collect()
    }

    async fn list_damaged(&self, disk_id: DiskId) -> Result<Vec<DamagedBlock>, ClientError> {
        if self.down.borrow().contains(&disk_id) {
            return Err(ClientError::UnknownDisk(disk_id));
        }
        let reported = self.reported.borrow();
        let of_disk = reported.iter().filter(|block| block.disk_id == disk_id);
        Ok(of_disk.copied().collect())
    }
}

impl ShardReader for TestCluster {
    async fn send_query(
        &self,
        shard: ShardId,
        query: ShardQuery,
    ) -> Result<ShardReply, ClientError> {
        self.be_interrupted();
        self.queries.set(self.queries.get() + 1);
        if self.lost.borrow().contains(&shard) {
            let what = "a shard".to_owned();
            return Err(ClientError::Deadline { what });
        }
        let reply = self.read(shard, &query)?;
        if let ShardReply::Versions(VersionPage { versions, .. }) = &reply {
            self.rows.update(|rows| rows + versions.len() as u64);
        } else if let ShardReply::Extents(ExtentPage { extents, .. }) = &reply {
            self.rows.update(|rows| rows + extents.len() as u64);
        } else if let ShardReply::FlashQueue(page) = &reply {
            self.rows.update(|rows| rows + page.files.len() as u64);
        }
        Ok(reply)
    }
}

impl Cluster for TestCluster {
    fn is_mine(&self, shard: ShardId) -> bool {
        is_shard_of(
            &self.map_mut(),
            NodeId::new(ProcessRole::Gc, self.node.get()),
            shard,
        )
    }

    async fn send_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        self.be_interrupted();
        self.changes.set(self.changes.get() + 1);
        if self.is_full.get() && eggs_shard::growth(&change) == eggs_proto::Growth::Grows {
            return Err(Refusal::MetadataFull.into());
        }
        Ok(self.apply(shard, PeerRole::Server, change)?)
    }

    async fn set_aside(&self, file: InodeId, place: EntryName) -> Result<(), ClientError> {
        assert_eq!(
            self.run_transaction(CdcOperation::SetAside { file, place }),
            TransactionOutcome::Done
        );
        Ok(())
    }

    async fn store_forwards(&self, _: ShardId, new: &[ExtentForward]) -> Result<(), ClientError> {
        let what = "a disk".to_owned();
        let mut stored = self.forwards.borrow_mut();
        let stored = stored.as_mut().ok_or(ClientError::Deadline { what })?;
        stored.extend_from_slice(new);
        Ok(())
    }

    async fn erase_block(&self, block: &GarbageBlock, capability: MacTag) -> Erasure {
        let facts = &block.facts;
        if self.down.borrow().contains(&facts.disk_id) {
            return Erasure::DiskDown;
        }
        let key = key_of(facts.disk_id);
        let statement = Statement::MayErase(block.write_expiry);
        if !key.verify(statement, facts, &capability) {
            return Erasure::Refused(BlockRefusal::BadCapability);
        }
        self.erased.borrow_mut().insert(facts.block);
        Erasure::Erased(key.sign(Statement::Erased, facts))
    }
}
