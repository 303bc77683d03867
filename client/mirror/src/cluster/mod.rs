//! A target in a cluster: a working tree that only the mirror changes, and its snapshots.
//!
//! The mirror changes the working tree, records a hidden snapshot of it, and compares that with the
//! source. So no interruption, other writer or second mirror can publish a wrong snapshot.

mod content;
mod working_tree;

use eggs_client::{Client, FollowLast, OptionalResult as _, own_attributes};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{SnapshotInfo, SnapshotOrigin};
use eggs_proto::{InodeId, Name, Refusal, Xattr, XattrMode, XattrName};

use crate::changes::{ChangeStream, ChangeSum, compare_trees, diff_frozen};
use crate::error::MirrorSide::Target;
use crate::error::{MirrorError, MirrorResult};
use crate::node::{MARKER_XATTR, NodePlace, SideClient, TreeNode};
use crate::source::{MirrorSource, SnapshotSummary};
use crate::transfer::{MirrorStage, TransferState};
use working_tree::WorkingTree;

/// How often the mirror corrects a copy that differs from its source.
const CORRECTIONS_MAX: u32 = 3;

/// A directory of a cluster that receives snapshots.
pub struct ClusterTarget {
    cluster: SideClient,
    path: Vec<u8>,
    pub(crate) address: String,
    part_bytes: u64,
}

/// The value of [`MARKER_XATTR`]. Snapshots of the working tree keep the value of their time.
struct TreeMarker {
    origin: String,
    /// The marked directory. A clone of it has the attribute, but is no working tree.
    dir: u64,
    /// The root of the snapshot at the source that is being received. Zero for a bucket.
    copy_of: u64,
}

impl TreeMarker {
    fn find_marker(xattrs: &[Xattr], dir: InodeId) -> Option<Self> {
        let xattr = xattrs
            .iter()
            .find(|it| it.name.as_bytes() == MARKER_XATTR.as_bytes())?;
        let mut words = std::str::from_utf8(&xattr.value).ok()?.rsplitn(3, ' ');
        let marker = Self {
            copy_of: words.next()?.parse().ok()?,
            dir: words.next()?.parse().ok()?,
            origin: words.next()?.to_owned(),
        };
        (marker.dir == dir.get()).then_some(marker)
    }

    fn to_xattr(&self) -> Xattr {
        Xattr {
            name: XattrName::new(MARKER_XATTR).expect("the name is valid"),
            value: format!("{} {} {}", self.origin, self.dir, self.copy_of).into_bytes(),
        }
    }
}

/// The snapshot that the target has received last.
struct BaseSnapshot {
    root: InodeId,
    node: TreeNode,
    /// Its original, if the source is a cluster that still has it.
    original: Option<InodeId>,
}

impl ClusterTarget {
    /// Names the directory `path`, which need not exist yet. Messages call it `address`. Files of
    /// at least two times `part_bytes` arrive in parts, so that their transfer can resume.
    pub const fn new(client: Client, path: Vec<u8>, address: String, part_bytes: u64) -> Self {
        Self {
            cluster: SideClient {
                client,
                side: Target,
            },
            path,
            address,
            part_bytes,
        }
    }

    async fn find_directory(&self) -> MirrorResult<Option<InodeId>> {
        let client = &self.cluster.client;
        let found = client.resolve(&self.path, FollowLast::Yes).await.if_found();
        match found.map_err(Target.failed("find", &self.address))? {
            Some(found) if found.inode.is_directory() => Ok(Some(found.inode)),
            Some(_) => Err(Target.failed("use", &self.address)(
                Refusal::NotDirectory.into(),
            )),
            None => Ok(None),
        }
    }

    async fn list_published(&self, dir: InodeId) -> MirrorResult<Vec<SnapshotInfo>> {
        let catalog = self.cluster.client.snapshot_catalog(dir).await;
        let catalog = catalog.map_err(Target.failed("list the snapshots of", &self.address))?;
        Ok(catalog.published().cloned().collect())
    }

    /// Returns the origin and the snapshots. Fails if the directory is neither empty nor marked.
    pub(crate) async fn inspect_directory(
        &self,
    ) -> MirrorResult<(Option<String>, Vec<SnapshotSummary>)> {
        let client = &self.cluster.client;
        let Some(dir) = self.find_directory().await? else {
            let parent = client.parent_of(&self.path).await.if_found();
            return match parent.map_err(Target.failed("find", &self.address))? {
                Some(_) => Ok((None, Vec::new())),
                None => Err(MirrorError::NoParent(self.address.clone())),
            };
        };
        // The marker is read last, because another mirror sets it first.
        let page = client.list(dir, None, 1).await;
        let entries = page.map_err(Target.failed("list", &self.address))?.entries;
        let snapshots = self.list_published(dir).await?;
        let xattrs = client
            .xattrs(dir)
            .await
            .map_err(Target.failed("read", &self.address))?;
        let marker = TreeMarker::find_marker(&xattrs, dir);
        if marker.is_none() && !(entries.is_empty() && snapshots.is_empty()) {
            return Err(MirrorError::NotAMirror(self.address.clone()));
        }
        Ok((
            marker.map(|it| it.origin),
            snapshots.iter().map(Into::into).collect(),
        ))
    }

    /// Makes and marks the directory.
    async fn claim_directory(&self, origin: String, new: &TreeNode) -> MirrorResult<InodeId> {
        let client = &self.cluster.client;
        let failed = || Target.failed("make", &self.address);
        let dir = if let Some(dir) = self.find_directory().await? {
            dir
        } else {
            let entry = client.parent_of(&self.path).await.map_err(failed())?;
            let made = client.make_directory(entry.dir, &entry.name, own_attributes(0o700));
            made.await.map_err(failed())?
        };
        let copy_of = match &new.place {
            NodePlace::Frozen(_, root) => root.get(),
            NodePlace::Stored(..) => 0,
        };
        let marker = TreeMarker {
            origin,
            dir: dir.get(),
            copy_of,
        };
        let marked = client
            .set_xattr(dir, marker.to_xattr(), XattrMode::Set)
            .await;
        marked.map_err(Target.failed("mark", &self.address))?;
        Ok(dir)
    }

    async fn find_base(
        &self,
        dir: InodeId,
        source: &MirrorSource,
    ) -> MirrorResult<Option<BaseSnapshot>> {
        let mut published = self.list_published(dir).await?.into_iter();
        let is_copy =
            |info: &SnapshotInfo| info.origin == SnapshotOrigin::Mirror && info.digest.is_some();
        let Some(base) = published.rfind(is_copy) else {
            return Ok(None);
        };
        let frozen = self.cluster.describe_root(base.id.root).await?;
        let copy_of = TreeMarker::find_marker(&frozen.xattrs, dir).map(|marker| marker.copy_of);
        let originals = match source {
            MirrorSource::Cluster(source) => source.list_published().await?,
            MirrorSource::Bucket(_) => Vec::new(),
        };
        let original = originals.iter().find(|info| {
            (Some(info.id.root.get()), &info.name, info.digest)
                == (copy_of, &base.name, base.digest)
        });
        Ok(Some(BaseSnapshot {
            root: base.id.root,
            node: self.cluster.to_node(frozen)?,
            original: original.map(|info| info.id.root),
        }))
    }

    /// Makes the working tree equal to `new`, and publishes a snapshot of it.
    pub(crate) async fn receive_snapshot(
        &self,
        source: &MirrorSource,
        name: &Name,
        new: &TreeNode,
        transfer: &TransferState,
    ) -> MirrorResult<()> {
        let (client, progress) = (&self.cluster.client, &transfer.snapshots);
        let dir = self.claim_directory(source.origin_id()?, new).await?;
        let base = self.find_base(dir, source).await?;
        let tree = || WorkingTree::new(client, dir, transfer, self.part_bytes);
        let plan = || plan_changes(base.as_ref(), new);
        let mut expected = tolerate_conflict(match base {
            Some(_) => tree().update_tree(&plan).await,
            None => tree().apply_changes(plan()).await,
        })?;
        for _ in 0..=CORRECTIONS_MAX {
            transfer.begin_stage(MirrorStage::Verifying, name);
            let request = BeginSnapshot {
                tree: dir,
                name: name.clone(),
                origin: SnapshotOrigin::Mirror,
            };
            let recorded = client.record_snapshot(request, progress).await;
            let recorded = recorded.map_err(Target.failed("record the snapshot", name))?;
            let root = recorded.info().id.root;
            let check = async {
                let digest = client.digest_snapshot(root, progress).await;
                let digest = digest.map_err(Target.failed("compute the digest of", name))?;
                let has_digest = digest == new.facts.digest;
                if let Some(expected) = expected.take().filter(|_| has_digest) {
                    let made = diff_frozen(&self.cluster, base.as_ref().map(|it| it.root), root);
                    if ChangeSum::of_changes(made).await? == expected {
                        return Ok(true);
                    }
                }
                // The working tree was not the base. A comparison of all entries corrects it.
                transfer.begin_stage(MirrorStage::Sending, name);
                let copy = self
                    .cluster
                    .to_node(self.cluster.describe_root(root).await?)?;
                let corrected = tree()
                    .update_tree(&|| compare_trees(Some(&copy), new))
                    .await;
                Ok(tolerate_conflict(corrected)?.is_some_and(ChangeSum::is_empty) && has_digest)
            };
            let is_equal: MirrorResult<bool> = Box::pin(check).await;
            if matches!(is_equal, Ok(true)) {
                let published = recorded.publish().await;
                return published
                    .map(drop)
                    .map_err(Target.failed("publish the snapshot", name));
            }
            recorded.abandon().await;
            is_equal?;
        }
        Err(MirrorError::CopyDiffers(name.clone()))
    }

    /// The names of the snapshots that a mirror has made, the oldest one first.
    pub(crate) async fn list_copies(&self) -> MirrorResult<Vec<Name>> {
        let copies = self.find_copies().await?;
        Ok(copies.into_iter().map(|info| info.name).collect())
    }

    pub(crate) async fn delete_copies(&self, names: &[Name]) -> MirrorResult<()> {
        for copy in self.find_copies().await? {
            if names.contains(&copy.name) {
                let deleted = self.cluster.client.delete_snapshot(copy.id).await;
                deleted.map_err(Target.failed("delete the snapshot", &copy.name))?;
            }
        }
        Ok(())
    }

    async fn find_copies(&self) -> MirrorResult<Vec<SnapshotInfo>> {
        let Some(dir) = self.find_directory().await? else {
            return Ok(Vec::new());
        };
        let mut copies = self.list_published(dir).await?;
        copies.retain(|info| info.origin == SnapshotOrigin::Mirror);
        Ok(copies)
    }
}

/// The changes from the base to `new`. Only a source that has both can leave out unchanged files.
fn plan_changes<'a>(base: Option<&BaseSnapshot>, new: &'a TreeNode) -> ChangeStream<'a> {
    match (&new.place, base.and_then(|base| base.original)) {
        (NodePlace::Frozen(cluster, root), Some(old)) => diff_frozen(cluster, Some(old), *root),
        (NodePlace::Frozen(..) | NodePlace::Stored(..), _) => {
            compare_trees(base.map(|base| &base.node), new)
        }
    }
}

/// Returns `None` if another writer was in the way. The next comparison finds what is left to do.
fn tolerate_conflict(applied: MirrorResult<ChangeSum>) -> MirrorResult<Option<ChangeSum>> {
    match applied {
        Err(error) if error.is_conflict() => Ok(None),
        other => other.map(Some),
    }
}
