//! Closing: FLUSH and RELEASE. See [`crate::publication`].

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::answers::shown_number;
use crate::attr::node;
use crate::backend::NameHold;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::handles::Handle;
use crate::interrupts::InterruptWatch;
use crate::process::{self, FileParticipants, ProcessSearch, SearchedFile};
use crate::publication::{Access, CloseFinding, OnFlush, OnRelease, TableOwner};
use crate::publish_barrier::{BarrierWait, PublishGate};
use crate::shared_file::SharedFile;
use crate::versions::NextVersion;

/// How long `/proc` may take to answer.
const SEARCH_MAX: Duration = Duration::from_secs(2);

/// How long `/proc/PID/maps` may take. It waits for a process that is inside `execve`, which waits
/// for the answer to its FLUSH.
const MAPS_MAX: Duration = Duration::from_millis(200);

/// How long other clients wait for a file after a close in a container.
pub(super) const HOLD_MAX: Duration = Duration::from_millis(500);
/// How long the kernel may take to send RELEASE after the FLUSH of the last descriptor.
const RELEASE_WAIT: Duration = Duration::from_millis(50);

/// How long a closed file waits for threads that are about to open it.
const LINGER_MAX: Duration = Duration::from_secs(1);

/// What is left to be done for a RELEASE, apart from the thread that reads requests.
pub struct ReleaseWork {
    file: Arc<SharedFile>,
    publish: Option<PublishGate>,
    /// An earlier publication that is still under way.
    before: BarrierWait,
    /// Whether threads may open the file next.
    lingers: bool,
}

impl FileSystem {
    /// A process closes one descriptor of an open file, and waits.
    pub async fn flush(
        self: &Arc<Self>,
        who: Caller,
        handle: u64,
        owner: TableOwner,
    ) -> FsResult<()> {
        // What a reader closes says nothing about the writers: one may have been killed, or be
        // between truncating the file and opening it.
        let Some(Handle::Shared(file, Access::Write)) = self.handles.get(handle) else {
            return Ok(());
        };
        // Also if it is unchanged: a shell closes its first descriptor before the program writes.
        let mut search = self.search(file.participants(who.pid), &file).await;
        let seems_last = match search.finding {
            CloseFinding::NoneLeft | CloseFinding::BystanderLeft => true,
            CloseFinding::Killed
            | CloseFinding::DuplicateLeft
            | CloseFinding::WriterLeft
            | CloseFinding::Unknown => false,
        };
        if seems_last
            && file.is_pending()
            && file.may_be_mapped()
            && self.is_mapped(who, &file).await
        {
            search.finding = CloseFinding::WriterLeft;
            file.left_mapped();
            // Programs often unmap right after they have closed.
            self.hold_while_mapped(&file).await;
        }
        tracing::trace!(file = %file.node, pid = who.pid, ?search, "flush");
        if search.redirected {
            file.mark_as_log();
        }
        match file.flushed(who.pid, (owner, handle), search.finding) {
            OnFlush::Nothing => Ok(()),
            OnFlush::Fail(errno) => Err(errno),
            OnFlush::Publish => self.publish_closed(&file).await,
        }
    }

    /// The same for a process that the mount cannot see, because it runs in a container with
    /// process numbers of its own. RELEASE publishes then, and other clients wait for it.
    ///
    /// Whether the process is being killed shows only in the INTERRUPT of its FLUSH. A signal that
    /// a living process handles looks the same if it arrives just when the process closes the file:
    /// the close fails with EINTR then.
    pub async fn flush_unseen(
        self: &Arc<Self>,
        interrupted: InterruptWatch,
        handle: u64,
        owner: TableOwner,
    ) -> FsResult<()> {
        let Some(Handle::Shared(file, Access::Write)) = self.handles.get(handle) else {
            return Ok(());
        };
        if !self.unseen_processes.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "cannot see the processes that use this mount, so other clients wait for each file that is closed: \
                 run the container of eggsfuse with the host's process numbers (docker --pid=host, Kubernetes hostPID: true)"
            );
        }
        let killed = match (file.is_pending(), self.settings.write_behind) {
            (true, false) => {
                let held = self.hold_name(&file);
                futures::join!(interrupted.came_at_once(), held).0
            }
            (true, true) => interrupted.came_at_once().await,
            (false, _) => false,
        };
        let finding = if killed {
            CloseFinding::Killed
        } else {
            CloseFinding::Unknown
        };
        match file.flushed(0, (owner, handle), finding) {
            OnFlush::Fail(errno) => Err(errno),
            OnFlush::Nothing | OnFlush::Publish if killed => Err(Errno::INTR),
            // RELEASE adds the file to the backlog.
            OnFlush::Nothing if self.settings.write_behind => {
                drop(self.backlog.room_for(file.attributes().size).await);
                self.backlog.report(file.place().dir)
            }
            OnFlush::Nothing => Ok(()),
            OnFlush::Publish => self.publish_closed(&file).await,
        }
    }

    /// Makes other clients wait for a file. This may be its last close, and the closing process
    /// goes on before the file is published. If RELEASE does not come, another descriptor is left.
    async fn hold_name(self: &Arc<Self>, file: &Arc<SharedFile>) {
        let mut id = self.begin_hold(file).await;
        let (fs, file) = (self.clone(), file.clone());
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(RELEASE_WAIT).await;
                let continues = file.continues_hold();
                // The servers end the hold when the file is published, and after `HOLD_MAX`.
                if file.is_unchanged() || file.is_being_published() {
                    return;
                }
                let next = if continues {
                    Some(fs.begin_hold(&file).await)
                } else {
                    None
                };
                let ended = NameHold {
                    id,
                    time: Duration::ZERO,
                };
                fs.backend.hold_name(&file.place(), ended).await;
                match next {
                    Some(next) => id = next,
                    None => return,
                }
            }
        });
    }

    /// Returns the number of the hold.
    async fn begin_hold(&self, file: &SharedFile) -> u64 {
        let id = self.holds.fetch_add(1, Ordering::Relaxed);
        let time = HOLD_MAX;
        let hold = NameHold { id, time };
        self.backend.hold_name(&file.place(), hold).await;
        id
    }

    /// Makes other clients wait for a file that processes only have mapped. The kernel does not
    /// wait for an answer when the mapping ends.
    pub(super) async fn hold_while_mapped(self: &Arc<Self>, file: &Arc<SharedFile>) {
        if file.begins_hold() {
            self.hold_name(file).await;
        }
    }

    /// A file with all inode numbers that programs may have seen for it.
    fn searched(&self, file: &SharedFile) -> SearchedFile {
        let shown = [file.node, file.original()].map(|inode| shown_number(self, inode));
        SearchedFile::new(&[node(file.node), shown[0], shown[1]], self.device())
    }

    /// Returns true if a process can still change the file in memory, or might.
    async fn is_mapped(&self, who: Caller, file: &SharedFile) -> bool {
        let participants = file.participants(who.pid);
        let wanted = self.searched(file);
        let search = tokio::task::spawn_blocking(move || process::maps(&participants, &wanted));
        match tokio::time::timeout(MAPS_MAX, search).await {
            Ok(Ok(mapped)) => mapped,
            Ok(Err(_)) | Err(_) => true,
        }
    }

    /// Asks `/proc`, and never waits long for it: then RELEASE decides.
    async fn search(&self, participants: FileParticipants, file: &SharedFile) -> ProcessSearch {
        let wanted = self.searched(file);
        // Another thread would cost more than this takes.
        if let Some(search) = process::search_closer(&participants, &wanted) {
            return search;
        }
        let search = tokio::task::spawn_blocking(move || process::search(&participants, &wanted));
        match tokio::time::timeout(SEARCH_MAX, search).await {
            Ok(Ok(search)) => search,
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(file = %file.node, "cannot tell which processes have a file open");
                ProcessSearch {
                    finding: CloseFinding::WriterLeft,
                    redirected: false,
                }
            }
        }
    }

    /// The last descriptor of a handle is gone. Called in the order of arrival;
    /// [`FileSystem::finish`] does the rest.
    pub fn release(self: &Arc<Self>, handle: u64) -> Option<ReleaseWork> {
        self.locks.unlock(handle);
        let Some(Handle::Shared(file, access)) = self.handles.remove(handle) else {
            return None;
        };
        let before = self.backlog.of(file.node);
        let publish = match file.released(access) {
            OnRelease::Nothing => None,
            OnRelease::Publish if self.settings.write_behind => Some(self.backlog.add(&file)),
            OnRelease::Publish => Some(self.gates.close([file.place().dir, file.node])),
            OnRelease::Discard => {
                if file.abandon() {
                    self.forget_file(&file); // readers may keep it, but new opens must not join it
                }
                self.files.update_names(&file);
                None
            }
        };
        if publish.is_none() && file.is_open() {
            return None;
        }
        let is_stored = publish.is_none() && before.is_empty();
        let lingers = is_stored && (file.lingers_after_close() || file.is_awaited());
        if is_stored && !lingers {
            self.forget_file(&file);
        }
        Some(ReleaseWork {
            file,
            publish,
            before,
            lingers,
        })
    }

    /// Publishes or gives up.
    pub async fn finish(self: &Arc<Self>, ending: ReleaseWork) {
        let ReleaseWork {
            file,
            publish,
            before,
            lingers,
        } = ending;
        if lingers {
            return self.drop_unopened(file, LINGER_MAX);
        }
        // A reader may be the last to close a file that still waits in the backlog.
        if publish.is_some() || !before.is_empty() {
            let gate = publish;
            before.wait().await;
            if gate.is_some() {
                let _room = if self.settings.write_behind && file.is_pending() {
                    self.backlog.room_for(file.attributes().size).await
                } else {
                    None
                };
                self.publish_unwatched(&file).await;
            }
            if file.is_open() {
                return; // a reader, or a process that has opened it again
            }
            if file.lingers_after_close() {
                self.drop_unopened(file, LINGER_MAX);
                return;
            }
            self.forget_file(&file);
        }
        // This removes only content that is not published.
        file.discard().await;
    }

    pub(crate) async fn publish(&self, file: &Arc<SharedFile>) -> FsResult<()> {
        let (first, before) = (file.place(), file.places());
        let published = file.publish().await;
        // Another client may have renamed it, or have removed one of its names.
        let place = file.place();
        if place != first {
            self.names.lock().renamed(&first, place);
        }
        self.files.left_any(file, &before);
        if let Some(published) = published? {
            if published.inode != file.node {
                let (old, new) = (file.node, published.inode);
                self.names.lock().next_version(NextVersion { old, new });
            }
            self.published(&published);
        }
        Ok(())
    }
}
