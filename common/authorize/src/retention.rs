//! Refuses changes that would end old versions early (ADR 82).
//!
//! **Invariant:** no rename or link changes the set of locks above an inode. So a remembered parent
//! leads to the right locks, even if the directory has moved since.
//! **Invariant:** without an answer from the registry or a shard, the change is not accepted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, ExpiringMap};
use eggs_proto::registry::GetSettings;
use eggs_proto::retention::{RetentionDemand, RetentionLocks};
use eggs_proto::settings::ClusterSettings;
use eggs_proto::shard::{DescribeDirectory, Replace, ShardQuery, ShardReply};
use eggs_proto::{CallError, CallResult, DEPTH_MAX, InodeId, PolicySet, Refusal, RetentionPolicy};

use crate::shard_query::ask_shard;

/// How long the parent and the policy of a directory are remembered.
const REMEMBERED: Duration = Duration::from_secs(1);
/// The timeout for the first fetch of the locks.
const SETTINGS_TIMEOUT: Duration = Duration::from_secs(2);

/// Checks changes against retention policies and retention locks, for one process.
pub struct RetentionWatch {
    cluster: ClusterClient,
    remembered: ExpiringMap<InodeId, DirectoryStep>,
}

/// The parent of a directory, and its own policy.
#[derive(Clone, Copy)]
struct DirectoryStep {
    parent: InodeId,
    policy: Option<RetentionPolicy>,
}

/// Where a check takes directories from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StepSource {
    Memory,
    Shards,
}

/// What applies to a directory.
struct TreeRetention {
    /// The effective policy.
    policy: RetentionPolicy,
    /// The effective policy if the directory had none of its own.
    inherited: RetentionPolicy,
    /// The periods of all locks on the way to the root.
    locks: BTreeMap<InodeId, u64>,
}

impl RetentionWatch {
    /// Checks changes with the knowledge of this cluster. It needs [`ClusterClient::keep_fresh`].
    pub fn new(cluster: ClusterClient) -> Self {
        Self {
            cluster,
            remembered: ExpiringMap::default(),
        }
    }

    /// Returns false if the cluster is known to have no retention lock.
    pub fn may_have_locks(&self) -> bool {
        let settings = self.cluster.fetched_settings();
        settings.is_none_or(|all| !all.retention_locks.0.is_empty())
    }

    /// Returns true if this directory itself is known to have a retention lock.
    pub fn has_lock(&self, dir: InodeId) -> bool {
        self.cluster
            .with_settings(|all| all.retention_locks.0.contains_key(&dir))
    }

    /// Returns the refusal of a change, which belongs into the log; `None` if it may go on.
    pub async fn check_demand(
        &self,
        demand: &RetentionDemand,
        deadline: Deadline,
    ) -> CallResult<Option<Refusal>> {
        let settings: Arc<ClusterSettings> = if let Some(known) = self.cluster.fetched_settings() {
            known
        } else {
            let fetched = self.cluster.call_registry(GetSettings, SETTINGS_TIMEOUT);
            Arc::new(fetched.await.map_err(unavailable_error)?)
        };
        let judge = |source| self.check_locks(demand, &settings.retention_locks, source, deadline);
        // A remembered policy must neither cause a refusal nor let a client replace a newer one.
        let sets_policy = matches!(demand, RetentionDemand::SetsPolicy { .. });
        if !sets_policy && judge(StepSource::Memory).await.is_ok() {
            return Ok(None);
        }
        match judge(StepSource::Shards).await {
            Ok(()) => Ok(None),
            Err(CallError::Refused(refusal)) => Ok(Some(refusal)),
            Err(error) => Err(error),
        }
    }

    async fn check_locks(
        &self,
        demand: &RetentionDemand,
        locks: &RetentionLocks,
        source: StepSource,
        deadline: Deadline,
    ) -> CallResult<()> {
        let above = |dir: InodeId| self.walk_up(dir, locks, source, deadline);
        match demand {
            RetentionDemand::SetsPolicy { dir, policy } => {
                above(*dir).await?.permit_policy(*policy)?
            }
            RetentionDemand::Moves {
                source,
                target,
                replace,
            } => {
                let (left, entered) = (above(*source).await?, above(*target).await?);
                left.permit_move(&entered)?;
                if *replace == Replace::Exchange {
                    entered.permit_move(&left)?;
                }
            }
            RetentionDemand::Erases { .. } | RetentionDemand::Rewrites { .. }
                if locks.0.is_empty() => {}
            RetentionDemand::Erases { dir, age_ms } => {
                above(*dir).await?.permit_erasure(*age_ms)?
            }
            RetentionDemand::Rewrites { parents } if parents.is_empty() => {
                return Err(unavailable_error("the file has just moved"));
            }
            RetentionDemand::Rewrites { parents } => {
                for dir in parents {
                    match above(*dir).await {
                        Err(CallError::Refused(Refusal::NotFound)) => {} // a former holder
                        found => found?.permit_erasure(0)?,
                    }
                }
            }
        }
        Ok(())
    }

    async fn walk_up(
        &self,
        dir: InodeId,
        all: &RetentionLocks,
        source: StepSource,
        deadline: Deadline,
    ) -> CallResult<TreeRetention> {
        let (mut at, mut own, mut inherited, mut locks) = (dir, None, None, BTreeMap::new());
        for _ in 0..=DEPTH_MAX {
            let step = self.read_step(at, source, deadline).await?;
            locks.extend(all.0.get(&at).map(|lock| (at, lock.keep_ms)));
            if at == dir {
                own = step.policy;
            } else {
                inherited = inherited.or(step.policy);
            }
            if step.parent == at {
                let inherited = inherited.unwrap_or_else(|| PolicySet::default().retention);
                let policy = own.unwrap_or(inherited);
                return Ok(TreeRetention {
                    policy,
                    inherited,
                    locks,
                });
            }
            at = step.parent;
        }
        Err(Refusal::Loop.into())
    }

    /// A missing directory is not remembered, because a client can guess the next one's number.
    async fn read_step(
        &self,
        dir: InodeId,
        source: StepSource,
        deadline: Deadline,
    ) -> CallResult<DirectoryStep> {
        if source == StepSource::Memory
            && let Some(step) = self.remembered.get(dir)
        {
            return Ok(step);
        }
        let query = ShardQuery::Directory(DescribeDirectory { dir });
        let answer = ask_shard(&self.cluster, &query, deadline).await;
        let ShardReply::Directory(info) = answer.map_err(unavailable_error)?? else {
            return Err(unavailable_error("a shard sent an unexpected reply"));
        };
        let step = DirectoryStep {
            parent: info.parent,
            policy: RetentionPolicy::find_in(&info.policies),
        };
        self.remembered.insert(dir, step, REMEMBERED);
        Ok(step)
    }
}

impl TreeRetention {
    fn permit_policy(&self, new: Option<RetentionPolicy>) -> Result<(), Refusal> {
        if new.unwrap_or(self.inherited).is_shorter_than(self.policy) {
            return Err(Refusal::ShortensRetention);
        }
        Ok(())
    }

    fn permit_move(&self, target: &Self) -> Result<(), Refusal> {
        if target.locks != self.locks || target.policy.is_shorter_than(self.policy) {
            return Err(Refusal::CrossesRetention);
        }
        Ok(())
    }

    fn permit_erasure(&self, age_ms: u64) -> Result<(), Refusal> {
        if self.locks.values().any(|keep_ms| age_ms < *keep_ms) {
            return Err(Refusal::RetentionLocked);
        }
        Ok(())
    }
}

/// The client may try again.
fn unavailable_error(cause: impl std::fmt::Display) -> CallError {
    CallError::Unavailable(format!("cannot check the retention: {cause}"))
}
