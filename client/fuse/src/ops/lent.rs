//! Creating, removing and renaming files in a borrowed directory (ADR 85).
//!
//! Only changes that the shard cannot refuse happen in memory. All others go to the cluster.

use std::sync::Arc;

use eggs_client::{FileWriter, RenameEntry};
use eggs_open_file::DirectoryLoan;
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{FinishedFile, Replace};
use eggs_proto::{ContentStamp, InodeId};

use crate::attr::to_node;
use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::loans::{LENT_FILE_BYTES_MAX, LENT_OPEN_MAX, LentFile, LoanUse};
use crate::node::{FileNode, FileState};
use crate::store::new_attributes;
use crate::xattrs::copy_xattrs;

impl FileSystem {
    /// Borrows the directory of a name that is free.
    pub(super) async fn borrow_name(self: &Arc<Self>, place: &EntryName) -> Option<LoanUse> {
        (self.files.new_count(place.dir) < LENT_OPEN_MAX).then_some(())?;
        let used = self.borrow_directory(place.dir).await?;
        self.plain_name(place).await?.is_none().then_some(used)
    }

    /// Removes a file in memory. Returns `None` if the cluster has to.
    pub(super) async fn unlink_lent(self: &Arc<Self>, place: &EntryName) -> Option<()> {
        let used = self.borrow_directory(place.dir).await?;
        self.plain_name(place).await??;
        let unlink = |core: &mut DirectoryLoan| core.queue_unlink(place.name.clone());
        used.loan.apply_change(unlink).map(drop)
    }

    /// Renames a file within its directory, in memory. Returns `None` if the cluster has to.
    pub(super) async fn rename_lent(
        self: &Arc<Self>,
        of: &RenameEntry,
        how: Replace,
    ) -> Option<()> {
        let (source, target) = (&of.source, &of.target);
        let used = self.borrow_directory(source.dir).await?;
        let inode = self.plain_name(source).await??;
        let replaced = self.plain_name(target).await?;
        let is_certain = match how {
            Replace::Files => true,
            Replace::Never => replaced.is_none() && !used.loan.has_reservations(),
            Replace::Exchange => false,
        };
        let (source, target) = (source.name.clone(), target.name.clone());
        let rename = |core: &mut DirectoryLoan| core.queue_rename(source, target, inode);
        is_certain
            .then(|| used.loan.apply_change(rename))?
            .map(drop)
    }

    /// What a name refers to: nothing, or a file with one name that no program here writes.
    /// Returns `None` for anything else.
    async fn plain_name(&self, place: &EntryName) -> Option<Option<InodeId>> {
        // Another client may take the name `.snapshots` in spite of the loan.
        (!place.name.is_catalog()).then_some(())?;
        self.check_name_free(place).ok()?;
        let found = match self.loans.lookup_name(place).await {
            Some(None) => return Some(None),
            Some(Some(inode)) if self.queued_file(inode).is_some() => return Some(Some(inode)),
            Some(Some(inode)) => self.stat_inode(inode).await.ok()?,
            None => {
                // A lookup would recall the draft of such a writer.
                let known = self.names.lock().inode_at(place);
                self.written_nodes(known).is_empty().then_some(())?;
                match self.stat_name(place).await {
                    Err(Errno::NOENT) => return Some(None),
                    found => found.ok()?,
                }
            }
        };
        let is_plain = !found.inode.is_directory() && found.links == 1;
        (is_plain && self.written_nodes(Some(found.inode)).is_empty()).then_some(Some(found.inode))
    }

    /// The attributes of a closed file that waits for its batch.
    pub(super) fn queued_file(&self, inode: InodeId) -> Option<eggs_proto::Attributes> {
        let node = self.files.get(to_node(inode))?;
        let view = node.view.lock();
        view.attributes.filter(|_| view.is_queued)
    }

    /// From now on a new file is stored and protected as in any other directory.
    pub(crate) async fn leave_loan(&self, file: &mut FileState) {
        if let Some(LentFile { loan, .. }) = &file.lent
            && self.loans.wait_for(loan, loan.flush_now()).await.is_err()
        {
            file.core.on_lost_loan();
        }
        file.core.stop_deferring();
        let owes = file.lent.take().is_some_and(|lent| lent.owes_reservation);
        if owes && file.core.is_new() {
            self.loans.drain_directory(file.place.dir).await;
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
    pub(crate) async fn publish_lent(
        &self,
        node: &FileNode,
        file: &mut FileState,
    ) -> FsResult<ContentStamp> {
        let loan = file.lent.take().ok_or(Errno::IO)?.loan;
        let inode = file.attributes.inode;
        let mut writer = file.content.inode.take().ok_or(Errno::IO)?;
        let published = async {
            node.view.lock().is_queued = true;
            let queue =
                |core: &mut DirectoryLoan| core.queue_publish(file.place.name.clone(), inode);
            let Some(number) = loan.apply_change(queue) else {
                self.note_loss(file.place.dir, 1, Errno::IO);
                return Err(Errno::IO);
            };
            // The queue now has its name, and its place among the other changes.
            self.files.leave_name(&file.place, node);
            file.closing = None;
            let finished = finish_file(file, &mut writer).await;
            let finished = finished.inspect_err(|errno| loan.note_failure(*errno));
            loan.apply_change(|core| core.on_upload(number, finished.ok()));
            self.loans.wait_for(&loan, number).await
        };
        let published = published.await;
        node.view.lock().is_queued = false;
        if let Err(errno) = published {
            file.content.inode = Some(writer);
            return Err(errno);
        }
        writer.disarm_abort();
        let content = file.attributes.content();
        file.content.base = Some(self.client.reader_for(inode, None, content));
        Ok(content)
    }
}

impl FileState {
    /// A large file is stored when it is closed, so that the queue needs little memory.
    pub(super) fn defer_only_if_small(&mut self) {
        let is_unsent = matches!(&self.content.inode, Some(writer) if writer.is_empty());
        if !is_unsent || self.core.size() > LENT_FILE_BYTES_MAX {
            self.core.stop_deferring();
        }
    }
}

async fn finish_file(file: &mut FileState, writer: &mut FileWriter) -> FsResult<FinishedFile> {
    file.content.upload_all(&file.core, None, writer).await?;
    copy_xattrs(&file.xattrs, writer).await?;
    Ok(FinishedFile {
        content: writer.new_content().await?,
        attributes: new_attributes(&file.attributes),
        ctime: file.attributes.ctime,
    })
}
