//! Asks shards for what a [`QuotaView`] lacks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, GroupError};
use eggs_proto::shard::ShardQuery;
use eggs_proto::{InodeId, QuotaUse};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{QuotaCheck, QuotaDemand, QuotaVerdict, QuotaView};
use crate::shard_query::ask_shard;

/// Older knowledge is refreshed in the background.
const FRESH: Duration = Duration::from_millis(500);
/// Older knowledge does not count.
const STALE: Duration = Duration::from_secs(2);
/// The longest time for which a check delays a change.
const TIMEOUT: Duration = Duration::from_secs(1);
/// Most checks that refresh knowledge at the same time.
const REFRESHES_MAX: usize = 256;

/// Knows the quotas of directories, for one process.
///
/// **Invariant:** a check uses no knowledge that is older than two seconds.
#[derive(Clone)]
pub struct QuotaWatch {
    cluster: ClusterClient,
    state: Arc<Mutex<WatchState>>,
    began: Instant,
}

#[derive(Default)]
struct WatchState {
    view: QuotaView,
    /// Directories whose quotas are being refreshed.
    refreshed: BTreeSet<InodeId>,
}

impl QuotaWatch {
    pub fn new(cluster: ClusterClient) -> Self {
        Self {
            cluster,
            state: Arc::default(),
            began: Instant::now(),
        }
    }

    /// Returns true if any directory has a quota.
    pub fn has_quotas(&self) -> bool {
        !self.cluster.map().quotas.is_empty()
    }

    /// Returns whether a change fits into its quotas. If a shard does not answer in time, it does.
    pub async fn check_demand(&self, demand: QuotaDemand) -> QuotaVerdict {
        let map = self.cluster.map();
        if map.quotas.is_empty() {
            return QuotaVerdict::Fits;
        }
        let mut check = QuotaCheck::new(demand);
        if let Some(dir) = check.dir()
            && let Some(verdict) =
                self.read_cached(dir, |view, since| check.evaluate(view, &map.quotas, since))
        {
            return verdict;
        }
        let deadline = Deadline::after(TIMEOUT);
        let since = self.now().saturating_sub(FRESH);
        loop {
            let next = check.evaluate(&self.state.lock().view, &map.quotas, since);
            let query = match next {
                Ok(verdict) => return verdict,
                Err(query) => query,
            };
            match ask_shard(&self.cluster, &query, deadline).await {
                Ok(answer) => {
                    let now = self.now();
                    check.record_answer(&mut self.state.lock().view, query, answer, now);
                }
                Err(error) => {
                    tracing::debug!(%error, "cannot check a quota");
                    return QuotaVerdict::Fits;
                }
            }
        }
    }

    /// Returns true if a quota is known to limit the directory. Otherwise it finds out in the
    /// background.
    pub fn is_limited(&self, dir: InodeId) -> bool {
        let map = self.cluster.map();
        if map.quotas.is_empty() {
            return false;
        }
        let known = self.read_cached(dir, |view, since| {
            view.quotas_above(&map.quotas, dir, since)
        });
        if known.is_none() {
            self.refresh_quotas(dir);
        }
        known.is_some_and(|quotas| !quotas.is_empty())
    }

    /// Answers from the view. If the answer is not fresh, it also refreshes the view in the
    /// background.
    fn read_cached<T>(
        &self,
        dir: InodeId,
        look: impl Fn(&QuotaView, Duration) -> Result<T, ShardQuery>,
    ) -> Option<T> {
        let now = self.now();
        let state = self.state.lock();
        if let Ok(fresh) = look(&state.view, now.saturating_sub(FRESH)) {
            return Some(fresh);
        }
        let known = look(&state.view, now.saturating_sub(STALE)).ok();
        drop(state);
        if known.is_some() {
            self.refresh_quotas(dir);
        }
        known
    }

    /// Refreshes the quotas of a directory in the background, unless that is happening already.
    fn refresh_quotas(&self, dir: InodeId) {
        let mut state = self.state.lock();
        if state.refreshed.len() >= REFRESHES_MAX || !state.refreshed.insert(dir) {
            return;
        }
        drop(state);
        let this = self.clone();
        self.cluster.runtime().spawn(async move {
            let deadline = Deadline::after(TIMEOUT);
            if let Err(error) = this.quotas_above(dir, deadline).await {
                tracing::debug!(%error, %dir, "cannot refresh the quotas of a directory");
            }
            this.state.lock().refreshed.remove(&dir);
        });
    }

    /// Returns the quotas that limit a directory: its own one and those above it, the nearest
    /// first. Their use is half a second old at most.
    pub async fn quotas_above(
        &self,
        dir: InodeId,
        deadline: Deadline,
    ) -> Result<Vec<QuotaUse>, GroupError> {
        let (map, since) = (self.cluster.map(), self.now().saturating_sub(FRESH));
        loop {
            let next = self.state.lock().view.quotas_above(&map.quotas, dir, since);
            let query = match next {
                Ok(found) => return Ok(found),
                Err(query) => query,
            };
            let answer = ask_shard(&self.cluster, &query, deadline).await?;
            let now = self.now();
            self.state.lock().view.record_answer(&query, &answer, now);
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}
