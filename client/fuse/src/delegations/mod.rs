//! The directories that this mount has acquired, and the task that sends the batches of each shard
//! (ADR 85). [`ShardDelegation`] decides what is sent, and the client waits for it where it has to.
//!
//! **Invariant:** the mount returns a directory only when each new file in it is published, or is
//! protected as it would be without a delegation.

mod acquiring;
mod losses;
pub(crate) mod recalls;
mod sending;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use eggs_client::{ChangeQueue, QueueNeed, boot_time};
use eggs_open_file::{ChangeNumber, ShardDelegation};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DelegatedDirectory, NewContent, Recall};
use eggs_proto::{DELEGATION_CHANGES_MAX, InodeId, ShardId};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedRwLockReadGuard, RwLock};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::losses::DirectoryLosses;
use self::recalls::RecallListeners;
use crate::bugs::{MountBug, planted};
use crate::context::MountContext;
use crate::kernel::errno::{Errno, FsResult};

pub(crate) use acquiring::DelegationScope;

/// Programs block while this many changes are queued. That bounds memory, and the time of a
/// recall.
const BACKLOG_MAX: usize = 2 * DELEGATION_CHANGES_MAX;
/// A directory with this many open new files stores further ones when they are closed.
pub(crate) const DELEGATED_OPEN_MAX: usize = 64;
/// Larger files are stored when they are closed, in bytes.
pub(crate) const DELEGATED_FILE_BYTES_MAX: u64 = 1 << 20;
/// After a recall or a refusal, the mount does not ask for a directory for this time.
const SHUNNED: Duration = Duration::from_secs(2);

/// The open new files of a mount, as far as a delegation has to know them before it ends.
pub(crate) trait DelegatedFiles: Send + Sync {
    /// Returns true if a file relies on the delegation, and is not queued yet.
    fn rely_on(&self, delegation: &Arc<HeldDelegation>) -> bool;
    /// Protects each such file as it would be without the delegation.
    fn do_without(self: Arc<Self>, delegation: Arc<HeldDelegation>) -> BoxFuture<'static, ()>;
}

pub(crate) struct MountDelegations {
    mount: Arc<MountContext>,
    tables: Mutex<DelegationTables>,
    /// Signals that a batch has begun or was answered, or that a delegation is gone.
    progress: Notify,
    pub(crate) losses: DirectoryLosses,
    pub(crate) recalls: RecallListeners,
    files: OnceLock<Weak<dyn DelegatedFiles>>,
}

#[derive(Default)]
struct DelegationTables {
    held: HashMap<ShardId, Arc<HeldDelegation>>,
    shunned: HashMap<InodeId, Instant>,
    /// Set when the daemon is about to hand the mount over.
    is_leaving: bool,
}

/// The delegated directories of one shard.
pub(crate) struct HeldDelegation {
    holder: u64,
    state: Mutex<DelegationState>,
    /// Operations share it. The task holds it alone while the delegation ends.
    operations: Arc<RwLock<()>>,
    /// Held during a request for more directories.
    acquiring: tokio::sync::Mutex<()>,
    news: Notify,
    ending: CancellationToken,
}

struct DelegationState {
    core: ShardDelegation,
    /// The last change that a request waits for.
    awaited: ChangeNumber,
    /// The last change whose file may be uploaded. Files that start together share requests.
    gathered: ChangeNumber,
    used: Instant,
    /// The directories that the ledger has, because a crash may lose changes in them.
    recorded: HashSet<InodeId>,
    /// The directories whose subdirectories the mount has asked for.
    explored: HashSet<InodeId>,
    /// The reason if changes are lost.
    errno: Errno,
}

/// What ties a new file to the delegation of its directory.
pub(crate) struct DelegatedFile {
    pub(crate) delegation: Arc<HeldDelegation>,
    /// Whether only the delegation keeps other hosts from its name, which it has created with
    /// `O_EXCL`.
    pub(crate) owes_reservation: bool,
}

/// The right to make one change in memory.
pub(crate) struct DelegationUse {
    pub(crate) delegation: Arc<HeldDelegation>,
    pub(crate) directory: DelegatedDirectory,
    _operation: OwnedRwLockReadGuard<()>,
}

impl DelegationTables {
    fn is_shunned(&self, dir: InodeId) -> bool {
        self.shunned
            .get(&dir)
            .is_some_and(|until| Instant::now() < *until)
    }
}

impl HeldDelegation {
    /// The content of a queued file is stored, or cannot be.
    pub(crate) fn finish_upload(&self, number: ChangeNumber, content: FsResult<NewContent>) {
        let mut state = self.state.lock();
        let content = content.inspect_err(|errno| state.errno = *errno);
        state.core.on_upload(number, content.ok());
        self.news.notify_one();
    }

    /// Sends the queued changes without waiting for more. Returns the last of them.
    pub(crate) fn flush_now(&self) -> ChangeNumber {
        let mut state = self.state.lock();
        state.awaited = state.awaited.max(state.core.last_change());
        self.news.notify_one();
        state.awaited
    }
}

impl ChangeQueue for MountDelegations {
    fn holder(&self, shard: ShardId) -> Option<u64> {
        Some(self.get(shard)?.holder)
    }

    fn send_needed(&self, need: QueueNeed<'_>) -> Option<BoxFuture<'_, ()>> {
        let delegation = self.get(need.dir().shard())?;
        let needed = {
            let core = &mut delegation.state.lock().core;
            if let QueueNeed::Occupation(dir) = need {
                core.forbid_removal(dir);
            }
            core.find_change(|change| need.includes(change) && !planted(MountBug::QueueOvertaken))?
        };
        delegation.flush_now();
        // `fsync` reports a loss.
        Some(async move { self.wait_for(&delegation, needed).map(drop).await }.boxed())
    }
}

impl MountDelegations {
    /// No delegations. From now on, the client waits for their changes where it has to.
    pub(crate) fn new(mount: Arc<MountContext>) -> Arc<Self> {
        let delegations = Arc::new(Self {
            tables: Mutex::default(),
            progress: Notify::new(),
            losses: DirectoryLosses::new(mount.ledger.clone()),
            recalls: RecallListeners::default(),
            files: OnceLock::new(),
            mount,
        });
        delegations
            .mount
            .client
            .set_change_queue(delegations.clone());
        delegations
    }

    pub(crate) fn set_files(&self, files: Weak<dyn DelegatedFiles>) {
        self.files.get_or_init(|| files);
    }

    fn get(&self, shard: ShardId) -> Option<Arc<HeldDelegation>> {
        self.tables.lock().held.get(&shard).cloned()
    }

    /// What the mount knows about a directory, if it has acquired it.
    pub(crate) fn acquired(&self, dir: InodeId) -> Option<DelegatedDirectory> {
        self.get(dir.shard())?.state.lock().core.directory(dir)
    }

    /// What a name refers to after the queued changes. `None` if the cluster knows that.
    pub(crate) async fn lookup_name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        let delegation = self.get(place.dir.shard())?;
        let is_exclusive = delegation.state.lock().core.is_exclusive(boot_time());
        if !is_exclusive && !planted(MountBug::DelegationUsedTooLong) {
            self.drain_directory(place.dir).await; // the shard may refuse the queued changes
        }
        delegation
            .state
            .lock()
            .core
            .lookup_name(place.dir, &place.name)
    }

    /// Waits until the batch of a queued file is gathered.
    pub(crate) async fn wait_for_upload_turn(
        &self,
        delegation: &HeldDelegation,
        change: ChangeNumber,
    ) {
        self.wait_until(|| {
            let state = delegation.state.lock();
            (state.gathered >= change || state.core.has_ended()).then_some(())
        })
        .await;
    }

    /// Waits until the shard has a change. Fails if it is lost.
    pub(crate) async fn wait_for(
        &self,
        delegation: &HeldDelegation,
        change: ChangeNumber,
    ) -> FsResult<()> {
        self.wait_until(|| {
            let state = delegation.state.lock();
            let lost = state.core.has_ended().then_some(Err(state.errno));
            (state.core.applied() >= change).then_some(Ok(())).or(lost)
        })
        .await
    }

    /// Waits until the changes of a directory are durable or lost.
    pub(crate) async fn drain_directory(&self, dir: InodeId) {
        if let Some(sent) = self.send_needed(QueueNeed::Directory(dir)) {
            sent.await;
        }
    }

    /// The same for a directory that the cluster is about to move or remove.
    pub(crate) async fn hand_to_cluster(&self, dir: InodeId) {
        if let Some(sent) = self.send_needed(QueueNeed::Occupation(dir)) {
            sent.await;
        }
    }

    /// From now on, the mount acquires no further directory.
    pub(crate) fn stop_acquiring(&self) {
        self.tables.lock().is_leaving = true;
    }

    /// Returns all directories, and waits for that.
    pub(crate) async fn return_delegations(&self) {
        let delegations = self.tables.lock().held.clone();
        futures::future::join_all(
            delegations
                .iter()
                .map(|(shard, delegation)| self.return_delegation(*shard, delegation)),
        )
        .await;
    }

    async fn return_delegation(&self, shard: ShardId, delegation: &Arc<HeldDelegation>) {
        delegation.ending.cancel();
        let is_held = || {
            self.get(shard)
                .is_some_and(|held| Arc::ptr_eq(&held, delegation))
        };
        self.wait_until(|| (!is_held()).then_some(())).await;
    }

    /// Returns the delegation of a shard if another client waits for one of its directories. The
    /// mount may acquire the others again at once.
    async fn answer_recall(&self, shard: ShardId, recall: &Recall) {
        let Some(delegation) = self.get(shard) else {
            return;
        };
        let mut wanted = Vec::from_iter(delegation.state.lock().core.directories());
        wanted.retain(|dir| recall.covers(*dir));
        if !wanted.is_empty() {
            self.pause_acquiring(wanted);
            self.return_delegation(shard, &delegation).await;
        }
    }

    fn pause_acquiring(&self, directories: Vec<InodeId>) {
        let (shunned, now) = (&mut self.tables.lock().shunned, Instant::now());
        shunned.retain(|_, until| now < *until);
        shunned.extend(directories.into_iter().map(|dir| (dir, now + SHUNNED)));
    }

    /// Returns `None` while programs have to wait for batches, and sends those at once.
    fn check_backlog(&self) -> Option<()> {
        let delegations = Vec::from_iter(self.tables.lock().held.values().cloned());
        let backlogs = Vec::from_iter(
            delegations
                .iter()
                .map(|delegation| delegation.state.lock().core.backlog()),
        );
        if backlogs.iter().sum::<usize>() < BACKLOG_MAX {
            return Some(());
        }
        if backlogs
            .iter()
            .all(|backlog| *backlog < DELEGATION_CHANGES_MAX)
        {
            for delegation in delegations {
                delegation.flush_now();
            }
        }
        None
    }

    async fn wait_until<T>(&self, look: impl Fn() -> Option<T>) -> T {
        loop {
            let progress = self.progress.notified();
            if let Some(found) = look() {
                return found;
            }
            progress.await;
        }
    }
}
