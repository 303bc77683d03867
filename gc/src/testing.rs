//! A cluster in memory: 256 shard machines, driven as in production, and block services that only
//! sign proofs.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::sync::Arc;

use eggs_client::{ClientError, ExtentRepair, RepairAction, RepairEvent, Repaired};
use eggs_machine::{Command, CommandHeader, Entry, MemoryStore, apply_entry};
use eggs_proto::block::{BlockRefusal, DamagedBlock};
use eggs_proto::cdc::EntryName;
use eggs_proto::forward::ExtentForward;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    AbandonedStep, AddExtent, AttachDirectory, CaptureQuery, CaptureReply, CertifyExtent,
    CreateDirectory, CreateFile, CreateTransient, DetachDirectory, DirectoryOutcome, GarbageBlock,
    LastContent, LockDentry, LockPurpose, LockVersion, NewDentry, NewExtent, NewTransient,
    OldVersion, PlacedBlock, Publish, PublishTarget, ReleaseAction, ReleaseDentry, Replace,
    RestoreDentry, ReviveDirectory, SetPolicy, SettleAbandoned, SettleDirectory, ShardChange,
    ShardQuery, ShardReply, UndeleteFile, UnlinkFile, Usage,
};
use eggs_proto::{
    BlockServiceId, BlockServiceInfo, Checksum, ClusterMap, Cookie, Extent, ExtentBlock,
    ExtentLayout, FailureDomainId, InodeId, InodeKind, MacTag, Name, NewAttributes, NodeId,
    NodeInfo, Policy, ProcessRole, Refusal, RequestId, RetentionPolicy, Scheme, ServiceKey,
    ServiceState, ShardId, Statement, StorageClass, Time, TransactionId, decode, encode,
};
use eggs_shard::{
    PrepareContext, QueryContext, ShardMachine, answer_query, prepare_command, sign_reply,
};

use crate::cluster::{Cluster, Erasure};
use crate::planning::{ShardAssignment, is_shard_of};
use crate::repairer::{BlockCondition, RepairCluster, ScrubCluster};
use crate::shard_reader::ShardReader;

pub const ROOT: InodeId = InodeId::ROOT;
const SERVICES: u64 = 8;
pub const NEW: NewAttributes = NewAttributes {
    mode: 0o755,
    uid: 0,
    gid: 0,
    mtime: None,
    atime: None,
    umask: None,
};

pub struct TestCluster {
    stores: RefCell<Vec<MemoryStore>>,
    now: Cell<Time>,
    /// How far the clock of reads is ahead, in milliseconds.
    pub ahead_ms: Cell<u64>,
    sequence: Cell<u64>,
    /// Parity blocks of new files.
    pub parity: Cell<u8>,
    /// Services that do not answer.
    pub down: RefCell<BTreeSet<BlockServiceId>>,
    /// Shards that do not answer.
    pub lost: RefCell<BTreeSet<ShardId>>,
    pub erased: RefCell<BTreeSet<eggs_proto::BlockId>>,
    /// The forwards on disks; `None` while no disk takes any.
    pub forwards: RefCell<Option<Vec<ExtentForward>>>,
    pub queries: Cell<u64>,
    pub changes: Cell<u64>,
    /// The cluster map.
    pub map: RefCell<ClusterMap>,
    /// Damage that block services confirm.
    pub reported: RefCell<Vec<DamagedBlock>>,
    /// Damaged blocks.
    pub rotten: RefCell<BTreeSet<eggs_proto::BlockId>>,
    /// Repaired extents in order: their files, and where the lost blocks were.
    pub repaired: RefCell<Vec<(InodeId, Vec<BlockServiceId>)>>,
    /// Checked blocks in order.
    pub checked: RefCell<Vec<ExtentBlock>>,
    /// The collector that acts.
    node: Cell<NodeId>,
    /// Interventions, each before the collector's request with this number.
    pub meanwhile: RefCell<Vec<(u64, Deed)>>,
}

pub type Deed = Box<dyn FnOnce(&TestCluster)>;

fn key_of(service: BlockServiceId) -> Option<ServiceKey> {
    (service.0 <= SERVICES).then(|| ServiceKey::new([service.0 as u8; 32]))
}

pub fn name(text: &str) -> Name {
    Name::new(text.as_bytes()).unwrap()
}

fn map() -> ClusterMap {
    let service = |number| BlockServiceInfo {
        service: BlockServiceId(number),
        node: NodeId::new(ProcessRole::Blocks, number as u32),
        domain: FailureDomainId(number as u32),
        class: StorageClass::Flash,
        state: ServiceState::Active,
        capacity_bytes: 2 << 40,
        available_bytes: 1 << 40,
        used_bytes: 0,
        blocks: 0,
        last_seen: Time(0),
    };
    ClusterMap {
        services: (1..=SERVICES).map(service).collect(),
        level: eggs_proto::LevelRange::SUPPORTED.newest,
        fill_epoch: eggs_proto::Epoch(0),
        ..ClusterMap::default()
    }
}

impl TestCluster {
    pub fn new() -> Self {
        Self {
            stores: RefCell::new((0..256).map(|_| MemoryStore::default()).collect()),
            now: Cell::new(Time(1_000_000)),
            ahead_ms: Cell::default(),
            sequence: Cell::default(),
            parity: Cell::new(2),
            down: RefCell::default(),
            lost: RefCell::default(),
            erased: RefCell::default(),
            forwards: RefCell::new(Some(Vec::new())),
            queries: Cell::default(),
            changes: Cell::default(),
            map: RefCell::new(map()),
            reported: RefCell::default(),
            rotten: RefCell::default(),
            repaired: RefCell::default(),
            checked: RefCell::default(),
            node: Cell::new(NodeId::new(ProcessRole::Gc, 0)),
            meanwhile: RefCell::default(),
        }
    }

    /// A disk has been silent for a day.
    pub fn lose(&self, service: BlockServiceId) {
        self.set_state(service, ServiceState::Stale);
        let mut map = self.map.borrow_mut();
        let map_time = Time(86_400_000);
        map.time = map_time;
        for info in &mut map.services {
            let is_silent = info.state == ServiceState::Stale;
            info.last_seen = if is_silent { Time(0) } else { map_time };
        }
    }

    /// Lets so many collectors run.
    pub fn run_collectors(&self, count: u32) {
        let mut map = self.map.borrow_mut();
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
        let (reported, map) = (self.reported.borrow(), self.map.borrow());
        let node = |block: &DamagedBlock| Some(map.service(block.service)?.node);
        Vec::from_iter(reported.iter().filter_map(node).collect::<BTreeSet<_>>())
    }

    /// The next requests come from this collector.
    pub fn act_as(&self, index: u32) {
        self.node.set(NodeId::new(ProcessRole::Gc, index));
    }

    pub fn wait_ms(&self, ms: u64) {
        self.now.set(self.now.get().plus_ms(ms));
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
        let sequence = self.sequence.get() + 1;
        self.sequence.set(sequence);
        let mut entropy = [1; 32];
        entropy[..8].copy_from_slice(&sequence.to_le_bytes());
        let map = self.map.borrow().clone();
        let context = PrepareContext {
            cut_epoch: 0,
            map: &map,
            keys: &key_of,
            most_free: eggs_proto::MostFree::from_map(&map),
            weights: &eggs_shard::DiskWeights::ALL_FULL,
            entropy,
            origin,
            now: self.now.get(),
        };
        let mut stores = self.stores.borrow_mut();
        let store = &mut stores[usize::from(shard.0)];
        let command = prepare_command(shard, store, &context, change).unwrap()?;
        let header = CommandHeader::at(
            self.now.get(),
            Some(RequestId {
                client: 1,
                sequence,
            }),
        );
        let body = encode(&command);
        let commands = vec![Command { header, body }];
        let applied = apply_entry(&ShardMachine { shard }, store, &Entry { commands }).unwrap();
        store.commit(&applied.changes);
        let mut answer: Result<ShardReply, Refusal> = decode(&applied.replies[0]).unwrap();
        if let Ok(reply) = &mut answer {
            sign_reply(reply, &key_of);
        }
        answer
    }

    pub fn read(&self, shard: ShardId, asked: &ShardQuery) -> Result<ShardReply, Refusal> {
        let context = QueryContext {
            keys: &key_of,
            origin: PeerRole::Server,
            now: self.now.get().plus_ms(self.ahead_ms.get()),
        };
        answer_query(
            shard,
            &self.stores.borrow()[usize::from(shard.0)],
            &context,
            asked,
        )
        .unwrap()
    }

    /// Reads for a snapshot. Nothing changes meanwhile, so the state needs no pin.
    pub fn capture(&self, shard: ShardId, query: &CaptureQuery) -> Result<CaptureReply, Refusal> {
        let store = &self.stores.borrow()[usize::from(shard.0)];
        let (pinned, current) = (store, store);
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
            let Ok(ShardReply::Usage(usage)) = self.read(shard, &ShardQuery::Usage) else {
                panic!("no counters");
            };
            sum.files += usage.files;
            sum.directories += usage.directories;
            sum.transients += usage.transients;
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
        let scheme = Scheme {
            data: 1,
            parity: self.parity.get(),
        };
        let extent = ShardChange::AddExtent(AddExtent {
            file,
            cookie,
            offset: 0,
            extent: NewExtent {
                size: 5000,
                class: StorageClass::Flash,
                layout: ExtentLayout::for_size(5000, scheme, 1 << 20),
                checksums: vec![Checksum(7); scheme.blocks()],
                exclude: vec![],
            },
            certify: None,
        });
        match self.must(dir.shard(), extent) {
            ShardReply::Placed(placed) => (file, cookie, placed),
            other => panic!("{other:?}"),
        }
    }

    /// A transient file whose three blocks are stored.
    pub fn store(&self, dir: InodeId) -> NewTransient {
        let (file, cookie, placed) = self.begin(dir);
        let proof = |block: &PlacedBlock| {
            let key = key_of(block.facts.service).unwrap();
            Some(key.sign(Statement::Written, &block.facts))
        };
        let certify = CertifyExtent {
            file,
            cookie,
            offset: 0,
            proofs: placed.iter().map(proof).collect(),
        };
        self.must(dir.shard(), certify);
        NewTransient { file, cookie }
    }

    /// A published file of three blocks.
    pub fn write(&self, dir: InodeId, text: &str) -> InodeId {
        let NewTransient { file, cookie } = self.store(dir);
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

/// Undeletes.
impl TestCluster {
    pub fn only_version(&self, dir: InodeId) -> OldVersion {
        let (after, limit) = (None, 10);
        let query = ShardQuery::Versions { dir, after, limit };
        match self.read(dir.shard(), &query) {
            Ok(ShardReply::Versions { mut versions, .. }) => {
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

    /// One step of the CDC that brings a directory back.
    pub fn undelete_step(&self, parent: InodeId, version: &OldVersion, step: usize) -> bool {
        let (dir, transaction) = (version.inode, TransactionId(u64::MAX));
        let (key, name) = (version.key.clone(), name("back"));
        let (shard, change) = match step {
            0 => (
                dir.shard(),
                ShardChange::ReviveDirectory(ReviveDirectory { dir, transaction }),
            ),
            1 => (
                parent.shard(),
                ShardChange::LockVersion(LockVersion {
                    dir: parent,
                    name,
                    key,
                    inode: dir,
                    transaction,
                }),
            ),
            2 => (
                dir.shard(),
                ShardChange::SettleDirectory(SettleDirectory {
                    dir,
                    outcome: DirectoryOutcome::Moved { parent },
                    transaction,
                }),
            ),
            _ => (
                parent.shard(),
                ShardChange::RestoreDentry(RestoreDentry {
                    dir: parent,
                    name,
                    key,
                    inode: dir,
                    transaction,
                }),
            ),
        };
        self.apply(shard, PeerRole::Server, change).is_ok()
    }

    pub fn lookup(&self, dir: InodeId, text: &str) -> Option<InodeId> {
        let name = name(text);
        match self.read(dir.shard(), &ShardQuery::Lookup { dir, name }) {
            Ok(ShardReply::Dentry(dentry)) => Some(dentry.inode),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        }
    }

    /// Breaks that any shard finds in its state.
    pub fn violations(&self) -> usize {
        let stores = self.stores.borrow();
        let check = |shard: ShardId| {
            eggs_shard::invariants::check(shard, &stores[usize::from(shard.0)]).unwrap()
        };
        ShardId::all().map(|shard| check(shard).len()).sum()
    }
}

/// Actions of the coordinator.
impl TestCluster {
    fn transaction(&self) -> TransactionId {
        TransactionId(self.sequence.get() + 1)
    }

    pub fn mkdir(&self, parent: InodeId, text: &str, shard: u8) -> InodeId {
        let transaction = self.transaction();
        let dir = InodeId::new(InodeKind::Directory, ShardId(shard), transaction.0);
        let create = CreateDirectory {
            dir,
            parent,
            attributes: NEW,
            transaction,
            default_acl: Default::default(),
        };
        self.must(dir.shard(), create);
        let attach = AttachDirectory {
            parent,
            name: name(text),
            dir,
            transaction,
        };
        self.must(parent.shard(), attach);
        dir
    }

    fn lock(&self, dir: InodeId, text: &str, purpose: LockPurpose, transaction: TransactionId) {
        let name = name(text);
        let lock = LockDentry {
            dir,
            name,
            purpose,
            transaction,
        };
        self.must(dir.shard(), lock);
    }

    fn release(&self, dir: InodeId, text: &str, action: ReleaseAction, transaction: TransactionId) {
        let name = name(text);
        let release = ReleaseDentry {
            dir,
            name,
            action,
            transaction,
        };
        self.must(dir.shard(), release);
    }

    pub fn rmdir(&self, parent: InodeId, text: &str, dir: InodeId) {
        let transaction = self.transaction();
        let expected = Some(dir);
        self.lock(parent, text, LockPurpose::Source { expected }, transaction);
        self.must(
            dir.shard(),
            DetachDirectory {
                dir,
                transaction,
                condition: None,
            },
        );
        let settle = SettleDirectory {
            dir,
            outcome: DirectoryOutcome::Removed,
            transaction,
        };
        self.must(dir.shard(), settle);
        self.release(parent, text, ReleaseAction::RemoveDeleted, transaction);
    }

    /// Moves a file to another directory; the name stays.
    pub fn begin_move(
        &self,
        source: InodeId,
        target: InodeId,
        text: &str,
        file: InodeId,
    ) -> TransactionId {
        let transaction = self.transaction();
        let expected = Some(file);
        self.lock(source, text, LockPurpose::Source { expected }, transaction);
        let replace = Replace::Never;
        let kind = InodeKind::File;
        self.lock(
            target,
            text,
            LockPurpose::Target { replace, kind },
            transaction,
        );
        self.release(
            target,
            text,
            ReleaseAction::Set { inode: file },
            transaction,
        );
        transaction
    }

    pub fn end_move(&self, source: InodeId, text: &str, transaction: TransactionId) {
        self.release(source, text, ReleaseAction::RemoveMoved, transaction);
    }
}

/// Changes of disks.
impl TestCluster {
    pub fn set_state(&self, service: BlockServiceId, state: ServiceState) {
        let mut map = self.map.borrow_mut();
        let infos = map.services.iter_mut();
        for info in infos.filter(|info| info.service == service) {
            info.state = state;
        }
    }

    /// The blocks of a file of one extent.
    pub fn blocks(&self, file: InodeId) -> Vec<ExtentBlock> {
        let query = ShardQuery::Extents {
            file,
            offset: 0,
            limit: 10,
            cookie: None,
            version: None,
        };
        match self.read(file.shard(), &query) {
            Ok(ShardReply::Extents { extents, .. }) => {
                crate::planning::blocks_of(&extents[0]).to_vec()
            }
            other => panic!("{other:?}"),
        }
    }
}

/// No blocks are stored here, so repairing one only signs the proof.
impl RepairCluster for TestCluster {
    fn map(&self) -> Arc<ClusterMap> {
        Arc::new(self.map.borrow().clone())
    }

    async fn current_map(&self) -> Result<Arc<ClusterMap>, ClientError> {
        Ok(self.map())
    }

    fn shard_assignment(&self) -> ShardAssignment {
        ShardAssignment::for_collector(&self.map.borrow(), self.node.get())
    }

    async fn repair_extent(
        &self,
        file: InodeId,
        extent: &Extent,
        indexes: &[u8],
    ) -> Result<Repaired, ClientError> {
        let blocks = crate::planning::blocks_of(extent);
        let lost = indexes.iter().map(|at| blocks[usize::from(*at)].service);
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
            let key = key_of(place.facts.service).unwrap();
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
        match (self.down.borrow().contains(&block.service), is_rotten) {
            (true, _) => BlockCondition::Unknown,
            (false, true) => BlockCondition::Damaged,
            (false, false) => BlockCondition::Intact,
        }
    }

    async fn mark_blocks(&self, marks: eggs_proto::shard::MarkBlocks) -> Result<(), ClientError> {
        self.change(marks.file.shard(), marks).await
    }

    /// These disks fill from their end.
    async fn locate_blocks(&self, _: BlockServiceId, blocks: Vec<eggs_proto::BlockId>) -> Vec<u64> {
        let absent = self.rotten.borrow();
        let position =
            |block: &eggs_proto::BlockId| if absent.contains(block) { 0 } else { !block.0 };
        blocks.iter().map(position).collect()
    }

    async fn list_damaged(
        &self,
        service: BlockServiceId,
    ) -> Result<Vec<DamagedBlock>, ClientError> {
        if self.down.borrow().contains(&service) {
            return Err(ClientError::UnknownService(service));
        }
        let reported = self.reported.borrow();
        let of_service = reported.iter().filter(|block| block.service == service);
        Ok(of_service.copied().collect())
    }
}

impl ShardReader for TestCluster {
    async fn query(&self, shard: ShardId, query: ShardQuery) -> Result<ShardReply, ClientError> {
        self.be_interrupted();
        self.queries.set(self.queries.get() + 1);
        if self.lost.borrow().contains(&shard) {
            let what = "a shard".to_owned();
            return Err(ClientError::Deadline { what });
        }
        Ok(self.read(shard, &query)?)
    }
}

impl Cluster for TestCluster {
    fn is_mine(&self, shard: ShardId) -> bool {
        is_shard_of(&self.map.borrow(), self.node.get(), shard)
    }

    async fn send_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> Result<ShardReply, ClientError> {
        self.be_interrupted();
        self.changes.set(self.changes.get() + 1);
        Ok(self.apply(shard, PeerRole::Server, change)?)
    }

    /// The steps of the coordinator, if the directory exists.
    async fn set_aside(&self, file: InodeId, place: EntryName) -> Result<(), ClientError> {
        let (transaction, text) = (self.transaction(), place.name.to_string());
        self.lock(place.dir, &text, LockPurpose::SetAside, transaction);
        for step in [AbandonedStep::Check, AbandonedStep::Adopt] {
            let place = place.clone();
            self.must(file.shard(), SettleAbandoned { file, place, step });
        }
        let action = ReleaseAction::SetAside { file };
        self.release(place.dir, &text, action, transaction);
        Ok(())
    }

    async fn store_forwards(&self, _: ShardId, new: &[ExtentForward]) -> Result<(), ClientError> {
        let what = "a disk".to_owned();
        let mut stored = self.forwards.borrow_mut();
        let stored = stored.as_mut().ok_or(ClientError::Deadline { what })?;
        stored.extend_from_slice(new);
        Ok(())
    }

    async fn erase_block(&self, block: &GarbageBlock, certificate: MacTag) -> Erasure {
        let facts = &block.facts;
        if self.down.borrow().contains(&facts.service) {
            return Erasure::ServiceDown;
        }
        let key = key_of(facts.service).unwrap();
        let statement = Statement::MayErase(block.write_expiry);
        if !key.verify(statement, facts, &certificate) {
            return Erasure::Refused(BlockRefusal::BadCertificate);
        }
        self.erased.borrow_mut().insert(facts.block);
        Erasure::Erased(key.sign(Statement::Erased, facts))
    }
}
