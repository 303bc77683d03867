//! The driver's directory in the cluster, which is the only state of the controller.
//!
//! | path | content |
//! |---|---|
//! | `volumes/ID` | the volume |
//! | `records/ID` | its [`VolumeRecord`] as JSON, out of reach of its pods |
//! | `credentials/ID` | the credential of its identity, which nodes read |
//! | `snapshots/NAME` | the id of the volume that has the snapshot with this name |
//!
//! **Invariant:** a record is the first thing that a volume gets, and the last that it loses.

use std::path::{Component, Path, PathBuf};

use eggs_client::{Client, ClientError, InodeId, ListEntry, Name, OptionalResult as _, Refusal};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde::{Deserialize, Serialize};
use tonic::Status;

use super::requests::{ContentOrigin, VolumeSettings, missing_volume};
use crate::calls::{CallClaim, CallResult, ClaimKind, PendingCalls};
use crate::cluster::{
    CREDENTIALS_NAME, StatusContext as _, read_small_file, root_attributes, write_small_file,
};
use crate::ids::VolumeId;

/// Most requests that one call has under way.
pub(super) const IN_FLIGHT: usize = 16;
pub(super) const PAGE_ENTRIES: u32 = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum VolumeStage {
    Creating,
    Ready,
    /// The volume is being deleted, or its empty directory stays for its snapshots.
    Deleted,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct VolumeRecord {
    pub(super) stage: VolumeStage,
    pub(super) capacity_bytes: u64,
    pub(super) settings: VolumeSettings,
    pub(super) origin: Option<ContentOrigin>,
    /// Known once the volume has been ready. Quota and identity follow it if an operator moves it.
    pub(super) directory: Option<InodeId>,
}

pub(super) struct VolumeStore {
    pub(super) client: Client,
    pub(super) pending: PendingCalls,
    /// The path of `volumes`, for errors.
    volumes_path: PathBuf,
    pub(super) volumes: InodeId,
    pub(super) records: InodeId,
    pub(super) credentials: InodeId,
    pub(super) snapshot_names: InodeId,
}

impl VolumeStore {
    /// Creates the directories that are missing.
    pub(super) async fn open_directory(client: Client, path: &Path) -> Result<Self, ClientError> {
        let mut top = InodeId::ROOT;
        for part in path.components().filter(|part| *part != Component::RootDir) {
            let name = Name::new(part.as_os_str().as_encoded_bytes())?;
            top = provide_directory(&client, top, &name, 0o755).await?;
        }
        // Volumes are open to all users of their pods, but not to those of a mount of the cluster.
        let provide =
            async |name: &str| provide_directory(&client, top, &Name::new(name)?, 0o700).await;
        Ok(Self {
            volumes: provide("volumes").await?,
            records: provide("records").await?,
            credentials: provide(CREDENTIALS_NAME).await?,
            snapshot_names: provide("snapshots").await?,
            volumes_path: path.join("volumes"),
            pending: PendingCalls::default(),
            client,
        })
    }

    pub(super) fn volume_path(&self, id: &VolumeId) -> PathBuf {
        self.volumes_path.join(id.to_string())
    }

    pub(super) fn claim_volume(&self, id: &VolumeId, kind: ClaimKind) -> CallResult<CallClaim> {
        self.pending.claim_subject(format!("volume {id}"), kind)
    }

    pub(super) async fn read_record(&self, id: &VolumeId) -> CallResult<Option<VolumeRecord>> {
        let content = read_small_file(&self.client, self.records, &id.to_name()).await;
        let content = content.or_status(format_args!("read the record of volume {id}"))?;
        let record = content.map(|content| serde_json::from_slice(&content));
        record.transpose().map_err(|error| {
            let remedy = "restore it with `eggscli undelete`";
            Status::internal(format!("records/{id} is damaged ({error}); {remedy}"))
        })
    }

    pub(super) async fn write_record(
        &self,
        id: &VolumeId,
        record: &VolumeRecord,
    ) -> CallResult<()> {
        let content = serde_json::to_vec(record).expect("a record has only plain values");
        let written = write_small_file(&self.client, self.records, &id.to_name(), &content).await;
        written.or_status(format_args!("write the record of volume {id}"))
    }

    pub(super) async fn remove_file(&self, dir: InodeId, name: &Name) -> CallResult<()> {
        let removed = self.client.unlink(dir, name, None).await.if_found();
        removed.map(drop).or_status(format_args!("remove {name}"))
    }

    pub(super) async fn find_directory(&self, id: &VolumeId) -> CallResult<Option<InodeId>> {
        let found = self.client.lookup(self.volumes, &id.to_name()).await;
        let found = found
            .if_found()
            .or_status(format_args!("find volume {id}"))?;
        Ok(found.map(|dentry| dentry.inode))
    }

    /// Returns the record and the directory of a volume that is ready, or `NOT_FOUND`.
    pub(super) async fn find_ready(&self, id: &VolumeId) -> CallResult<(VolumeRecord, InodeId)> {
        let record = self.read_record(id).await?;
        let record = record.filter(|record| record.stage == VolumeStage::Ready);
        let found = record.zip(self.find_directory(id).await?);
        found.ok_or_else(|| missing_volume(&id.to_string()))
    }

    pub(super) async fn list_ids(&self) -> CallResult<Vec<VolumeId>> {
        let parse = |entry: &ListEntry| VolumeId::parse_id(&entry.name.to_string());
        let (mut ids, mut after) = (Vec::new(), None);
        loop {
            let page = self.client.list(self.records, after, PAGE_ENTRIES).await;
            let page = page.or_status("list the volumes")?;
            ids.extend(page.entries.iter().filter_map(parse));
            after = page.cursor();
            if !page.more {
                return Ok(ids);
            }
        }
    }

    pub(super) async fn list_ready(&self) -> CallResult<Vec<(VolumeId, VolumeRecord)>> {
        let reads = stream::iter(self.list_ids().await?).map(async |id| {
            let record = self.read_record(&id).await?;
            let record = record.filter(|record| record.stage == VolumeStage::Ready);
            CallResult::Ok(record.map(|record| (id, record)))
        });
        let found: Vec<_> = reads.buffer_unordered(IN_FLIGHT).try_collect().await?;
        Ok(found.into_iter().flatten().collect())
    }
}

async fn provide_directory(
    client: &Client,
    dir: InodeId,
    name: &Name,
    mode: u32,
) -> Result<InodeId, ClientError> {
    if let Some(found) = client.lookup(dir, name).await.if_found()? {
        return Ok(found.inode);
    }
    match client
        .make_directory(dir, name, root_attributes(mode))
        .await
    {
        Err(ClientError::Refused(Refusal::Exists)) => Ok(client.lookup(dir, name).await?.inode),
        made => made,
    }
}
