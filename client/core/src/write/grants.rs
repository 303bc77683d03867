//! Blocks that the shard grants ahead, so that a small file needs only one commit (ADR 86).
//!
//! There is one pool for each shard and way of storing. A grant that stays unused costs erasures.
//! So the client asks for grants only in a run of files, and for a quarter of that run at most.
//!
//! **Invariant:** no writer waits for a grant, and each grant takes one content.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::{GrantedExtent, NewExtent, PlacedBlock};
use eggs_proto::{
    BadPolicy, GRANTED_BLOCK_BYTES_MAX, PAGE_BYTES, Refusal, Scheme, ShardId, StorageClass,
};
use futures::stream::{FuturesUnordered, StreamExt as _};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::encode::encode;
use super::exclusions::{PlacementNeeds, avoided_services, choose_exclusions};
use super::piece::PieceContent;
use super::store_blocks::store_blocks;
use super::transient::{NewFile, TransientFile};
use super::writer::FileWriter;
use crate::error::ClientError;

/// The client gives a grant up after this time. A pause of this length also ends a run of files.
const GOOD_FOR: Duration = Duration::from_secs(10);
/// The client asks for one grant for so many files of the run so far.
const FILES_PER_GRANT: usize = 4;
/// Limits of the grants that the client asks for at once. They share a commit.
const BATCH_MIN: usize = 4;
const BATCH_MAX: usize = 32;

/// The pools of one client.
#[derive(Default)]
pub(crate) struct GrantPools(Mutex<BTreeMap<PoolKey, GrantPool<BlockGrant>>>);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct PoolKey {
    shard: ShardId,
    class: StorageClass,
    scheme: Scheme,
}

/// A transient file with placed blocks. Dropping it aborts the file.
struct BlockGrant {
    holder: Arc<TransientFile>,
    placed: Vec<PlacedBlock>,
}

struct GrantPool<T> {
    /// With the time when the client asked for them.
    grants: VecDeque<(T, Instant)>,
    /// The number of files in the current run, and the time of the last one.
    run: (usize, Instant),
    is_filling: bool,
}

impl<T> GrantPool<T> {
    const fn new(now: Instant) -> Self {
        Self {
            grants: VecDeque::new(),
            run: (0, now),
            is_filling: false,
        }
    }

    /// Counts a file. Returns a grant for it, and how many more the caller has to ask for.
    fn take_grant(&mut self, now: Instant) -> (Option<T>, usize) {
        self.drop_old(now);
        let (files, last) = self.run;
        let files = if now < last + GOOD_FOR { files + 1 } else { 1 };
        self.run = (files, now);
        let grant = self.grants.pop_front().map(|(grant, _)| grant);
        let batch = (files / FILES_PER_GRANT).min(BATCH_MAX);
        let is_due = batch >= BATCH_MIN && self.grants.len() <= batch / 4 && !self.is_filling;
        self.is_filling |= is_due;
        (grant, if is_due { batch } else { 0 })
    }

    fn drop_old(&mut self, now: Instant) {
        self.grants.retain(|(_, asked)| now < *asked + GOOD_FOR);
    }
}

impl FileWriter {
    /// Stores all bytes of a small file in granted blocks. Returns `None` if there is no grant.
    ///
    /// The bytes stay in the tail, so that the file can go on after a refusal.
    pub(super) async fn store_granted(&mut self) -> Result<Option<GrantedExtent>, ClientError> {
        let size = self.len();
        if !self.reserved || size > self.tail.len() as u64 || size > GRANTED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let policies = self.policies().await?;
        let PieceContent::Blocks(bytes) = PieceContent::classify(self.tail.to_rope(), &policies)
        else {
            return Ok(None);
        };
        let plan = policies.plan_extent(size);
        let key = PoolKey {
            shard: self.shard,
            class: plan.class,
            scheme: plan.scheme,
        };
        let Some(BlockGrant { holder, placed }) = take_grant(self.file_plan(), key) else {
            return Ok(None);
        };
        let encoded = encode(&bytes, plan, &self.client.inner.chunks);
        let encoded = encoded.map_err(|_| Refusal::BadPolicy(BadPolicy::Scheme))?;
        let (layout, checksums) = (encoded.layout, encoded.checksums.clone());
        if layout.block_bytes() > GRANTED_BLOCK_BYTES_MAX {
            return Ok(None);
        }
        let proofs = store_blocks(&holder, 0, encoded, placed).await?.proofs;
        let holder = self.grant.insert(holder);
        Ok(Some(GrantedExtent {
            grant: holder.file,
            cookie: holder.cookie,
            size,
            layout,
            checksums,
            proofs,
        }))
    }
}

/// Takes a grant if its disks still look healthy. Fills the pool in the background.
fn take_grant(file: NewFile, key: PoolKey) -> Option<BlockGrant> {
    let (inner, now) = (file.client.inner.clone(), Instant::now());
    let (grant, wanted) = {
        let mut pools = inner.grant_pools.0.lock();
        let pool = pools.entry(key).or_insert_with(|| GrantPool::new(now));
        pool.take_grant(now)
    };
    if wanted > 0 {
        inner.runtime.spawn(fill_pool(file, key, wanted));
    }
    let (map, failed) = (inner.cluster.map(), avoided_services(&inner).failed);
    let takes_writes = |block: &PlacedBlock| {
        let service = block.facts.service;
        !failed.contains(&service)
            && map
                .service(service)
                .is_some_and(|it| it.state.takes_writes())
    };
    grant.filter(|grant| grant.placed.iter().all(takes_writes))
}

/// Asks for grants, and later gives up those that are left.
async fn fill_pool(mut file: NewFile, key: PoolKey, count: usize) {
    let (inner, asked) = (file.client.inner.clone(), Instant::now());
    "(granted blocks)".clone_into(&mut file.note);
    let needs = PlacementNeeds {
        class: key.class,
        block_bytes: PAGE_BYTES as u64,
        blocks: key.scheme.blocks(),
    };
    let exclude = choose_exclusions(&inner.cluster.map(), needs, &avoided_services(&inner));
    let extent = NewExtent::for_grant(key.class, key.scheme, exclude);
    let ask = |_| file.clone().create_with(extent.clone());
    let mut answers: FuturesUnordered<_> = (0..count).map(ask).collect();
    let with_pool = |change: &mut dyn FnMut(&mut GrantPool<BlockGrant>)| {
        inner.grant_pools.0.lock().get_mut(&key).map(change)
    };
    while let Some(answer) = answers.next().await {
        let mut grant = answer
            .ok()
            .map(|(holder, placed)| BlockGrant { holder, placed });
        with_pool(&mut |pool| match grant.take() {
            Some(grant) => pool.grants.push_back((grant, asked)),
            None => pool.run.0 = 0, // the next writer asks by itself, and gets the error
        });
    }
    with_pool(&mut |pool| pool.is_filling = false);
    tokio::time::sleep_until(asked + GOOD_FOR).await;
    with_pool(&mut |pool| pool.drop_old(Instant::now()));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes grants for a run of files. Returns how many got one, and how many are left.
    fn run(pool: &mut GrantPool<()>, now: Instant, files: usize) -> (usize, usize) {
        let served = (0..files).filter(|_| {
            let (grant, wanted) = pool.take_grant(now);
            pool.grants.extend((0..wanted).map(|_| ((), now)));
            pool.is_filling = false;
            grant.is_some()
        });
        (served.count(), pool.grants.len())
    }

    #[test]
    fn a_run_of_files_gets_grants_and_wastes_few() {
        let now = Instant::now();
        assert_eq!(run(&mut GrantPool::new(now), now, 15), (0, 0));
        for files in [16, 20, 50, 100, 1000] {
            let (served, left) = run(&mut GrantPool::new(now), now, files);
            assert_eq!(served, files - 16);
            assert!(left <= files / 3, "{left} of {files}");
        }
    }

    #[test]
    fn a_pause_ends_the_run_and_its_grants() {
        let now = Instant::now();
        let mut pool = GrantPool::new(now);
        run(&mut pool, now, 100);
        assert_eq!(run(&mut pool, now + GOOD_FOR, 1), (0, 0));
    }
}
