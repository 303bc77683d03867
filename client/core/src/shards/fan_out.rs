//! Requests to many shards at once.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_cluster::Deadline;
use eggs_proto::shard::{DescribeFrozen, FrozenInode};
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use eggs_proto::{InodeId, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};

use super::ShardClient;
use crate::error::ClientError;

/// Most requests, or files, that one operation works on at once.
pub(crate) const REQUESTS_IN_FLIGHT: usize = 64;

/// Sorts items by the shard of their inode, and keeps their order within each shard.
pub(crate) fn group_by_shard<T>(
    items: impl IntoIterator<Item = T>,
    inode: impl Fn(&T) -> InodeId,
) -> BTreeMap<ShardId, Vec<T>> {
    let mut groups: BTreeMap<_, Vec<T>> = BTreeMap::new();
    for item in items {
        groups.entry(inode(&item).shard()).or_default().push(item);
    }
    groups
}

/// Runs a job for each item, several at once. The first error ends all of them.
pub(crate) fn run_all<I: IntoIterator, R, E, F: Future<Output = Result<R, E>>>(
    items: I,
    job: impl FnMut(I::Item) -> F,
) -> impl Future<Output = Result<Vec<R>, E>> {
    let jobs: Vec<F> = items.into_iter().map(job).collect();
    let running = stream::iter(jobs).buffer_unordered(REQUESTS_IN_FLIGHT);
    running.try_collect()
}

impl ShardClient {
    /// Describes frozen inodes of any shards, in the order given. Each request gets `timeout`.
    pub(crate) async fn describe_frozen(
        &self,
        inodes: &[InodeId],
        timeout: Duration,
    ) -> Result<Vec<FrozenInode>, ClientError> {
        let numbered = inodes.iter().copied().enumerate();
        // A shard checks the rights to one inode in each request.
        let groups = match self.places {
            Some(_) => Vec::from_iter(numbered.map(|it| (it.1.shard(), vec![it]))),
            None => Vec::from_iter(group_by_shard(numbered, |it| it.1)),
        };
        let described = run_all(groups, |(shard, list)| {
            self.describe_on_shard(shard, list, timeout)
        });
        let by_position = BTreeMap::from_iter(described.await?.into_iter().flatten());
        Ok(by_position.into_values().collect())
    }

    /// Describes inodes of one shard, each given with its position.
    async fn describe_on_shard(
        &self,
        shard: ShardId,
        wanted: Vec<(usize, InodeId)>,
        timeout: Duration,
    ) -> Result<Vec<(usize, FrozenInode)>, ClientError> {
        let mut found = Vec::with_capacity(wanted.len());
        while let Some(rest @ [_, ..]) = wanted.get(found.len()..) {
            let inodes = rest.iter().take(FROZEN_BATCH_MAX).map(|it| it.1).collect();
            let query = DescribeFrozen { inodes };
            let page = self.query(shard, query, Deadline::after(timeout)).await?;
            if page.is_empty() {
                return Err(ClientError::from_shard(
                    shard,
                    "an empty page of frozen inodes",
                ));
            }
            found.extend(rest.iter().map(|it| it.0).zip(page));
        }
        Ok(found)
    }
}
