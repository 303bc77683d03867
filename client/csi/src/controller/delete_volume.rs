//! Deletes volumes. Their files become old versions, as after `eggscli rm -r`.
//!
//! **Invariant:** snapshots outlive their volume. Its empty directory stays until the last is gone.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use eggs_client::{ClientError, EntryPath, InodeId, ListEntry, OptionalResult as _};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::requests::ContentOrigin;
use super::store::{IN_FLIGHT, PAGE_ENTRIES, VolumeRecord, VolumeStage, VolumeStore};
use crate::calls::{CallResult, ClaimKind};
use crate::cluster::StatusContext as _;
use crate::ids::{SnapshotHandle, VolumeId};

impl VolumeStore {
    pub(super) async fn delete_volume(&self, id: &VolumeId) -> CallResult<()> {
        let _claim = self.claim_volume(id, ClaimKind::Exclusive)?;
        if let Some(record) = self.read_record(id).await? {
            self.remove_volume(id, record).await?;
            tracing::info!(volume = %id, "deleted a volume");
        }
        Ok(())
    }

    /// Removes a volume of any stage. The caller has claimed it.
    pub(super) async fn remove_volume(&self, id: &VolumeId, old: VolumeRecord) -> CallResult<()> {
        let record = VolumeRecord {
            stage: VolumeStage::Deleted,
            ..old
        };
        if old.stage != VolumeStage::Deleted {
            self.write_record(id, &record).await?;
        }
        if let (Some(ContentOrigin::Volume(source)), None) = (&record.origin, record.directory) {
            let _claim = self.claim_volume(source, ClaimKind::Shared)?;
            let handle = SnapshotHandle::for_clone(source, id);
            self.release_snapshot(&handle).await?;
        }
        Box::pin(self.remove_remains(id, &record)).await
    }

    /// Removes what a deleted volume still has, except for its snapshots.
    pub(super) async fn remove_remains(&self, id: &VolumeId, old: &VolumeRecord) -> CallResult<()> {
        let (client, name) = (&self.client, id.to_name());
        let action = format!("delete volume {id}");
        let found = self.find_directory(id).await?;
        if let Some(dir) = old.directory.or(found) {
            self.revoke_credential(id, dir).await?;
            client.set_quota(dir, None).await.or_status(&action)?;
        }
        if let Some(dir) = found {
            let emptied = self.empty_directory(id, dir).await.if_found();
            emptied.or_status(&action)?;
            if !self.list_catalog(id).await?.is_empty() {
                return Ok(());
            }
            let removed = client.remove_directory(self.volumes, &name).await;
            removed.if_found().or_status(&action)?;
        }
        self.remove_file(self.records, &name).await
    }

    async fn empty_directory(&self, id: &VolumeId, dir: InodeId) -> Result<(), ClientError> {
        let (client, top) = (&self.client, self.volume_path(id));
        // A schedule would replace its snapshots by empty ones.
        client.schedule_snapshots(dir, None).await?;
        let remove = async |ListEntry { name, dentry, .. }| {
            if !dentry.inode.is_directory() {
                return client.unlink(dir, &name, None).await.if_found().map(drop);
            }
            let path = top.join(OsStr::from_bytes(name.as_bytes()));
            let entry = EntryPath { dir, name, path };
            let removal = client.remove_tree(&entry, dentry.inode, |_, error| Err(error));
            Box::pin(removal).await.map(drop)
        };
        let mut after = None;
        loop {
            let page = client.list(dir, after, PAGE_ENTRIES).await?;
            after = page.cursor();
            let removals = stream::iter(page.entries).map(&remove);
            let removals = removals.buffer_unordered(IN_FLIGHT);
            removals.try_collect::<()>().await?;
            if !page.more {
                return Ok(());
            }
        }
    }
}
