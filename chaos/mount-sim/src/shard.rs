//! The real shard machine and leader, over a store and disks in memory.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use eggs_fixture::{ShardAnswer, commit_command, describe_disk};
use eggs_machine::{Command, CommandHeader, MemoryStore};
use eggs_proto::cdc::EntryName;
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    Dentry, ExtentPage, GetTreeTotals, ListExtents, ListVersions, LookupName, OldVersion,
    ShardChange, ShardQuery, ShardReply, TransientInfo, TransientPage, VersionPage,
    VisitTransients,
};
use eggs_proto::{
    BlockId, ClusterMap, DiskId, DiskInfo, DiskKey, Epoch, ExtentBody, GroupInfo, InodeId,
    LevelRange, Name, NodeId, NodeInfo, ProcessRole, QuotaRule, QuotaUse, Refusal, RequestId,
    ShardId, StorageClass, decode, encode,
};
use eggs_rpc::clock::wall;
use eggs_shard::leader::{ShardLeader, ShardView};
use eggs_shard::{
    DiskWeights, PrepareContext, QueryContext, ShardCommand, ShardMachine, answer_query,
    prepare_command, quota_charges, quota_rule, sign_reply,
};

use crate::dice;

pub const SHARD: ShardId = ShardId(0);
pub const DIR: InodeId = InodeId::ROOT;
pub const NO_FAULT: &str = "a shard in memory has no fault";
pub const DISK_KEY: DiskKey = DiskKey::new([7; 32]);
const DISKS: u32 = 4;

pub fn place(name: &str) -> EntryName {
    EntryName::new(DIR, Name::new(name).expect("a good name"))
}

pub struct SimShard {
    pub store: MemoryStore,
    pub leader: ShardLeader,
    /// When the leader was elected, or is going to be.
    pub leads_since: Instant,
    pub cut_epoch: u64,
    pub map: ClusterMap,
    /// The blocks of all disks. The policy is 1+1, so each one has all bytes of its extent.
    pub blocks: BTreeMap<BlockId, Bytes>,
}

impl SimShard {
    pub fn new() -> Self {
        Self {
            store: MemoryStore::default(),
            leader: ShardLeader::new(SHARD, 0),
            leads_since: Instant::now(),
            cut_epoch: 0,
            map: build_map(),
            blocks: BTreeMap::new(),
        }
    }

    pub fn apply(
        &mut self,
        origin: PeerRole,
        id: Option<RequestId>,
        change: ShardChange,
    ) -> Result<ShardReply, Refusal> {
        let context = PrepareContext {
            cut_epoch: self.cut_epoch,
            map: &self.map,
            keys: &|_| Some(DISK_KEY),
            topology: &eggs_proto::redundancy::Topology::from_map(&self.map),
            weights: &DiskWeights::ALL_FULL,
            entropy: std::array::from_fn(|_| dice::below(256) as u8),
            origin,
            now: wall(),
        };
        let command = match self.fits_quotas(&change) {
            true => prepare_command(SHARD, &self.store, &context, change).expect(NO_FAULT)?,
            false => ShardCommand::refused(Refusal::QuotaExceeded),
        };
        let command = command.on_behalf_of(id.map_or(0, |id| id.client), SHARD, &self.store);
        let (header, body) = (
            CommandHeader::at(wall(), id),
            encode(&command.expect(NO_FAULT)),
        );
        let reply = commit_command(
            &ShardMachine { shard: SHARD },
            &mut self.store,
            Command { header, body },
        );
        let mut reply = decode::<ShardAnswer>(&reply).expect(NO_FAULT)?;
        sign_reply(&mut reply, context.keys);
        Ok(reply)
    }

    fn fits_quotas(&self, change: &ShardChange) -> bool {
        self.quotas().into_iter().all(|quota| {
            let quota = match quota_rule(change) {
                QuotaRule::Strict => quota,
                QuotaRule::Accepted => quota.with_overdraft(),
            };
            let charge = quota_charges(SHARD, &self.store, change).expect(NO_FAULT);
            charge.into_values().all(|charge| quota.has_room(charge))
        })
    }

    pub fn quotas(&self) -> Vec<QuotaUse> {
        let totals = || {
            self.inspect(&ShardQuery::Tree(GetTreeTotals { dir: DIR }))
                .expect("the root exists")
        };
        let quotas = self.map.quotas.iter();
        quotas
            .map(|quota| QuotaUse::new(*quota, totals()))
            .collect()
    }

    pub fn query(&self, origin: PeerRole, asked: &ShardQuery) -> Result<ShardReply, Refusal> {
        let context = QueryContext {
            keys: &|_| None,
            origin,
            now: wall(),
        };
        answer_query(SHARD, &self.store, &context, asked).expect(NO_FAULT)
    }

    /// Asks as a server, which also sees drafts.
    pub fn inspect<T: TryFrom<ShardReply>>(&self, asked: &ShardQuery) -> Option<T> {
        self.query(PeerRole::Server, asked).ok()?.try_into().ok()
    }

    /// The file that has a name now.
    pub fn named(&self, name: &str) -> Option<InodeId> {
        let EntryName { dir, name } = place(name);
        Some(
            self.inspect::<Dentry>(&ShardQuery::Lookup(LookupName { dir, name }))?
                .inode,
        )
    }

    /// The current bytes of a file or draft.
    pub fn bytes(&self, file: InodeId) -> Vec<u8> {
        let all = ShardQuery::from(ListExtents::current(file, 0, 1000));
        let Some(ShardReply::Extents(ExtentPage { extents, more, .. })) = self.inspect(&all) else {
            return Vec::new();
        };
        assert!(!more, "one reply has all extents");
        let parts = extents.iter().map(|extent| match &extent.body {
            ExtentBody::Inline(bytes) => bytes.clone(),
            ExtentBody::Hole => vec![0; extent.size as usize],
            ExtentBody::Blocks { blocks, .. } => {
                let stored = blocks.iter().find_map(|it| self.blocks.get(&it.block));
                let used =
                    &stored.expect("a disk has the extent")[extent.skipped_bytes() as usize..];
                used[..extent.size as usize].to_vec()
            }
        });
        parts.collect::<Vec<_>>().concat()
    }

    pub fn transients(&self) -> Vec<TransientInfo> {
        let (after, limit) = (None, 1000);
        match self.inspect(&ShardQuery::VisitTransients(VisitTransients {
            after,
            limit,
        })) {
            Some(ShardReply::Transients(TransientPage { transients, .. })) => transients,
            other => panic!("{other:?}"),
        }
    }

    pub fn versions_of(&self, name: &str) -> Vec<OldVersion> {
        let mut all = self.old_versions();
        all.retain(|old| old.key.name == place(name).name);
        all
    }

    pub fn old_versions(&self) -> Vec<OldVersion> {
        let (dir, after, limit) = (DIR, None, 1000);
        match self.inspect(&ShardQuery::Versions(ListVersions { dir, after, limit })) {
            Some(ShardReply::Versions(VersionPage { versions, .. })) => versions,
            other => panic!("{other:?}"),
        }
    }
}

pub fn view_of(store: &MemoryStore) -> ShardView<'_> {
    ShardView {
        shard: SHARD,
        store,
        steady: wall(),
    }
}

fn build_map() -> ClusterMap {
    let (server, now) = (NodeId::new(ProcessRole::Shard, 0), wall());
    let disks = Vec::from_iter((0..DISKS).map(|index| DiskInfo {
        last_seen: now,
        ..describe_disk(DiskId(u64::from(index) + 1), index, StorageClass::Flash)
    }));
    let mut nodes = vec![NodeId::new(ProcessRole::Registry, 0), server];
    nodes.extend(disks.iter().map(|disk| disk.node));
    nodes.sort();
    let describe = |(port, node)| NodeInfo {
        node,
        address: format!("127.0.0.1:{port}"),
        last_seen: now,
        started: now,
    };
    let group = GroupInfo {
        replicas: vec![server],
        leader: Some(server),
    };
    ClusterMap {
        epoch: Epoch(1),
        level: LevelRange::SUPPORTED.newest,
        groups: vec![group; 257],
        nodes: (1..).zip(nodes).map(describe).collect(),
        disks,
        ..ClusterMap::default()
    }
}
