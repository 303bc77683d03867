//! Pool of reserved inodes for mounts, because the kernel needs the inode as soon as a file is
//! created.
//!
//! There is one pool per shard. One request fills an empty pool, with one inode at first. The
//! number doubles each time the pool is empty again soon. A program that fills one directory after
//! the other gets as many inodes as it needed in the last one. A busy pool is filled ahead: the
//! kernel locks a directory while it creates a file, so all processes would wait for the request.
//!
//! **Invariant:** a reserved inode is used once, and only in the first half of its lifetime.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::ReserveFiles;
use eggs_proto::{Cookie, InodeId, RESERVE_FILES_MAX, ShardId, TRANSIENT_MS};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::client::Client;
use crate::error::ClientError;
use crate::raw::shard::unexpected_reply;

/// How long a reserved inode is usable. The writer needs the rest of its lifetime.
const GOOD_FOR: Duration = Duration::from_millis(TRANSIENT_MS / 2);
/// A pool that lasts longer starts again with one inode.
const SOON: Duration = Duration::from_secs(10);
/// Maximum number of inodes of a request that a caller waits for.
const FILES_MAX: u8 = 32;
const _: () = assert!(FILES_MAX <= RESERVE_FILES_MAX);
/// A pool is busy if it has got this many inodes without a pause of [`SOON`].
const BUSY_FILES: u32 = 256;

/// The pools of all shards.
#[derive(Default)]
pub(crate) struct InodePools {
    pools: Mutex<HashMap<ShardId, Arc<tokio::sync::Mutex<InodePool>>>>,
    runs: Mutex<CreationRuns>,
}

/// Counts the files that are created in a row on one shard.
#[derive(Default)]
struct CreationRuns {
    shard: Option<ShardId>,
    current: u8,
    previous: u8,
}

impl CreationRuns {
    /// Counts a file. Returns how many its shard will probably get.
    fn count_file(&mut self, shard: ShardId) -> u8 {
        if self.shard.replace(shard) != Some(shard) {
            self.previous = std::mem::take(&mut self.current);
        }
        let expected = self.previous.saturating_sub(self.current);
        self.current = (self.current + 1).min(FILES_MAX);
        expected
    }
}

#[derive(Default)]
struct InodePool {
    /// With the time when they were requested.
    files: VecDeque<(InodeId, Cookie, Instant)>,
    filled: Option<Instant>,
    /// Number of inodes of the last request.
    count: u8,
    /// Number of inodes since the last pause.
    total: u32,
    /// Whether a request is under way that no caller waits for.
    is_filling: bool,
}

impl InodePools {
    fn pool_for(&self, shard: ShardId) -> Arc<tokio::sync::Mutex<InodePool>> {
        let mut pools = self.pools.lock();
        pools.entry(shard).or_default().clone()
    }
}

impl InodePool {
    fn take_inode(&mut self, now: Instant) -> Option<(InodeId, Cookie)> {
        // The shard collects old ones after their deadline.
        let mut files = std::iter::from_fn(|| self.files.pop_front());
        let (file, cookie, _) = files.find(|(.., asked)| now.duration_since(*asked) < GOOD_FOR)?;
        Some((file, cookie))
    }

    fn is_in_use(&self, now: Instant) -> bool {
        self.filled
            .is_some_and(|filled| now.duration_since(filled) < SOON)
    }

    /// Returns true if the caller has to fill the pool ahead.
    fn try_begin_fill(&mut self, now: Instant) -> bool {
        let is_busy = self.total >= BUSY_FILES && self.is_in_use(now);
        let is_low = self.files.len() < usize::from(RESERVE_FILES_MAX);
        is_busy && is_low && !std::mem::replace(&mut self.is_filling, true)
    }

    fn next_count(&self, now: Instant) -> u8 {
        if self.is_in_use(now) {
            self.count.saturating_mul(2).clamp(1, FILES_MAX)
        } else {
            1
        }
    }

    fn add_inodes(&mut self, files: Vec<(InodeId, Cookie)>, count: u8, now: Instant) {
        let before = if self.is_in_use(now) { self.total } else { 0 };
        self.total = before.saturating_add(count.into());
        let files = files.into_iter();
        self.files
            .extend(files.map(|(file, cookie)| (file, cookie, now)));
        self.filled = Some(now);
        self.count = count;
    }
}

impl Client {
    /// Returns an empty transient file on a shard, for a file of `dir`.
    pub(super) async fn reserved_file(
        &self,
        shard: ShardId,
        dir: InodeId,
    ) -> Result<(InodeId, Cookie), ClientError> {
        let shared = self.inner.inode_pools.pool_for(shard);
        let expected = self.inner.inode_pools.runs.lock().count_file(shard);
        // Held during the request, so that concurrent callers share its answer.
        let mut pool = shared.lock().await;
        let now = Instant::now();
        if let Some(file) = pool.take_inode(now) {
            if pool.try_begin_fill(now) {
                let filling = self.clone().fill_ahead(shard, dir, shared.clone());
                self.inner.runtime.spawn(filling);
            }
            return Ok(file);
        }
        let count = pool.next_count(now).max(expected);
        let files = self
            .shard_change(shard, ReserveFiles { dir, count })
            .await?;
        pool.add_inodes(files, count, now);
        pool.take_inode(now).ok_or_else(|| unexpected_reply(shard))
    }

    async fn fill_ahead(
        self,
        shard: ShardId,
        dir: InodeId,
        pool: Arc<tokio::sync::Mutex<InodePool>>,
    ) {
        let (count, asked) = (RESERVE_FILES_MAX, Instant::now());
        let request = ReserveFiles { dir, count };
        let reserved = self.shard_change(shard, request).await;
        let mut pool = pool.lock().await;
        pool.is_filling = false;
        match reserved {
            Ok(files) => pool.add_inodes(files, count, asked),
            Err(_) => pool.total = 0, // the caller that finds the pool empty gets the error
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::InodeKind;

    use super::*;

    fn files(count: u8) -> Vec<(InodeId, Cookie)> {
        let file = |n| InodeId::new(InodeKind::File, ShardId(3), n);
        (1..=u64::from(count))
            .map(|n| (file(n), Cookie(n)))
            .collect()
    }

    #[test]
    fn a_busy_pool_grows_and_a_quiet_one_shrinks() {
        let mut pool = InodePool::default();
        let mut now = Instant::now();
        let mut counts = Vec::new();
        for _ in 0..7 {
            let count = pool.next_count(now);
            counts.push(count);
            pool.add_inodes(files(count), count, now);
            now += Duration::from_secs(1);
        }
        assert_eq!(counts, [1, 2, 4, 8, 16, 32, 32]);
        assert_eq!(pool.next_count(now + SOON), 1);
    }

    #[test]
    fn only_a_busy_pool_is_filled_ahead_and_by_one_request_at_a_time() {
        let mut pool = InodePool::default();
        let now = Instant::now();
        for _ in 0..BUSY_FILES / u32::from(FILES_MAX) {
            assert!(!pool.try_begin_fill(now));
            pool.add_inodes(files(FILES_MAX), FILES_MAX, now);
            while pool.take_inode(now).is_some() {}
        }
        assert!(!pool.try_begin_fill(now + SOON), "after a pause");
        assert!(pool.try_begin_fill(now));
        assert!(!pool.try_begin_fill(now));
        pool.is_filling = false;
        pool.add_inodes(files(RESERVE_FILES_MAX), RESERVE_FILES_MAX, now);
        assert!(!pool.try_begin_fill(now), "full");
    }

    #[test]
    fn a_shard_is_expected_to_get_as_many_files_as_the_one_before() {
        let mut runs = CreationRuns::default();
        let expected = [1, 1, 1, 2, 2, 3, 4].map(|shard| runs.count_file(ShardId(shard)));
        assert_eq!(expected, [0, 0, 0, 3, 2, 2, 1]);
    }

    #[test]
    fn each_file_is_taken_once_and_old_ones_never() {
        let mut pool = InodePool::default();
        let now = Instant::now();
        assert_eq!(pool.take_inode(now), None);
        pool.add_inodes(files(3), 3, now);
        let (first, second) = (pool.take_inode(now), pool.take_inode(now));
        assert!(first.is_some() && second.is_some() && first != second);
        assert_eq!(pool.take_inode(now + GOOD_FOR), None);
        assert_eq!(pool.take_inode(now), None);
    }
}
