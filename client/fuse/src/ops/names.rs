//! Changing names: symlink, link, unlink, rename.
//!
//! Programs commit a file by giving it another name. So a rename or link first publishes what was
//! written, and then only the cluster changes names. Commits name the inode, so they never depend
//! on a name.

use std::sync::Arc;

use eggs_client::RenameEntry;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{InodeId, QuotaCharge};
use fuser::INodeNo;

use crate::file_system::FileSystem;
use crate::files::node::{FileNode, LockedFile, placeholder_name};
use crate::kernel::attr::{SeenAttributes, created_attributes};
use crate::kernel::caller::Caller;
use crate::kernel::errno::{Errno, FsResult};

impl FileSystem {
    /// Makes a symlink. A named pipe, a socket or a device is one with its kind in the mode, and
    /// with its number as target and size.
    pub(crate) async fn make_symlink(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
        (target, size): (&[u8], u64),
    ) -> FsResult<SeenAttributes> {
        self.check_name_free(&place)?;
        let new = self
            .plan_inode(who, place.dir, eggs_proto::InodeKind::Symlink, mode)
            .await?;
        let inode = self
            .mount
            .client
            .symlink(place.dir, &place.name, target, new.requested);
        Ok(self.record_created(&place, created_attributes(inode.await?, size, new.exact)))
    }

    /// Gives a file one more name.
    pub async fn link(
        self: &Arc<Self>,
        id: INodeNo,
        target: EntryName,
    ) -> FsResult<SeenAttributes> {
        self.check_changeable(target.dir)?;
        self.check_name_free(&target)?;
        self.files.refuse_lost(id)?;
        if let Some(node) = self.files.nodes.get(id) {
            let mut file = node.lock().await?;
            if file.core.is_nameless() {
                return self.link_nameless(&node, file, target).await;
            }
            file.core.make_visible();
            drop(self.files.run_due_steps(&node, file).await?);
        }
        let source = self.mount.names.lock().place_near(id, target.dir).cloned();
        if source.is_none() && self.mount.settings.gateway {
            return Err(Errno::STALE); // the NFS client looks the name up, and tries again
        }
        let (source, inode) = (source.ok_or(Errno::NOENT)?, self.inode_of(id)?);

        self.mount
            .client
            .hard_link(source, target.clone(), inode)
            .await?;
        self.count_links(Some(inode)).await;
        let seen = self.getattr(id).await?;
        self.mount.names.lock().record_lookup(target, &seen);
        Ok(seen)
    }

    /// Names a file of `O_TMPFILE`. After `EEXIST` the program may try another name.
    async fn link_nameless(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
        target: EntryName,
    ) -> FsResult<SeenAttributes> {
        // A draft would take the name from a file that another host has created with `O_EXCL`.
        let mut claim = self.mount.client.create_content(target.dir, target.dir);
        claim.reserve_name(&target.name).await?;
        file.place = target.clone();
        file.core.on_link();
        let seen = SeenAttributes::open(
            node.id,
            self.files.run_due_steps(node, file).await?.attributes(),
        );
        self.mount.names.lock().record_lookup(target, &seen);
        Ok(seen)
    }

    /// Removes a file or symlink.
    pub async fn unlink(self: &Arc<Self>, place: EntryName) -> FsResult<()> {
        self.check_changeable(place.dir)?;
        self.mount.gates.unordered_for(&[place.dir]).await;
        match self.new_file_at(&place).await? {
            Some((node, file)) => self.unlink_new(&node, file).await?,
            None => {
                let known = self.mount.names.lock().inode_at(&place);
                self.mount.gates.pending_for(known.as_slice()).await;
                if !self.delegations.may_acquire(place.dir).await?
                    || self.unlink_delegated(&place).await.is_none()
                {
                    self.mount
                        .client
                        .unlink(place.dir, &place.name, None)
                        .await?;
                    self.count_links(known).await;
                }
            }
        }
        self.note_removal(&place).await;
        self.mount.names.lock().record_unlink(&place);
        Ok(())
    }

    /// The file with this name is gone, so its quotas are about to have more room. It may have
    /// grown since the kernel last asked for its size.
    async fn note_removal(&self, place: &EntryName) {
        if self.mount.names.lock().inode_at(place).is_some() {
            let freed = QuotaCharge::of_file(eggs_proto::FILE_BYTES_MAX.into(), None);
            self.files.note_freed(place.dir, freed).await;
        }
    }

    pub async fn rename(self: &Arc<Self>, rename: RenameEntry, replace: Replace) -> FsResult<()> {
        let (source, target) = (&rename.source, &rename.target);
        if source == target {
            return Ok(());
        }
        self.check_removable(source)?;
        self.check_changeable(target.dir)?;
        self.mount
            .gates
            .pending_for(&[source.dir, target.dir])
            .await;
        let may_acquire =
            source.dir == target.dir && self.delegations.may_acquire(source.dir).await?;
        if may_acquire && self.rename_delegated(&rename, replace).await.is_some() {
            self.mount
                .names
                .lock()
                .record_rename(source, target.clone());
            return Ok(());
        }

        self.make_visible_at(source).await?;
        match replace {
            Replace::Exchange => self.make_visible_at(target).await?,
            Replace::Never => self.check_name_free(target)?,
            Replace::Files => self.wait_until_empty(target).await?,
        }
        self.hand_to_cluster(source).await;
        self.hand_to_cluster(target).await;
        // Locking a new file at the target keeps it from taking the name back.
        let replaced = self.new_file_at(target).await?;
        self.mount.client.rename(rename.clone(), replace).await?;
        self.note_removal(target).await;
        if let Some((node, file)) = replaced {
            self.unlink_new(&node, file).await?;
        }
        match replace {
            Replace::Exchange => self.mount.names.lock().record_exchange(source, target),
            Replace::Never | Replace::Files => self
                .mount
                .names
                .lock()
                .record_rename(source, target.clone()),
        }
        Ok(())
    }

    pub(super) fn written_nodes(&self, inode: Option<InodeId>) -> Vec<Arc<FileNode>> {
        let nodes = inode
            .into_iter()
            .flat_map(|it| self.files.nodes.nodes_of(it));
        nodes.filter(|node| node.view.lock().writers > 0).collect()
    }

    /// A file with unsaved changes shows its own attributes, so these have to follow its names.
    async fn count_links(&self, inode: Option<InodeId>) {
        for node in self.written_nodes(inode) {
            // Not with the file locked: the shard may recall its draft, which waits for a RELEASE.
            if self.files.refresh_status(&node).await.is_ok()
                && let Ok(mut file) = node.lock().await
                && file.attributes().links == 0
            {
                file.core.on_last_unlink();
                node.update_view(&mut file);
            }
        }
    }

    async fn make_visible_at(self: &Arc<Self>, place: &EntryName) -> FsResult<()> {
        let known = self.mount.names.lock().inode_at(place);
        let new = self.files.nodes.new_file_at(place);
        let new = new.filter(|node| node.view.lock().writers > 0);
        for node in self.written_nodes(known).into_iter().chain(new) {
            let mut file = match node.lock().await {
                Err(Errno::STALE) => continue, // its open has failed, so nothing was written
                file => file?,
            };
            file.core.make_visible();
            drop(self.files.run_due_steps(&node, file).await?);
        }
        Ok(())
    }

    /// Finds and locks the file with this name, if only this mount knows the name.
    async fn new_file_at(
        &self,
        place: &EntryName,
    ) -> FsResult<Option<(Arc<FileNode>, LockedFile)>> {
        let Some(node) = self.files.nodes.new_file_at(place) else {
            return Ok(None);
        };
        let file = node.lock().await?;
        Ok(file.core.is_new().then_some((node, file)))
    }

    async fn unlink_new(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        mut file: LockedFile,
    ) -> FsResult<()> {
        let guard = placeholder_name(file.place.dir, file.inode())?;
        let is_exclusive = std::mem::take(&mut file.is_exclusive);
        if let Some(unused) = file.content.inode.take() {
            unused.abort().await?; // frees what it has reserved
        } else if let Some(stream) = file.content.transient().filter(|_| is_exclusive) {
            stream.reserve_name(&guard.name).await?; // it reserves only one name
        }
        file.core.on_unlink();
        self.files.run_due_steps(node, file).await.map(drop)
    }

    /// Refuses `.snapshots` and all names below it. The kernel has just looked the name up.
    pub(super) fn check_removable(&self, place: &EntryName) -> FsResult<()> {
        let known = self.mount.names.lock().inode_at(place);
        self.check_changeable(known.unwrap_or(place.dir))
    }

    /// Refuses names of files that only this mount knows; the cluster refuses all others.
    pub(crate) fn check_name_free(&self, place: &EntryName) -> FsResult<()> {
        self.files
            .nodes
            .new_file_at(place)
            .map_or(Ok(()), |_| Err(Errno::EXIST))
    }
}
