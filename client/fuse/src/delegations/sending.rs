//! The task that sends the batches of one shard, and returns its directories.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_client::{ClientError, boot_time};
use eggs_open_file::DELEGATION_RENEWAL;
use eggs_proto::shard::{DelegationBatch, DelegationStage};
use eggs_proto::{DELEGATION_CHANGES_MAX, InodeId, LEASE_MS, ShardId};
use tokio::time::{Instant, sleep_until, timeout};

use super::{DelegationState, HeldDelegation, MountDelegations};
use crate::kernel::errno::Errno;
use crate::ledger::LedgerKey;
use crate::metrics;

/// How long a change waits for others to share its batch, unless a request waits for it.
const GATHER: Duration = Duration::from_millis(200);
/// The mount returns the directories of a shard if it has changed none for this time.
const IDLE: Duration = Duration::from_millis(500);

impl HeldDelegation {
    /// Waits for a state, but no longer than [`GATHER`].
    async fn gather_until(&self, is_reached: impl Fn(&DelegationState) -> bool) {
        let reached = async {
            while !is_reached(&self.state.lock()) {
                self.news.notified().await;
            }
        };
        let _enough = timeout(GATHER, reached).await;
    }
}

impl MountDelegations {
    pub(super) async fn keep_delegation(
        self: Arc<Self>,
        shard: ShardId,
        delegation: Arc<HeldDelegation>,
    ) {
        let _listener = self.recall_listener(shard, delegation.holder);
        let (outcome, ()) = tokio::join!(
            self.send_batches(shard, &delegation),
            self.finish_delegation(&delegation)
        );
        if let Err(ClientError::Refused(_)) = outcome {
            let directories = delegation.state.lock().core.directories().collect();
            let end = DelegationBatch {
                holder: delegation.holder,
                changes: Vec::new(),
                directories,
                stage: DelegationStage::End,
            };
            let _expires_anyway = self.mount.client.shard_change(shard, end).await;
        }
        for dir in delegation.state.lock().recorded.drain() {
            self.mount.ledger.remove(LedgerKey::Delegation(dir));
        }
        self.tables.lock().held.remove(&shard);
        self.progress.notify_waiters();
        // The listener has yet to answer. Otherwise the same recall would end the next delegation.
        tokio::time::sleep(IDLE).await;
    }

    /// Returns the outcome of the last batch.
    async fn send_batches(
        &self,
        shard: ShardId,
        delegation: &HeldDelegation,
    ) -> Result<(), ClientError> {
        loop {
            delegation
                .gather_until(|state| {
                    state.awaited > state.core.applied()
                        || state.core.backlog() >= DELEGATION_CHANGES_MAX
                        || delegation.ending.is_cancelled()
                })
                .await;
            let gathered = delegation.state.lock().core.end_of_batch();
            delegation.state.lock().gathered = gathered;
            self.progress.notify_waiters();
            delegation
                .gather_until(|state| !state.core.is_uploading(gathered))
                .await;
            let Some(batch) = delegation.state.lock().core.next_batch(boot_time()) else {
                let _renews = timeout(DELEGATION_RENEWAL / 4, delegation.news.notified()).await;
                continue;
            };
            let is_renewal = !batch.directories.is_empty();
            let reply = self.mount.client.shard_change(shard, batch).await;
            let state = &mut *delegation.state.lock();
            state.core.on_reply(&reply);
            self.progress.notify_waiters();
            if is_renewal || state.core.has_ended() {
                self.mount
                    .client
                    .note_delegations(state.core.directories(), state.core.usable_until());
            }
            if state.core.has_ended() {
                self.report_backlog(state, reply.clone().err());
                delegation.ending.cancel();
                return reply;
            }
        }
    }

    /// Reports the changes that are left at the end of a delegation as lost.
    fn report_backlog(&self, state: &mut DelegationState, error: Option<ClientError>) {
        if let Some(error) = error {
            self.pause_acquiring(state.core.directories().collect());
            state.errno = match Errno::from(error) {
                errno @ Errno(libc::EDQUOT | libc::ENOSPC) => errno,
                _other => Errno::IO,
            };
        }
        state.awaited = state.core.last_change(); // so that each later wait fails
        let mut counts = BTreeMap::new();
        for change in state.core.take_backlog() {
            *counts.entry(change.dir).or_default() += 1;
            change
                .made_directory()
                .inspect(|made| self.losses.record_loss(*made, state.errno));
        }
        if !counts.is_empty() {
            self.mount.client.note_lost_changes();
        }
        for (dir, changes) in counts {
            self.note_loss(dir, changes, state.errno);
        }
    }

    /// Reports lost changes of a directory in the log, metrics and health, and to its next `fsync`.
    pub(crate) fn note_loss(&self, dir: InodeId, changes: usize, errno: Errno) {
        metrics::add_to(|all| &all.lost_changes, changes);
        tracing::warn!(
            %errno,
            "the last {changes} changes of {}/ were not stored, and its next fsync fails; \
             new files are kept as old versions, which `eggscli history` lists, or on this host",
            self.mount.path_of(dir)
        );
        self.losses.record_loss(dir, errno);
        self.mount.report_loss();
    }

    /// Waits until the delegation is idle or wanted back. Then stops its operations, and lets the
    /// new files that are still open do without it.
    async fn finish_delegation(self: &Arc<Self>, delegation: &Arc<HeldDelegation>) {
        loop {
            let idle = delegation.state.lock().used + IDLE;
            if Instant::now() >= idle
                || delegation
                    .ending
                    .run_until_cancelled(sleep_until(idle))
                    .await
                    .is_none()
            {
                break;
            }
        }
        delegation.flush_now();
        // A closed file belongs in the queue. Otherwise it could outlast the loss of earlier ones.
        let files = self.files.get().and_then(Weak::upgrade);
        if files
            .as_ref()
            .is_some_and(|files| files.rely_on(delegation))
        {
            self.mount.kernel.read_queue().await;
            let used = Vec::from_iter(delegation.state.lock().recorded.iter().copied());
            self.mount.gates.pending_for(&used).await;
        }
        let alone = delegation.operations.write().await;
        {
            let core = &mut delegation.state.lock().core;
            core.on_recall();
            self.mount.client.note_delegations(core.directories(), None);
        }
        // The kernel may still have answers that only the delegation has covered.
        let uncached = Instant::now() + Duration::from_millis(LEASE_MS);
        if let Some(files) = files {
            files.do_without(delegation.clone()).await;
        }
        drop(alone);
        sleep_until(uncached).await;
        delegation.state.lock().core.close();
        delegation.ending.cancel();
        delegation.news.notify_one();
    }
}
