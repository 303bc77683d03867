//! Advisory locks between clients (ADR 68).

use std::time::Duration;

use eggs_proto::shard::{LockKind, LockRange, LockSpace, SetLocks, TestLock};
use eggs_proto::{DRAFT_RENEW_MS, InodeId, Refusal};
use tokio::sync::oneshot;

use crate::client::Client;
use crate::error::ClientError;

/// The pause between two attempts to get a turn.
const TURN_PAUSE: Duration = Duration::from_millis(10);

/// The turn to commit to a file. Other clients wait until it is dropped.
#[derive(Debug)]
pub struct CommitTurn {
    pub(crate) number: u64,
    _stop: oneshot::Sender<()>,
}

impl Client {
    /// Sets all locks that a holder has of a file. Returns a conflicting lock of another holder,
    /// and then nothing has changed.
    ///
    /// The caller repeats the request every [`LOCK_RENEW_MS`](eggs_proto::LOCK_RENEW_MS). Locks
    /// also stay for their lease if this call fails after the shard has granted them.
    ///
    /// # Errors
    /// `Expired` if the request continues locks that have lapsed, `Invalid` for a reversed range or
    /// too many locks. Also the [common errors](crate#errors). A retry is safe.
    pub async fn set_locks(&self, request: SetLocks) -> Result<Option<LockRange>, ClientError> {
        self.shard_change(request.file.shard(), request).await
    }

    /// Returns a lock of another holder that conflicts with `wanted`. This takes no commit.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn test_lock(
        &self,
        file: InodeId,
        client: u64,
        wanted: LockRange,
    ) -> Result<Option<LockRange>, ClientError> {
        let query = TestLock {
            file,
            client,
            wanted,
        };
        self.shard_query(file.shard(), query).await
    }

    /// Waits until no other client commits to a file. A writer does this after a conflict, so that
    /// faster ones cannot starve it.
    ///
    /// # Errors
    /// `Locked` if another client keeps the turn until the time-out. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn take_turn(&self, file: InodeId) -> Result<CommitTurn, ClientError> {
        self.lock_turn(file, LockKind::Exclusive).await
    }

    /// Keeps the content of a file as it is, until the result is dropped. Commits and replacements
    /// of all clients wait for that. Several clients can hold the same file.
    ///
    /// # Errors
    /// As [`Client::take_turn`]. A retry is safe.
    pub async fn hold_content(&self, file: InodeId) -> Result<CommitTurn, ClientError> {
        self.lock_turn(file, LockKind::Shared).await
    }

    async fn lock_turn(&self, file: InodeId, kind: LockKind) -> Result<CommitTurn, ClientError> {
        let request = SetLocks {
            file,
            client: rand::random(),
            continues: false,
            locks: vec![LockRange::whole(LockSpace::Turn, kind)],
        };
        let deadline = self.deadline();
        while self.set_locks(request.clone()).await?.is_some() {
            if deadline.remaining().is_none_or(|left| left < TURN_PAUSE) {
                return Err(Refusal::Locked.into());
            }
            tokio::time::sleep(TURN_PAUSE).await;
        }
        let (number, (stop, stopped)) = (request.client, oneshot::channel());
        let keeper = self.clone().keep_turn(request, stopped);
        self.inner.runtime.spawn(keeper);
        Ok(CommitTurn {
            number,
            _stop: stop,
        })
    }

    /// Renews a turn until it is dropped, and ends it. A lost turn costs only another conflict.
    async fn keep_turn(self, mut request: SetLocks, mut stopped: oneshot::Receiver<()>) {
        let period = Duration::from_millis(DRAFT_RENEW_MS);
        while !request.locks.is_empty() {
            if tokio::time::timeout(period, &mut stopped).await.is_ok() {
                request.locks.clear();
            }
            if let Err(error) = self.set_locks(request.clone()).await {
                tracing::debug!(file = %request.file, %error, "a turn ends by its deadline");
            }
        }
    }
}
