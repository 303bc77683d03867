//! Finds out whether a directory is below a root of an identity.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{ShardQuery, ShardReply, SnapshotKey};
use eggs_proto::{
    AccessDenial, AccessProblem, AccessRight, CallError, CallResult, ClientIdentity, DEPTH_MAX,
    FeatureLevel, InodeId, Policy, PolicyKind, Refusal, Time,
};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::permissions::PermissionCheck;
use super::{AccessNeed, AuditLog};
use crate::parents::ParentView;
use crate::{ClusterClient, Deadline, ExpiringMap, GroupError};

/// Older knowledge does not count. A directory that leaves the roots of an identity is inaccessible
/// after this time.
pub(super) const STALE: Duration = Duration::from_secs(5);
/// A directory that moves below an audited one is audited after this time.
const AUDIT_STALE: Duration = Duration::from_secs(1);
/// A change waits so long for the shards that know whether it is audited.
const AUDIT_PATIENCE: Duration = Duration::from_millis(500);
/// Old versions of a name to look at.
const VERSIONS_MAX: u32 = 64;

/// Knows the parents of directories, and checks the requests of restricted clients. Clones share
/// their knowledge.
///
/// **Invariant:** a verdict uses no knowledge that is older than five seconds.
#[derive(Clone)]
pub struct AccessWatch {
    cluster: ClusterClient,
    parents: Arc<Mutex<ParentView>>,
    /// Files that a directory holds.
    held: Arc<ExpiringMap<(InodeId, InodeId), AccessRight>>,
    began: Instant,
    /// The audit log of the process.
    pub audit: Arc<AuditLog>,
}

/// Returns whether a directory is one of some roots, or below one. `is_root` tells the roots.
/// Returns a query if the view has to know more.
pub(super) fn is_below(
    view: &ParentView,
    dir: InodeId,
    since: Duration,
    is_root: impl Fn(InodeId) -> bool,
) -> Result<bool, ShardQuery> {
    let mut at = dir;
    for _ in 0..DEPTH_MAX {
        if is_root(at) {
            return Ok(true);
        }
        if at == InodeId::ROOT {
            return Ok(false);
        }
        match view.parent(at, since)? {
            Some(parent) => at = parent,
            None => return Ok(false),
        }
    }
    Ok(false)
}

impl AccessWatch {
    /// Checks requests with the knowledge of this cluster.
    pub fn new(cluster: ClusterClient) -> Self {
        Self {
            cluster,
            parents: Arc::default(),
            held: Arc::default(),
            began: Instant::now(),
            audit: Arc::default(),
        }
    }

    /// Checks one right. The caller must replace [`AccessNeed::Inode`] by the directory of the
    /// inode, because only its shard knows that.
    pub async fn check(
        &self,
        identity: &ClientIdentity,
        need: AccessNeed,
        deadline: Deadline,
    ) -> CallResult<()> {
        let modes = PermissionCheck {
            watch: self,
            identity,
            deadline,
        };
        let outside = |inode| Err(denied(identity, AccessProblem::Outside, Some(inode)));
        match need {
            AccessNeed::Directory(dir, right) => {
                let is_root = |at| identity.grants(at, right);
                let is_below = self.is_below(dir, is_root, STALE, deadline).await;
                if !is_below.map_err(unknown)? {
                    return outside(dir);
                }
                modes.reach(dir, is_root).await
            }
            AccessNeed::Mode(dir, used) => modes.use_directory(dir, used).await,
            AccessNeed::Owner(uid) => modes.own(uid),
            AccessNeed::NewMode(new) => modes.create_with(new),
            AccessNeed::FileMode(mode) => modes.change_mode(mode),
            AccessNeed::Group(inode, gid) => modes.change_group(inode, gid).await,
            AccessNeed::Place(entry, new) => modes.place(&entry, new).await,
            AccessNeed::Rewrite(file, new) => modes.rewrite(file, new).await,
            AccessNeed::Displace(entry) => modes.displace(&entry).await,
            AccessNeed::Restore(dir, inode) => modes.restore(dir, inode).await,
            AccessNeed::Inode(inode, ..) => outside(inode),
            AccessNeed::Unrestricted => Err(denied(identity, AccessProblem::Request, None)),
        }
    }

    /// Returns true if the operator audits any directory.
    pub fn is_auditing(&self) -> bool {
        self.cluster
            .with_settings(|settings| !settings.audited.is_empty())
    }

    /// Returns true if changes in a directory belong into the audit log. In doubt they do.
    pub async fn is_audited(&self, dir: InodeId) -> bool {
        let is_root = |at| {
            self.cluster
                .with_settings(|settings| settings.audited.contains(&at))
        };
        let below = self.is_below(dir, is_root, AUDIT_STALE, Deadline::after(AUDIT_PATIENCE));
        below.await.unwrap_or(true)
    }

    /// Returns true if a directory is one of some roots, or below one.
    async fn is_below(
        &self,
        dir: InodeId,
        is_root: impl Fn(InodeId) -> bool,
        stale: Duration,
        deadline: Deadline,
    ) -> Result<bool, GroupError> {
        let judge = |view: &_, since| is_below(view, dir, since, &is_root);
        self.learn(judge, stale, deadline).await
    }

    /// Asks shards until `judge` knows enough. It uses no knowledge that is older than `stale`.
    pub(super) async fn learn<T>(
        &self,
        judge: impl Fn(&ParentView, Duration) -> Result<T, ShardQuery>,
        stale: Duration,
        deadline: Deadline,
    ) -> Result<T, GroupError> {
        let since = self.now().saturating_sub(stale);
        loop {
            let judged = judge(&self.parents.lock(), since);
            let query = match judged {
                Ok(verdict) => return Ok(verdict),
                Err(query) => query,
            };
            let now = self.now(); // before the question, because the answer may be as old
            let answer = self.cluster.ask_shard(&query, deadline).await?;
            self.parents.lock().note(&query, &answer, now);
        }
    }

    /// Returns true if a name stands for a file. To read a file, an old version of the name is
    /// enough: the file may have other names elsewhere by now.
    pub async fn holds(
        &self,
        place: &EntryName,
        (file, right): (InodeId, AccessRight),
        deadline: Deadline,
    ) -> CallResult<bool> {
        let (dir, name) = (place.dir, place.name.clone());
        if self.held.get((dir, file)).is_some_and(|held| held >= right) {
            return Ok(true);
        }
        let after = SnapshotKey {
            hash: name.hash_in(dir),
            name: name.clone(),
            created: Time(0),
        };
        let lookup = ShardQuery::Lookup { dir, name };
        let is_current = match self.ask(&lookup, deadline).await? {
            Ok(ShardReply::Dentry(dentry)) => dentry.inode == file,
            Err(Refusal::Locked) => return Err(Refusal::Locked.into()), // the client tries again
            Ok(_) | Err(_) => false,
        };
        let mut holds = is_current;
        if !is_current && right == AccessRight::Read {
            let versions = ShardQuery::Snapshots {
                dir,
                after: Some(after),
                limit: VERSIONS_MAX,
            };
            if let Ok(ShardReply::Snapshots { snapshots, .. }) =
                self.ask(&versions, deadline).await?
            {
                let mut of_name = snapshots.iter().filter(|old| old.key.name == place.name);
                holds = of_name.any(|old| old.owned && old.inode == file);
            }
        }
        if holds {
            let right = if is_current {
                AccessRight::Write
            } else {
                AccessRight::Read
            };
            self.held.insert((dir, file), right, STALE);
        }
        Ok(holds)
    }

    /// The policies that a directory inherits from the ones above it, `dir` included.
    pub async fn inherited_policies(
        &self,
        mut dir: InodeId,
        level: FeatureLevel,
        deadline: Deadline,
    ) -> CallResult<BTreeMap<PolicyKind, Policy>> {
        let mut found = BTreeMap::new();
        for _ in 0..DEPTH_MAX {
            // Shards of the first level do not know the other query.
            let query = if level == FeatureLevel::FIRST {
                ShardQuery::Directory { dir }
            } else {
                ShardQuery::DirectoryAtLevel { dir, level }
            };
            let Ok(ShardReply::Directory(info)) = self.ask(&query, deadline).await? else {
                break;
            };
            for policy in info.policies {
                found.entry(policy.kind()).or_insert(policy);
            }
            if info.parent == dir {
                break;
            }
            dir = info.parent;
        }
        Ok(found)
    }

    pub(super) async fn ask(
        &self,
        query: &ShardQuery,
        deadline: Deadline,
    ) -> CallResult<Result<ShardReply, Refusal>> {
        let answer = self.cluster.ask_shard(query, deadline).await;
        answer.map_err(unknown)
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }
}

/// The refusal of a request.
pub(crate) fn denied(
    identity: &ClientIdentity,
    problem: AccessProblem,
    inode: Option<InodeId>,
) -> CallError {
    let identity = identity.name.clone();
    let denial = AccessDenial {
        identity,
        problem,
        inode,
    };
    CallError::Refused(Refusal::Denied(Box::new(denial)))
}

/// Another shard does not answer. The client may try again.
pub(super) fn unknown(error: GroupError) -> CallError {
    CallError::Unavailable(format!("cannot check the rights of the client: {error}"))
}
