//! Rebuilds open files, handles and locks from what an earlier daemon has left.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_client::SavedDraft;
use eggs_open_file::HeldLock;
use eggs_proto::shard::{AbortTransient, DraftEnding, FilePlace};
use eggs_proto::{InodeId, LONG_LEASE_MS};
use fuser::INodeNo;
use futures::future::join_all;

use super::handed_file::{HandedFile, HandedPages};
use super::state::MountState;
use super::{StateFile, Takeover};
use crate::files::content::COPY_BYTES;
use crate::files::handles::FileHandle;
use crate::files::node::FileState;
use crate::files::spool::SpoolFile;
use crate::kernel::attr::SeenAttributes;
use crate::kernel::errno::{Errno, FsResult};
use crate::ledger::{
    HandleRecord, HandleStanding, LedgerKey, LedgerRecord, NodeRecord, WritersEnding,
};
use crate::metrics;

/// How long programs wait for the drafts of a crashed daemon to end. Their deadline ends them, too.
const DRAFTS_WAIT: Duration = Duration::from_secs(5);
/// After a crash, the kernel uses names that only the earlier daemon knew for at most this time.
const OLD_NAMES_MAX: Duration = Duration::from_millis(LONG_LEASE_MS);

type NodeHandles = Vec<(u64, HandleRecord)>;

impl Takeover {
    /// Continues the ledger, and the state if there is one. No request is being served yet.
    pub(crate) async fn restore(&self, state: Option<MountState>, bytes: &StateFile) {
        let mut nodes = BTreeMap::new();
        let mut handles = BTreeMap::<u64, NodeHandles>::new();
        let mut locks = BTreeMap::<InodeId, Vec<HeldLock>>::new();
        for record in self.mount.ledger.records() {
            match record {
                LedgerRecord::Header(_) => {}
                LedgerRecord::Node(id, node) => drop(nodes.insert(id, node)),
                LedgerRecord::Handle(number, open) => {
                    handles.entry(open.node).or_default().push((number, open));
                }
                LedgerRecord::Lock(file, lock) => locks.entry(file).or_default().push(lock),
                LedgerRecord::Delegation(dir) => {
                    self.delegations.losses.record_loss(dir, Errno::IO);
                    self.mount.ledger.remove(LedgerKey::Delegation(dir));
                }
                LedgerRecord::Loss(dir, errno) => {
                    self.delegations.losses.record_loss(dir, Errno(errno))
                }
                LedgerRecord::FurtherLosses => self.delegations.losses.record_further_losses(),
            }
        }
        // These were still being opened.
        for (_, unfinished) in handles.extract_if(.., |id, _| !nodes.contains_key(id)) {
            for (number, _) in unfinished {
                self.mount.ledger.remove(LedgerKey::Handle(number));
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
                file.take_if(|file| file.core.has_handle(*number));
            }
            let pages = file.as_ref().map(|file| file.pages);
            let file = match file {
                Some(file) => self.rebuild_file(file, bytes).await.ok(),
                None => None,
            };
            if file.is_none() {
                let writers = (open.iter()).filter(|(_, it)| it.standing != HandleStanding::Usable);
                let numbers = writers.map(|(number, _)| *number).collect();
                leftovers.push(self.end_leftovers(record.clone(), numbers));
            }
            self.restore_node(INodeNo(id), record, file.zip(pages), open)
                .await;
        }
        let _continues_by_deadline = tokio::time::timeout(DRAFTS_WAIT, join_all(leftovers)).await;
        if has_crashed {
            let until = Instant::now() + OLD_NAMES_MAX;
            self.mount.names.lock().note_crash(until);
        }
    }

    /// Returns the open files of the state, by node.
    fn restore_names(
        &self,
        state: Option<MountState>,
        nodes: &BTreeMap<u64, NodeRecord>,
    ) -> BTreeMap<u64, HandedFile> {
        let client = &self.mount.client;
        if let Some(state) = state {
            *self.mount.names.lock() = state.names;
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
                let mut names = self.mount.names.lock();
                names.record_lookup(content.place.clone(), &seen);
            }
        }
        BTreeMap::new()
    }

    /// Returns the handles whose locks have expired meanwhile.
    async fn restore_locks(
        &self,
        locks: BTreeMap<InodeId, Vec<HeldLock>>,
        handles: &BTreeMap<u64, NodeHandles>,
    ) -> BTreeSet<u64> {
        let open: BTreeSet<u64> = handles.values().flatten().map(|(it, _)| *it).collect();
        let resumed = locks.into_iter().map(async |(file, mut held)| {
            for released in held.extract_if(.., |lock| !open.contains(&lock.handle)) {
                self.mount.ledger.remove(LedgerKey::Lock(file, released));
            }
            let is_lost = !self.locks.resume_locks(file, held.clone()).await;
            let lost = held.into_iter().filter(move |_| is_lost);
            lost.map(|lock| lock.handle)
        });
        join_all(resumed).await.into_iter().flatten().collect()
    }

    async fn rebuild_file(&self, handed: HandedFile, bytes: &StateFile) -> FsResult<FileState> {
        let (base, draft, mut offset) = (handed.base, handed.draft.clone(), handed.unsaved_at);
        let mut file = handed.into_state();
        let pieces = file.core.unsaved_pieces(COPY_BYTES);
        if !pieces.is_empty() {
            let spool = SpoolFile::create(self.mount.settings.spool_dir.clone()).await?;
            for piece in pieces {
                let len = piece.end - piece.start;
                let data = bytes.read(offset, len as usize).await?;
                spool.write(piece.start, data).await?;
                offset += len;
            }
            file.content.adopt_spool(spool);
        }
        file.content.base = base.map(|(inode, stamp)| {
            let draft = draft.as_ref().filter(|draft| draft.file == inode);
            let cookie = draft.map(|draft| draft.cookie);
            self.mount.client.reader_for(inode, cookie, stamp)
        });
        file.draft = draft.map(|it| self.files.keep_draft(it, Duration::ZERO));
        Ok(file)
    }

    async fn restore_node(
        &self,
        id: INodeNo,
        record: NodeRecord,
        handed: Option<(FileState, HandedPages)>,
        handles: NodeHandles,
    ) {
        if handed.is_none() {
            self.mount.names.lock().renew_pages(id, None);
        }
        let pages = handed
            .as_ref()
            .map_or(HandedPages::UNKNOWN, |(_, pages)| *pages);
        let (inode, file, writers) = match (handed, record) {
            (Some((file, _)), _) => (file.inode(), Some(file), WritersEnding::Continue),
            (None, NodeRecord::Stored(stored, writers)) => {
                let base = self
                    .mount
                    .client
                    .reader_for(stored.base.0, None, stored.base.1);
                let mut file = FileState::of_stored(base, stored.attributes, stored.place);
                file.opened = Duration::ZERO; // it may be as old as any retention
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
            let shared = node.insert(self.files.nodes.acquire_node(id, inode, &self.mount.ledger));
            let mut open = FileHandle::new(shared.clone(), handle.opener);
            open.writes = file.as_ref().is_some_and(|it| it.core.has_handle(number));
            if !open.writes || standing == HandleStanding::Lost {
                open.standing = standing;
            }
            // Before the record of the node, which is about to say that nothing is lost.
            self.files.handles.put_file(number, open, standing);
        }
        let Some(node) = node else {
            return self.mount.ledger.remove(LedgerKey::Node(id.0));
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
        node.update_view_with(file, |known| {
            known.on_takeover(pages.origin(), pages.is_mapped)
        });
        if file.core.is_new() {
            self.files.nodes.enter_name(&file.place, &node);
        }
        self.files.store_appends_soon(&node, file);
        self.files.watch_open_files();
    }

    /// Ends the draft or the reserved name of a file that had these writers in a crashed daemon.
    async fn end_leftovers(&self, record: NodeRecord, writers: Vec<u64>) {
        match record {
            NodeRecord::Stored(..) | NodeRecord::Unsaved(_, None) => {}
            NodeRecord::Reserved(file, cookie) => {
                let abort = AbortTransient { file, cookie };
                let aborted: Result<(), _> =
                    self.mount.client.shard_change(file.shard(), abort).await;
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
                let takeover = self.clone();
                tokio::spawn(async move {
                    takeover.mount.kernel.read_queue().await;
                    if writers
                        .iter()
                        .any(|it| takeover.files.handles.any_file(*it).is_ok())
                    {
                        left.terms.at_deadline = DraftEnding::SetAside;
                    }
                    takeover.end_left_draft(left).await;
                });
            }
        }
    }

    /// A file that was closed appears now, and no other host waits for the recall of a draft.
    async fn end_left_draft(&self, left: SavedDraft) {
        let (file, ending) = (left.file, left.terms.at_deadline);
        if let Err(error) = self.mount.client.end_draft(left, ending, None).await {
            tracing::debug!(%file, %error, "a draft ends by its deadline");
        }
    }

    /// Makes the kernel drop the pages that the earlier daemon may have left outdated.
    pub(crate) async fn drop_inherited_pages(self) {
        for node in self.files.nodes.all_nodes() {
            self.files.drop_outdated_pages(&node).await;
        }
    }
}
