//! Acquires directories, and queues changes in them.

use std::collections::HashSet;
use std::sync::Arc;

use eggs_client::{ClientError, boot_time};
use eggs_open_file::{ChangeNumber, ShardDelegation};
use eggs_proto::shard::{
    DelegateDirectories, DelegatedAction, DelegatedChange, DelegatedDirectory, InodePage,
    ListSubdirectories,
};
use eggs_proto::{
    DELEGATION_CHANGES_MAX, DELEGATION_DIRECTORIES_MAX, DurabilityPolicy, EditPolicy, InodeId,
};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{DelegationState, DelegationUse, HeldDelegation, MountDelegations};
use crate::kernel::errno::{Errno, FsResult};
use crate::ledger::{LedgerKey, LedgerRecord};

/// Most directories that the mount acquires ahead.
const SUBTREE_MAX: u32 = 256;
/// The mount returns a delegation with so many directories. The rest is for the operations under
/// way.
const DIRECTORIES_MAX: usize = DELEGATION_DIRECTORIES_MAX / 2;

/// What the mount acquires.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DelegationScope {
    Directory,
    /// Also the directories below it, because a program is removing the tree.
    Subtree,
}

impl MountDelegations {
    /// Returns true if the policy of a directory and the identity of the mount allow a delegation.
    pub(crate) async fn may_acquire(&self, dir: InodeId) -> FsResult<bool> {
        let client = &self.mount.client;
        if client.identity().is_some() || dir.is_read_only() || self.mount.settings.gateway {
            return Ok(false);
        }
        match client.policies(dir).await {
            // As in NFS, each change of such a directory is durable.
            Ok(policies) if policies.edit == EditPolicy::On => Ok(false),
            Ok(policies) => Ok(policies.durability == DurabilityPolicy::Fsync),
            Err(ClientError::Refused(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Acquires such a directory, or goes on using it. With `None` the caller asks the cluster.
    pub(crate) async fn acquire_directory(
        self: &Arc<Self>,
        dir: InodeId,
        scope: DelegationScope,
    ) -> Option<DelegationUse> {
        self.wait_until(|| self.check_backlog()).await;
        let delegation = self.delegation_for(dir)?;
        let _operation = delegation.operations.clone().read_owned().await;
        let explores =
            scope == DelegationScope::Subtree && delegation.state.lock().explored.insert(dir);
        if self.look_at_delegation(&delegation, dir)?.is_none() || explores {
            let below = match explores {
                true => Box::pin(self.find_subdirectories(&delegation, dir)).await,
                false => Vec::new(),
            };
            let _alone = delegation.acquiring.lock().await;
            self.look_at_delegation(&delegation, dir)?;
            Box::pin(self.request_directories(&delegation, [vec![dir], below].concat())).await;
        }
        let directory = self.look_at_delegation(&delegation, dir)??;
        self.record_use(&mut delegation.state.lock(), dir);
        Some(DelegationUse {
            delegation,
            directory,
            _operation,
        })
    }

    /// What a delegation has of a directory; `None` if it takes no operation.
    fn look_at_delegation(
        &self,
        delegation: &HeldDelegation,
        dir: InodeId,
    ) -> Option<Option<DelegatedDirectory>> {
        let core = &delegation.state.lock().core;
        // After a request with an unknown outcome, the shards take this mount for another client.
        if delegation.holder != self.mount.client.id()
            || core.directories().len() >= DIRECTORIES_MAX
        {
            delegation.ending.cancel();
        }
        let is_usable = !delegation.ending.is_cancelled() && boot_time() < core.usable_until()?;
        is_usable.then(|| core.directory(dir))
    }

    fn delegation_for(self: &Arc<Self>, dir: InodeId) -> Option<Arc<HeldDelegation>> {
        let (mut tables, now) = (self.tables.lock(), Instant::now());
        if tables.is_leaving || tables.is_shunned(dir) {
            return None;
        }
        let delegation = tables.held.entry(dir.shard()).or_insert_with(|| {
            let holder = self.mount.client.id();
            let delegation = Arc::new(HeldDelegation {
                holder,
                state: Mutex::new(DelegationState {
                    core: ShardDelegation::new(holder, boot_time()),
                    awaited: ChangeNumber::default(),
                    gathered: ChangeNumber::default(),
                    used: now,
                    recorded: HashSet::new(),
                    explored: HashSet::new(),
                    errno: Errno::IO,
                }),
                operations: Arc::default(),
                acquiring: tokio::sync::Mutex::default(),
                news: Notify::new(),
                ending: CancellationToken::new(),
            });
            tokio::spawn(eggs_trace::inherit(
                self.clone()
                    .keep_delegation(dir.shard(), delegation.clone()),
            ));
            delegation
        });
        Some(delegation.clone())
    }

    async fn find_subdirectories(&self, delegation: &HeldDelegation, dir: InodeId) -> Vec<InodeId> {
        let query = ListSubdirectories {
            dir,
            limit: SUBTREE_MAX,
        };
        let Ok(InodePage { inodes, more }) =
            self.mount.client.shard_query(dir.shard(), query).await
        else {
            return Vec::new();
        };
        delegation
            .state
            .lock()
            .explored
            .extend(inodes.iter().filter(|_| !more));
        inodes
    }

    async fn request_directories(
        &self,
        delegation: &HeldDelegation,
        mut directories: Vec<InodeId>,
    ) {
        directories.retain(|dir| !self.tables.lock().is_shunned(*dir));
        directories.retain(|dir| delegation.state.lock().core.directory(*dir).is_none());
        let Some(&dir) = directories.first() else {
            return;
        };
        let (holder, asked) = (delegation.holder, boot_time());
        let request = DelegateDirectories {
            holder,
            directories,
        };
        let acquired = self
            .mount
            .client
            .shard_change(dir.shard(), request)
            .await
            .unwrap_or_default();
        if acquired.first().is_none_or(|first| first.dir != dir) {
            self.pause_acquiring(vec![dir]);
        }
        let core = &mut delegation.state.lock().core;
        core.on_acquired(asked, acquired);
        self.mount
            .client
            .note_delegations(core.directories(), core.usable_until());
    }

    fn record_use(&self, state: &mut DelegationState, dir: InodeId) {
        state.used = Instant::now();
        if state.recorded.insert(dir) {
            self.mount.ledger.put(|| LedgerRecord::Delegation(dir));
        }
    }

    /// Queues a change of a delegated directory. Returns `None` if the delegation takes no more.
    pub(crate) fn queue_change(
        &self,
        delegation: &HeldDelegation,
        dir: InodeId,
        action: DelegatedAction,
    ) -> Option<ChangeNumber> {
        let (state, time) = (&mut *delegation.state.lock(), crate::kernel::attr::now());
        let mut change = DelegatedChange { dir, time, action };
        let is_full =
            change.made_directory().is_some() && state.core.directories().len() > DIRECTORIES_MAX;
        if !state.core.takes_changes() || is_full {
            return None;
        }
        self.record_use(state, change.made_directory().unwrap_or(dir));
        if let Some(removed) = change.removed_directory()
            && state.recorded.remove(&removed)
        {
            state.explored.remove(&removed);
            self.mount.ledger.remove(LedgerKey::Delegation(removed));
        }
        self.mount.client.note_queued(&mut change);
        let number = state.core.queue_change(change);
        if [1, DELEGATION_CHANGES_MAX].contains(&state.core.backlog()) {
            delegation.news.notify_one();
        }
        Some(number)
    }
}
