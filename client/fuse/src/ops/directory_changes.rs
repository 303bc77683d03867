//! `--write-behind`: changing the attributes of directories. See [`crate::late_changes`].

use std::sync::Arc;

use eggs_proto::{AttributeChange, Attributes, InodeId};

use crate::errno::{Errno, FsResult};
use crate::file_system::FileSystem;
use crate::late_changes::LateSender;

impl FileSystem {
    /// Changes a directory. The mount sends the change after the closed files of the directory.
    pub(super) async fn change_directory(
        self: &Arc<Self>,
        dir: InodeId,
        change: AttributeChange,
    ) -> FsResult<Attributes> {
        let known = self.backlog.ask(self.backend.stat(dir)).await?;
        if change != AttributeChange::default()
            && self.backlog.add_change(dir, change) == LateSender::Missing
        {
            self.send_changes(dir);
        }
        Ok(self.backlog.shown(known))
    }

    fn send_changes(self: &Arc<Self>, dir: InodeId) {
        let files = self.backlog.of(dir);
        let sent = self.backlog.changing(dir);
        let fs = self.clone();
        tokio::spawn(eggs_trace::inherit(async move {
            fs.backlog.hurry(files).await;
            while let Some(change) = fs.backlog.next_change(dir) {
                match fs.backend.set_attributes(dir, change).await {
                    // Another client has removed the directory.
                    Ok(_) | Err(Errno::NOENT) => {}
                    Err(errno) => {
                        fs.backlog.lost(dir, errno);
                        tracing::warn!(%dir, %errno, "a directory does not have the attributes that a program has set: set them again");
                    }
                }
            }
            drop(sent);
        }));
    }
}
