//! The real shard machine and leader.

use std::time::{Duration, Instant};

use eggs_machine::{Command, CommandHeader, Entry, MemoryStore, apply_entry};
use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{Dentry, ShardChange, ShardQuery, ShardReply, TransientInfo};
use eggs_proto::{
    Attributes, ClusterMap, ContentStamp, Cookie, ExtentBody, InodeId, LevelRange, MostFree, Name,
    Refusal, RequestId, ShardId, Time, decode, encode,
};
use eggs_shard::leader::{ShardLeader, ShardView};
use eggs_shard::{
    DiskWeights, PrepareContext, QueryContext, ShardMachine, answer_query, prepare_command,
};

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
    pub now: Time,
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
        origin: PeerRole,
        client: u64,
        id: RequestId,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let mut entropy = [0x5a; 32];
        entropy[..8].copy_from_slice(&id.sequence.to_le_bytes());
        let context = PrepareContext {
            cut_epoch: 0,
            map: &self.map,
            keys: &|_| None,
            most_free: MostFree::from_map(&self.map),
            weights: &DiskWeights::ALL_FULL,
            entropy,
            origin,
            now: self.now,
        };
        let command = prepare_command(SHARD, &self.store, &context, change).expect(NO_FAULT)?;
        let command = command.on_behalf_of(client, SHARD, &self.store);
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
        answer_query(SHARD, &self.store, &context, asked).expect(NO_FAULT)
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

    pub fn is_published(&self, file: InodeId) -> bool {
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
        let all = ShardQuery::Versions {
            dir: InodeId::ROOT,
            after: None,
            limit: 1000,
        };
        let Ok(ShardReply::Versions { versions, .. }) = self.query(PeerRole::Server, &all) else {
            panic!("the root has a history");
        };
        let drafts = self
            .transients()
            .into_iter()
            .filter(|found| found.draft.is_some());
        let old = versions.iter().filter(|old| old.owned).map(|old| old.inode);
        let named = NAMES.into_iter().filter_map(|name| self.named(name));
        named
            .chain(drafts.map(|draft| draft.file))
            .chain(old)
            .collect()
    }
}

pub(crate) fn expected<T: TryFrom<ShardReply>>(reply: ShardReply) -> T {
    T::try_from(reply).unwrap_or_else(|_| panic!("the reply does not fit the request"))
}

pub(crate) const fn extents(
    file: InodeId,
    cookie: Option<Cookie>,
    version: Option<InodeId>,
) -> ShardQuery {
    ShardQuery::Extents {
        file,
        offset: 0,
        limit: 1000,
        cookie,
        version,
    }
}

pub(crate) fn bytes_of(reply: ShardReply) -> Vec<u8> {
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
