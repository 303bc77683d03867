//! Where a mirror takes snapshots from.

use eggs_client::Client;
use eggs_proto::snapshot::{MerkleDigest, SnapshotInfo};
use eggs_proto::{InodeId, Name, Time};

use crate::bucket::MirrorBucket;
use crate::error::{MirrorError, MirrorResult, MirrorSide};
use crate::node::{SideClient, TreeNode};
use crate::transfer::{MirrorStage, TransferState};

/// A snapshot at a source or a target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotSummary {
    /// Its name.
    pub name: Name,
    /// Its digest. A cluster may not have computed it yet.
    pub digest: Option<MerkleDigest>,
    /// The date at which it was recorded.
    pub created: Time,
    /// Its files and symlinks.
    pub files: u64,
    /// The bytes of its files.
    pub bytes: u64,
}

impl SnapshotSummary {
    /// Returns true if the text is the name or the digest of this snapshot.
    pub(crate) fn is_called(&self, text: &Name) -> bool {
        self.name == *text
            || (self.digest.is_some() && self.digest == MerkleDigest::from_name(text))
    }
}

impl From<&SnapshotInfo> for SnapshotSummary {
    fn from(info: &SnapshotInfo) -> Self {
        Self {
            name: info.name.clone(),
            digest: info.digest,
            created: info.created,
            files: info.sums.files,
            bytes: info.sums.bytes.try_into().unwrap_or(u64::MAX),
        }
    }
}

/// A snapshot that a source offers.
pub(crate) struct SourceSnapshot {
    pub(crate) summary: SnapshotSummary,
    pub(crate) root: SnapshotRoot,
}

pub(crate) enum SnapshotRoot {
    /// The mirror has to make sure of its digests before it reads it.
    Frozen(SideClient, InodeId),
    Stored(TreeNode),
}

impl SourceSnapshot {
    /// Returns the root directory. It computes the digests that are missing.
    pub(crate) async fn open_root(&self, transfer: &TransferState) -> MirrorResult<TreeNode> {
        let (cluster, root) = match &self.root {
            SnapshotRoot::Stored(root) => return Ok(root.clone()),
            SnapshotRoot::Frozen(cluster, root) => (cluster, *root),
        };
        if self.summary.digest.is_none() {
            let name = &self.summary.name;
            transfer.begin_stage(MirrorStage::Preparing, name);
            let digest = cluster
                .client
                .digest_snapshot(root, &transfer.snapshots)
                .await;
            digest.map_err(cluster.side.failed("compute the digest of", name))?;
        }
        cluster.to_node(cluster.describe_root(root).await?)
    }
}

/// A directory with snapshots in a cluster.
pub struct ClusterSource {
    pub(crate) cluster: SideClient,
    pub(crate) tree: InodeId,
    pub(crate) path: String,
    origin: String,
}

impl ClusterSource {
    /// Opens the directory `tree`. Messages call it `path`.
    pub async fn open(client: Client, tree: InodeId, path: String) -> Result<Self, MirrorError> {
        let side = MirrorSide::Source;
        let attributes = client
            .stat(tree)
            .await
            .map_err(side.failed("read", &path))?;
        Ok(Self {
            cluster: SideClient { client, side },
            tree,
            path,
            // Two clusters use the same numbers, but not in the same nanosecond.
            origin: format!("{:x}-{:x}", tree.get(), attributes.created.0),
        })
    }

    /// The published snapshots, the oldest one first.
    pub(crate) async fn list_published(&self) -> MirrorResult<Vec<SnapshotInfo>> {
        let catalog = self.cluster.client.snapshot_catalog(self.tree).await;
        let failed = MirrorSide::Source.failed("list the snapshots of", &self.path);
        Ok(catalog.map_err(failed)?.published().cloned().collect())
    }
}

/// Where a mirror takes snapshots from.
pub enum MirrorSource {
    /// A directory of a cluster.
    Cluster(ClusterSource),
    /// A bucket that a mirror has written.
    Bucket(MirrorBucket),
}

impl MirrorSource {
    /// Identifies the directory that the snapshots were taken of, among all clusters.
    pub(crate) fn origin_id(&self) -> MirrorResult<String> {
        match self {
            Self::Cluster(source) => Ok(source.origin.clone()),
            Self::Bucket(bucket) => bucket.origin_id(),
        }
    }

    pub(crate) fn show_address(&self) -> String {
        match self {
            Self::Cluster(source) => source.path.clone(),
            Self::Bucket(bucket) => bucket.show_address(),
        }
    }

    /// The oldest one first.
    pub(crate) async fn list_snapshots(&self) -> MirrorResult<Vec<SourceSnapshot>> {
        match self {
            Self::Cluster(source) => {
                let convert = |info: &SnapshotInfo| SourceSnapshot {
                    summary: info.into(),
                    root: SnapshotRoot::Frozen(source.cluster.clone(), info.id.root),
                };
                Ok(source.list_published().await?.iter().map(convert).collect())
            }
            Self::Bucket(bucket) => {
                let convert = |(summary, root)| SourceSnapshot {
                    summary,
                    root: SnapshotRoot::Stored(root),
                };
                Ok(bucket
                    .read_snapshots()
                    .await?
                    .into_iter()
                    .map(convert)
                    .collect())
            }
        }
    }
}
