//! An open file, as the kernel knows it.
//!
//! The kernel keeps one size and one set of pages for each node. So all processes with the same
//! node see the same content, as on a local disk. A file has a second node only while readers keep
//! a generation that another host has replaced. Programs see the same inode number in both.

use std::sync::Arc;
use std::time::Duration;

use eggs_client::{CommitTurn, FileReader, SavedDraft};
use eggs_open_file::{KernelPages, OpenAttributes, OpenFile};
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, ContentStamp, InodeId, Name, QuotaCharge};
use fuser::INodeNo;
use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;
use tokio_util::sync::CancellationToken;

use super::content::FileContent;
use super::drafts::KeptDraft;
use super::follow::FileWatch;
use super::pages::NodePages;
use super::quota_claims::QuotaClaim;
use crate::delegations::{DelegatedFile, HeldDelegation};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::Xattrs;
use crate::ledger::{Ledger, LedgerKey, LedgerRecord, NodeRecord, StoredContent, WritersEnding};
use crate::tables::publish_barrier::ClosedGate;

/// The attributes of an open file. Requests use them without locking the file.
pub(crate) type SharedAttributes = Arc<Mutex<OpenAttributes>>;

pub(crate) struct FileNode {
    /// The number by which the kernel knows it.
    pub(crate) id: INodeNo,
    /// What requests can learn without waiting for a store. Never held across an await.
    pub(crate) view: Mutex<NodeView>,
    /// The mutex is fair, so requests act on the file in the order of their arrival.
    state: Arc<tokio::sync::Mutex<Option<FileState>>>,
    /// Set while an append holds the mutex, and its request has timed out.
    pub(crate) is_stalled: tokio::sync::watch::Sender<bool>,
    pub(crate) pages: NodePages,
    /// Held while the mount looks whether other hosts have changed the file.
    pub(super) watch: Arc<tokio::sync::Mutex<FileWatch>>,
    /// Off once the file is closed: another node may have its number then.
    ledger: Mutex<Ledger>,
}

/// A copy of the state, as of the end of the last request.
#[derive(Clone, Default)]
pub(crate) struct NodeView {
    /// `None` until the first open has loaded the file.
    attributes: Option<SharedAttributes>,
    /// The content, if it equals the published content.
    pub(crate) stored: Option<Arc<FileReader>>,
    /// The directory in which the file had a name last.
    pub(crate) dir: Option<InodeId>,
    /// See [`FileState::opened`].
    pub(crate) opened: Duration,
    /// See [`OpenFile::following_base`].
    pub(crate) following: Option<ContentStamp>,
    /// The stored content, while appended bytes wait behind it.
    pub(crate) appended_to: Option<ContentStamp>,
    /// Whether there are changes to store.
    pub(crate) is_unsaved: bool,
    /// The number of handles that may write.
    pub(crate) writers: u32,
    /// The delegation that a new file relies on.
    pub(crate) delegation: Option<Arc<HeldDelegation>>,
    /// Whether the file is closed, and waits for a batch of that delegation.
    pub(crate) is_queued: bool,
    /// The inode, if its content here was lost with an earlier daemon. The node then has no state.
    pub(crate) lost: Option<InodeId>,
    /// Tells the last close that a request waits for the file.
    pub(crate) wanted: CancellationToken,
}

/// All that the mount knows about an open file.
pub(crate) struct FileState {
    pub(crate) core: OpenFile,
    pub(crate) content: FileContent,
    pub(crate) attributes: SharedAttributes,
    /// Its name; for a nameless file only the directory counts.
    pub(crate) place: EntryName,
    pub(crate) draft: Option<KeptDraft>,
    /// The turn to commit, while steps or a split append need it.
    pub(super) turn: Option<CommitTurn>,
    /// Why the last store has failed, if one has.
    pub(crate) last_failure: Option<Errno>,
    /// The bytes that were stored within their `write` since then.
    pub(super) written_through: u64,
    /// Since when it is open, as a time since the boot.
    pub(crate) opened: Duration,
    /// The size with which the quotas of the cluster count the file, in bytes.
    pub(crate) counted_bytes: u64,
    /// What the file adds to that.
    pub(crate) claim: QuotaClaim,
    /// The extended attributes of a new file, until it is first stored.
    pub(crate) xattrs: Xattrs,
    /// Whether a new file has reserved its own name.
    pub(crate) is_exclusive: bool,
    /// The cookie of the transient file that has reserved a name, for the next daemon.
    pub(crate) reservation: Option<eggs_proto::Cookie>,
    /// Set while a new file relies on the delegation of its directory.
    pub(crate) delegated: Option<DelegatedFile>,
    /// The thread that has created or truncated it; 0 if the mount cannot see it.
    pub(crate) began_by: u32,
    /// The users who have opened it for writing while it was new, with one thread for each.
    pub(crate) creators: Vec<Caller>,
    /// Whether a retention lock forbids a change of its content, once it has any.
    pub(crate) is_retention_locked: bool,
    /// Keeps later requests waiting while the last close is carried out.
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
            pages: NodePages::default(),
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

    /// `None` until the first open has loaded the file.
    pub(crate) fn shared_attributes(&self) -> Option<SharedAttributes> {
        self.view.lock().attributes.clone()
    }

    /// The attributes as programs see them, once the file is loaded.
    pub(crate) fn attributes(&self) -> Option<Attributes> {
        self.view.lock().attributes()
    }

    pub(crate) fn leave_ledger(&self) {
        std::mem::take(&mut *self.ledger.lock()).remove(LedgerKey::Node(self.id.0));
    }

    /// Lets other requests see the state, and the next daemon.
    pub(crate) fn update_view(&self, state: &mut FileState) {
        self.update_view_with(state, |_| ());
    }

    /// The same with an event for the pages. Both happen in one step, so that the kernel drops its
    /// pages neither early nor late.
    pub(crate) fn update_view_with(
        &self,
        state: &mut FileState,
        event: impl FnOnce(&mut KernelPages<Arc<FileReader>>),
    ) {
        let (mut view, mut pages) = (self.view.lock(), self.pages.lock());
        event(&mut pages);
        pages.follow_file(&state.core);
        state.attributes.lock().follow_file(&state.core);
        self.ledger
            .lock()
            .put(|| LedgerRecord::Node(self.id.0, state.to_record()));
        view.attributes
            .get_or_insert_with(|| state.attributes.clone());
        view.delegation = state
            .delegated
            .as_ref()
            .map(|delegated| delegated.delegation.clone());
        (view.dir, view.opened) = (Some(state.place.dir), state.opened);
        view.is_unsaved = state.core.unsaved().is_some();
        view.following = state.core.following_base();
        let base = state.content.base.as_ref();
        let appended_to = base.filter(|_| state.core.has_unsaved_appends());
        view.appended_to = appended_to.map(|base| base.content());
        view.stored = base.filter(|_| !state.core.differs_from_cluster()).cloned();
    }
}

impl NodeView {
    /// See [`FileNode::attributes`].
    pub(crate) fn attributes(&self) -> Option<Attributes> {
        Some(self.attributes.as_ref()?.lock().shown())
    }
}

/// A name for a file that has none of its own, or whose name the mount does not know.
pub(crate) fn placeholder_name(dir: InodeId, file: InodeId) -> FsResult<EntryName> {
    let name = Name::new(format!(".eggsfs-{:x}", file.get()))?;
    Ok(EntryName { dir, name })
}

pub(crate) fn require_loaded(slot: OwnedMutexGuard<Option<FileState>>) -> FsResult<LockedFile> {
    OwnedMutexGuard::try_map(slot, Option::as_mut).map_err(|_| Errno::STALE)
}

impl FileState {
    pub(crate) fn new(core: OpenFile, attributes: OpenAttributes, place: EntryName) -> Self {
        Self {
            opened: eggs_client::boot_time(),
            counted_bytes: core.base_size(),
            claim: QuotaClaim::default(),
            core,
            content: FileContent::default(),
            attributes: Arc::new(Mutex::new(attributes)),
            place,
            draft: None,
            turn: None,
            last_failure: None,
            written_through: 0,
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
        let mut file = Self::new(
            OpenFile::existing(base.content()),
            OpenAttributes::new(known),
            place,
        );
        file.content.base = Some(base);
        file
    }

    /// The attributes as programs see them.
    pub(crate) fn attributes(&self) -> Attributes {
        self.attributes.lock().shown()
    }

    /// The inode of the file in the cluster.
    pub(crate) fn inode(&self) -> InodeId {
        self.attributes.lock().inode()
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

    /// What is left of the file after a crash.
    fn to_record(&self) -> NodeRecord {
        let core = &self.core;
        let writers = if !core.differs_from_cluster() {
            Some(WritersEnding::Continue)
        } else if core.has_unsaved_appends() && !core.is_replacement() && !core.has_draft() {
            Some(WritersEnding::Lose) // a read stores them first
        } else {
            core.is_empty_here_and_there()
                .then_some(WritersEnding::Stop)
        };
        let Some((writers, base)) = writers.zip(self.content.base.as_ref()) else {
            return match self.reservation {
                Some(cookie) if core.is_new() && self.draft.is_none() => {
                    NodeRecord::Reserved(self.inode(), cookie)
                }
                Some(_) | None => NodeRecord::Unsaved(self.inode(), self.saved_draft()),
            };
        };
        let content = StoredContent {
            attributes: self.attributes(),
            place: self.place.clone(),
            base: (base.inode(), base.content()),
        };
        NodeRecord::Stored(content, writers)
    }
}
