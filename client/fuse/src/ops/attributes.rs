//! `chmod`, `chown`, `utimensat`, `truncate`, `statfs`.

use std::sync::Arc;

use eggs_proto::{AttributeChange, InodeId, InodeKind, NewAttributes, NewTime};
use fuser::INodeNo;

use super::write::NewSize;
use crate::attr::{SeenAttributes, to_inode, with_change};
use crate::cluster::FreeSpace;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::node::FileState;

/// What is to be changed.
#[derive(Clone, Copy, Debug, Default)]
pub struct SetattrRequest {
    /// The new size, in bytes.
    pub size: Option<u64>,
    /// The open file, with `ftruncate`.
    pub handle: Option<u64>,
    /// Everything else.
    pub attributes: AttributeChange,
}

impl FileSystem {
    /// The attributes of an inode that the caller creates in a directory.
    pub(super) async fn new_file_attributes(
        &self,
        who: Caller,
        dir: InodeId,
        mode: u32,
    ) -> FsResult<NewAttributes> {
        self.cluster.check_changeable(dir)?;
        let group = self.groups.find_group(&self.cluster, dir).await?;
        Ok(NewAttributes {
            mode: mode & eggs_proto::MODE_MASK,
            uid: who.uid,
            gid: group.unwrap_or(who.gid),
            mtime: None,
            atime: None,
        })
    }

    /// Changes attributes, of a file also its size.
    pub async fn setattr(
        self: &Arc<Self>,
        who: Caller,
        id: INodeNo,
        change: SetattrRequest,
    ) -> FsResult<SeenAttributes> {
        self.cluster.check_changeable(to_inode(id)?)?;
        self.refuse_lost(id)?;
        match (change.size, change.handle) {
            (Some(size), Some(handle)) => self.truncate_handle(who, handle, size).await?,
            (Some(size), None) => self.truncate(who, id, size).await?,
            (None, _) => {}
        }
        if change.attributes == AttributeChange::default() {
            return self.getattr(id).await;
        }
        if let Some(node) = self.files.get(id)
            && let Ok(mut file) = node.lock().await
        {
            self.change_open_file(&mut file, change.attributes).await?;
            node.update_view(&mut file);
            drop(file);
            return self.getattr(id).await;
        }
        let attributes = self
            .cluster
            .set_attributes(to_inode(id)?, change.attributes)
            .await?;
        self.groups.record_directory(&attributes);
        Ok(SeenAttributes::open(id, attributes))
    }

    async fn truncate_handle(
        self: &Arc<Self>,
        who: Caller,
        handle: u64,
        size: u64,
    ) -> FsResult<()> {
        let node = &self.node_to_change(handle).await?;
        let file = node.lock().await?;
        self.resize(who, node, file, NewSize::Exactly { handle, size })
            .await
            .map(drop)
    }

    /// `truncate(2)` is an open, a change and a close in one.
    async fn truncate(self: &Arc<Self>, who: Caller, id: INodeNo, size: u64) -> FsResult<()> {
        if to_inode(id)?.kind() != InodeKind::File {
            return Err(Errno::INVAL);
        }
        let handle = self.open(who, id, libc::O_WRONLY).await?.handle;
        let truncated = async {
            let node = &self.handles.file(handle)?.node.clone();
            let file = node.lock().await?;
            let mut file = self
                .resize(who, node, file, NewSize::Exactly { handle, size })
                .await?;
            if file.core.has_one_writer() {
                file.core.make_visible();
            } else {
                file.core.make_durable();
            }
            self.settle_file(node, file).await.map(drop)
        };
        let truncated = truncated.await;
        self.release(handle).await;
        truncated
    }

    /// The time of unsaved content is stored with it, and that of a draft is shown with it.
    pub(super) async fn change_open_file(
        &self,
        file: &mut FileState,
        change: AttributeChange,
    ) -> FsResult<()> {
        let (after, mut rest) = (with_change(file.attributes, change), change);
        if let Some(time) = change.mtime.filter(|_| file.core.differs_from_cluster()) {
            file.mtime = (time != NewTime::Now).then_some(after.mtime);
        }
        if file.core.unsaved().is_some() {
            rest.mtime = None;
        } else if let Some(draft) = file.draft.as_ref().filter(|_| !file.core.is_new()) {
            let time = AttributeChange {
                mtime: rest.mtime.take(),
                ..AttributeChange::default()
            };
            if time.mtime.is_some() {
                self.cluster.set_attributes(draft.file, time).await?;
            }
        }
        if rest != AttributeChange::default() && !file.keeps_attributes() {
            self.cluster
                .set_attributes(file.attributes.inode, rest)
                .await?;
        }
        file.attributes = after;
        Ok(())
    }

    /// The free space of a directory, or of the directory of a file.
    pub(crate) async fn free_space(&self, id: INodeNo) -> FsResult<FreeSpace> {
        let place = self.names.lock().last_place(id).map(|place| place.dir);
        let dir = Some(to_inode(id)?).filter(|inode| inode.is_directory());
        self.cluster
            .free_space(dir.or(place).unwrap_or(InodeId::ROOT))
            .await
    }
}
