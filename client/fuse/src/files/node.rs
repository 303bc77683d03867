//! An open file, as the kernel knows it.
//!
//! The kernel keeps one size and one set of pages for each node. So all processes with the same
//! node see the same content, as on a local disk. A file has a second node only while readers keep
//! a generation that another host has replaced. Programs see the same inode number in both.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_client::{FileReader, SavedDraft};
use eggs_open_file::OpenFile;
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, ContentStamp, FileTime, InodeId, QuotaCharge};
use fuser::INodeNo;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;

use crate::bugs::{MountBug, planted};
use crate::delegations::{DelegatedFile, HeldDelegation};
use crate::files::content::FileContent;
use crate::files::drafts::KeptDraft;
use crate::files::publish_barrier::ClosedGate;
use crate::files::quota_claims::QuotaClaim;
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::Xattrs;
use crate::ops::FileWatch;
use crate::takeover::{Ledger, LedgerKey, LedgerRecord, NodeRecord};

/// How long a request waits for the cluster on behalf of another one; a little more than the
/// client's own bound.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(35);

/// A writer that has seen the time of its last change keeps it, if it stores within this time.
const SEEN_TIME_MAX: Duration = Duration::from_secs(1);

pub(crate) struct FileNode {
    /// The number by which the kernel knows it.
    pub(crate) id: INodeNo,
    /// What requests can learn without waiting for a store. Never held across an await.
    pub(crate) view: Mutex<NodeView>,
    /// The mutex is fair, so requests act on the file in the order of their arrival.
    state: Arc<tokio::sync::Mutex<Option<FileState>>>,
    /// Set while an append has held the mutex for longer than [`WAIT_MAX`].
    pub(crate) is_stalled: tokio::sync::watch::Sender<bool>,
    /// Held while the kernel drops outdated pages.
    pub(crate) dropping_pages: tokio::sync::Mutex<()>,
    /// Held while the mount looks whether other hosts have changed the file.
    pub(crate) watch: Arc<tokio::sync::Mutex<FileWatch>>,
    /// Off once the file is closed: another node may have its number then.
    ledger: Mutex<Ledger>,
}

/// A copy of the state, as of the end of the last request.
#[derive(Clone, Default)]
pub(crate) struct NodeView {
    /// `None` until the first open has loaded the file.
    pub(crate) attributes: Option<Attributes>,
    /// The content, if it is just what the cluster shows.
    pub(crate) stored: Option<Arc<FileReader>>,
    /// The directory in which the file had a name last.
    pub(crate) dir: Option<InodeId>,
    /// See [`FileState::opened`].
    pub(crate) opened: Duration,
    /// See [`OpenFile::is_shown`].
    pub(crate) is_shown: bool,
    /// See [`OpenFile::following_base`].
    pub(crate) following: Option<ContentStamp>,
    /// The stored content, while appended bytes wait behind it.
    pub(crate) appended_to: Option<ContentStamp>,
    /// The content that the kernel may still have pages of, while it drops them.
    pub(crate) earlier_base: Option<Arc<FileReader>>,
    /// The last change of the content by a program.
    pub(crate) last_change: Option<LastChange>,
    pub(crate) writers: u32,
    /// The number of handles that read through the kernel's page cache.
    pub(crate) readers: u32,
    /// Whether the kernel has filled pages since the last write.
    pub(crate) was_read: bool,
    /// Whether the kernel may have pages of other content.
    pub(crate) is_outdated: bool,
    /// Whether a crashed daemon may have left pages. Each open drops them, until the first read.
    pub(crate) has_foreign_pages: bool,
    /// The delegation that a new file relies on.
    pub(crate) delegation: Option<Arc<HeldDelegation>>,
    /// Whether the file is closed, and waits for a batch of that delegation.
    pub(crate) is_queued: bool,
    /// The inode, if its content here was lost with an earlier daemon. The node then has no state.
    pub(crate) lost: Option<InodeId>,
    /// Tells the last close that a request waits for the file.
    pub(crate) wanted: CancellationToken,
}

/// The last change of a file by a program.
#[derive(Clone, Copy)]
pub(crate) struct LastChange {
    pub(crate) thread: u32,
    at: Instant,
    /// Whether that thread has asked for the attributes since.
    pub(crate) is_seen: bool,
}

/// All that the mount knows about an open file. The next daemon gets its plain data.
#[derive(Serialize, Deserialize)]
pub(crate) struct FileState {
    pub(crate) core: OpenFile,
    #[serde(skip)]
    pub(crate) content: FileContent,
    /// As programs see them. The inode is that of the file in the cluster.
    pub(crate) attributes: Attributes,
    /// Its name; for a nameless file only the directory counts.
    pub(crate) place: EntryName,
    #[serde(skip)]
    pub(crate) draft: Option<KeptDraft>,
    /// The time that a program has set for content that other hosts do not see yet.
    pub(crate) mtime: Option<FileTime>,
    /// Since when it is open, as a time since the boot.
    pub(crate) opened: Duration,
    /// Whether the base has got bytes of another host since the view was last updated.
    pub(crate) outdates_pages: bool,
    /// Whether the kernel has written pages of a mapping back.
    pub(crate) is_mapped: bool,
    /// The size with which the quotas of the cluster count the file, in bytes.
    pub(crate) counted_bytes: u64,
    /// What the file adds to that.
    #[serde(skip)]
    pub(crate) claim: QuotaClaim,
    /// The extended attributes of a new file, until it is first stored.
    pub(crate) xattrs: Xattrs,
    /// Whether a new file has reserved its own name.
    pub(crate) is_exclusive: bool,
    /// The cookie of the transient file that has reserved the name, for the next daemon.
    #[serde(skip)]
    pub(crate) reservation: Option<eggs_proto::Cookie>,
    /// Set while a new file relies on the delegation of its directory.
    #[serde(skip)]
    pub(crate) delegated: Option<DelegatedFile>,
    /// The thread that has created or truncated it; 0 if the mount cannot see it.
    pub(crate) began_by: u32,
    /// The users who have opened it for writing while it was new, with one thread for each.
    pub(crate) creators: Vec<Caller>,
    /// Whether a retention lock forbids a change of its content, once it has any.
    pub(crate) is_retention_locked: bool,
    /// Keeps later requests waiting while the last close is carried out.
    #[serde(skip)]
    pub(crate) closing: Option<ClosedGate>,
}

/// Exclusive access to the state of an open file.
pub(crate) type LockedFile = tokio::sync::OwnedMappedMutexGuard<Option<FileState>, FileState>;

impl FileNode {
    pub(crate) fn new(id: INodeNo, ledger: Ledger) -> Self {
        Self {
            id,
            view: Mutex::default(),
            state: Arc::default(),
            is_stalled: tokio::sync::watch::Sender::new(false),
            dropping_pages: tokio::sync::Mutex::default(),
            watch: Arc::default(),
            ledger: Mutex::new(ledger),
        }
    }

    /// Locks the state. It is `None` until an open has loaded it.
    pub(crate) async fn lock_slot(&self) -> OwnedMutexGuard<Option<FileState>> {
        let queued_in = {
            let view = self.view.lock();
            view.delegation.clone().filter(|_| view.is_queued)
        };
        if let Some(delegation) = queued_in {
            delegation.flush_now(); // the state stays locked until the batch is answered
        }
        if let Ok(state) = self.state.clone().try_lock_owned() {
            return state;
        }
        self.view.lock().wanted.cancel();
        self.state.clone().lock_owned().await
    }

    /// Locks the state of a loaded file. Fails with `EIO` while a stalled append holds it.
    pub(crate) async fn lock(&self) -> FsResult<LockedFile> {
        let mut stalled = self.is_stalled.subscribe();
        tokio::select! {
            biased;
            slot = self.lock_slot() => require_loaded(slot),
            _ = stalled.wait_for(|stalled| *stalled) => Err(Errno::IO),
        }
    }

    /// The node stays until its handles are released, so that no other open gets its number.
    pub(crate) fn mark_lost(&self, inode: InodeId) {
        self.view.lock().lost = Some(inode);
        let record = || LedgerRecord::Node(self.id.0, NodeRecord::Unsaved(inode, None));
        self.ledger.lock().put(record);
    }

    /// A thread has changed the content now.
    pub(crate) fn touch(&self, file: &mut FileState, thread: u32) {
        let now = crate::kernel::attr::now();
        (file.attributes.mtime, file.attributes.ctime, file.mtime) = (now, now, None);
        self.view.lock().last_change = Some(LastChange {
            thread,
            at: Instant::now(),
            is_seen: false,
        });
    }

    /// A thread has been told the attributes.
    pub(crate) fn note_time_seen(&self, thread: u32) {
        if let Some(last) = &mut self.view.lock().last_change {
            last.is_seen |= last.thread == thread;
        }
    }

    /// The time for the content; `None` for that of the moment at which it appears. git asks for
    /// the time right before it closes a file, and takes another one for a change.
    pub(crate) fn chosen_time(&self, file: &FileState) -> Option<FileTime> {
        let last = self.view.lock().last_change;
        let is_seen = last.is_some_and(|it| it.is_seen && it.at.elapsed() < SEEN_TIME_MAX);
        file.mtime.or(is_seen.then_some(file.attributes.mtime))
    }

    /// Returns true if a reader may have filled pages since the kernel dropped those of a write.
    pub(crate) fn may_have_pages(&self) -> bool {
        let view = self.view.lock();
        view.readers > 0 || (view.was_read && !planted(MountBug::DepartedReaderIgnored))
    }

    pub(crate) fn leave_ledger(&self) {
        std::mem::take(&mut *self.ledger.lock()).remove(LedgerKey::Node(self.id.0));
    }

    /// Lets other requests see the state, and the next daemon.
    pub(crate) fn update_view(&self, state: &mut FileState) {
        state.attributes.size = state.core.size();
        let record = || LedgerRecord::Node(self.id.0, NodeRecord::of_file(state));
        self.ledger.lock().put(record);
        let mut view = self.view.lock();
        // In one step with the view, so that the kernel drops its pages neither early nor late.
        view.is_outdated |= std::mem::take(&mut state.outdates_pages);
        view.attributes = Some(state.attributes);
        view.delegation = state
            .delegated
            .as_ref()
            .map(|delegated| delegated.delegation.clone());
        (view.dir, view.opened) = (Some(state.place.dir), state.opened);
        view.is_shown = state.core.is_shown();
        view.following = state.core.following_base();
        let base = state.content.base.as_ref();
        let appended_to = base.filter(|_| state.core.has_unsaved_appends());
        view.appended_to = appended_to.map(|base| base.content());
        view.stored = base.filter(|_| !state.core.differs_from_cluster()).cloned();
    }
}

pub(crate) fn require_loaded(slot: OwnedMutexGuard<Option<FileState>>) -> FsResult<LockedFile> {
    OwnedMutexGuard::try_map(slot, Option::as_mut).map_err(|_| Errno::STALE)
}

impl FileState {
    pub(crate) fn new(core: OpenFile, attributes: Attributes, place: EntryName) -> Self {
        Self {
            opened: eggs_client::boot_time(),
            is_mapped: false,
            outdates_pages: false,
            counted_bytes: core.base_size(),
            claim: QuotaClaim::default(),
            core,
            content: FileContent::default(),
            attributes,
            place,
            draft: None,
            mtime: None,
            xattrs: Xattrs::new(),
            is_exclusive: false,
            reservation: None,
            delegated: None,
            began_by: 0,
            creators: Vec::new(),
            is_retention_locked: false,
            closing: None,
        }
    }

    /// A file whose content the cluster has.
    pub(crate) fn of_stored(base: Arc<FileReader>, known: Attributes, place: EntryName) -> Self {
        let mut file = Self::new(OpenFile::existing(base.content()), known, place);
        file.content.base = Some(base);
        file
    }

    /// The draft, with its present ending.
    pub(crate) fn saved_draft(&self) -> Option<SavedDraft> {
        let mut draft = self.draft.as_ref()?.saved.clone();
        draft.terms.at_deadline = self.core.draft_ending()?;
        Some(draft)
    }

    /// Returns true if the cluster has no inode with the attributes of the file.
    pub(crate) fn keeps_attributes(&self) -> bool {
        (self.core.is_new() || self.core.is_nameless()) && self.draft.is_none()
    }

    /// Refuses a change of content that an `fsync` has published below a retention lock.
    pub(crate) fn check_retention(&self) -> FsResult<()> {
        if self.is_retention_locked && self.core.base_size() > 0 && !self.core.is_replacement() {
            return Err(Errno::PERM);
        }
        Ok(())
    }

    pub(crate) fn quota_charge(&self, size: u64) -> QuotaCharge {
        let is_counted = !self.core.is_new() && !self.core.is_nameless();
        QuotaCharge::of_file(size.into(), is_counted.then_some(self.counted_bytes.into()))
    }
}
