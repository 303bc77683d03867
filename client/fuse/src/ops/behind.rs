//! `--write-behind`: storing files after their last close. See [`crate::write_behind`].

use std::sync::Arc;

use eggs_proto::InodeId;
use eggs_proto::cdc::EntryName;

use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::mount_metrics;
use crate::shared_file::SharedFile;
use crate::write_behind::CloseWait;

impl FileSystem {
    /// Publishes a file that a process closes. The process goes on when this returns.
    pub(super) async fn publish_closed(self: &Arc<Self>, file: &Arc<SharedFile>) -> FsResult<()> {
        if !self.settings.write_behind {
            return self.publish(file).await;
        }
        let dir = file.place().dir;
        match file.closing().await.waits_for() {
            CloseWait::Stored => self.publish(file).await?,
            CloseWait::Room => {
                self.changes_sent(dir).await;
                let room = self.backlog.room_for(file.attributes().size).await;
                // Before the answer: what the process does next has to wait for the file.
                let (batch, stored) = (self.backlog.gather(), self.backlog.add(file));
                let (fs, file) = (self.clone(), file.clone());
                tokio::spawn(eggs_trace::inherit(async move {
                    batch.await;
                    fs.publish_unwatched(&file).await;
                    drop((stored, room));
                }));
            }
        }
        self.backlog.report(dir)
    }

    /// Publishes a file while no process waits for it.
    pub(super) async fn publish_unwatched(&self, file: &Arc<SharedFile>) {
        let Err(errno) = self.publish(file).await else {
            return;
        };
        let EntryName { dir, name } = file.place();
        mount_metrics::count_lost_file();
        if self.settings.write_behind {
            self.backlog.lost(dir, errno);
            tracing::warn!(%dir, %name, %errno, "a closed file could not be stored and is lost: write it again");
        } else {
            tracing::warn!(%dir, %name, %errno, "a file was lost after its last close");
        }
    }

    /// Waits until a closed file is stored.
    pub(super) async fn stored(&self, inode: InodeId) {
        self.backlog.hurry(self.backlog.of(inode)).await;
    }

    /// Waits until other clients see all changes of a directory's attributes. Changes of its names
    /// have to come later, because they change its time.
    pub(crate) async fn changes_sent(&self, dir: InodeId) {
        self.backlog.changes_of(dir).wait().await;
    }

    /// Waits until the closed file of this name is stored. Returns true if there was one.
    pub(super) async fn stored_at(&self, place: &EntryName) -> bool {
        if !self.settings.write_behind {
            return false;
        }
        let Some(file) = self.written_at(place) else {
            return false;
        };
        let waits = self.backlog.of(file.node);
        let is_closed = !waits.is_empty();
        self.backlog.hurry(waits).await;
        is_closed
    }

    /// Waits until all closed files are stored.
    pub async fn all_stored(&self) {
        self.backlog.hurry(self.backlog.all()).await;
    }

    /// `fsync` of a directory: waits for the closed files in it, and reports if one is lost. The
    /// root directory stands for the whole mount.
    pub async fn sync_directory(&self, dir: InodeId) -> FsResult<()> {
        if dir == InodeId::ROOT {
            self.all_stored().await;
            return self.backlog.report_all();
        }
        self.stored(dir).await;
        self.changes_sent(dir).await;
        self.backlog.report(dir)
    }

    /// Waits until an open file is stored if its writers have closed it, and reports if it is lost.
    pub(super) async fn sync_closed(&self, file: &SharedFile) -> FsResult<()> {
        self.stored(file.node).await;
        file.failure().map_or(Ok(()), Err::<(), Errno>)
    }
}
