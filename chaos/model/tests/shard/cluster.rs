//! One shard, driven as its server drives it, and the disks it knows.

use std::collections::BTreeMap;

use eggs_fixture::MemoryCluster;
use eggs_machine::{Command, MemoryStore};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{
    GarbageBlock, GarbagePage, GetUsage, PlacedBlock, ShardChange, ShardQuery, ShardReply, Usage,
    VisitGarbage,
};
use eggs_proto::{MacTag, Refusal, RequestId, ShardId, Statement, StorageClass};
use eggs_shard::{ShardMachine, TABLES, invariants};

pub const SHARD: ShardId = ShardId(0);
pub const MACHINE: ShardMachine = ShardMachine { shard: SHARD };

pub struct Cluster {
    cluster: MemoryCluster,
    /// Kinds of change that were accepted, and how often.
    pub accepted: BTreeMap<&'static str, usize>,
    /// For the message of a failure.
    pub last_change: Option<ShardChange>,
    /// Whether each change is followed by a check of the whole state.
    pub checks_invariants: bool,
}

pub use eggs_fixture::key_of;

/// The proof that a block was written.
pub fn proof_of(block: &PlacedBlock) -> MacTag {
    let key = key_of(block.facts.disk_id);
    let may_write = Statement::MayWrite(block.expiry);
    assert!(key.verify(may_write, &block.facts, &block.capability));
    key.sign(Statement::Written, &block.facts)
}

impl std::ops::Deref for Cluster {
    type Target = MemoryCluster;
    fn deref(&self) -> &MemoryCluster {
        &self.cluster
    }
}

impl std::ops::DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut MemoryCluster {
        &mut self.cluster
    }
}

impl Cluster {
    pub fn store(&self) -> &MemoryStore {
        &self.shards[&SHARD]
    }

    pub fn log(&self) -> &Vec<Command> {
        self.cluster.log.as_ref().unwrap()
    }

    pub fn new() -> Self {
        let mut cluster = MemoryCluster::with_disks(16, StorageClass::Hdd);
        cluster.shards.entry(SHARD).or_default();
        cluster.log = Some(Vec::new());
        Self {
            cluster,
            accepted: BTreeMap::new(),
            last_change: None,
            checks_invariants: true,
        }
    }

    pub fn change(&mut self, change: impl Into<ShardChange>) -> Result<ShardReply, Refusal> {
        let change = change.into();
        self.now = self.now.plus_ms(1);
        let kind = change.kind();
        self.last_change = Some(change.clone());
        let sequence = self.log().len() as u64;
        let id = RequestId {
            client: 1,
            sequence,
        };
        let answer = self.apply_change(SHARD, PeerRole::Server, Some(id), change);
        if self.checks_invariants {
            assert_eq!(invariants::check(SHARD, self.store()).unwrap(), []);
        }
        let reply = answer?;
        *self.accepted.entry(kind).or_default() += 1;

        Ok(reply)
    }

    pub fn query(&self, asked: &ShardQuery) -> Result<ShardReply, Refusal> {
        self.answer_query(SHARD, PeerRole::Server, self.now, asked)
    }

    pub fn usage(&self) -> Usage {
        match self.query(&ShardQuery::Usage(GetUsage)) {
            Ok(ShardReply::Usage(usage)) => usage,
            other => panic!("{other:?}"),
        }
    }

    pub fn snapshot_rows(&self) -> usize {
        let spec = TABLES.iter().find(|spec| spec.name == "snapshots");
        let table = spec.unwrap().table;
        // A catalog, in section 0, keeps the history of its directory.
        self.store()
            .iter()
            .filter(|(of, key, _)| *of == table && key[0] != 0)
            .count()
    }

    pub fn garbage(&self) -> Vec<GarbageBlock> {
        let mut garbage = Vec::new();
        loop {
            let after = garbage.last().map(|block: &GarbageBlock| block.facts.block);
            let limit = 4096;
            match self.query(&ShardQuery::VisitGarbage(VisitGarbage { after, limit })) {
                Ok(ShardReply::Garbage(GarbagePage {
                    mut blocks, more, ..
                })) => {
                    garbage.append(&mut blocks);
                    if !more {
                        return garbage;
                    }
                }
                other => panic!("{other:?}"),
            }
        }
    }
}
