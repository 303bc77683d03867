//! Where a mirror takes snapshots from.

use std::cell::Cell;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::time::Duration;

use eggs_client::snapshot::SnapshotUpdate;
use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::InodeId;
use eggs_proto::snapshot::{HOLD_MS, SnapshotCatalog, SnapshotId, SnapshotOrigin};
use eggs_sync::{NodeRef, TreeNode};

use crate::bucket::{BucketView, MirrorBucket};
use crate::error::MirrorResult;
use crate::error::MirrorSide::Source;
use crate::follow::OwnNames;
use crate::plan::SideSnapshots;
use crate::{MissingEntries, SnapshotSummary, TransferState};

/// A path with snapshots in a cluster.
pub struct ClusterSource {
    pub(crate) client: Client,
    pub(crate) path: PathBuf,
    /// The directory that had the path at the last look.
    pub(crate) tree: Cell<InodeId>,
}

impl ClusterSource {
    /// Takes a path, and the directory that has it now. The mirror follows the path.
    pub const fn new(client: Client, path: PathBuf, tree: InodeId) -> Self {
        Self {
            client,
            path,
            tree: Cell::new(tree),
        }
    }

    pub(crate) async fn read_catalog(&self) -> MirrorResult<SnapshotCatalog> {
        let read = async {
            let tree = self
                .client
                .resolve(self.path.as_os_str().as_bytes(), FollowLast::Yes)
                .await?
                .inode;
            self.client
                .snapshot_catalog(tree)
                .await
                .inspect(|_| self.tree.set(tree))
        };
        Box::pin(read)
            .await
            .map_err(Source.failed("list the snapshots of", self.path.display()))
    }
}

/// Where a mirror takes snapshots from.
pub enum MirrorSource {
    Cluster(ClusterSource),
    Bucket(MirrorBucket),
}

/// A source during one round.
pub(crate) struct OpenSource<'a> {
    pub(crate) snapshots: SideSnapshots,
    pub(crate) place: SourcePlace<'a>,
}

pub(crate) enum SourcePlace<'a> {
    Cluster(&'a ClusterSource),
    Bucket(Box<BucketView<'a>>),
}

impl MirrorSource {
    pub(crate) fn show_address(&self) -> String {
        match self {
            Self::Cluster(source) => source.path.display().to_string(),
            Self::Bucket(bucket) => bucket.show_address(),
        }
    }

    /// Leaves out the snapshots that other mirrors have taken for themselves.
    pub(crate) async fn open_round(&self, own: &OwnNames) -> MirrorResult<OpenSource<'_>> {
        let (snapshots, place) = match self {
            Self::Cluster(source) => {
                let mut catalog = source.read_catalog().await?;
                catalog
                    .snapshots
                    .retain(|it| it.origin != SnapshotOrigin::Mirror || own.is_own(it));
                ((&catalog).into(), SourcePlace::Cluster(source))
            }
            Self::Bucket(bucket) => {
                let view = bucket.read_mirror().await?;
                (view.list_snapshots(), SourcePlace::Bucket(view.into()))
            }
        };
        Ok(OpenSource { snapshots, place })
    }
}

impl OpenSource<'_> {
    /// Returns the top directory, unless it is lost, and what the snapshot is known to lack.
    pub(crate) async fn open_root(
        &self,
        snapshot: &SnapshotSummary,
    ) -> MirrorResult<(Option<NodeRef>, MissingEntries)> {
        match (&self.place, snapshot.root) {
            (SourcePlace::Bucket(view), _) => Ok(view.open_root(snapshot)),
            (SourcePlace::Cluster(source), root) => {
                let root =
                    TreeNode::open_cluster(&source.client, root.expect("it is from a catalog"))
                        .await;
                let mut missing = MissingEntries::default();
                if snapshot.condition != crate::SnapshotCondition::Whole {
                    missing.add_entry(".".as_ref(), "the source is an incomplete copy itself");
                }
                Ok((
                    Some(root.map_err(Source.failed("read the snapshot", &snapshot.name))?),
                    missing,
                ))
            }
        }
    }

    /// Computes the digest of a snapshot, and runs `send`. It holds the snapshot until that has
    /// succeeded, also beyond the end of this process, so that the next run can resume.
    pub(crate) async fn behind_barrier<T>(
        &self,
        snapshot: &SnapshotSummary,
        holder: u64,
        transfer: &TransferState,
        send: impl Future<Output = MirrorResult<T>>,
    ) -> MirrorResult<T> {
        let (SourcePlace::Cluster(source), Some(root)) = (&self.place, snapshot.root) else {
            return send.await;
        };
        let (client, id) = (
            &source.client,
            SnapshotId {
                tree: source.tree.get(),
                root,
            },
        );
        let update = async |update| {
            Box::pin(client.update_snapshot(id, update))
                .await
                .map_err(Source.failed("hold the snapshot", &snapshot.name))
        };
        update(SnapshotUpdate::Hold(holder)).await?;
        let mut work = Box::pin(async {
            complete_digest(client, root, transfer)
                .await
                .map_err(Source.failed("compute the digest of", &snapshot.name))?;
            send.await
        });
        loop {
            match tokio::time::timeout(Duration::from_millis(HOLD_MS / 7), &mut work).await {
                Ok(sent) => {
                    let sent = sent?;
                    return update(SnapshotUpdate::Release(holder)).await.map(|()| sent);
                }
                Err(_) => update(SnapshotUpdate::Hold(holder)).await?,
            }
        }
    }
}

/// Computes as many digests as it can. A mirror compares the bytes of files that have none.
pub(crate) async fn complete_digest(
    client: &Client,
    root: InodeId,
    transfer: &TransferState,
) -> Result<(), ClientError> {
    if client.identity().is_some() {
        return Ok(()); // it could not store them
    }
    match Box::pin(client.digest_snapshot(root, &transfer.snapshots)).await {
        Err(error)
            if error.is_unreadable() || matches!(error, ClientError::SnapshotDamaged { .. }) =>
        {
            Ok(())
        }
        digested => digested.map(drop),
    }
}
