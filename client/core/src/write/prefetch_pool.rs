//! A pool of what a shard hands out ahead: reserved inodes, or preallocated blocks.
//!
//! An item that stays unused costs commits. So a request asks for as many items as callers have
//! recently taken. A busy pool is filled ahead, by a deferred request.
//!
//! **Invariant:** an item is used once, and only within its lifetime.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::error::ClientError;

/// Uses within this time predict further ones.
const RECENT: Duration = Duration::from_secs(5);

/// What a pool holds, and how it gets more.
pub(super) trait PoolSource: Clone + Send + Sync + 'static {
    type Item: Send + 'static;
    /// The pool drops an item after this time.
    const LIFETIME: Duration;
    /// Most items of one request.
    const BATCH_MAX: u8;
    /// With fewer recent uses, callers do without an item.
    const USES_MIN: usize;

    /// Asks for items. With `wanted`, the request is deferred until that token is cancelled.
    fn fetch_items(
        self,
        count: u8,
        wanted: Option<CancellationToken>,
    ) -> BoxFuture<'static, Result<Vec<Self::Item>, ClientError>>;
}

pub(super) struct PrefetchPool<S: PoolSource> {
    state: Mutex<PoolState<S::Item>>,
    /// Held during a request, so that concurrent callers share its answer.
    fetching: Arc<tokio::sync::Mutex<()>>,
}

struct PoolState<T> {
    /// With the ends of their lifetimes.
    items: VecDeque<(T, Instant)>,
    uses: VecDeque<Instant>,
    /// Ends the deferral of the last request that fills the pool ahead.
    wanted: CancellationToken,
}

impl<T> PoolState<T> {
    fn drop_old(&mut self, now: Instant) {
        self.items.retain(|(_, end)| now < *end);
        self.uses.retain(|at| now < *at + RECENT);
    }
}

impl<S: PoolSource> Default for PrefetchPool<S> {
    fn default() -> Self {
        Self {
            state: Mutex::new(PoolState {
                items: VecDeque::new(),
                uses: VecDeque::new(),
                wanted: CancellationToken::new(),
            }),
            fetching: Arc::default(),
        }
    }
}

impl<S: PoolSource> PrefetchPool<S> {
    /// Takes an item, after a request if the pool is empty.
    pub(super) async fn take_item(
        self: Arc<Self>,
        source: S,
    ) -> Result<Option<S::Item>, ClientError> {
        {
            let mut state = self.state.lock();
            state.drop_old(Instant::now());
            state.uses.push_front(Instant::now());
            state.uses.truncate(S::BATCH_MAX.into());
            if let Some((item, _)) = state.items.pop_front() {
                self.fill_ahead(&mut state, source);
                return Ok(Some(item));
            }
            if state.uses.len() < S::USES_MIN {
                return Ok(None);
            }
            state.wanted.cancel();
        }
        let _fetching = self.fetching.lock().await;
        let count = {
            let mut state = self.state.lock();
            if let Some((item, _)) = state.items.pop_front() {
                return Ok(Some(item));
            }
            state.uses.len().max(1) as u8 // at most `BATCH_MAX`
        };
        let asked = Instant::now();
        let mut items = source.fetch_items(count, None).await?.into_iter();
        let own = items.next();
        self.add_items(items, asked);
        Ok(own)
    }

    /// The kernel locks a directory while it creates a file, so all processes would wait for the
    /// request of an empty pool.
    fn fill_ahead(self: &Arc<Self>, state: &mut PoolState<S::Item>, source: S) {
        let batch = usize::from(S::BATCH_MAX);
        if state.uses.len() == batch
            && state.items.len() <= batch / 2
            && let Ok(fetching) = self.fetching.clone().try_lock_owned()
        {
            state.wanted = CancellationToken::new();
            let (pool, wanted, asked) = (self.clone(), state.wanted.clone(), Instant::now());
            tokio::spawn(async move {
                match source.fetch_items(S::BATCH_MAX, Some(wanted)).await {
                    Ok(items) => pool.add_items(items.into_iter(), asked),
                    Err(_) => pool.state.lock().uses.clear(), // a later caller gets the error
                }
                drop(fetching);
            });
        }
    }

    fn add_items(self: &Arc<Self>, items: impl Iterator<Item = S::Item>, asked: Instant) {
        let (pool, end) = (Arc::downgrade(self), asked + S::LIFETIME);
        self.state
            .lock()
            .items
            .extend(items.map(|item| (item, end)));
        if std::mem::needs_drop::<S::Item>() {
            tokio::spawn(async move {
                tokio::time::sleep_until(end).await;
                pool.upgrade()
                    .inspect(|pool| pool.state.lock().drop_old(Instant::now()));
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Notes the size of each request, and whether it is deferred.
    #[derive(Clone, Default)]
    struct CountingSource(Arc<Mutex<Vec<(u8, bool)>>>);

    impl PoolSource for CountingSource {
        type Item = Instant;
        const LIFETIME: Duration = Duration::from_secs(10);
        const BATCH_MAX: u8 = 8;
        const USES_MIN: usize = 1;

        fn fetch_items(
            self,
            count: u8,
            wanted: Option<CancellationToken>,
        ) -> BoxFuture<'static, Result<Vec<Instant>, ClientError>> {
            self.0.lock().push((count, wanted.is_some()));
            Box::pin(async move { Ok(vec![Instant::now(); count.into()]) })
        }
    }

    #[tokio::test]
    async fn requests_grow_with_use_and_begin_again_after_a_pause() {
        let (pool, source) = (Arc::new(PrefetchPool::default()), CountingSource::default());
        for _ in 0..24 {
            pool.clone().take_item(source.clone()).await.unwrap();
            tokio::task::yield_now().await;
        }
        pool.state
            .lock()
            .drop_old(Instant::now() + CountingSource::LIFETIME);
        pool.take_item(source.clone()).await.unwrap();
        let (counts, deferred): (Vec<_>, Vec<_>) = source.0.lock().iter().copied().unzip();
        assert_eq!(counts, [1, 2, 4, 8, 8, 8, 1]);
        assert_eq!(deferred, [false, false, false, false, true, true, false]);
    }
}
