//! Asks shards for what an [`AccessCheck`] lacks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_cluster::{ClusterClient, Deadline, ExpiringMap, GroupError};
use eggs_proto::settings::AuditScope;
use eggs_proto::shard::{
    DescribeAtLevel, DescribeFrozen, DirectoryInfo, FilePlace, HeldInode, ShardQuery, ShardReply,
};
use eggs_proto::{
    CallError, CallResult, ClientIdentity, Cookie, DEPTH_MAX, InodeId, Policy, PolicyKind,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::check::is_below;
use super::{AccessCheck, AccessNeed, AccessStop, AccessView};
use crate::AuditLog;
use crate::parents::ParentView;
use crate::shard_query::ask_shard;

/// A directory that moves below an audited one is audited after this time.
const AUDIT_STALE: Duration = Duration::from_secs(1);
/// A change waits so long for the shards that know whether it is audited.
const AUDIT_TIMEOUT: Duration = Duration::from_millis(500);
/// The source of a frozen inode never changes, so this only bounds the memory.
const SOURCE_REMEMBERED: Duration = Duration::from_secs(60);

/// Knows the parents of directories, and checks the requests of restricted clients. Clones share
/// their knowledge.
///
/// **Invariant:** a verdict uses no knowledge that is older than five seconds.
#[derive(Clone)]
pub struct AccessWatch {
    cluster: ClusterClient,
    view: Arc<Mutex<AccessView>>,
    /// The inodes of which frozen ones are copies.
    sources: Arc<ExpiringMap<InodeId, InodeId>>,
    began: Instant,
    pub audit: Arc<AuditLog>,
}

impl AccessWatch {
    /// Checks requests with the knowledge of this cluster.
    pub fn new(cluster: ClusterClient) -> Self {
        Self {
            cluster,
            view: Arc::default(),
            sources: Arc::default(),
            began: Instant::now(),
            audit: Arc::default(),
        }
    }

    /// Checks the needs of a request. `find` reads what this shard knows about an inode.
    pub async fn check_needs(
        &self,
        identity: &ClientIdentity,
        needs: Vec<AccessNeed>,
        place: Option<&FilePlace>,
        find: impl Fn(InodeId, Option<Cookie>) -> CallResult<Option<HeldInode>>,
        deadline: Deadline,
    ) -> CallResult<()> {
        let mut check = AccessCheck::new(identity, needs, place, self.now());
        loop {
            let held = match check.inode() {
                Some((inode, cookie)) => find(inode, cookie)?,
                None => None,
            };
            let query = match check.evaluate(&mut self.view.lock(), held) {
                Ok(()) => return Ok(()),
                Err(AccessStop::Refuse(refusal)) => return Err(refusal.into()),
                Err(AccessStop::Ask(query)) => query,
            };
            let now = self.now(); // before the question, because the answer may be as old
            let answer = ask_shard(&self.cluster, &query, deadline).await;
            let answer = answer.map_err(unavailable_error)?;
            check.record_answer(&mut self.view.lock(), query, answer, now);
        }
    }

    /// Returns true if the operator audits any directory.
    pub fn is_auditing(&self) -> bool {
        self.cluster
            .with_settings(|settings| !settings.audited.is_empty())
    }

    /// Returns true if the operator audits the reads of any directory.
    pub fn is_auditing_reads(&self) -> bool {
        self.cluster.with_settings(|settings| {
            settings
                .audited
                .values()
                .any(|scope| *scope == AuditScope::Reads)
        })
    }

    /// Returns true if such requests in a directory belong into the audit log. In doubt they do.
    ///
    /// A directory of a snapshot also counts as the directory of which it is a copy.
    pub async fn is_audited(&self, dir: InodeId, scope: AuditScope) -> bool {
        let is_root = |at| {
            self.cluster
                .with_settings(|settings| settings.audited.get(&at) >= Some(&scope))
        };
        let deadline = Deadline::after(AUDIT_TIMEOUT);
        let search = async {
            let (mut at, mut found) = (Some(dir), self.find_root(dir, is_root, deadline).await?);
            while let Some(frozen) = at.filter(|at| !found && at.is_frozen()) {
                if let Some(source) = self.source_of(frozen, deadline).await? {
                    found = self.find_root(source, is_root, deadline).await?;
                }
                let parent = |view: &ParentView, since| view.parent(frozen, since);
                at = self.ask_until_known(parent, deadline).await?;
            }
            Ok::<_, GroupError>(found)
        };
        search.await.unwrap_or(true)
    }

    /// Returns true if a directory is one of some roots, or below one.
    async fn find_root(
        &self,
        dir: InodeId,
        is_root: impl Fn(InodeId) -> bool + Copy,
        deadline: Deadline,
    ) -> Result<bool, GroupError> {
        let is_inside = |view: &ParentView, since| is_below(view, dir, since, is_root);
        self.ask_until_known(is_inside, deadline).await
    }

    /// Asks shards for directories, until `decide` has what it needs.
    async fn ask_until_known<T>(
        &self,
        decide: impl Fn(&ParentView, Duration) -> Result<T, ShardQuery>,
        deadline: Deadline,
    ) -> Result<T, GroupError> {
        let since = self.now().saturating_sub(AUDIT_STALE);
        loop {
            let query = match decide(&self.view.lock().parents, since) {
                Ok(verdict) => return Ok(verdict),
                Err(query) => query,
            };
            let now = self.now();
            let answer = ask_shard(&self.cluster, &query, deadline).await?;
            self.view.lock().parents.record_answer(&query, &answer, now);
        }
    }

    /// The inode of which a frozen one is a copy. Returns the frozen one if its shard cannot tell.
    pub async fn original_of(&self, frozen: InodeId) -> InodeId {
        let found = self.source_of(frozen, Deadline::after(AUDIT_TIMEOUT)).await;
        found.ok().flatten().unwrap_or(frozen)
    }

    /// Returns `None` if the snapshot is gone.
    async fn source_of(
        &self,
        frozen: InodeId,
        deadline: Deadline,
    ) -> Result<Option<InodeId>, GroupError> {
        if let Some(known) = self.sources.get(frozen) {
            return Ok(Some(known));
        }
        let inodes = vec![frozen];
        let answer = ask_shard(
            &self.cluster,
            &ShardQuery::DescribeFrozen(DescribeFrozen { inodes }),
            deadline,
        )
        .await?;
        let Ok(ShardReply::FrozenInodes(found)) = answer else {
            return Ok(None);
        };
        let source = found.first().map(|it| it.source);
        Ok(source.inspect(|source| self.sources.insert(frozen, *source, SOURCE_REMEMBERED)))
    }

    /// Turns a directory into a root: it takes over the policies and retention locks that it
    /// inherits, and becomes its own parent.
    pub async fn make_root(
        &self,
        mut root: DirectoryInfo,
        deadline: Deadline,
    ) -> CallResult<DirectoryInfo> {
        let mut dir = std::mem::replace(&mut root.parent, root.attributes.inode);
        let mut found: BTreeMap<PolicyKind, Policy> = (root.policies.into_iter())
            .map(|own| (own.kind(), own))
            .collect();
        for _ in 0..DEPTH_MAX {
            let level = self.cluster.map().level;
            let query = DescribeAtLevel { dir, level }.into();
            let answer = ask_shard(&self.cluster, &query, deadline).await;
            let Ok(ShardReply::Directory(info)) = answer.map_err(unavailable_error)? else {
                break;
            };
            for policy in info.policies {
                found.entry(policy.kind()).or_insert(policy);
            }
            root.has_retention_lock |= info.has_retention_lock;
            if info.parent == dir {
                break;
            }
            dir = info.parent;
        }
        root.policies = found.into_values().collect();
        Ok(root)
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}

/// Another shard does not answer. The client may try again.
fn unavailable_error(error: GroupError) -> CallError {
    CallError::Unavailable(format!("cannot check the rights of the client: {error}"))
}
