//! Open files follow the changes of other hosts, and outlive their removal (ADR 103).
//!
//! A file follows whenever the mount learns its attributes. Programs that read from the kernel's
//! cache cause no request, so a task also asks for the attributes of each open file once a second.
//!
//! **Invariant:** the base of a file never goes back in time. Versions have no order, so the mount
//! asks for another one with the file locked.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eggs_client::{FileReader, boot_time};
use eggs_proto::shard::{LockRange, SetLocks};
use eggs_proto::{Attributes, InodeId, LOCK_LEASE_MS, OPEN_NOTICE_MS};

use super::OpenFiles;
use crate::bugs::{MountBug, planted};
use crate::files::node::{FileNode, FileState, NodeView};
use crate::kernel::attr::{SeenAttributes, to_node};
use crate::kernel::errno::{Errno, FsResult};

/// The time between two looks at an open file.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// The time between two looks at its retention. Each is late by up to [`LOOK_PAUSE`].
const RETENTION_PAUSE: Duration = Duration::from_millis(OPEN_NOTICE_MS / 2);
/// The time between two renewals of the lock that keeps the collector away.
const RENEW_PAUSE: Duration = Duration::from_millis(LOCK_LEASE_MS / 3);

/// What the task knows about an open file.
#[derive(Default)]
pub(crate) struct FileWatch {
    /// When the collector may next have to be kept away, as a time since the boot.
    next_guard: Duration,
    /// The file and its version, if the mount has locked them against the collector.
    guarded: Option<(InodeId, InodeId)>,
}

impl OpenFiles {
    /// Returns true if the readers of a file follow it to this content. NFS clients know a file by
    /// its node, so it cannot get a second one for a replacement.
    pub(crate) fn continues(&self, own: &Attributes, current: &Attributes) -> bool {
        own.generation == current.generation || self.mount.settings.gateway
    }

    /// The attributes of an open file, after it has followed what the cluster has just returned.
    pub(crate) async fn open_attributes(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        current: Attributes,
    ) -> FsResult<SeenAttributes> {
        self.follow_status(node, &current).await?;
        let view = node.view.lock().clone();
        let is_current = view.following == Some(current.content());
        let attributes = match (&view.stored, view.attributes()) {
            (Some(_), _) if is_current => current,
            (None, Some(own)) if is_current || view.following.is_none() => own,
            (_, _) => {
                let mut file = node.lock().await?;
                self.follow_cluster(node, &mut file, current).await?;
                file.attributes()
            }
        };
        Ok(
            match is_current && view.writers == 0 && node.id == to_node(current.inode) {
                true => SeenAttributes::closed(attributes),
                false => SeenAttributes::open(node.id, attributes),
            },
        )
    }

    /// Lets a file follow attributes that the mount may have got before it has locked the file.
    pub(crate) async fn follow_cluster(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        mut current: Attributes,
    ) -> FsResult<()> {
        let Some(base) = file.core.following_base() else {
            return Ok(());
        };
        if current.version != base.version && self.continues(&file.attributes(), &current) {
            current = self.mount.client.stat(file.inode()).await?;
        }
        if current.version != base.version || current.size > base.size {
            let (inode, content) = (current.inode, current.content());
            let reader = self.mount.client.reader_for(inode, None, content);
            self.adopt_base(node, file, current, reader);
        }
        Ok(())
    }

    /// Another host has edited the base away. Fails with `ESTALE` if it has replaced the file.
    pub(crate) async fn follow_edit(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        offset: u64,
    ) -> FsResult<()> {
        let inode = file.inode();
        let reader = self.mount.client.open_at(inode, offset).await?;
        let current = self.mount.client.stat(inode).await?;
        if file.core.following_base() == Some(reader.content()) {
            file.content.base = Some(reader);
            return Ok(());
        }
        let follows = self.adopt_base(node, file, current, reader);
        follows.then_some(()).ok_or(Errno::STALE)
    }

    /// Returns false if the file keeps its content.
    fn adopt_base(
        self: &Arc<Self>,
        node: &Arc<FileNode>,
        file: &mut FileState,
        current: Attributes,
        reader: Arc<FileReader>,
    ) -> bool {
        let content = reader.content();
        let continues = self.continues(&file.attributes(), &current);
        if !continues || !file.core.follow_content(content) {
            return false;
        }
        let earlier = file.content.base.replace(reader);
        let version = content.version;
        file.attributes
            .lock()
            .follow_content(&Attributes { version, ..current });
        file.counted_bytes = content.size;
        node.update_view_with(file, |pages| pages.on_foreign_content(earlier));
        self.drop_outdated_pages_soon(node);
        true
    }

    /// Starts the task that looks at all open files, unless it runs. It ends with the last file.
    pub(crate) fn watch_open_files(self: &Arc<Self>) {
        if self.is_watching.swap(true, Ordering::AcqRel) {
            return;
        }
        let files = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(LOOK_PAUSE).await;
                files.is_watching.store(false, Ordering::SeqCst);
                let nodes = files.nodes.all_nodes();
                if nodes.is_empty() || files.is_watching.swap(true, Ordering::SeqCst) {
                    return;
                }
                nodes.into_iter().for_each(|node| files.look_at_file(node));
            }
        });
    }

    fn look_at_file(self: &Arc<Self>, node: Arc<FileNode>) {
        let (inode, opened) = {
            let view = node.view.lock();
            (view.attributes().map(|own| own.inode), view.opened)
        };
        // A file is in use for as long as it is open.
        inode.inspect(|inode| self.mount.client.note_read(*inode));
        let (Some(inode), Ok(mut watch)) = (inode, node.watch.clone().try_lock_owned()) else {
            return;
        };
        if inode.is_read_only() || boot_time() < opened + LOOK_PAUSE / 2 {
            return;
        }
        let files = self.clone();
        tokio::spawn(async move {
            // After a failure, the next look follows.
            if node
                .shared_attributes()
                .is_some_and(|own| own.lock().is_published())
                && let Ok(current) = files.mount.client.stat(inode).await
            {
                let _ = files.open_attributes(&node, current).await;
                // The lock has to name the version that a reader keeps.
                let kept = node.view.lock().following.map(|base| base.version);
                if let (Some(kept), Some((_, guarded))) = (kept, watch.guarded)
                    && kept != guarded
                    && kept != current.version
                {
                    watch.next_guard = boot_time();
                }
            }
            if watch.next_guard <= boot_time() && !planted(MountBug::OpenFileUnguarded) {
                let guarded = files.guard_file(&node, inode, &mut watch).await;
                watch.next_guard = boot_time() + guarded.map_or(RETENTION_PAUSE, |()| RENEW_PAUSE);
            }
        });
    }

    /// Locks a file against the collector if it may have been removed for as long as its retention.
    async fn guard_file(
        &self,
        node: &FileNode,
        file: InodeId,
        watch: &mut FileWatch,
    ) -> Option<()> {
        self.nodes.get(node.id)?;
        let NodeView { dir, opened, .. } = *node.view.lock();
        let dir = self.mount.last_dir(node.id).or(dir)?;
        let retention = self.mount.client.policies(dir).await.ok()?.retention;
        let open_ms = boot_time().saturating_sub(opened).as_millis() + u128::from(OPEN_NOTICE_MS);
        let is_short = retention
            .keep_ms
            .is_some_and(|ms| u128::from(ms) <= open_ms);
        (is_short || retention.keep_versions.is_some()).then_some(())?;
        let version = node.view.lock().following.map_or(file, |base| base.version);
        watch.guarded = Some((file, version));
        let lock = LockRange::open_version(version);
        self.set_open_locks(node, file, vec![lock]).await
    }

    /// The last handle of a file is gone, so the collector may take it.
    pub(crate) async fn stop_guarding(&self, node: &FileNode) {
        let guarded = node.watch.lock().await.guarded.take();
        if let Some((file, _)) = guarded {
            let _expires = self.set_open_locks(node, file, Vec::new()).await;
        }
    }

    async fn set_open_locks(
        &self,
        node: &FileNode,
        file: InodeId,
        locks: Vec<LockRange>,
    ) -> Option<()> {
        let request = SetLocks {
            file,
            client: self.lock_client ^ node.id.0, // apart from the locks of programs
            continues: false,
            locks,
        };
        self.mount.client.set_locks(request).await.ok().map(drop)
    }
}
