//! Rebuilds open files, handles and locks from what an earlier daemon has left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_client::SavedDraft;
use eggs_open_file::HeldLock;
use eggs_proto::shard::{AbortTransient, DraftEnding, FilePlace};
use eggs_proto::{InodeId, LONG_LEASE_MS};
use fuser::INodeNo;
use futures::future::join_all;

use super::records::WritersEnding;
use super::state::{HandedFile, MountState};
use super::{HandleRecord, HandleStanding, LedgerKey, LedgerRecord, NodeRecord, StateFile};
use crate::file_system::FileSystem;
use crate::files::content::COPY_BYTES;
use crate::files::node::{FileNode, FileState};
use crate::files::spool::SpoolFile;
use crate::kernel::attr::{SeenAttributes, to_inode};
use crate::kernel::errno::{Errno, FsResult};
use crate::mount::metrics;
use crate::tables::handles::FileHandle;

/// How long programs wait for the drafts of a crashed daemon to end. Their deadline ends them, too.
const DRAFTS_WAIT: Duration = Duration::from_secs(5);
/// After a crash, the kernel uses names that only the earlier daemon knew for at most this time.
const OLD_NAMES_MAX: Duration = Duration::from_millis(LONG_LEASE_MS);

type NodeHandles = Vec<(u64, HandleRecord)>;

impl FileSystem {
    /// Continues the ledger, and the state if there is one. No request is being served yet.
    pub(super) async fn restore(self: &Arc<Self>, state: Option<MountState>, bytes: &StateFile) {
        let mut nodes = BTreeMap::new();
        let mut handles = BTreeMap::<u64, NodeHandles>::new();
        let mut locks = BTreeMap::<InodeId, Vec<HeldLock>>::new();
        for record in self.ledger.records() {
            match record {
                LedgerRecord::Header(_) => {}
                LedgerRecord::Node(id, node) => drop(nodes.insert(id, node)),
                LedgerRecord::Handle(number, open) => {
                    handles.entry(open.node).or_default().push((number, open));
                }
                LedgerRecord::Lock(file, lock) => locks.entry(file).or_default().push(lock),
                LedgerRecord::Delegation(dir) => {
                    self.delegations.record_loss(dir, Errno::IO);
                    self.ledger.remove(LedgerKey::Delegation(dir));
                }
                LedgerRecord::Loss(dir, errno) => self.delegations.record_loss(dir, Errno(errno)),
                LedgerRecord::FurtherLosses => self.delegations.record_further_losses(),
            }
        }
        // These were still being opened.
        for (_, unfinished) in handles.extract_if(.., |id, _| !nodes.contains_key(id)) {
            for (number, _) in unfinished {
                self.ledger.remove(LedgerKey::Handle(number));
            }
        }
        let has_crashed = state.is_none();
        let mut handed = self.restore_names(state, &nodes);
        let unlocked = self.restore_locks(locks, &handles).await;
        let mut leftovers = Vec::new();
        for (id, record) in nodes {
            let mut open = handles.remove(&id).unwrap_or_default();
            let mut file = handed.remove(&id);
            for (number, handle) in open.iter_mut().filter(|(it, _)| unlocked.contains(it)) {
                handle.standing = HandleStanding::Lost;
                file.take_if(|file| file.state.core.has_handle(*number));
            }
            let file = match file {
                Some(file) => self.rebuild_file(file, bytes).await.ok(),
                None => None,
            };
            if file.is_none() {
                let writers = (open.iter()).filter(|(_, it)| it.standing != HandleStanding::Usable);
                let numbers = writers.map(|(number, _)| *number).collect();
                leftovers.push(self.end_leftovers(record.clone(), numbers));
            }
            self.restore_node(INodeNo(id), record, file, open).await;
        }
        let _continues_by_deadline = tokio::time::timeout(DRAFTS_WAIT, join_all(leftovers)).await;
        if has_crashed {
            let until = Instant::now() + OLD_NAMES_MAX;
            self.names.lock().note_crash(until);
        }
    }

    /// Returns the open files of the state, by node.
    fn restore_names(
        &self,
        state: Option<MountState>,
        nodes: &BTreeMap<u64, NodeRecord>,
    ) -> BTreeMap<u64, HandedFile> {
        let client = &self.client;
        if let Some(state) = state {
            *self.names.lock() = state.names;
            for (file, place) in state.places {
                client.note_file_place(file, place);
            }
            return state.files.into_iter().map(|it| (it.node, it)).collect();
        }
        for (id, record) in nodes {
            if let NodeRecord::Stored(content, _) = record {
                let seen = SeenAttributes::open(INodeNo(*id), content.attributes);
                let place = FilePlace::Name(content.place.clone());
                client.note_file_place(content.attributes.inode, place);
                let mut names = self.names.lock();
                names.record_lookup(content.place.clone(), &seen);
            }
        }
        BTreeMap::new()
    }

    /// Returns the handles whose locks have expired meanwhile.
    async fn restore_locks(
        self: &Arc<Self>,
        locks: BTreeMap<InodeId, Vec<HeldLock>>,
        handles: &BTreeMap<u64, NodeHandles>,
    ) -> BTreeSet<u64> {
        let open: BTreeSet<u64> = handles.values().flatten().map(|(it, _)| *it).collect();
        let resumed = locks.into_iter().map(async |(file, mut held)| {
            for released in held.extract_if(.., |lock| !open.contains(&lock.handle)) {
                self.ledger.remove(LedgerKey::Lock(file, released));
            }
            let is_lost = !self.resume_locks(file, held.clone()).await;
            let lost = held.into_iter().filter(move |_| is_lost);
            lost.map(|lock| lock.handle)
        });
        join_all(resumed).await.into_iter().flatten().collect()
    }

    async fn rebuild_file(
        self: &Arc<Self>,
        handed: HandedFile,
        bytes: &StateFile,
    ) -> FsResult<FileState> {
        let mut file = handed.state;
        let pieces = file.core.unsaved_pieces(COPY_BYTES);
        if !pieces.is_empty() {
            let spool = SpoolFile::create(self.settings.spool_dir.clone()).await?;
            let mut offset = handed.unsaved_at;
            for piece in pieces {
                let len = piece.end - piece.start;
                let data = bytes.read(offset, len as usize).await?;
                spool.write(piece.start, data).await?;
                offset += len;
            }
            file.content.adopt_spool(spool);
        }
        file.content.base = handed.base.map(|(inode, stamp)| {
            let draft = handed.draft.as_ref().filter(|draft| draft.file == inode);
            let cookie = draft.map(|draft| draft.cookie);
            self.client.reader_for(inode, cookie, stamp)
        });
        file.draft = handed.draft.map(|it| self.keep_draft(it, Duration::ZERO));
        Ok(file)
    }

    async fn restore_node(
        self: &Arc<Self>,
        id: INodeNo,
        record: NodeRecord,
        handed: Option<FileState>,
        handles: NodeHandles,
    ) {
        if handed.is_none() {
            self.names.lock().renew_pages(id, None);
        }
        let (inode, file, writers) = match (handed, record) {
            (Some(file), _) => (file.attributes.inode, Some(file), WritersEnding::Continue),
            (None, NodeRecord::Stored(stored, writers)) => {
                let base = self.client.reader_for(stored.base.0, None, stored.base.1);
                let mut file = FileState::of_stored(base, stored.attributes, stored.place);
                // It may be as old as any retention.
                (file.opened, file.outdates_pages) = (Duration::ZERO, true);
                (stored.attributes.inode, Some(file), writers)
            }
            (None, NodeRecord::Unsaved(inode, _) | NodeRecord::Reserved(inode, _)) => {
                (inode, None, WritersEnding::Lose)
            }
        };
        let (mut node, mut has_lost) = (None, false);
        for (number, handle) in handles {
            let standing = match (handle.standing, writers) {
                _ if file.is_none() => HandleStanding::Lost,
                (HandleStanding::Dormant(_), WritersEnding::Lose) => HandleStanding::Lost,
                (HandleStanding::Dormant(_), WritersEnding::Stop) => HandleStanding::Usable,
                (standing, _) => standing,
            };
            has_lost |= standing == HandleStanding::Lost && standing != handle.standing;
            let shared = node.insert(self.files.acquire_node(id, inode, &self.ledger));
            let mut open = FileHandle::new(shared.clone(), handle.opener);
            open.writes = file.as_ref().is_some_and(|it| it.core.has_handle(number));
            if !open.writes || standing == HandleStanding::Lost {
                open.standing = standing;
            }
            // Before the record of the node, which is about to say that nothing is lost.
            self.handles.put_file(number, open, standing);
        }
        let Some(node) = node else {
            return self.ledger.remove(LedgerKey::Node(id.0));
        };
        if has_lost {
            metrics::add_to(|all| &all.lost_files, 1);
            tracing::warn!(file = %inode, "unsaved content is lost, so its programs get an error");
        }
        let Some(file) = file else {
            return node.mark_lost(inode);
        };
        let mut slot = node.lock_slot().await;
        let file = slot.insert(file);
        node.update_view(file);
        if file.core.is_new() {
            self.files.enter_name(&file.place, &node);
        }
        self.store_appends_soon(&node, file);
        self.watch_open_files();
    }

    /// Ends the draft or the reserved name of a file that had these writers in a crashed daemon.
    async fn end_leftovers(self: &Arc<Self>, record: NodeRecord, writers: Vec<u64>) {
        match record {
            NodeRecord::Stored(..) | NodeRecord::Unsaved(_, None) => {}
            NodeRecord::Reserved(file, cookie) => {
                let abort = AbortTransient { file, cookie };
                let aborted: Result<(), _> = self.client.shard_change(file.shard(), abort).await;
                if let Err(error) = aborted {
                    tracing::debug!(%file, %error, "a reserved name ends by its deadline");
                }
            }
            NodeRecord::Unsaved(_, Some(left)) if left.terms.replaces.is_none() => {
                self.end_left_draft(left).await;
            }
            // Only the kernel's queue tells whether the last `close` was the end of the file. A
            // child of the writer closes it, too, and half a file must not replace a whole one.
            NodeRecord::Unsaved(_, Some(mut left)) => {
                let fs = self.clone();
                tokio::spawn(async move {
                    fs.read_kernel_queue().await;
                    if writers.iter().any(|it| fs.handles.any_file(*it).is_ok()) {
                        left.terms.at_deadline = DraftEnding::SetAside;
                    }
                    fs.end_left_draft(left).await;
                });
            }
        }
    }

    /// A file that was closed appears now, and no other host waits for the recall of a draft.
    async fn end_left_draft(&self, left: SavedDraft) {
        let (file, ending) = (left.file, left.terms.at_deadline);
        if let Err(error) = self.client.end_draft(left, ending, None).await {
            tracing::debug!(%file, %error, "a draft ends by its deadline");
        }
    }

    /// Makes the kernel drop the pages that the earlier daemon may have left outdated.
    pub(super) async fn drop_inherited_pages(self: Arc<Self>) {
        for node in self.files.all_nodes() {
            self.drop_outdated_pages(&node).await;
        }
    }

    /// Refuses a node whose content or name was lost in a crash. With `ESTALE` the kernel looks the
    /// path up again, and gets a good node.
    pub(crate) fn refuse_lost(&self, id: INodeNo) -> FsResult<()> {
        let is_lost = match self.files.get(id) {
            Some(node) => node.view.lock().lost.is_some(),
            None => !to_inode(id)?.is_directory() && self.names.lock().was_forgotten(id),
        };
        if is_lost { Err(Errno::STALE) } else { Ok(()) }
    }

    /// An open file that is about to be read or changed. A dormant writer becomes a writer again.
    pub(crate) async fn use_handle(self: &Arc<Self>, number: u64) -> FsResult<Arc<FileHandle>> {
        let open = self.handles.file(number)?;
        let HandleStanding::Dormant(access) = open.standing else {
            return Ok(open);
        };
        let mut file = open.node.lock().await?;
        if !file.core.has_handle(number) {
            file.core.on_open(number, access);
            let mut woken = FileHandle::new(open.node.clone(), open.opener);
            woken.writes = true;
            self.handles.put_file(number, woken, open.standing);
        }
        drop(self.settle_file(&open.node, file).await?);
        self.handles.file(number)
    }

    /// The node of an open file that is about to be changed.
    pub(crate) async fn node_to_change(self: &Arc<Self>, number: u64) -> FsResult<Arc<FileNode>> {
        let open = self.use_handle(number).await?;
        open.writes.then(|| open.node.clone()).ok_or(Errno::IO)
    }
}
