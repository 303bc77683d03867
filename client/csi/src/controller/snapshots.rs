//! Snapshots of volumes. They are ordinary snapshots of the volume's directory, without a digest.

use std::collections::BTreeMap;

use eggs_client::OptionalResult as _;
use eggs_client::snapshot::{BeginSnapshot, SnapshotInfo, SnapshotOrigin, SnapshotProgress};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tonic::Status;

use super::store::{IN_FLIGHT, VolumeStage, VolumeStore};
use crate::calls::{CallClaim, CallResult, ClaimKind};
use crate::cluster::{StatusContext as _, read_small_file, write_small_file};
use crate::ids::{SnapshotHandle, VolumeId};
use crate::spec::Snapshot;

impl VolumeStore {
    /// Claims the name, because it is unique among the snapshots of all volumes.
    pub(super) fn claim_snapshot(
        &self,
        handle: &SnapshotHandle,
        kind: ClaimKind,
    ) -> CallResult<CallClaim> {
        let subject = format!("snapshot {}", handle.name);
        self.pending.claim_subject(subject, kind)
    }

    pub(super) async fn create_snapshot(&self, handle: &SnapshotHandle) -> CallResult<Snapshot> {
        let SnapshotHandle { volume, name } = handle;
        let _snapshot = self.claim_snapshot(handle, ClaimKind::Exclusive)?;
        let _volume = self.claim_volume(volume, ClaimKind::Shared)?;
        if let Some(existing) = self.find_snapshot(handle).await? {
            return Ok(describe_snapshot(
                handle,
                &existing,
                self.read_capacity(volume).await?,
            ));
        }
        if let Some(other) = self.read_name_owner(handle).await?
            && self.find_snapshot(&other).await?.is_some()
        {
            let text = format!("snapshot {name} exists of another volume, {}", other.volume);
            return Err(Status::already_exists(text));
        }
        self.find_ready(volume).await?;
        let owner = volume.to_string();
        let noted = write_small_file(&self.client, self.snapshot_names, name, owner.as_bytes());
        let noted = noted.await;
        noted.or_status(format_args!("reserve the name of snapshot {handle}"))?;
        let made = self.provide_snapshot(handle).await?;
        tracing::info!(snapshot = %handle, "created a snapshot");
        Ok(describe_snapshot(
            handle,
            &made,
            self.read_capacity(volume).await?,
        ))
    }

    pub(super) async fn delete_snapshot(&self, handle: &SnapshotHandle) -> CallResult<()> {
        let _snapshot = self.claim_snapshot(handle, ClaimKind::Exclusive)?;
        let _volume = self.claim_volume(&handle.volume, ClaimKind::Shared)?;
        self.release_snapshot(handle).await?;
        if self.read_name_owner(handle).await?.as_ref() == Some(handle) {
            self.remove_file(self.snapshot_names, &handle.name).await?;
            tracing::info!(snapshot = %handle, "deleted a snapshot");
        }
        Ok(())
    }

    /// Returns the snapshot for which this name was reserved last. It need not exist.
    async fn read_name_owner(&self, of: &SnapshotHandle) -> CallResult<Option<SnapshotHandle>> {
        let name = of.name.clone();
        let content = read_small_file(&self.client, self.snapshot_names, &name).await;
        let content = content.or_status(format_args!("find snapshot {name}"))?;
        let volume = content.and_then(|id| VolumeId::parse_id(std::str::from_utf8(&id).ok()?));
        Ok(volume.map(|volume| SnapshotHandle { volume, name }))
    }

    /// Finds a snapshot, or makes it. The caller has claimed the volume.
    pub(super) async fn provide_snapshot(&self, of: &SnapshotHandle) -> CallResult<SnapshotInfo> {
        if let Some(existing) = self.find_snapshot(of).await? {
            return Ok(existing);
        }
        let request = BeginSnapshot::new(
            self.find_ready(&of.volume).await?.1,
            of.name.clone(),
            SnapshotOrigin::Request,
        );
        let progress = SnapshotProgress::default();
        let made = Box::pin(self.client.create_snapshot(request, &progress)).await;
        made.or_status(format_args!("create snapshot {of}"))
    }

    /// Deletes a snapshot, and a deleted volume with its last one. The caller has claimed it.
    pub(super) async fn release_snapshot(&self, handle: &SnapshotHandle) -> CallResult<()> {
        let Some(record) = self.read_record(&handle.volume).await? else {
            return Ok(());
        };
        if let Some(existing) = self.find_snapshot(handle).await? {
            let deleted = self.client.delete_snapshot(existing.id).await;
            deleted.or_status(format_args!("delete snapshot {handle}"))?;
        }
        if record.stage == VolumeStage::Deleted {
            Box::pin(self.remove_remains(&handle.volume, &record)).await?;
        }
        Ok(())
    }

    pub(super) async fn find_snapshot(
        &self,
        handle: &SnapshotHandle,
    ) -> CallResult<Option<SnapshotInfo>> {
        let all = self.list_catalog(&handle.volume).await?;
        Ok(all.into_iter().find(|info| info.name == handle.name))
    }

    /// Returns the size of a volume in bytes, also of a deleted one that has snapshots.
    async fn read_capacity(&self, id: &VolumeId) -> CallResult<u64> {
        let record = self.read_record(id).await?;
        Ok(record.map_or(0, |record| record.capacity_bytes))
    }

    /// Returns the complete snapshots of a volume of any stage.
    pub(super) async fn list_catalog(&self, id: &VolumeId) -> CallResult<Vec<SnapshotInfo>> {
        let Some(dir) = self.find_directory(id).await? else {
            return Ok(Vec::new());
        };
        let catalog = self.client.snapshot_catalog(dir).await.if_found();
        let catalog = catalog.or_status(format_args!("list the snapshots of volume {id}"))?;
        Ok(catalog.unwrap_or_default().published().cloned().collect())
    }

    /// Returns the snapshots of these volumes by their ids.
    pub(super) async fn list_snapshots(
        &self,
        volumes: Vec<VolumeId>,
    ) -> CallResult<BTreeMap<String, Snapshot>> {
        let catalogs = stream::iter(volumes).map(async |id| {
            let all = self.list_catalog(&id).await?;
            let capacity = if all.is_empty() {
                0
            } else {
                self.read_capacity(&id).await?
            };
            let described = all.iter().filter_map(|info| {
                let name = std::str::from_utf8(info.name.as_bytes()).ok()?;
                let handle = SnapshotHandle::parse_id(&format!("{id}/{name}"))?;
                Some((
                    handle.to_string(),
                    describe_snapshot(&handle, info, capacity),
                ))
            });
            CallResult::Ok(described.collect::<Vec<_>>())
        });
        let all: Vec<_> = catalogs.buffer_unordered(IN_FLIGHT).try_collect().await?;
        Ok(all.into_iter().flatten().collect())
    }
}

/// Tools size a restored volume by `size_bytes`. One that merely holds the files would be full.
fn describe_snapshot(
    handle: &SnapshotHandle,
    info: &SnapshotInfo,
    capacity_bytes: u64,
) -> Snapshot {
    let since_1970 = std::time::Duration::from_millis(info.created.0);
    Snapshot {
        size_bytes: i64::try_from(info.sums.bytes.max(capacity_bytes.into())).unwrap_or(i64::MAX),
        snapshot_id: handle.to_string(),
        source_volume_id: handle.volume.to_string(),
        creation_time: Some((std::time::UNIX_EPOCH + since_1970).into()),
        ready_to_use: true,
    }
}
