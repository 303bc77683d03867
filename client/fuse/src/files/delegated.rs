//! New files in a delegated directory, which are stored with its batches (ADR 85).

use std::sync::Arc;

use eggs_client::FileWriter;
use eggs_proto::shard::{DelegatedAction, FinishedFile, LastContent, NewContent};
use eggs_proto::{ContentStamp, NewAttributes};
use futures::future::{BoxFuture, join_all};

use super::OpenFiles;
use super::node::{FileNode, FileState};
use crate::delegations::{DELEGATED_FILE_BYTES_MAX, DelegatedFile, DelegatedFiles, HeldDelegation};
use crate::kernel::errno::{Errno, FsResult};
use crate::kernel::xattrs::copy_xattrs;

impl DelegatedFiles for OpenFiles {
    fn rely_on(&self, delegation: &Arc<HeldDelegation>) -> bool {
        !self.nodes.delegated_nodes(delegation).is_empty()
    }

    fn do_without(self: Arc<Self>, delegation: Arc<HeldDelegation>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let open = self
                .nodes
                .delegated_nodes(&delegation)
                .into_iter()
                .map(async |node| {
                    let mut file = node.lock().await?;
                    self.leave_delegation(&mut file).await;
                    let mut file = self.run_due_steps(&node, file).await?;
                    self.guard_directory(&mut file).await;
                    FsResult::Ok(())
                });
            join_all(open).await; // the last close of each tries again
        })
    }
}

impl OpenFiles {
    /// From now on a new file is stored and protected as in any other directory.
    pub(super) async fn leave_delegation(&self, file: &mut FileState) {
        if let Some(DelegatedFile { delegation, .. }) = &file.delegated
            && self
                .delegations
                .wait_for(delegation, delegation.flush_now())
                .await
                .is_err()
        {
            file.core.on_lost_delegation();
        }
        file.core.stop_deferring();
        let owes = file
            .delegated
            .take()
            .is_some_and(|delegated| delegated.owes_reservation);
        if owes && file.core.is_new() {
            if let Some(transient) = file.content.transient() {
                let reserved = transient.reserve_name(&file.place.name).await;
                file.is_exclusive = reserved.map_err(Errno::from).is_ok();
            }
            if !file.is_exclusive {
                file.core.on_missed_reservation();
            }
        }
    }

    /// Queues a closed file, uploads it, and waits for its batch.
    pub(super) async fn publish_delegated(
        &self,
        node: &FileNode,
        file: &mut FileState,
    ) -> FsResult<ContentStamp> {
        let delegation = file.delegated.take().ok_or(Errno::IO)?.delegation;
        let shown = file.attributes();
        let inode = shown.inode;
        let mut writer = file.content.inode.take().ok_or(Errno::IO)?;
        let published = async {
            node.view.lock().is_queued = true;
            let content = NewContent {
                file: inode,
                cookie: writer.cookie().await?,
                last: LastContent::Inline(Vec::new()),
            };
            let action = DelegatedAction::Publish {
                name: file.place.name.clone(),
                file: Box::new(FinishedFile {
                    content,
                    attributes: NewAttributes::copy_of(&shown),
                    ctime: shown.ctime,
                }),
            };
            let Some(number) = self
                .delegations
                .queue_change(&delegation, file.place.dir, action)
            else {
                self.delegations.note_loss(file.place.dir, 1, Errno::IO);
                return Err(Errno::IO);
            };
            // The queue now has its name, and its place among the other changes.
            self.nodes.leave_name(&file.place, node);
            file.closing = None;
            self.delegations
                .wait_for_upload_turn(&delegation, number)
                .await;
            delegation.finish_upload(number, upload_file(file, &mut writer).await);
            self.delegations.wait_for(&delegation, number).await
        };
        let published = published.await;
        node.view.lock().is_queued = false;
        if let Err(errno) = published {
            file.content.inode = Some(writer);
            return Err(errno);
        }
        writer.disarm_abort();
        file.attributes.lock().on_commit(&shown);
        let content = shown.content();
        file.content.base = Some(self.mount.client.reader_for(inode, None, content));
        Ok(content)
    }
}

impl FileState {
    /// A large file is stored when it is closed, so that the queue needs little memory.
    pub(crate) fn defer_only_if_small(&mut self) {
        let is_unsent = matches!(&self.content.inode, Some(writer) if writer.is_empty());
        if !is_unsent || self.core.size() > DELEGATED_FILE_BYTES_MAX {
            self.core.stop_deferring();
        }
    }
}

async fn upload_file(file: &mut FileState, writer: &mut FileWriter) -> FsResult<NewContent> {
    file.content.upload_all(&file.core, None, writer).await?;
    copy_xattrs(&file.xattrs, writer).await?;
    Ok(writer.new_content().await?)
}
