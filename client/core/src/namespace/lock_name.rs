//! Advisory locks between clients (ADR 64).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{LockAction, LockHolder, LockKind, LockName};
use eggs_proto::{LOCK_RENEW_MS, Refusal};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

use crate::client::Client;
use crate::error::ClientError;

/// An advisory lock on a name. The client renews it until it is unlocked or dropped.
#[derive(Debug)]
pub struct NameLock {
    stop: oneshot::Sender<()>,
    keeper: JoinHandle<bool>,
}

impl NameLock {
    /// Ends the lock. Returns false if it had expired, so that another client may have had it.
    pub async fn unlock(self) -> bool {
        drop(self.stop);
        self.keeper.await.unwrap_or(false)
    }
}

impl Client {
    /// Takes an advisory lock on a name, which need not exist. Returns `None` if there is a
    /// conflicting one. Locks of this client and its clones with the same `group` never conflict.
    ///
    /// The lock expires if the client cannot reach the shard for
    /// [`LOCK_LEASE_MS`](eggs_proto::LOCK_LEASE_MS). It also stays that long if this call fails or
    /// is dropped after the shard has granted it.
    ///
    /// Fails with `Unsupported` before feature level 2, and with `Invalid(List)` beyond
    /// [`LOCKS_MAX`](eggs_proto::LOCKS_MAX).
    pub async fn try_lock(
        &self,
        place: EntryName,
        kind: LockKind,
        group: u64,
    ) -> Result<Option<NameLock>, ClientError> {
        static SERIAL: AtomicU64 = AtomicU64::new(0);
        let request = LockName {
            dir: place.dir,
            name: place.name,
            holder: LockHolder {
                client: self.inner.leases.client() ^ group,
                serial: SERIAL.fetch_add(1, Ordering::Relaxed),
            },
            action: LockAction::Take(kind),
        };
        match self.shard_change(place.dir.shard(), request.clone()).await {
            Ok(()) => {}
            Err(ClientError::Refused(Refusal::Exists)) => return Ok(None),
            Err(error) => return Err(error),
        }
        let (stop, stopped) = oneshot::channel();
        let keeper = tokio::spawn(self.clone().keep_lock(request, stopped));
        Ok(Some(NameLock { stop, keeper }))
    }

    /// Renews a lock until it is stopped, and ends it. Returns false if it was lost.
    async fn keep_lock(self, lock: LockName, mut stopped: oneshot::Receiver<()>) -> bool {
        let LockName { dir, name, .. } = &lock;
        let send = |action| {
            let request = LockName {
                action,
                ..lock.clone()
            };
            self.shard_change(dir.shard(), request)
        };
        let period = Duration::from_millis(LOCK_RENEW_MS);
        while tokio::time::timeout(period, &mut stopped).await.is_err() {
            match send(LockAction::Renew).await {
                Ok(()) => {}
                Err(ClientError::Refused(Refusal::NotFound)) => {
                    tracing::warn!(%dir, %name, "a lock has expired: another client may have it");
                    return false;
                }
                Err(error) => tracing::warn!(%dir, %name, %error, "cannot renew a lock"),
            }
        }
        match send(LockAction::End).await {
            Ok(()) => true,
            Err(ClientError::Refused(Refusal::NotFound)) => false,
            Err(error) => {
                tracing::warn!(%dir, %name, %error, "a lock stays until it expires");
                false
            }
        }
    }
}
