//! `lookup` and `getattr`, and the choice of the node that has the current content.

use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, FileTime, InodeId, InodeKind};
use fuser::INodeNo;

use crate::bugs::{MountBug, planted};
use crate::file_system::FileSystem;
use crate::files::node::FileNode;
use crate::kernel::attr::{SeenAttributes, to_inode, to_node};
use crate::kernel::errno::{Errno, FsResult};

impl FileSystem {
    /// The inode of a name. A new file of this mount comes before what other clients see.
    pub async fn lookup(self: &Arc<Self>, place: EntryName) -> FsResult<SeenAttributes> {
        let known = self.mount.names.lock().inode_at(&place);
        // Each path leads through directories, so those do not wait for the closes in them.
        self.mount
            .gates
            .pending_for(known.filter(|it| !it.is_directory()).as_slice())
            .await;
        let new = self.files.nodes.new_file_at(&place);
        let new = new.and_then(|new| Some(SeenAttributes::open(new.id, new.attributes()?)));
        let seen = match (new, self.delegations.lookup_name(&place).await) {
            (Some(seen), _) => seen,
            (None, Some(None)) => return Err(Errno::NOENT),
            (None, Some(Some(inode))) => match self.queued_file(inode) {
                Some(queued) => SeenAttributes::open(to_node(inode), queued),
                None => self.choose_node(self.stat_inode(inode).await?).await?,
            },
            (None, None) => {
                let created = known.and_then(|dir| self.hidden_files(dir));
                let found = self.stat_name(&place).await?;
                if found.inode.kind() == eggs_proto::InodeKind::Symlink {
                    self.mount.client.note_read(found.inode); // the kernel caches its target
                }
                let created = created.filter(|_| known == Some(found.inode));
                self.choose_node(with_creation(found, created)).await?
            }
        };
        let seen = self.with_current_pages(seen).await;
        self.mount.names.lock().record_lookup(place, &seen);
        Ok(seen)
    }

    /// Chooses the node for the next open: the one that processes of this mount write to, else one
    /// of the current generation, else a fresh one. Readers of a replaced file keep theirs.
    pub(super) async fn choose_node(
        self: &Arc<Self>,
        current: Attributes,
    ) -> FsResult<SeenAttributes> {
        let mut nodes = match current.inode.kind() {
            InodeKind::File => self.files.nodes.nodes_of(current.inode),
            InodeKind::Directory | InodeKind::Symlink => Vec::new(),
        };
        if nodes.is_empty() {
            return Ok(SeenAttributes::closed(current));
        }
        nodes.sort_by_cached_key(|node| node.view.lock().writers == 0);
        for node in nodes {
            if node.attributes().is_none() && node.lock().await.is_err() {
                continue; // its open has failed
            }
            let view = node.view.lock().clone();
            let is_current = view
                .attributes()
                .is_none_or(|own| self.files.continues(&own, &current));
            let is_current = is_current || view.stored.is_none();
            if !is_current && view.writers > 0 {
                let mut file = node.lock().await?;
                if !file.core.differs_from_cluster() {
                    file.core.request_refresh();
                }
                let attributes = self.files.run_due_steps(&node, file).await?.attributes();
                return Ok(SeenAttributes::open(node.id, attributes));
            }
            if is_current {
                self.store_outrun_appends(&node, &current).await;
                return self.files.open_attributes(&node, current).await;
            }
        }
        let id = match self.mount.settings.gateway {
            true => to_node(current.inode),
            false => self.files.nodes.unused_node(current.inode),
        };
        Ok(SeenAttributes::open(id, current))
    }

    /// Stores the unsaved appends of a file if another host has changed it, so that it can follow.
    async fn store_outrun_appends(self: &Arc<Self>, node: &Arc<FileNode>, current: &Attributes) {
        let base = node.view.lock().appended_to;
        if base.is_some_and(|base| base != current.content())
            && let Ok(mut file) = node.lock().await
            && !file.core.is_within_append(eggs_client::boot_time())
        {
            file.core.make_durable();
            let _is_for_the_writer = self.files.run_due_steps(node, file).await;
        }
    }

    /// Finds a node again that the kernel, or an NFS client, knows by its number.
    pub(crate) async fn lookup_node(self: &Arc<Self>, id: INodeNo) -> FsResult<SeenAttributes> {
        if to_inode(id)? == InodeId::ROOT && self.root != InodeId::ROOT {
            return Err(Errno::STALE); // it is above the mounted directory
        }
        let seen = self.getattr(id).await?;
        self.mount.names.lock().add_reference(id);
        Ok(seen)
    }

    /// The parent of a directory. The root of the mount is its own parent.
    pub(crate) async fn lookup_parent(self: &Arc<Self>, id: INodeNo) -> FsResult<SeenAttributes> {
        let parent = match to_inode(id)? {
            dir if dir == self.root => dir,
            dir => self.mount.client.directory_info(dir).await?.parent,
        };
        self.lookup_node(to_node(parent)).await
    }

    /// Attributes of a node, for a program that has asked the kernel.
    pub async fn stat(self: &Arc<Self>, id: INodeNo) -> FsResult<SeenAttributes> {
        self.files.refuse_lost(id)?;
        if let Some(own) = self
            .files
            .nodes
            .get(id)
            .and_then(|node| node.shared_attributes())
        {
            own.lock().on_stat();
        }
        Ok(self.with_current_pages(self.getattr(id).await?).await)
    }

    /// Linux takes a larger size first, and drops its pages afterwards. In between, other readers
    /// would get the zeros behind the former end. So the pages go before Linux learns the size.
    async fn with_current_pages(&self, mut seen: SeenAttributes) -> SeenAttributes {
        let Some(node) = self.files.nodes.get(seen.node) else {
            return seen;
        };
        if !planted(MountBug::SizeBeforePages) {
            self.files.drop_outdated_pages(&node).await;
        }
        if node.pages.hide_holes() {
            seen.attributes.physical_bytes = seen.attributes.size;
        }
        seen
    }

    pub(crate) async fn getattr(self: &Arc<Self>, id: INodeNo) -> FsResult<SeenAttributes> {
        // An NFS client asks for the attributes in place of each `open`.
        if self.mount.settings.gateway && self.files.nodes.get(id).is_some() {
            return self
                .choose_node(self.stat_inode(to_inode(id)?).await?)
                .await;
        }
        let view = self
            .files
            .nodes
            .get(id)
            .map(|open| open.view.lock().clone());
        let mut seen = match view.map(|view| (view.attributes(), view.stored)) {
            Some((Some(own), None)) => SeenAttributes::open(id, own),
            Some(_) | None => {
                let inode = self.inode_of(id)?;
                if self.files.nodes.get(id).is_none() {
                    self.refuse_moved(id)?;
                }
                let created = self.hidden_files(inode);
                let found = self.stat_inode(inode).await;
                let current = found.map_err(|errno| self.stale_if_gone(id, errno))?;
                match self.files.nodes.get(id) {
                    Some(open) => self.files.open_attributes(&open, current).await?,
                    None if to_node(inode) == id => {
                        SeenAttributes::closed(with_creation(current, created))
                    }
                    None => SeenAttributes::open(id, current),
                }
            }
        };
        let mut names = self.mount.names.lock();
        names.note_attributes(&seen);
        // For the cluster an old version still has the file.
        if seen.attributes.links == 1 && names.is_removed(id) {
            seen.attributes.links = 0;
        }
        Ok(seen)
    }

    /// The number of files of a directory that only this mount knows, and the time of the latest.
    fn hidden_files(&self, dir: InodeId) -> Option<(u64, FileTime)> {
        Some((
            self.files.nodes.new_count(dir) as u64,
            self.files.nodes.last_creation(dir)?,
        ))
    }

    /// The inode in the cluster that a node refers to.
    pub(crate) fn inode_of(&self, id: INodeNo) -> FsResult<InodeId> {
        let open = self.files.nodes.get(id).and_then(|it| it.attributes());
        open.map_or_else(|| to_inode(id), |open| Ok(open.inode))
    }

    /// A new file that has joined another host's is gone after its close, but its name is not.
    /// `ESTALE` makes the kernel look the name up again.
    pub(super) fn stale_if_gone(&self, id: INodeNo, errno: Errno) -> Errno {
        let is_file = to_inode(id).is_ok_and(|inode| !inode.is_directory());
        if errno == Errno::NOENT && is_file && self.mount.names.lock().last_place(id).is_some() {
            Errno::STALE
        } else {
            errno
        }
    }

    /// The same for a closed node whose own number is that of an old version by now.
    pub(super) fn refuse_moved(&self, id: INodeNo) -> FsResult<()> {
        let (own, known) = (to_inode(id)?, self.mount.names.lock().last_attributes(id));
        if !own.is_directory() && known.is_some_and(|known| known.inode != own) {
            return Err(Errno::STALE);
        }
        Ok(())
    }

    /// The kernel is told of an inode that this mount has just made.
    pub(super) fn record_created(&self, place: &EntryName, made: Attributes) -> SeenAttributes {
        let leased = self
            .mount
            .client
            .leased_entry(place.dir, &place.name)
            .filter(|it| it.inode == made.inode);
        let seen = SeenAttributes::closed(leased.unwrap_or(made));
        self.mount.names.lock().record_lookup(place.clone(), &seen);
        seen
    }
}

/// A directory counts its new files and has their time, also before the cluster knows them.
fn with_creation(mut dir: Attributes, hidden: Option<(u64, FileTime)>) -> Attributes {
    if let Some((count, created)) = hidden {
        dir.size += count;
        if created > dir.ctime {
            (dir.mtime, dir.ctime) = (created, created);
        }
    }
    dir
}
