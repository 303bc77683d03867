//! A cache of directories during one pass, to find the effective policies and retention locks.

use std::cell::RefCell;
use std::collections::BTreeMap;

use eggs_client::ClientError;
use eggs_proto::retention::RetentionLocks;
use eggs_proto::shard::{DescribeDirectory, DirectoryInfo};
use eggs_proto::{AgePolicy, DEPTH_MAX, InodeId, Policy, PolicySet, Refusal, RetentionPolicy};

use crate::shard_reader::ShardReader;

/// Most directories in the cache. Further ones are fetched each time.
const KNOWN_MAX: usize = 100_000;

/// The parent of a directory, and its own policies.
#[derive(Clone, Copy, Debug)]
struct Inheritance {
    parent: InodeId,
    retention: Option<RetentionPolicy>,
    age: Option<AgePolicy>,
}

impl Inheritance {
    fn of_directory(info: &DirectoryInfo) -> Self {
        Self {
            parent: info.parent,
            retention: RetentionPolicy::find_in(&info.policies),
            age: info.policies.iter().find_map(|policy| match policy {
                Policy::Age(age) => Some(*age),
                _other => None,
            }),
        }
    }
}

/// Cache of directories during one pass.
#[derive(Debug, Default)]
pub(crate) struct DirectoryCache {
    known: RefCell<BTreeMap<InodeId, Inheritance>>,
    locks: RetentionLocks,
}

impl DirectoryCache {
    pub fn new(locks: RetentionLocks) -> Self {
        Self {
            known: RefCell::default(),
            locks,
        }
    }

    /// Fetches a directory; `None` if it does not exist.
    pub async fn fetch_directory(
        &self,
        cluster: &impl ShardReader,
        dir: InodeId,
    ) -> Result<Option<DirectoryInfo>, ClientError> {
        match cluster.query(dir.shard(), DescribeDirectory { dir }).await {
            Ok(info) => {
                let mut known = self.known.borrow_mut();
                if known.len() < KNOWN_MAX {
                    known.insert(dir, Inheritance::of_directory(&info));
                }
                Ok(Some(info))
            }
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The effective retention policy of a directory. A missing ancestor is an error, because its
    /// policy might protect the old versions. Nothing is collected then.
    pub async fn retention_policy(
        &self,
        cluster: &impl ShardReader,
        dir: InodeId,
    ) -> Result<RetentionPolicy, ClientError> {
        let found = self.find_policy(cluster, dir, |it| it.retention).await?;
        Ok(found.unwrap_or_else(|| PolicySet::default().retention))
    }

    /// The effective policy `hdd` of a directory.
    pub async fn age_policy(
        &self,
        cluster: &impl ShardReader,
        dir: InodeId,
    ) -> Result<AgePolicy, ClientError> {
        let found = self.find_policy(cluster, dir, |it| it.age).await?;
        Ok(found.unwrap_or_else(|| PolicySet::default().age))
    }

    /// The nearest policy of one kind, from a directory up to the root.
    async fn find_policy<P>(
        &self,
        cluster: &impl ShardReader,
        mut dir: InodeId,
        own: impl Fn(Inheritance) -> Option<P>,
    ) -> Result<Option<P>, ClientError> {
        for _ in 0..DEPTH_MAX {
            let known = self.inheritance(cluster, dir).await?;
            match own(known) {
                None if known.parent != dir => dir = known.parent,
                found => return Ok(found),
            }
        }
        Err(Refusal::Loop.into())
    }

    /// The longest period of the retention locks above a directory.
    pub async fn locked_ms(
        &self,
        cluster: &impl ShardReader,
        dir: InodeId,
    ) -> Result<Option<u64>, ClientError> {
        let (mut at, mut longest) = (dir, None);
        for _ in 0..DEPTH_MAX {
            longest = longest.max(self.locks.0.get(&at).map(|lock| lock.keep_ms));
            if at == InodeId::ROOT || self.locks.0.is_empty() {
                return Ok(longest);
            }
            at = self.inheritance(cluster, at).await?.parent;
        }
        Err(Refusal::Loop.into())
    }

    async fn inheritance(
        &self,
        cluster: &impl ShardReader,
        dir: InodeId,
    ) -> Result<Inheritance, ClientError> {
        let known = self.known.borrow().get(&dir).copied();
        if let Some(known) = known {
            return Ok(known);
        }
        let info = self
            .fetch_directory(cluster, dir)
            .await?
            .ok_or(Refusal::NotFound)?;
        Ok(Inheritance::of_directory(&info))
    }
}
