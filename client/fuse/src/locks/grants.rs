//! The ranges that a shard has granted to this mount: asking for them, renewing them, losing them,
//! and noting them in the ledger for the next daemon.

use std::sync::Arc;
use std::time::Duration;

use eggs_open_file::{FileLocks, HeldLock};
use eggs_proto::shard::{LockKind, LockRange, LockSpace, SetLocks};
use eggs_proto::{InodeId, LOCK_RANGES_MAX, LOCK_RENEW_MS, RECALLED_LOCKS, Refusal};
use futures::FutureExt as _;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::table::LockedRanges;
use super::{MountLocks, lock_errno};
use crate::kernel::errno::{Errno, FsResult};
use crate::ledger::{LedgerKey, LedgerRecord};
use crate::tables::lock_leases::LockLease;

/// The pause between two attempts of an overdue renewal.
const OVERDUE_PAUSE: Duration = Duration::from_secs(1);
/// Stands in the ledger while the shard has ranges of a file. No open file has its handle, so the
/// next daemon ends the ranges that no process holds.
const GRANTED: HeldLock = HeldLock {
    owner: 0,
    handle: u64::MAX,
    process: 0,
    range: LockRange::whole(LockSpace::Open, LockKind::Shared),
};

impl MountLocks {
    pub(super) fn forget_if_unlocked(&self, file: InodeId, held: &mut LockedRanges) {
        if held.table.is_empty() && held.granted.is_empty() {
            *held = LockedRanges::default();
            self.files.lock_leases.remove(file);
            self.mount.ledger.remove(LedgerKey::Lock(file, GRANTED));
        }
    }

    /// Adds the new locks to the ledger first, so that a crash in between ends none too early.
    pub(super) fn record_locks(&self, file: InodeId, before: &FileLocks, after: &FileLocks) {
        let (before, after) = (before.held(), after.held());
        for added in after.iter().filter(|lock| !before.contains(lock)) {
            self.mount.ledger.put(|| LedgerRecord::Lock(file, *added));
        }
        for ended in before.iter().filter(|lock| !after.contains(lock)) {
            self.mount.ledger.remove(LedgerKey::Lock(file, *ended));
        }
    }

    /// Renews the locks of an earlier daemon. Returns false if they have expired meanwhile.
    pub(crate) async fn resume_locks(
        self: &Arc<Self>,
        file: InodeId,
        locks: Vec<HeldLock>,
    ) -> bool {
        let mut turn = self.table.lock_file(file).await;
        let held = &mut *turn.ranges;
        let renewal = tokio::spawn(self.clone().renew_locks(file));
        held.table = FileLocks::resume(locks);
        held.renewal = Some(AbortOnDropHandle::new(renewal));
        let renewed = self.send_locks(file, held, held.table.ranges()).await;
        held.is_lost |= renewed == Ok(false);
        if renewed.is_err() && !held.is_lost {
            self.files.lock_leases.insert(file, LockLease::Inherited);
        }
        let is_kept = !held.is_lost;
        self.forget_if_unlocked(file, held);
        is_kept
    }

    pub(super) async fn send_locks(
        self: &Arc<Self>,
        file: InodeId,
        held: &mut LockedRanges,
        ranges: Vec<LockRange>,
    ) -> FsResult<bool> {
        if held.is_lost {
            return Err(Errno::NOLCK);
        }
        let is_recallable = (1..LOCK_RANGES_MAX).contains(&ranges.len())
            && self.mount.client.map().level.permits(&RECALLED_LOCKS);
        let marker = is_recallable.then_some(LockRange::RECALLABLE);
        let request = SetLocks {
            file,
            client: self.files.lock_client(),
            // Ranges that no process holds may have expired without harm.
            continues: !held.table.is_empty(),
            locks: ranges.iter().copied().chain(marker).collect(),
        };
        let lease = LockLease::from_now();
        match self.mount.client.set_locks(request).await {
            Ok(None) => {
                if is_recallable && !held.is_recallable {
                    self.mount.ledger.put(|| LedgerRecord::Lock(file, GRANTED));
                    self.await_recalls(file.shard());
                }
                (held.granted, held.is_recallable) = (ranges, is_recallable);
                self.files.lock_leases.insert(file, lease);
                let renew = || AbortOnDropHandle::new(tokio::spawn(self.clone().renew_locks(file)));
                held.renewal.get_or_insert_with(renew);
                Ok(true)
            }
            Ok(Some(_)) => Ok(false),
            Err(error) => {
                // The shard has the old ranges or the new ones. The mount relies on neither.
                (held.granted, held.is_recallable) = (held.needed(), false);
                self.forget_if_unlocked(file, held);
                if error == Refusal::Expired.into() {
                    self.lose_locks(file, held).await;
                }
                Err(lock_errno(file, &error))
            }
        }
    }

    /// As in NFS version 4, a program cannot go on with a descriptor whose lock has expired. The
    /// writers of the file share its unsaved changes, so they all fail.
    pub(super) async fn lose_locks(self: &Arc<Self>, file: InodeId, ranges: &mut LockedRanges) {
        (ranges.is_lost, ranges.unpublished) = (true, None);
        self.files.lock_leases.insert(file, LockLease::Expired);
        let holds = |number| ranges.table.held().iter().any(|it| it.handle == number);
        for node in self.files.nodes.nodes_of(file) {
            self.files
                .handles
                .lose_handles(|it, open| open.node.id == node.id && (open.writes || holds(it)));
            if let Ok(mut open) = node.lock().await {
                open.core.on_lost_lock();
                open.last_failure = Some(Errno::NOLCK);
            }
        }
        self.files.lock_leases.remove(file);
        for node in self.files.nodes.nodes_of(file) {
            let _is_logged = Box::pin(self.files.run_steps_after(&node, |_| ())).await;
            node.pages.lock().on_foreign_content(None); // they may have bytes that were given up
            self.files.drop_outdated_pages_soon(&node);
        }
    }

    /// Awaits a store of a caller that has the turn, and so keeps the task of the renewals waiting.
    pub(super) async fn renew_during<T>(
        self: &Arc<Self>,
        file: InodeId,
        held: &mut LockedRanges,
        store: impl Future<Output = T>,
    ) -> T {
        let done = CancellationToken::new();
        let renew = async {
            while tokio::time::timeout(OVERDUE_PAUSE, done.cancelled())
                .await
                .is_err()
            {
                if self.files.lock_leases.overdue_lease(file).is_some() {
                    self.renew_once(file, held).await;
                }
            }
        };
        futures::future::join(store.inspect(|_| done.cancel()), renew)
            .await
            .0
    }

    pub(super) async fn renew_once(self: &Arc<Self>, file: InodeId, held: &mut LockedRanges) {
        if self.send_locks(file, held, held.needed()).await == Ok(false) {
            self.lose_locks(file, held).await;
        }
        self.forget_if_unlocked(file, held);
    }

    fn renew_locks(self: Arc<Self>, file: InodeId) -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                let pause = self
                    .files
                    .lock_leases
                    .overdue_lease(file)
                    .map(|_| OVERDUE_PAUSE);
                tokio::time::sleep(pause.unwrap_or(Duration::from_millis(LOCK_RENEW_MS))).await;
                let mut turn = self.table.lock_file(file).await;
                let _fails_the_writers = self.publish_deferred(file, &mut turn.ranges).await;
                self.renew_once(file, &mut turn.ranges).await;
            }
        })
    }

    /// Ends all locks in the cluster, because the mount ends.
    pub(crate) async fn unlock_all(self: &Arc<Self>) {
        let files = self.table.locked_files();
        let unlocks = files.into_iter().map(async |file| {
            let mut turn = self.table.lock_file(file).await;
            self.send_locks(file, &mut turn.ranges, Vec::new()).await
        });
        futures::future::join_all(unlocks).await;
    }
}
