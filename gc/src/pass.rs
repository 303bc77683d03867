//! One collection pass over all shards.

use std::time::Instant;

use eggs_proto::shard::{ChangeCounts, GetUsage, Usage};
use eggs_proto::{Checksum, SHARD_COUNT, ShardId, encode};
use futures::{StreamExt, stream};

use crate::cluster::Cluster;
use crate::directories::DirectoryCache;
use crate::planning::{InheritanceVersion, KnownSchedules, PassFacts, ShardMemory};
use crate::quiet::QuietAnswers;
use crate::shard_reader::read_usages;
use crate::shard_visit::{PassContext, visit_shard};
use crate::snapshots::CatalogCache;
use crate::stats::PassStats;

/// Shards that are visited at the same time.
const VISITS_PARALLEL: usize = 8;

/// The state between passes. Without it, a pass visits every shard completely.
pub struct PassMemory {
    shards: Vec<ShardMemory>,
    usages: QuietAnswers<Usage>,
}

impl Default for PassMemory {
    fn default() -> Self {
        Self {
            shards: vec![ShardMemory::default(); SHARD_COUNT],
            usages: QuietAnswers::default(),
        }
    }
}

impl PassMemory {
    /// The schedules on the shards of this collector, as of the last pass.
    pub(crate) fn schedules(&self) -> KnownSchedules {
        let shards = self.shards.iter();
        (shards.flat_map(|shard| shard.snapshots.schedules.clone())).collect()
    }
}

pub struct PassResult {
    pub stats: PassStats,
    /// Facts that determine when the next pass begins.
    pub facts: PassFacts,
    /// Whether every shard answered.
    pub is_complete: bool,
}

/// Runs one pass over all shards.
pub async fn run_pass(cluster: &impl Cluster, memory: &mut PassMemory) -> PassResult {
    let started = Instant::now();
    let mut stats = PassStats::default();
    let mut usages: Vec<Option<Usage>> = vec![None; SHARD_COUNT];
    for (shard, mut answer) in read_usages(cluster, &mut memory.usages).await {
        // The time in a kept answer is an estimate. Only the shard's clock ends a snapshot.
        let due = memory.shards[usize::from(shard.0)].snapshots.next_deadline;
        if answer
            .as_ref()
            .is_ok_and(|usage| due.is_some_and(|due| due <= usage.now))
        {
            answer = cluster.query(shard, GetUsage).await;
        }
        match answer {
            Ok(usage) => usages[usize::from(shard.0)] = Some(usage),
            Err(error) => stats.record_failure(error),
        }
    }
    let known = usages.iter().zip(&memory.shards);
    let changed = known
        .filter_map(|(usage, memory)| Some(memory.is_outdated(usage.as_ref()?)))
        .any(|outdated| outdated);
    let mut counts = ChangeCounts::default();
    for (usage, memory) in usages.iter().zip(&mut memory.shards) {
        memory.counts = usage.map_or(memory.counts, |usage| usage.counts);
        counts = counts.plus(memory.counts);
    }
    let locks = cluster.retention_locks().await;
    let inheritance = InheritanceVersion {
        rules: (counts.retention_policies).wrapping_add(Checksum::of_block(&encode(&locks)).0),
        moves: counts.moves,
    };
    let shared = PassContext {
        cluster,
        inheritance,
        directories: DirectoryCache::new(locks),
        down: Default::default(),
        catalogs: CatalogCache::new(counts.snapshots),
        cluster_changed: changed,
    };
    let shards = ShardId::all().zip(&usages).zip(&mut memory.shards);
    let visits = shards.filter_map(|((shard, usage), memory)| {
        let usage = usage.as_ref()?;
        if !cluster.is_mine(shard) {
            let (changed, counts) = (Some(usage.changed), usage.counts);
            *memory = ShardMemory {
                changed,
                counts,
                unfinished: true,
                ..ShardMemory::default()
            };
            return None;
        }
        Some(visit_shard(&shared, shard, usage, memory))
    });
    let mut visits = stream::iter(visits).buffer_unordered(VISITS_PARALLEL);
    while let Some(visited) = visits.next().await {
        stats += visited;
    }
    drop(visits);
    let facts = PassFacts {
        productive: stats.is_productive(),
        changed,
        took: started.elapsed(),
        due_in_ms: due_in_ms(&usages, memory),
    };
    PassResult {
        stats,
        facts,
        is_complete: usages.iter().all(Option::is_some),
    }
}

/// Milliseconds until the next deadline, by the clock of its shard.
fn due_in_ms(usages: &[Option<Usage>], memory: &PassMemory) -> Option<u64> {
    let known = usages.iter().zip(&memory.shards);
    known
        .filter_map(|(usage, memory)| Some(memory.next_due()?.ms_since(usage.as_ref()?.now)))
        .min()
}
