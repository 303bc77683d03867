//! Leaves the mount to the next daemon: finishes the requests under way, and writes the state.

use std::sync::Arc;
use std::time::Duration;

use eggs_proto::shard::DraftEnding;
use tokio::time::{sleep, timeout};
use tokio_util::task::TaskTracker;

use super::handed_file::HandedFile;
use super::state::MountState;
use super::{StateFile, Takeover};
use crate::context::WAIT_MAX;
use crate::files::content::COPY_BYTES;
use crate::files::node::{FileNode, FileState, LockedFile};
use crate::kernel::errno::FsResult;

/// How often the daemon looks whether its requests have ended.
const POLL: Duration = Duration::from_millis(2);
/// If the kernel has been dropping pages for so many polls, it waits for a request in its queue.
const DROP_POLLS_MAX: u32 = 10;

impl Takeover {
    /// Stops serving for good. The process has to exit next. After an error, the next daemon acts
    /// as after a crash.
    pub(crate) async fn hand_over(
        &self,
        tasks: &TaskTracker,
        state_file: &mut StateFile,
    ) -> Result<(), String> {
        // Returning a directory or a range needs the thread that reads requests.
        self.delegations.stop_acquiring();
        let drained = async {
            self.delegations.return_delegations().await;
            let _ends_by_the_ledger = timeout(WAIT_MAX / 8, self.locks.stop_keeping()).await;
            self.finish_requests(tasks).await;
        };
        if timeout(2 * WAIT_MAX, drained).await.is_err() {
            let _at_least = timeout(WAIT_MAX, self.files.store_all()).await;
            return Err("requests have not ended, or the mount has left its mount point".into());
        }
        let _is_logged = timeout(WAIT_MAX, self.files.wait_until_kept()).await;
        let nodes = self.files.nodes.all_nodes();
        let stored = futures::future::join_all(nodes.iter().map(|node| self.store_for_next(node)));
        let mut files = Vec::new();
        for (node, file) in nodes.iter().zip(stored.await) {
            let Ok(mut file) = file else { continue };
            match describe_file(node, &mut file, state_file).await {
                Ok(handed) => files.push(handed),
                Err(errno) => {
                    tracing::warn!(name = %file.place.name, %errno, "cannot hand unsaved content over, so its writers get an error");
                }
            }
            std::mem::forget(file); // no task may change it, or abort its transient file
        }
        let state = MountState {
            names: self.mount.names.lock().take_unpacked(),
            places: self.mount.client.file_places(),
            files,
            waiters: self.pause.waiters.lock().clone(),
        };
        let saved = state_file.save(&state).await;
        saved.map_err(|errno| format!("cannot write to --spool-dir: {errno}"))
    }

    /// Returns when the mount reads no more requests, and has answered all but those for locks.
    async fn finish_requests(&self, tasks: &TaskTracker) {
        let pause = &self.pause;
        loop {
            pause.stop_at_marker();
            let mount = self.mount.clone();
            tokio::spawn(async move { mount.kernel.read_queue().await });
            while !pause.is_stopped() {
                sleep(POLL).await;
            }
            let mut dropping = 0;
            while dropping < DROP_POLLS_MAX {
                if tasks.is_empty() {
                    return;
                }
                // Last of all, because this daemon could no longer pass a signal on to them.
                if tasks.len() <= pause.lock_waits.len() {
                    pause.ends_waits.cancel();
                }
                sleep(POLL).await;
                dropping = (dropping + 1) * u32::from(self.mount.kernel.is_dropping_pages());
            }
        }
    }

    /// Stores what can be stored, so that little is left to copy. A replacement stays hidden.
    async fn store_for_next(&self, node: &Arc<FileNode>) -> FsResult<LockedFile> {
        let mut file = node.lock().await?;
        if file.core.is_within_append(eggs_client::boot_time()) {
            return Ok(file);
        }
        file.core.make_durable();
        let mut file = match self.files.run_due_steps(node, file).await {
            Ok(file) => file,
            Err(_is_logged) => node.lock().await?,
        };
        // However long the pause is, the deadline of the draft must not publish half a file.
        if let Some(draft) = &file.draft {
            let _expires_anyway = draft.renew_with(DraftEnding::SetAside).await;
        }
        if file.core.is_new() && file.draft.is_none() && std::mem::take(&mut file.is_exclusive) {
            // The reservation of its name cannot be handed over, and would be in its way.
            file.core.on_missed_reservation();
            if let Some(unused) = file.content.inode.take() {
                let _expires_anyway = timeout(WAIT_MAX / 8, unused.abort()).await;
            }
        }
        Ok(file)
    }
}

/// Copies the unsaved bytes of a file into the file of the state, and describes the rest.
async fn describe_file(
    node: &FileNode,
    file: &mut FileState,
    state_file: &mut StateFile,
) -> FsResult<HandedFile> {
    let unsaved_at = state_file.end();
    for piece in file.core.unsaved_pieces(COPY_BYTES) {
        let bytes = file.content.read(&file.core, piece).await?;
        state_file.append(bytes).await?;
    }
    Ok(HandedFile::describe(node, file, unsaved_at))
}
