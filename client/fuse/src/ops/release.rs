//! Closing and syncing: FLUSH stores, RELEASE publishes.

use std::sync::Arc;

use eggs_open_file::{LockRequest, ProcessFacts, TableOwner};
use eggs_proto::shard::{LockKind, LockRange, LockSpace};

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::files::node::require_loaded;
use crate::kernel::attr::{SeenAttributes, now};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};
use crate::metrics;

impl FileSystem {
    /// A process closes one descriptor of an open file, and waits. That also ends its record locks.
    pub async fn flush(
        self: &Arc<Self>,
        who: Caller,
        handle: u64,
        owner: TableOwner,
    ) -> FsResult<()> {
        let open = self.files.handles.any_file(handle)?;
        let others = self.locks.store_companions(&open.node, owner).await;
        let stored = if open.writes && !planted(MountBug::FlushDropped) {
            self.store_at_close(who, handle, owner).await
        } else {
            Ok(())
        };
        let all = LockRange::whole(LockSpace::Record, LockKind::Exclusive);
        let unlocked = self
            .locks
            .unlock(&open.node, LockRequest::End(owner.0, all))
            .await;
        // The handle may have been lost while this call waited.
        stored
            .and(others)
            .and(self.files.handles.file(handle))
            .and(unlocked)
    }

    async fn store_at_close(
        self: &Arc<Self>,
        who: Caller,
        handle: u64,
        owner: TableOwner,
    ) -> FsResult<()> {
        let node = &self.files.handles.file(handle)?.node.clone();
        let mut file = node.lock().await?;
        // If the handle is lost by now, it decides nothing about the changes.
        self.files.handles.file(handle)?;
        let is_seen = who.pid != 0 && file.core.is_replacement() && !file.core.is_nameless();
        let numbers = [node.id.0, self.shown_number(file.inode()).0];
        let mut closer = match is_seen {
            true => self
                .mount
                .kernel
                .inspect_closer(who.pid, file.began_by, &numbers),
            false => ProcessFacts::default(),
        };
        closer.is_killed &= !planted(MountBug::KillOverlooked);

        file.defer_only_if_small();
        file.core.on_close(owner, closer);
        if file.core.is_deferred() {
            file.attributes.lock().on_appearing(now());
        }
        let is_exposed = file.core.is_new() && file.draft.is_some() && !file.is_exclusive;
        let occupant = || self.mount.client.find_occupant(file.place.clone());
        if is_exposed && !closer.is_killed && occupant().await.is_ok() {
            file.core.on_lost_name();
        }
        self.files.run_due_steps(node, file).await.map(drop)
    }

    /// Makes all that was written durable, and visible to other hosts.
    pub async fn sync(self: &Arc<Self>, handle: u64) -> FsResult<()> {
        let node = &self.files.handles.file(handle)?.node.clone();
        let mut file = node.lock().await?;
        file.core.note_split(None); // the kernel lets no `fsync` in between the parts of a write
        match planted(MountBug::SyncHides) {
            false => file.core.make_visible(),
            true => file.core.make_durable(),
        }
        let dir = self.mount.last_dir(node.id).unwrap_or(file.place.dir);
        if file.core.has_left_delegation() && file.core.is_nameless() {
            return Err(Errno::IO); // it was lost with its delegation
        }
        drop(self.files.run_due_steps(node, file).await?);
        self.delegations.drain_directory(dir).await;
        self.files.handles.file(handle).map(drop)
    }

    /// The last descriptor and mapping of a handle are gone. No process waits for this.
    ///
    /// The thread that reads requests polls this first. So later requests find the gate closed, and
    /// lock the file after this one.
    pub async fn release(self: &Arc<Self>, handle: u64) {
        let Some(open) = self.files.handles.remove_file(handle) else {
            return;
        };
        let node = &open.node;
        let unlocking = self.locks.begin_release(node);
        if open.writes {
            let dir = self.mount.last_dir(node.id);
            let inode = node.attributes().map(|seen| seen.inode);
            let gate = self.mount.gates.block_inodes(dir.into_iter().chain(inode));
            node.view.lock().wanted = gate.wanted.clone();
            self.mount.names.lock().renew_pages(node.id, None);
            if let Ok(mut file) = require_loaded(node.lock_slot().await) {
                file.defer_only_if_small();
                file.core.on_release(handle);
                file.closing = Some(gate);
                // The delegation itself reports a file that it loses.
                let unreported = file.core.has_left_delegation().then_some(file.place.dir);
                match self.files.run_due_steps(node, file).await {
                    Ok(mut file) => {
                        // An open that is under way must not take the old number for the file.
                        let has_moved = crate::kernel::attr::to_inode(node.id) != Ok(file.inode());
                        if has_moved || file.core.is_nameless() {
                            let gone = SeenAttributes::open(node.id, file.attributes());
                            self.mount.names.lock().note_attributes(&gone);
                        }
                        file.closing = None;
                    }
                    Err(errno) => {
                        unreported.inspect(|dir| self.delegations.note_loss(*dir, 1, errno));
                        if !self.mount.settings.gateway || self.keep_stranded(node.id).is_err() {
                            metrics::add_to(|all| &all.lost_files, 1);
                        }
                        if let Some(file) = &mut *node.lock_slot().await {
                            file.closing = None;
                        }
                    }
                }
            }
        }
        // The failure is logged, and the locks expire.
        let _ = self.locks.unlock(node, LockRequest::Release(handle)).await;
        drop(unlocking);
        open.leave_node();
        if self.files.nodes.release_node(node) {
            self.files.stop_guarding(node).await;
        }
    }
}
