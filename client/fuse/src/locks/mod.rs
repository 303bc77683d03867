//! `flock(2)` and the record locks of `fcntl(2)`, between all hosts (ADR 68).
//!
//! A database locks the same ranges again and again. So the mount keeps a range that a process has
//! unlocked until the next renewal, the next `close`, or a recall by another host (ADR 128).
//!
//! **Invariant:** the shard has granted what the table of a file holds. The mount publishes its
//! changes before it returns an exclusive range, and fetches the current content after it has got a
//! lock.
//!
//! **Invariant:** while a renewal is overdue, the mount begins no store that overwrites the file.
//! Shards do not check locks, so a store that has begun may still complete.

mod grants;
mod recalls;
mod table;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use eggs_client::ClientError;
use eggs_open_file::{HeldLock, LockRequest, OpenFile, TableOwner};
use eggs_proto::shard::{LockKind, LockSpace};
use eggs_proto::{InodeId, Refusal};
use tokio::sync::Notify;

use self::recalls::LockRecalls;
use self::table::{LockTable, LockedRanges};
use crate::bugs::{MountBug, planted};
use crate::context::MountContext;
use crate::files::OpenFiles;
use crate::files::node::FileNode;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::interrupts::InterruptWatch;
use crate::kernel::pause::MountPause;

/// The first pause between two attempts to get a lock that another host has. Pauses double.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(64);
/// `close` returns before the mount ends the `flock` of the file. So a process that does not want
/// to wait still gives the holder's mount this much time.
const CLOSE_DELAY: Duration = Duration::from_millis(50);

/// What becomes of the ranges that no process holds after a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum UnusedRanges {
    Keep,
    Return,
}

/// What becomes of the bytes that the kernel has of a mapping, when the mount publishes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MappedBytes {
    Publish,
    Stay,
}

/// The locks that the processes of one mount hold or want.
pub(crate) struct MountLocks {
    mount: Arc<MountContext>,
    files: Arc<OpenFiles>,
    pause: Arc<MountPause>,
    table: LockTable,
    recalls: LockRecalls,
    keeps_ranges: AtomicBool,
    freed: Notify,
}

fn file_of(node: &FileNode) -> FsResult<InodeId> {
    let view = node.view.lock();
    let inode = view.attributes().map(|attributes| attributes.inode);
    inode.or(view.lost).ok_or(Errno::BADF)
}

impl MountLocks {
    pub(crate) fn new(
        mount: Arc<MountContext>,
        files: Arc<OpenFiles>,
        pause: Arc<MountPause>,
    ) -> Arc<Self> {
        Arc::new(Self {
            mount,
            files,
            pause,
            table: LockTable::default(),
            recalls: LockRecalls::default(),
            keeps_ranges: AtomicBool::new(true),
            freed: Notify::new(),
        })
    }

    /// Takes or ends a lock. With `signal`, waits for the lock until that comes, or until the next
    /// daemon has to: [`Errno::HANDED_OVER`].
    pub(crate) async fn set_lock(
        self: &Arc<Self>,
        handle: u64,
        request: LockRequest,
        signal: Option<InterruptWatch>,
    ) -> FsResult<()> {
        let open = self.files.handles.any_file(handle)?;
        let node = &open.node;
        let LockRequest::Take(wanted) = request else {
            let unlocked = self.end_locks(node, request, UnusedRanges::Keep).await;
            return unlocked.and(open.check_intact());
        };
        open.check_intact()?;
        drop(
            self.files
                .run_steps_after(node, OpenFile::prepare_lock)
                .await?,
        );
        if !self.change_locks(node, request, UnusedRanges::Keep).await? {
            self.wait_for_lock(node, wanted, signal).await?;
        }
        if let Err(errno) = self.refresh_after_lock(node).await {
            let undo = LockRequest::End(wanted.owner, wanted.range);
            let _is_logged = self.unlock(node, undo).await;
            return Err(errno);
        }
        self.files.drop_outdated_pages(node).await;
        Ok(())
    }

    /// The holder of a lock sees what the last one has written, and whether it has removed the
    /// file.
    async fn refresh_after_lock(self: &Arc<Self>, node: &Arc<FileNode>) -> FsResult<()> {
        let file = self
            .files
            .run_steps_after(node, OpenFile::request_refresh)
            .await?;
        if file.core.differs_from_cluster() && !file.keeps_attributes() {
            drop(file);
            self.files.refresh_status(node).await?;
        }
        Ok(())
    }

    async fn wait_for_lock(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        wanted: HeldLock,
        signal: Option<InterruptWatch>,
    ) -> FsResult<()> {
        let is_flock = wanted.range.space == LockSpace::Flock;
        if is_flock {
            // As in Linux, the earlier lock ends, so that two conversions cannot wait for each
            // other.
            self.unlock(node, LockRequest::End(wanted.owner, wanted.range))
                .await?;
        }
        let (began, mut pause, waits) = (Instant::now(), PAUSE_MIN, signal.is_some());
        eggs_trace::expect_waiting();
        let _counted = waits.then(|| self.pause.lock_waits.token());
        let signal = signal
            .as_ref()
            .map(|it| it.signal.clone())
            .unwrap_or_default();
        loop {
            // Test first: that needs no Raft commit, and recalls what another mount only keeps.
            let take = LockRequest::Take(wanted);
            if self.test_lock(&wanted).await?.is_none()
                && self.change_locks(node, take, UnusedRanges::Keep).await?
            {
                return Ok(());
            }
            if !(waits || (is_flock && began.elapsed() < CLOSE_DELAY)) {
                return Err(Errno(libc::EWOULDBLOCK));
            }
            tokio::select! {
                biased;
                () = signal.cancelled() => return Err(Errno::INTR),
                () = self.pause.ends_waits.cancelled(), if waits => return Err(Errno::HANDED_OVER),
                () = self.freed.notified() => {}
                () = tokio::time::sleep(pause) => pause = PAUSE_MAX.min(2 * pause),
            }
        }
    }

    /// A lock that is in the way: `F_GETLK`. One of another host has the process number 0.
    pub(crate) async fn test_lock(&self, wanted: &HeldLock) -> FsResult<Option<HeldLock>> {
        let file = file_of(&self.files.handles.file(wanted.handle)?.node)?;
        let turn = self.table.lock_file(file).await;
        if let Some(held) = turn.ranges.table.find_conflict(wanted) {
            return Ok(Some(held));
        }
        drop(turn);
        let found = self
            .mount
            .client
            .test_lock(file, self.files.lock_client(), wanted.range);
        let found = found.await.map_err(|error| lock_errno(file, &error))?;
        Ok(found.map(|range| HeldLock {
            range,
            process: 0,
            ..*wanted
        }))
    }

    /// Returns true if a process of this mount holds, wants or has just had a lock of the file.
    pub(crate) fn has_locks(&self, node: &FileNode) -> bool {
        file_of(node).is_ok_and(|file| self.table.contains(file))
    }

    /// Comes before a `close` ends the record locks of a process. A killed process closes its files
    /// in any order. But the next holder of a database's lock needs the journal, too.
    pub(crate) async fn store_companions(
        self: &Arc<Self>,
        node: &FileNode,
        owner: TableOwner,
    ) -> FsResult<()> {
        let Some(file) = file_of(node).ok().filter(|_| self.has_locks(node)) else {
            return Ok(());
        };
        let guards = |it: &HeldLock| it.owner == owner.0 && it.range.kind == LockKind::Exclusive;
        let turn = self.table.lock_file(file).await;
        if !turn.ranges.table.held().iter().any(guards) {
            return Ok(());
        }
        drop(turn);
        let dir = node.view.lock().dir;
        let mut others = self.files.nodes.all_nodes();
        others.retain(|other| {
            let view = other.view.lock();
            other.id != node.id
                && view.dir == dir
                && view.is_unsaved
                && view.following.or(view.appended_to).is_some()
        });
        let mut result = Ok(());
        for other in others {
            // A file that cannot be locked fails its own `close`.
            if let Ok(mut open) = other.lock().await
                && open.core.store_writes_of(owner)
            {
                result = result.and(
                    Box::pin(self.files.run_due_steps(&other, open))
                        .await
                        .map(drop),
                );
            }
        }
        result
    }

    /// Ends locks, if there are any, and returns all unused ranges to the shard. Fails with
    /// `ENOLCK` if another host may have had the locks.
    pub(crate) async fn unlock(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        request: LockRequest,
    ) -> FsResult<()> {
        self.end_locks(node, request, UnusedRanges::Return).await
    }

    async fn end_locks(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        request: LockRequest,
        unused: UnusedRanges,
    ) -> FsResult<()> {
        if !self.has_locks(node) {
            return Ok(());
        }
        Box::pin(self.change_locks(node, request, unused))
            .await
            .map(drop)
    }

    /// Returns false if another lock is in the way.
    async fn change_locks(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        request: LockRequest,
        unused: UnusedRanges,
    ) -> FsResult<bool> {
        let file = file_of(node)?;
        let mut turn = self.table.lock_file(file).await;
        let held = &mut *turn.ranges;
        let Ok(next) = held.table.after_request(request) else {
            return Ok(false);
        };
        let (takes, mut result) = (matches!(request, LockRequest::Take(_)), Ok(true));
        let may_keep = unused == UnusedRanges::Keep && self.may_keep(file, held);
        // A database changes its shared memory under brief locks, while it holds another one.
        let may_defer = may_keep && !next.is_empty();
        if held.table.releases_bytes(&next) && !planted(MountBug::UnlockBeforePublishing) {
            let is_same = |(other, _): &(Arc<FileNode>, _)| other.id == node.id;
            let defers = may_defer
                && node.pages.lock().may_be_dirty()
                && held.unpublished.as_ref().is_none_or(is_same);
            if defers {
                held.unpublished = Some((node.clone(), held.needed()));
            }
            let mapped = if defers {
                MappedBytes::Stay
            } else {
                MappedBytes::Publish
            };
            result = self
                .publish_changes(file, held, node, mapped)
                .await
                .and(result);
        }
        if !may_defer {
            result = self.publish_deferred(file, held).await.and(result);
        }
        // A store may have taken long.
        let may_keep = may_keep && self.may_keep(file, held);
        let ranges = match may_keep {
            true => held.grow_for(&next),
            false => held.shrink_to(&next),
        };
        if let Some(ranges) = ranges {
            match self.send_locks(file, held, ranges).await {
                Ok(false) => {
                    self.recalls.note_contention(file);
                    return Ok(false);
                }
                Ok(true) => {}
                Err(errno) if takes => return Err(errno),
                Err(errno) => {
                    held.granted = held.needed_with(&next); // the others expire
                    result = result.and_then(|it| (next == held.table).then_some(it).ok_or(errno));
                }
            }
        }
        if next != held.table && !takes && held.is_lost {
            result = Err(Errno::NOLCK);
        }
        self.record_locks(file, &held.table, &next);
        held.table = next;
        self.forget_if_unlocked(file, held);
        self.freed.notify_waiters();
        result
    }

    /// Publishes what this mount has written, before it gives up an exclusive lock.
    async fn publish_changes(
        self: &Arc<Self>,
        file: InodeId,
        held: &mut LockedRanges,
        node: &Arc<FileNode>,
        mapped: MappedBytes,
    ) -> FsResult<()> {
        if node.view.lock().lost.is_some() {
            return Ok(());
        }
        let publish = async {
            if mapped == MappedBytes::Publish {
                self.files.fetch_dirty_pages(node).await;
            }
            let mut open = node.lock().await?;
            open.core.prepare_unlock();
            self.files.run_due_steps(node, open).await.map(drop)
        };
        let published = Box::pin(self.renew_during(file, held, publish)).await;
        if published.is_err() && self.files.lock_leases.overdue_lease(file).is_some() {
            self.lose_locks(file, held).await; // or a later `close` would store the changes
        }
        published
    }

    /// Publishes what earlier unlocks have left in the kernel.
    async fn publish_deferred(
        self: &Arc<Self>,
        file: InodeId,
        held: &mut LockedRanges,
    ) -> FsResult<()> {
        let Some((node, _)) = held.unpublished.clone() else {
            return Ok(());
        };
        let published = self
            .publish_changes(file, held, &node, MappedBytes::Publish)
            .await;
        held.unpublished = None;
        published
    }

    fn may_keep(&self, file: InodeId, held: &LockedRanges) -> bool {
        let is_overdue = self.files.lock_leases.overdue_lease(file).is_some();
        held.is_recallable
            && self.keeps_ranges.load(Ordering::Acquire)
            && !(held.is_lost || is_overdue || self.recalls.is_contended(file))
    }

    /// Returns the ranges of a file that no process holds.
    async fn return_unused(self: &Arc<Self>, file: InodeId) {
        let mut turn = self.table.lock_file(file).await;
        let _fails_the_writers = self.publish_deferred(file, &mut turn.ranges).await;
        if turn.ranges.granted != turn.ranges.needed() {
            self.renew_once(file, &mut turn.ranges).await;
        }
    }

    /// The same for all files and for good, because another daemon takes over.
    pub(crate) async fn stop_keeping(self: &Arc<Self>) {
        self.keeps_ranges.store(false, Ordering::Release);
        let files = self.table.locked_files().into_iter();
        futures::future::join_all(files.map(|file| self.return_unused(file))).await;
    }
}

fn lock_errno(file: InodeId, error: &ClientError) -> Errno {
    match error {
        ClientError::Refused(Refusal::Expired) => {
            tracing::warn!(%file, "the locks of a file have expired: another host may have them");
        }
        _other => tracing::warn!(%file, %error, "cannot change the locks of a file"),
    }
    Errno::NOLCK
}
