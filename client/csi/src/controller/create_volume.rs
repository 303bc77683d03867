//! Creates, clones and expands volumes. Each step can be repeated.

use eggs_client::snapshot::SnapshotInfo;
use eggs_client::{InodeId, NewAttributes, Policy, QuotaLimits};
use eggs_sync::{SyncCause, Synchronizer};
use tonic::{Code, Status};

use super::requests::{
    ContentOrigin, VolumeSettings, WantedCapacity, missing_snapshot, require_snapshot,
};
use super::store::{VolumeRecord, VolumeStage, VolumeStore};
use crate::calls::{CallResult, ClaimKind};
use crate::cluster::{StatusContext as _, root_attributes};
use crate::ids::{SnapshotHandle, VolumeId};

pub(super) struct NewVolume {
    pub(super) id: VolumeId,
    pub(super) capacity: WantedCapacity,
    pub(super) settings: VolumeSettings,
    pub(super) origin: Option<ContentOrigin>,
}

impl VolumeStore {
    pub(super) async fn create_volume(&self, new: NewVolume) -> CallResult<VolumeRecord> {
        let id = &new.id;
        let _claim = self.claim_volume(id, ClaimKind::Exclusive)?;
        let mut record = self.begin_volume(&new).await?;
        if record.stage == VolumeStage::Ready {
            return Ok(record);
        }
        match Box::pin(self.build_volume(id, &record)).await {
            Ok(dir) => (record.stage, record.directory) = (VolumeStage::Ready, Some(dir)),
            Err(error) if matches!(error.code(), Code::Unavailable | Code::Aborted) => {
                return Err(error);
            }
            // After any other code, the provisioner believes that there is no volume.
            Err(error) => {
                return Err(match Box::pin(self.remove_volume(id, record)).await {
                    Ok(()) => error,
                    Err(_) => Status::unavailable(error.message()),
                });
            }
        }
        let written = self.write_record(id, &record).await;
        written.map_err(|error| Status::unavailable(error.message()))?;
        tracing::info!(volume = %id, bytes = record.capacity_bytes, "created a volume");
        Ok(record)
    }

    /// Returns the record of an earlier request that equals this one, or writes a new record.
    async fn begin_volume(&self, new: &NewVolume) -> CallResult<VolumeRecord> {
        let id = &new.id;
        match self.read_record(id).await? {
            Some(old) if old.stage == VolumeStage::Deleted => {
                Box::pin(self.remove_volume(id, old)).await?;
            }
            Some(old) => {
                let is_same = (old.settings, &old.origin) == (new.settings, &new.origin);
                if is_same && new.capacity.accepts_bytes(old.capacity_bytes) {
                    return Ok(old);
                }
                let text = format!("volume {id} exists with another capacity, source or parameter");
                return Err(Status::already_exists(text));
            }
            None => {}
        }
        if self.find_directory(id).await?.is_some() {
            return Err(Status::already_exists(format!(
                "{} exists, perhaps for the snapshots of a deleted volume; choose another name",
                self.volume_path(id).display()
            )));
        }
        let record = VolumeRecord {
            stage: VolumeStage::Creating,
            capacity_bytes: new.capacity.choose_bytes(),
            settings: new.settings,
            origin: new.origin.clone(),
            directory: None,
        };
        self.write_record(id, &record).await?;
        Ok(record)
    }

    /// The credential comes last, so no node can mount a volume that is incomplete.
    async fn build_volume(&self, id: &VolumeId, record: &VolumeRecord) -> CallResult<InodeId> {
        let (client, settings) = (&self.client, record.settings);
        let dir = self.provide_volume_directory(id, settings).await?;
        let set = client.set_policy(dir, Policy::Edit(settings.edit)).await;
        set.or_status(format_args!("set the policy of volume {id}"))?;
        match &record.origin {
            None => {}
            Some(ContentOrigin::Snapshot(source)) => {
                let handle = require_snapshot(source)?;
                let _claim = self.claim_snapshot(&handle, ClaimKind::Shared)?;
                let snapshot = self.find_snapshot(&handle).await?;
                let snapshot = snapshot.ok_or_else(|| missing_snapshot(source))?;
                self.fill_volume(id, record, dir, &snapshot).await?;
            }
            Some(ContentOrigin::Volume(source)) => {
                let _claim = self.claim_volume(source, ClaimKind::Shared)?;
                let handle = SnapshotHandle::for_clone(source, id);
                let snapshot = self.provide_snapshot(&handle).await?;
                self.fill_volume(id, record, dir, &snapshot).await?;
                self.release_snapshot(&handle).await?;
            }
        }
        let limits = QuotaLimits {
            bytes_max: Some(record.capacity_bytes),
            files_max: settings.files_max,
            counts_old: false,
        };
        let set = client.set_quota(dir, Some(limits)).await;
        set.or_status(format_args!("add a quota for volume {id}"))?;
        self.issue_credential(id, dir).await?;
        Ok(dir)
    }

    async fn provide_volume_directory(
        &self,
        id: &VolumeId,
        settings: VolumeSettings,
    ) -> CallResult<InodeId> {
        if let Some(dir) = self.find_directory(id).await? {
            return Ok(dir);
        }
        let attributes = NewAttributes {
            uid: settings.uid,
            gid: settings.gid,
            ..root_attributes(settings.mode)
        };
        let name = id.to_name();
        let made = self.client.make_directory(self.volumes, &name, attributes);
        made.await.or_status(format_args!("create volume {id}"))
    }

    /// Makes the volume equal to a snapshot. After an interruption, it does the remaining work.
    async fn fill_volume(
        &self,
        id: &VolumeId,
        record: &VolumeRecord,
        dir: InodeId,
        snapshot: &SnapshotInfo,
    ) -> CallResult<()> {
        let (bytes, sums) = (snapshot.sums.bytes, snapshot.sums);
        let files = sums.files.saturating_add(sums.directories);
        let files_max = record.settings.files_max.unwrap_or(u64::MAX);
        if bytes > record.capacity_bytes.into() || files > files_max {
            let text = format!("the source has {bytes} bytes in {files} files; ask for more room");
            return Err(Status::out_of_range(text));
        }
        let (restorer, path) = (Synchronizer::default(), self.volume_path(id));
        let Err(error) =
            Box::pin(restorer.restore_tree(&self.client, snapshot.id.root, (dir, &path))).await
        else {
            return Ok(());
        };
        let SyncCause::Cluster(cause) = error.cause else {
            return Err(Status::internal(error.to_string()));
        };
        Err(cause).or_status(format_args!(
            "{} {}",
            error.side.verb(),
            error.path.display()
        ))
    }

    /// Raises the quota, and returns the capacity. It keeps the other limits of the quota, and a
    /// larger capacity that an operator has set.
    pub(super) async fn expand_volume(&self, id: &VolumeId, to: WantedCapacity) -> CallResult<u64> {
        let _claim = self.claim_volume(id, ClaimKind::Exclusive)?;
        let (mut record, dir) = self.find_ready(id).await?;
        let map = self
            .client
            .reload_map()
            .await
            .or_status("read the quotas")?;
        let quota = map.quotas.iter().find(|quota| quota.dir == dir);
        let mut limits = quota.map(|quota| quota.limits).unwrap_or_default();
        let bytes = limits.bytes_max.unwrap_or(0).max(record.capacity_bytes);
        let bytes = bytes.max(to.bytes_min);
        if !to.accepts_bytes(bytes) {
            let text = format!("volume {id} has {bytes} bytes, and cannot shrink");
            return Err(Status::out_of_range(text));
        }
        (limits.bytes_max, record.capacity_bytes) = (Some(bytes), bytes);
        let set = self.client.set_quota(dir, Some(limits)).await;
        set.or_status(format_args!("raise the quota of volume {id}"))?;
        self.write_record(id, &record).await?;
        tracing::info!(volume = %id, bytes, "expanded a volume");
        Ok(bytes)
    }
}
