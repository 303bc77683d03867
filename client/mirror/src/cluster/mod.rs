//! A target in a cluster: a directory, and its snapshots.
//!
//! The mirror changes the directory, records a hidden snapshot of it, and compares that with the
//! source. So no interruption, other writer or second mirror can publish a wrong snapshot.
//!
//! **Invariant:** after a round, the directory is equal to its newest snapshot. So it can be the
//! source of the next mirror, in any direction.

mod foreign;

use std::cell::RefCell;
use std::path::{Path, PathBuf};

use eggs_client::snapshot::{BeginSnapshot, KnownPrefixes, RecordedSnapshot};
use eggs_client::{Client, ClientError, Refusal, own_attributes};
use eggs_proto::snapshot::{SnapshotCatalog, SnapshotId, SnapshotOrigin};
use eggs_proto::{InodeId, Name, Time};
use eggs_sync::{
    BaseTree, ContentCheck, ExtraEntries, FormerContent, NodeRef, OwnerRule, SyncCause, SyncError,
    SyncSide, SyncTarget, Synchronizer, TreeNode, check_nesting,
};
use foreign::{BaseSnapshot, TreeState, inspect_tree};

use crate::error::MirrorSide::{Source, Target};
use crate::error::{MirrorError, MirrorResult, is_lost_entry};
use crate::mirror::NewCopy;
use crate::plan::{BothSides, SideSnapshots, show_date};
use crate::source::{OpenSource, SourcePlace, complete_digest};
use crate::{
    ForeignTarget, MirrorEvent, MirrorStage, MissingEntries, SnapshotCondition, SnapshotSummary,
    TransferState,
};

/// How often the mirror corrects a copy that differs from its source.
const CORRECTIONS_MAX: u32 = 3;
/// The names of the snapshots that a mirror takes of its target begin with these.
const BEFORE_PREFIX: &str = "before-mirror-";
const AFTER_PREFIX: &str = "after-mirror-";

/// A directory of a cluster that receives snapshots.
pub struct ClusterTarget {
    client: Client,
    path: PathBuf,
    pub(crate) address: String,
    part_bytes: u64,
}

/// A target during one round.
pub(crate) struct ClusterRound<'a> {
    target: &'a ClusterTarget,
    source: &'a OpenSource<'a>,
    transfer: &'a TransferState,
    top: SyncTarget,
    catalog: SnapshotCatalog,
    /// The snapshot that the directory was last equal to.
    base: Option<SnapshotSummary>,
    /// Whether an interrupted run has changed it since.
    is_interrupted: bool,
    /// The snapshots towards which mirrors may have changed it.
    unsent: Vec<NodeRef>,
}

/// The result of one pass over the directory.
struct AppliedChanges {
    has_changed: bool,
    lost: MissingEntries,
}

impl ClusterTarget {
    /// Names the directory `path`, which need not exist yet. Messages call it `address`. Files of
    /// at least two times `part_bytes` arrive in parts, so that their transfer can resume.
    pub const fn new(client: Client, path: PathBuf, address: String, part_bytes: u64) -> Self {
        Self {
            client,
            path,
            address,
            part_bytes,
        }
    }

    async fn find_top(&self) -> MirrorResult<SyncTarget> {
        match SyncTarget::open_cluster(&self.client, &self.path).await {
            Err(SyncError {
                cause: SyncCause::Cluster(error),
                ..
            }) if error.is_not_found() => Err(MirrorError::NoParent(self.address.clone())),
            found => Ok(found?),
        }
    }

    async fn open_node(&self, inode: InodeId) -> MirrorResult<NodeRef> {
        TreeNode::open_cluster(&self.client, inode)
            .await
            .map_err(Target.failed("read", &self.address))
    }

    async fn open_snapshot(&self, snapshot: &SnapshotSummary) -> MirrorResult<NodeRef> {
        self.open_node(root_of(snapshot)).await
    }

    pub(crate) async fn open_round<'a>(
        &'a self,
        source: &'a OpenSource<'a>,
        transfer: &'a TransferState,
    ) -> MirrorResult<ClusterRound<'a>> {
        let (top, mut catalog) = (self.find_top().await?, SnapshotCatalog::default());
        if let SyncTarget::Existing(dir) = &top {
            catalog = self
                .client
                .snapshot_catalog(inode_of(dir))
                .await
                .map_err(Target.failed("list the snapshots of", &self.address))?;
        }
        if let SourcePlace::Cluster(source) = source.place {
            let live = TreeNode::open_cluster(&source.client, source.tree.get()).await;
            let live = live.map_err(Source.failed("read", source.path.display()))?;
            check_nesting(&live, top.nearest())
                .await
                .map_err(SyncSide::Target.failed_at(&self.path))?;
            if let SyncTarget::Existing(dir) = &top {
                check_nesting(dir, &live)
                    .await
                    .map_err(SyncSide::Target.failed_at(&self.path))?;
            }
        }
        let present = SideSnapshots::from(&catalog).present;
        let base = present
            .into_iter()
            .max_by_key(|it| (it.is_copy || source.snapshots.knows(it), it.rank()));
        Ok(ClusterRound {
            target: self,
            source,
            transfer,
            top,
            catalog,
            base,
            is_interrupted: false,
            unsent: Vec::new(),
        })
    }

    /// Runs a copy that goes on after entries that are lost.
    async fn apply_changes(
        &self,
        options: Synchronizer<'_>,
        root: NodeRef,
        top: SyncTarget,
        transfer: &TransferState,
    ) -> MirrorResult<AppliedChanges> {
        let lost = RefCell::new(MissingEntries::default());
        let on_failure = |error: SyncError| {
            if !is_lost_entry(&error) {
                return Err(error);
            }
            lost.borrow_mut().add_entry(&error.path, error.cause);
            Ok(())
        };
        let options = Synchronizer {
            owners: OwnerRule::Any,
            part_bytes: self.part_bytes,
            throttle: Some(&transfer.throttle),
            on_event: &|event| transfer.count_event(event),
            on_failure: &on_failure,
            ..options
        };
        let counts = Box::pin(options.sync_tree(root, top, [Path::new("."); 2])).await?;
        Ok(AppliedChanges {
            has_changed: counts.created + counts.changed + counts.removed + counts.retimed > 0,
            lost: lost.take(),
        })
    }

    pub(crate) async fn restore_path(
        &self,
        root: NodeRef,
        only: &Path,
        transfer: &TransferState,
    ) -> MirrorResult<MissingEntries> {
        let options = Synchronizer {
            only,
            check: ContentCheck::Bytes,
            ..Synchronizer::default()
        };
        Ok(self
            .apply_changes(options, root, self.find_top().await?, transfer)
            .await?
            .lost)
    }
}

fn root_of(snapshot: &SnapshotSummary) -> InodeId {
    snapshot.root.expect("it is from a catalog")
}

fn inode_of(node: &TreeNode) -> InodeId {
    node.inode().expect("it is in a cluster")
}

/// Compares all that a copy keeps, except which names are hard links.
fn is_equal_tree(one: &TreeNode, other: &TreeNode) -> bool {
    let both = one.fingerprint().zip(other.fingerprint());
    one.facts == other.facts && both.is_some_and(|(one, other)| one.entries == other.entries)
}

impl ClusterRound<'_> {
    pub(crate) fn list_snapshots(&self) -> SideSnapshots {
        (&self.catalog).into()
    }

    /// The directory, once [`Self::claim_tree`] has made it.
    fn dir(&self) -> InodeId {
        inode_of(self.top.nearest())
    }

    /// Fails if another program has changed the directory. `planned` are about to be sent.
    pub(crate) async fn check_unchanged(
        &mut self,
        planned: &[&SnapshotSummary],
    ) -> MirrorResult<()> {
        let (offered, own) = (&self.source.snapshots, self.list_snapshots());
        let further = offered.present.iter().filter(|it| {
            !own.has_had(it)
                || own
                    .find_copy(it)
                    .is_some_and(|copy| copy.condition < it.condition)
        });
        let further = further.filter(|it| planned.iter().all(|other| other.name != it.name));
        for snapshot in planned.iter().copied().chain(further) {
            self.unsent.extend(self.source.open_root(snapshot).await?.0);
        }
        // An older snapshot may have arrived last. The way back to the newest one has both.
        let last = own.present.iter().rfind(|it| it.is_copy);
        if let Some((last, base)) = last.zip(self.base.as_ref())
            && last.root > base.root
        {
            self.unsent.push(self.target.open_snapshot(last).await?);
        }
        if let SyncTarget::Existing(_) = self.top {
            self.is_interrupted = self.refuse_foreign().await? == TreeState::Interrupted;
        }
        Ok(())
    }

    async fn open_with_changes(&self, snapshot: &SnapshotSummary) -> MirrorResult<BaseSnapshot> {
        let (tree, root) = (self.dir(), root_of(snapshot));
        let client = &self.target.client;
        let changed = Box::pin(client.find_changed_directories(SnapshotId { tree, root })).await;
        Ok(BaseSnapshot {
            root: self.target.open_node(root).await?,
            changed: changed.map_err(Target.failed("read", &self.target.address))?,
        })
    }

    async fn refuse_foreign(&self) -> MirrorResult<TreeState> {
        let base = match &self.base {
            Some(base) => Some(self.open_with_changes(base).await?),
            None => None,
        };
        let (live, target) = (
            self.target.open_node(self.dir()).await?,
            self.target.address.clone(),
        );
        match Box::pin(inspect_tree(base, live, &self.unsent)).await? {
            TreeState::Foreign(_) if self.catalog.history.is_empty() => {
                Err(MirrorError::Occupied(target))
            }
            TreeState::Foreign(path) => Err(MirrorError::ChangedByOthers { target, path }),
            state @ (TreeState::Unchanged | TreeState::Interrupted) => Ok(state),
        }
    }

    /// Makes the directory, or checks it. Returns the snapshot in which it has saved foreign
    /// changes.
    pub(crate) async fn claim_tree(
        &mut self,
        planned: &[&SnapshotSummary],
        foreign: ForeignTarget,
    ) -> MirrorResult<Option<Name>> {
        let ClusterTarget {
            client, address, ..
        } = self.target;
        match (self.check_unchanged(planned).await, foreign) {
            (Err(error), ForeignTarget::Adopt) if error.needs_choice() => {
                return self.take_snapshot(BEFORE_PREFIX).await.map(Some);
            }
            (checked, ForeignTarget::Adopt | ForeignTarget::Refuse) => checked?,
        }
        if let SyncTarget::New(parent, name) = &self.top {
            // It stays private until it gets its own mode.
            let made = client
                .make_directory(inode_of(parent), name, own_attributes(0o700))
                .await;
            self.top = SyncTarget::Existing(
                self.target
                    .open_node(made.map_err(Target.failed("make", address))?)
                    .await?,
            );
        }
        Ok(None)
    }

    async fn take_snapshot(&mut self, prefix: &str) -> MirrorResult<Name> {
        let name = Name::new(prefix.to_owned() + &show_date(eggs_rpc::clock::date()))
            .expect("the name is short and plain");
        let request = BeginSnapshot::new(self.dir(), name, SnapshotOrigin::Request);
        self.publish_snapshot(self.record_snapshot(request).await?)
            .await
    }

    async fn record_snapshot(&self, request: BeginSnapshot) -> MirrorResult<RecordedSnapshot> {
        let failed = Target.failed("record the snapshot", request.name.clone());
        Box::pin(
            self.target
                .client
                .record_snapshot(request, &self.transfer.snapshots),
        )
        .await
        .map_err(failed)
    }

    async fn publish_snapshot(&mut self, recorded: RecordedSnapshot) -> MirrorResult<Name> {
        let name = recorded.info().name.clone();
        let info = Box::pin(recorded.publish())
            .await
            .map_err(Target.failed("publish the snapshot", &name))?;
        (self.base, self.is_interrupted) = (Some((&info).into()), false);
        self.catalog.history.push(info.lineage.identity);
        self.catalog.snapshots.push(info);
        Ok(name)
    }

    /// The base at the target, after the same tree wherever it is cheapest to compare.
    async fn open_base(&self) -> MirrorResult<Option<[NodeRef; 2]>> {
        let Some(base) = &self.base else {
            return Ok(None);
        };
        complete_digest(&self.target.client, root_of(base), self.transfer)
            .await
            .map_err(Target.failed("compute the digest of", &base.name))?;
        let (own, mut original) = (self.target.open_snapshot(base).await?, None);
        // The shards of a source leave out the files that two of its snapshots share.
        if let Some(found) = self
            .source
            .snapshots
            .find_copy(base)
            .filter(|it| it.root.is_some())
        {
            original = self
                .source
                .open_root(found)
                .await?
                .0
                .filter(|it| is_equal_tree(it, &own));
        }
        Ok(Some([original.unwrap_or(own.clone()), own]))
    }

    async fn update_tree(
        &self,
        base: Option<[NodeRef; 2]>,
        new: &NodeRef,
        prefixes: &mut KnownPrefixes,
    ) -> MirrorResult<AppliedChanges> {
        let base = base.map(|[old, at_target]| BaseTree {
            former: FormerContent::new(old, new.clone()),
            at_target,
            prefixes: RefCell::default(),
        });
        let options = Synchronizer {
            extra: ExtraEntries::Remove,
            base: base.as_ref(),
            ..Synchronizer::default()
        };
        let top = SyncTarget::Existing(self.target.open_node(self.dir()).await?);
        let applied = self
            .target
            .apply_changes(options, new.clone(), top, self.transfer)
            .await;
        prefixes.extend(base.into_iter().flat_map(|it| it.prefixes.take()));
        applied
    }

    /// Makes the directory equal to `new`, and publishes a snapshot of it.
    pub(crate) async fn receive_snapshot(
        &mut self,
        snapshot: &SnapshotSummary,
        new: NodeRef,
        missing: &mut MissingEntries,
    ) -> MirrorResult<NewCopy> {
        let (mut prefixes, own) = (KnownPrefixes::new(), self.list_snapshots());
        let mut lost = self
            .update_tree(self.open_base().await?, &new, &mut prefixes)
            .await?
            .lost;
        if lost.listed.iter().any(|(path, _)| path == ".") {
            *missing = lost;
            return Ok(None);
        }
        for _ in 0..=CORRECTIONS_MAX {
            self.transfer
                .begin_stage(MirrorStage::Verifying, &snapshot.name);
            let (condition, origin) = match (lost.count, missing.count) {
                (0, 0) => (SnapshotCondition::Whole, SnapshotOrigin::Copy),
                _ => (SnapshotCondition::Incomplete, SnapshotOrigin::PartialCopy),
            };
            let request = BeginSnapshot {
                tree: self.dir(),
                name: own.choose_name(snapshot, condition),
                origin,
                copy_of: Some(snapshot.lineage),
            };
            let recorded = self.record_snapshot(request).await?;
            let checked =
                Box::pin(self.verify_copy(recorded.info().id.root, &new, &mut prefixes, &mut lost))
                    .await;
            let Ok(Some(copy)) = checked else {
                Box::pin(recorded.abandon()).await;
                checked?;
                continue;
            };
            missing.add_below("".as_ref(), &lost);
            if let Some(earlier) = own
                .find_copy(snapshot)
                .filter(|it| (it.digest, it.condition) == (copy.digest, condition))
            {
                Box::pin(recorded.abandon()).await;
                (self.base, self.is_interrupted) = (Some(earlier.clone()), false);
                return Ok(None);
            }
            return Ok(Some(self.publish_snapshot(recorded).await?).zip(copy.digest));
        }
        Err(MirrorError::CopyDiffers(snapshot.name.clone()))
    }

    /// Returns a recorded snapshot if it lacks only what is `lost`. Otherwise corrects the
    /// directory.
    async fn verify_copy(
        &self,
        root: InodeId,
        new: &NodeRef,
        prefixes: &mut KnownPrefixes,
        lost: &mut MissingEntries,
    ) -> MirrorResult<Option<NodeRef>> {
        let digested = Box::pin(self.target.client.resume_digest(
            root,
            prefixes,
            &self.transfer.snapshots,
        ))
        .await;
        digested.map_err(Target.failed("compute the digest of", &self.target.address))?;
        let copy = self.target.open_node(root).await?;
        if is_equal_tree(&copy, new) {
            return Ok(Some(copy));
        }
        self.refuse_foreign().await?;
        let mut again = self
            .update_tree(Some([copy.clone(), copy.clone()]), new, prefixes)
            .await?;
        if !again.has_changed && again.lost.count == 0 && new.digest.is_some() {
            again
                .lost
                .add_entry(".".as_ref(), "the source does not match its own digest");
        }
        let is_confirmed = !again.has_changed && (again.lost.count == 0) == (lost.count == 0);
        *lost = again.lost;
        Ok(is_confirmed.then_some(copy))
    }

    /// Brings the directory to its newest snapshot. Returns when a copy was last verified.
    pub(crate) async fn finish_round(
        &mut self,
        on_event: &dyn Fn(MirrorEvent<'_>),
    ) -> MirrorResult<Option<Time>> {
        let both = BothSides {
            source: &self.source.snapshots,
            target: &self.list_snapshots(),
        };
        if let Some(newest) = both.common().max_by_key(|it| it.rank())
            && (self.is_interrupted || self.base.as_ref().is_none_or(|it| it.root != newest.root))
        {
            let (restorer, top) = (Synchronizer::default(), (self.dir(), &*self.target.path));
            Box::pin(restorer.restore_tree(&self.target.client, root_of(newest), top)).await?;
            on_event(MirrorEvent::Returned(&newest.name));
        }
        Box::pin(self.supersede_stale()).await?;
        Ok(both
            .common()
            .rfind(|it| it.condition == SnapshotCondition::Whole)
            .map(|it| it.arrived))
    }

    /// A snapshot that was taken here may have a later date than a copy that has arrived after it.
    /// Other mirrors would take its state for the current one, so a further snapshot follows it.
    async fn supersede_stale(&mut self) -> MirrorResult<()> {
        let (client, tree) = (&self.target.client, self.dir());
        // A schedule may have taken one during the transfer.
        self.catalog = client
            .snapshot_catalog(tree)
            .await
            .map_err(Target.failed("list the snapshots of", &self.target.address))?;
        let own = self.list_snapshots();
        let Some(newest) = own.newest().filter(|it| !self.source.snapshots.knows(it)) else {
            return Ok(());
        };
        let (then, now) = (
            self.open_with_changes(newest).await?,
            self.target.open_node(tree).await?,
        );
        if inspect_tree(Some(then), now, &[]).await? == TreeState::Unchanged {
            return Ok(());
        }
        self.take_snapshot(AFTER_PREFIX).await?;
        for earlier in own
            .present
            .iter()
            .filter(|it| !it.is_copy && it.name.as_bytes().starts_with(AFTER_PREFIX.as_bytes()))
        {
            let _or_it_stays = client
                .delete_snapshot(SnapshotId {
                    tree,
                    root: root_of(earlier),
                })
                .await;
        }
        Ok(())
    }

    pub(crate) async fn delete_copies(
        &self,
        copies: &[&SnapshotSummary],
        on_deleted: impl Fn(&Name),
    ) -> MirrorResult<()> {
        for copy in copies {
            match self
                .target
                .client
                .delete_snapshot(SnapshotId {
                    tree: self.dir(),
                    root: root_of(copy),
                })
                .await
            {
                Ok(()) => on_deleted(&copy.name),
                // A later round deletes what a lock or a further mirror still keeps.
                Err(ClientError::Refused(
                    Refusal::NoSnapshot | Refusal::RetentionLocked | Refusal::SnapshotBusy,
                )) => {}
                Err(error) => return Err(Target.failed("delete the snapshot", &copy.name)(error)),
            }
        }
        Ok(())
    }
}
