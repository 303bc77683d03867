//! A cache of directories during one pass, to find the effective retention policies and locks.

use std::cell::RefCell;
use std::collections::BTreeMap;

use eggs_client::ClientError;
use eggs_proto::retention::RetentionLocks;
use eggs_proto::shard::{DirectoryInfo, ShardQuery, ShardReply};
use eggs_proto::{DEPTH_MAX, InodeId, PolicySet, Refusal, RetentionPolicy};

use crate::cluster::Cluster;
use crate::shard_reader::unexpected_reply;

/// Most directories in the cache. Further ones are fetched each time.
const KNOWN_MAX: usize = 100_000;

/// The parent of a directory, and its own policy.
#[derive(Clone, Copy, Debug)]
struct Inheritance {
    parent: InodeId,
    own: Option<RetentionPolicy>,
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
        cluster: &impl Cluster,
        dir: InodeId,
    ) -> Result<Option<DirectoryInfo>, ClientError> {
        match cluster
            .query(dir.shard(), ShardQuery::Directory { dir })
            .await
        {
            Ok(ShardReply::Directory(info)) => {
                let mut known = self.known.borrow_mut();
                if known.len() < KNOWN_MAX {
                    let own = RetentionPolicy::find_in(&info.policies);
                    let parent = info.parent;
                    known.insert(dir, Inheritance { parent, own });
                }
                Ok(Some(info))
            }
            Ok(_) => Err(unexpected_reply(dir.shard())),
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// The effective retention policy of a directory. A missing ancestor is an error, because its
    /// policy might protect the old versions. Nothing is collected then.
    pub async fn retention_policy(
        &self,
        cluster: &impl Cluster,
        dir: InodeId,
    ) -> Result<RetentionPolicy, ClientError> {
        let mut at = dir;
        for _ in 0..DEPTH_MAX {
            let Inheritance { parent, own } = self.inheritance(cluster, at).await?;
            match own {
                Some(policy) => return Ok(policy),
                None if parent == at => return Ok(PolicySet::default().retention),
                None => at = parent,
            }
        }
        Err(Refusal::Loop.into())
    }

    /// The longest period of the retention locks above a directory.
    pub async fn locked_ms(
        &self,
        cluster: &impl Cluster,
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
        cluster: &impl Cluster,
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
        Ok(Inheritance {
            parent: info.parent,
            own: RetentionPolicy::find_in(&info.policies),
        })
    }
}
