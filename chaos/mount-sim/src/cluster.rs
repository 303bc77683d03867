//! The real shard machine and leader, behind a network that delays and loses messages.

use std::time::{Duration, Instant};

use eggs_machine::{Command, CommandHeader, Entry, MemoryStore, apply_entry};
use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    ChangeRequest, CommitContent, ContentChange, Dentry, DestroyTransient, ShardChange, ShardQuery,
    ShardReply, TransientInfo,
};
use eggs_proto::{
    Attributes, ClusterMap, ContentStamp, Cookie, ExtentBody, InodeId, LevelRange, MostFree, Name,
    Refusal, RequestId, ShardId, Time, decode, encode,
};
use eggs_shard::leader::{Fate, LeaderStep, PendingRequest, QuerySender, ShardLeader, ShardView};
use eggs_shard::{PrepareContext, QueryContext, ShardMachine, Shares, prepare, query};

use crate::world::World;

pub(crate) const SHARD: ShardId = ShardId(0);
/// The names that programs use.
pub(crate) const NAMES: [&str; 2] = ["a", "b"];
pub(crate) const NO_FAULT: &str = "a shard in memory has no fault";
/// The log time at which a run starts.
const START: Time = Time(1_000_000);

/// Why a request or a system call has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SimError {
    Refused(Refusal),
    TimedOut,
    /// The policy `edit` forbids it.
    ReadOnly,
    /// The core has given its goal up.
    NotStored,
}

impl From<Refusal> for SimError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

pub(crate) type SimResult<T> = Result<T, SimError>;

/// Where a reader finds content.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredContent {
    pub file: InodeId,
    pub cookie: Option<Cookie>,
    pub stamp: ContentStamp,
}

impl StoredContent {
    pub const fn of(file: &Attributes) -> Self {
        Self {
            file: file.inode,
            cookie: None,
            stamp: file.content(),
        }
    }
}

pub(crate) fn place(name: &str) -> EntryName {
    EntryName {
        dir: InodeId::ROOT,
        name: Name::new(name).expect("a good name"),
    }
}

pub(crate) struct SimShard {
    pub store: MemoryStore,
    pub leader: ShardLeader,
    map: ClusterMap,
    /// Stands for time 0. Only differences count.
    origin: Instant,
    now: Time,
}

impl SimShard {
    pub fn new() -> Self {
        Self {
            store: MemoryStore::default(),
            leader: ShardLeader::new(SHARD, 0),
            map: ClusterMap {
                level: LevelRange::SUPPORTED.newest,
                ..ClusterMap::default()
            },
            origin: Instant::now(),
            now: START,
        }
    }

    pub fn set_clock(&mut self, now_ms: u64) {
        self.now = START.plus_ms(now_ms);
    }

    pub fn view(&self) -> ShardView<'_> {
        ShardView {
            shard: SHARD,
            store: &self.store,
            steady: self.now,
        }
    }

    pub fn instant(&self) -> Instant {
        self.origin + Duration::from_millis(self.now.0 - START.0)
    }

    pub fn apply(
        &mut self,
        (origin, client): (PeerRole, u64),
        id: RequestId,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let mut entropy = [0x5a; 32];
        entropy[..8].copy_from_slice(&id.sequence.to_le_bytes());
        let context = PrepareContext {
            map: &self.map,
            keys: &|_| None,
            most_free: MostFree::of(&self.map),
            shares: &Shares::ALL_FULL,
            entropy,
            origin,
            now: self.now,
        };
        let command = prepare(SHARD, &self.store, &context, change).expect(NO_FAULT)?;
        let command = command.on_behalf_of(client, (SHARD, &self.store));
        let body = encode(&command.expect(NO_FAULT));
        let header = CommandHeader::at(self.now, Some(id));
        let entry = Entry {
            commands: vec![Command { header, body }],
        };
        let applied = apply_entry(&ShardMachine { shard: SHARD }, &self.store, &entry);
        let applied = applied.expect(NO_FAULT);
        self.store.commit(&applied.changes);
        decode(&applied.replies[0]).expect("the machine has encoded it")
    }

    pub fn query(&self, origin: PeerRole, asked: &ShardQuery) -> Result<ShardReply, Refusal> {
        let context = QueryContext {
            keys: &|_| None,
            origin,
            now: self.now,
        };
        query(SHARD, &self.store, &context, asked).expect(NO_FAULT)
    }

    /// The file that has a name now.
    pub fn named(&self, name: &str) -> Option<InodeId> {
        let EntryName { dir, name } = place(name);
        let reply = self.query(PeerRole::Server, &ShardQuery::Lookup { dir, name });
        Some(expected::<Dentry>(reply.ok()?).inode)
    }

    /// The current bytes of a file or draft.
    pub fn bytes(&self, file: InodeId) -> Vec<u8> {
        let reply = self.query(PeerRole::Server, &extents(file, None, None));
        reply.map(bytes_of).unwrap_or_default()
    }

    pub fn is_linked(&self, file: InodeId) -> bool {
        self.query(PeerRole::Client, &extents(file, None, None))
            .is_ok()
    }

    pub fn transients(&self) -> Vec<TransientInfo> {
        let all = ShardQuery::VisitTransients {
            after: None,
            limit: 1000,
        };
        match self.query(PeerRole::Server, &all) {
            Ok(ShardReply::Transients { transients, .. }) => transients,
            other => panic!("{other:?}"),
        }
    }

    /// The files under a name, the drafts, and the old versions that `undelete` brings back.
    pub fn durable_files(&self) -> Vec<InodeId> {
        let all = ShardQuery::Snapshots {
            dir: InodeId::ROOT,
            after: None,
            limit: 1000,
        };
        let Ok(ShardReply::Snapshots { snapshots, .. }) = self.query(PeerRole::Server, &all) else {
            panic!("the root has a history");
        };
        let drafts = self
            .transients()
            .into_iter()
            .filter(|found| found.draft.is_some());
        let old = snapshots
            .iter()
            .filter(|old| old.owned)
            .map(|old| old.inode);
        let named = NAMES.into_iter().filter_map(|name| self.named(name));
        named
            .chain(drafts.map(|draft| draft.file))
            .chain(old)
            .collect()
    }
}

impl World {
    /// Sends a change. If its answer is lost, sends it again under the same id.
    pub async fn change<C: ChangeRequest>(&self, client: u64, change: C) -> SimResult<C::Reply> {
        let change: ShardChange = change.into();
        let mut id = RequestId {
            client,
            sequence: self.number(),
        };
        // The mount waits for the answer to an append as long as the shard remembers it.
        let is_patient = matches!(
            change,
            ShardChange::Commit(CommitContent {
                change: ContentChange::Append(_) | ContentChange::Extend { .. },
                ..
            })
        );
        self.maybe_time_out(client)?;
        loop {
            self.dawdle().await;
            let pending = PendingRequest::change(
                self.shard.borrow().view(),
                self.shard.borrow().instant(),
                client,
                &change,
            );
            self.pass_leader(pending.expect(NO_FAULT), |_| ()).await;
            let reply = self.apply(PeerRole::Client, id, &change);
            self.dawdle().await;
            if self.dice.percent(3) {
                self.note(client, || format!("loses the answer to {}", change.kind()));
            } else if reply == Err(Refusal::Locked) {
                id.sequence = self.number();
                self.sleep(20).await;
            } else {
                if !is_patient {
                    self.maybe_time_out(client)?;
                }
                return Ok(expected(reply?));
            }
        }
    }

    pub async fn ask(&self, client: u64, asked: ShardQuery) -> SimResult<ShardReply> {
        self.maybe_time_out(client)?;
        self.dawdle().await;
        let pending = PendingRequest::query(
            self.shard.borrow().view(),
            QuerySender::Peer(PeerRole::Client),
            &asked,
            None,
        );
        if let Some(pending) = pending.expect(NO_FAULT) {
            self.pass_leader(pending, |_| ()).await;
        }
        let reply = self.shard.borrow().query(PeerRole::Client, &asked);
        self.dawdle().await;
        Ok(reply?)
    }

    pub async fn stat(&self, client: u64, inode: InodeId) -> SimResult<Attributes> {
        self.ask(client, ShardQuery::Stat { inode })
            .await
            .map(expected)
    }

    pub async fn look_up(&self, client: u64, name: &str) -> SimResult<Option<Attributes>> {
        let EntryName { dir, name } = place(name);
        match self.ask(client, ShardQuery::Lookup { dir, name }).await {
            Err(SimError::Refused(Refusal::NotFound)) => Ok(None),
            found => Ok(expected::<Dentry>(found?).attributes),
        }
    }

    /// Reads content without any cache.
    pub async fn fetch(&self, client: u64, content: StoredContent) -> SimResult<Vec<u8>> {
        let StoredContent {
            file,
            cookie,
            stamp,
        } = content;
        if stamp.size == 0 {
            return Ok(Vec::new());
        }
        let mut bytes = bytes_of(
            self.ask(client, extents(file, cookie, Some(stamp.version)))
                .await?,
        );
        bytes.resize(stamp.size as usize, 0);
        Ok(bytes)
    }

    /// Waits as long as the leader says, and reports its last step.
    pub async fn pass_leader(
        &self,
        mut pending: PendingRequest,
        mut report: impl FnMut(LeaderStep),
    ) {
        self.wait_until(|| {
            let shard = &mut *self.shard.borrow_mut();
            let step = shard
                .leader
                .step(shard.instant(), &shard.store, &mut pending);
            let step = step.expect(NO_FAULT);
            report(step);
            !matches!(step, LeaderStep::Wait(..))
        })
        .await;
        let shard = &mut *self.shard.borrow_mut();
        shard.leader.finish(shard.instant(), pending, Fate::Applied);
    }

    /// Ends the drafts and other transient files whose deadlines have passed.
    pub fn collect(&self) {
        let mut due = self.shard.borrow().transients();
        due.retain(|found| found.deadline <= self.shard.borrow().now);
        for TransientInfo { file, draft, .. } in due {
            if draft.is_some() {
                self.note(0, || format!("the collector ends the draft {file}"));
            }
            let id = RequestId {
                client: 0,
                sequence: self.number(),
            };
            let ended = self.apply(PeerRole::Server, id, &DestroyTransient { file }.into());
            ended.expect("its deadline has passed");
        }
    }

    fn apply(
        &self,
        origin: PeerRole,
        id: RequestId,
        change: &ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let shard = &mut *self.shard.borrow_mut();
        let reply = shard.apply((origin, id.client), id, change.clone());
        if let Ok(reply) = &reply {
            for line in self.oracle.borrow_mut().observe(shard, change, reply) {
                self.note(id.client, || format!("{}: {line}", change.kind()));
            }
        }
        reply
    }

    fn maybe_time_out(&self, client: u64) -> SimResult<()> {
        if self.plan.failures && self.dice.percent(2) {
            self.note(client, || "a request times out".to_owned());
            self.oracle.borrow_mut().is_disturbed = true;
            return Err(SimError::TimedOut);
        }
        Ok(())
    }
}

pub(crate) fn expected<T: TryFrom<ShardReply>>(reply: ShardReply) -> T {
    T::try_from(reply).unwrap_or_else(|_| panic!("the reply does not fit the request"))
}

const fn extents(file: InodeId, cookie: Option<Cookie>, version: Option<InodeId>) -> ShardQuery {
    ShardQuery::Extents {
        file,
        offset: 0,
        limit: 1000,
        cookie,
        version,
    }
}

fn bytes_of(reply: ShardReply) -> Vec<u8> {
    let ShardReply::Extents {
        extents,
        more: false,
        ..
    } = reply
    else {
        panic!("one reply has all extents");
    };
    let parts = extents.into_iter().map(|extent| match extent.body {
        ExtentBody::Inline(bytes) => bytes,
        ExtentBody::Hole | ExtentBody::Blocks { .. } => vec![0; extent.size as usize],
    });
    parts.collect::<Vec<_>>().concat()
}
