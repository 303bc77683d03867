//! Decides which snapshots to send, and tries again after failures.

use std::path::Path;
use std::time::{Duration, Instant};

use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{Name, Time};
use eggs_sync::NodeRef;

use crate::bucket::{BucketRound, MirrorBucket};
use crate::cluster::{ClusterRound, ClusterTarget};
use crate::error::{MirrorError, MirrorResult};
use crate::follow::OwnNames;
use crate::plan::{BothSides, SideSnapshots};
use crate::source::{MirrorSource, OpenSource};
use crate::{
    KeepPolicy, MirrorStage, MissingEntries, SnapshotCondition, SnapshotSummary, TransferState,
};

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Where a mirror sends snapshots.
pub enum MirrorTarget {
    Cluster(ClusterTarget),
    /// A bucket, or a prefix in one.
    Bucket(MirrorBucket),
}

/// What happens if the target has snapshots or changes that the source does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForeignTarget {
    Refuse,
    /// The target belongs to this source from now on. Its snapshots stay, and a new one saves its
    /// changes.
    Adopt,
}

/// What a mirror sends and keeps.
#[derive(Clone, Debug)]
pub struct MirrorOptions {
    /// Names or digests of the snapshots to send. An empty list stands for all.
    pub chosen: Vec<Name>,
    /// Whether to send only the newest snapshot.
    pub is_latest_only: bool,
    /// Which copies stay at the target. With `None`, all do.
    pub keep: Option<KeepPolicy>,
    /// What happens if the target has snapshots or changes that the source does not know.
    pub foreign: ForeignTarget,
    /// A single run gives up after it has failed for so long without progress.
    pub patience: Duration,
}

#[derive(Clone, Debug)]
pub struct SentSnapshot {
    /// Its name at the target.
    pub name: Name,
    /// Its digest there. That of a whole snapshot is the same at the source.
    pub digest: MerkleDigest,
    /// The files whose content this process has transferred for it.
    pub files: u64,
    /// The bytes that this process has transferred for it.
    pub bytes: u64,
}

/// What a mirror tells its caller.
#[derive(Debug)]
pub enum MirrorEvent<'a> {
    /// The target shows a new snapshot.
    Sent(SentSnapshot),
    /// The mirror has deleted an old snapshot at the target.
    Deleted(&'a Name),
    /// An attempt has failed, and the mirror tries again.
    Retrying(&'a MirrorError),
    /// The target lacks entries of this snapshot.
    Missing(&'a Name, &'a MissingEntries),
    /// A damaged snapshot in a bucket is whole again, with content of other snapshots.
    Repaired(&'a Name),
    /// This new snapshot at the target has the changes that other programs had made there.
    Saved(&'a Name),
    /// The target has refused to delete old snapshots.
    NotDeleted(&'a MirrorError),
    /// The mirror has made the target directory equal to this snapshot, which it had already.
    Returned(&'a Name),
}

/// Sends the snapshots of one source to one target.
pub struct Mirror<'a> {
    pub source: MirrorSource,
    pub target: MirrorTarget,
    /// What to send and to keep.
    pub options: MirrorOptions,
    /// The progress and the limit of the rate.
    pub transfer: &'a TransferState,
    pub on_event: &'a dyn Fn(MirrorEvent<'_>),
}

/// What one round hands to the next.
#[derive(Default)]
pub(crate) struct RoundMemory {
    /// The files and bytes that earlier events have reported.
    files: u64,
    bytes: u64,
    /// [`ForeignTarget::Adopt`] holds only until the two sides agree.
    has_adopted: bool,
    /// Whether the target has all of the newest snapshot.
    pub(crate) is_whole: bool,
    /// When the target last passed a verification.
    pub(crate) verified: Option<Time>,
}

/// Pauses that double.
pub(crate) struct RetryPause(Duration);

impl RetryPause {
    pub(crate) const fn new() -> Self {
        Self(PAUSE_MIN)
    }

    pub(crate) async fn wait_longer(&mut self) {
        tokio::time::sleep(self.0).await;
        self.0 = PAUSE_MAX.min(self.0 * 2);
    }
}

impl Mirror<'_> {
    /// Sends the snapshots that the target lacks, the oldest one first.
    pub async fn run_once(&self) -> Result<(), MirrorError> {
        let mut memory = RoundMemory::default();
        let (mut pause, mut failing) = (RetryPause::new(), None);
        loop {
            let Err(error) = Box::pin(self.run_round(&mut memory)).await else {
                return Ok(());
            };
            let checkpoints = self.transfer.checkpoint_count();
            if failing.take_if(|(_, then)| *then != checkpoints).is_some() {
                pause = RetryPause::new();
            }
            let (since, _) = failing.get_or_insert((Instant::now(), checkpoints));
            if !error.is_transient() || since.elapsed() >= self.options.patience {
                return Err(error);
            }
            (self.on_event)(MirrorEvent::Retrying(&error));
            pause.wait_longer().await;
        }
    }

    /// Copies one file or directory of the chosen snapshot, or of the newest one, to the same
    /// relative path at the target. It removes nothing, and takes no snapshot.
    pub async fn restore_path(&self, path: &Path) -> Result<(), MirrorError> {
        let (MirrorTarget::Cluster(target), [] | [_]) = (&self.target, &self.options.chosen[..])
        else {
            return Err(MirrorError::Unsupported(
                "--path restores from one snapshot into a directory",
            ));
        };
        let source = self.source.open_round(&self.own_names()).await?;
        let snapshot = self
            .find_chosen(&source.snapshots)?
            .pop()
            .or(source.snapshots.newest());
        let snapshot =
            snapshot.ok_or_else(|| MirrorError::NothingToSend(self.source.show_address()))?;
        let (root, mut missing) = source.open_root(snapshot).await?;
        let wanted = Path::new(".").join(path);
        missing
            .listed
            .retain(|(lost, _)| wanted.starts_with(lost) || Path::new(lost).starts_with(&wanted));
        missing.count = missing.listed.len() as u64;
        self.report_missing(&snapshot.name, &missing);
        if let Some(root) = root {
            self.transfer
                .begin_stage(MirrorStage::Sending, &snapshot.name);
            self.report_missing(
                &snapshot.name,
                &Box::pin(target.restore_path(root, path, self.transfer)).await?,
            );
        }
        Ok(())
    }

    pub(crate) fn show_target(&self) -> String {
        match &self.target {
            MirrorTarget::Cluster(target) => target.address.clone(),
            MirrorTarget::Bucket(bucket) => bucket.show_address(),
        }
    }

    pub(crate) fn own_names(&self) -> OwnNames {
        OwnNames::new(&self.show_target())
    }

    fn report_missing(&self, snapshot: &Name, missing: &MissingEntries) {
        if missing.count > 0 {
            (self.on_event)(MirrorEvent::Missing(snapshot, missing));
        }
    }

    fn find_chosen<'s>(
        &self,
        offered: &'s SideSnapshots,
    ) -> MirrorResult<Vec<&'s SnapshotSummary>> {
        let find = |name: &Name| {
            offered
                .find_called(name)
                .ok_or_else(|| MirrorError::NoSnapshot {
                    place: self.source.show_address(),
                    name: name.clone(),
                })
        };
        self.options.chosen.iter().map(find).collect()
    }

    fn select_wanted<'s>(&self, both: BothSides<'s>) -> MirrorResult<Vec<&'s SnapshotSummary>> {
        Ok(match &self.source {
            _any if !self.options.chosen.is_empty() => self.find_chosen(both.source)?,
            _any if self.options.is_latest_only => Vec::from_iter(both.source.newest()),
            // A restore also brings back the snapshots that the cluster has deleted.
            MirrorSource::Bucket(_) => Vec::from_iter(&both.source.present),
            MirrorSource::Cluster(_) => {
                both.select_usual(self.options.keep, eggs_rpc::clock::date())
            }
        })
    }

    async fn open_target<'s>(&'s self, source: &'s OpenSource<'s>) -> MirrorResult<OpenTarget<'s>> {
        Ok(match &self.target {
            MirrorTarget::Cluster(target) => OpenTarget::Cluster(
                Box::pin(target.open_round(source, self.transfer))
                    .await?
                    .into(),
            ),
            MirrorTarget::Bucket(bucket) => {
                let view = Box::pin(bucket.read_view()).await?;
                OpenTarget::Bucket(Box::pin(view.open_round(self.transfer)).await?.into())
            }
        })
    }

    /// Fails if the target is unusable, or belongs to another source.
    pub(crate) async fn check_target(&self) -> MirrorResult<()> {
        let source = self.source.open_round(&self.own_names()).await?;
        let mut target = self.open_target(&source).await?;
        let both = BothSides {
            source: &source.snapshots,
            target: &target.list_snapshots(),
        };
        if let OpenTarget::Cluster(target) = &mut target
            && both.target.present.is_empty()
            && self.options.foreign == ForeignTarget::Refuse
        {
            target.check_unchanged(&[]).await?;
        }
        match both.check_lineage(&self.show_target()) {
            Err(error) if error.needs_choice() && self.options.foreign == ForeignTarget::Refuse => {
                Err(error)
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// One attempt. It changes nothing before all its checks have passed.
    pub(crate) async fn run_round(&self, memory: &mut RoundMemory) -> MirrorResult<()> {
        let source = self.source.open_round(&self.own_names()).await?;
        let mut target = self.open_target(&source).await?;
        let both = BothSides {
            source: &source.snapshots,
            target: &target.list_snapshots(),
        };
        let foreign = if memory.has_adopted {
            ForeignTarget::Refuse
        } else {
            self.options.foreign
        };
        let wanted = self.select_wanted(both)?;
        if foreign == ForeignTarget::Refuse {
            both.check_lineage(&self.show_target())?;
        }
        if wanted.is_empty() {
            return Err(MirrorError::NothingToSend(self.source.show_address()));
        }
        let unsent = both.select_unsent(wanted.clone());
        if let OpenTarget::Cluster(target) = &mut target
            && let Some(saved) = Box::pin(target.claim_tree(&unsent, foreign)).await?
        {
            (self.on_event)(MirrorEvent::Saved(&saved));
        }
        for snapshot in &unsent {
            let sent = Box::pin(self.send_snapshot(&source, &mut target, snapshot, memory)).await;
            if let Err(MirrorError::TargetFull(_)) = sent {
                self.delete_expired(&source, &target).await;
            }
            sent?;
        }
        for known in wanted
            .iter()
            .filter(|it| it.condition != SnapshotCondition::Whole)
        {
            if unsent.iter().all(|it| it.name != known.name)
                && both
                    .target
                    .find_copy(known)
                    .is_some_and(|it| it.condition != SnapshotCondition::Whole)
            {
                self.report_missing(&known.name, &source.open_root(known).await?.1);
            }
        }
        memory.verified = match &mut target {
            OpenTarget::Cluster(target) => Box::pin(target.finish_round(self.on_event)).await?,
            OpenTarget::Bucket(target) => Box::pin(target.finish_round(self.on_event)).await?,
        };
        self.transfer.end_stage();
        let both = BothSides {
            target: &target.list_snapshots(),
            ..both
        };
        memory.has_adopted |= both.check_lineage("").is_ok();
        memory.is_whole = both
            .source
            .newest()
            .and_then(|it| both.target.find_copy(it))
            .is_some_and(|it| it.condition == SnapshotCondition::Whole);
        self.delete_expired(&source, &target).await;
        Ok(())
    }

    async fn send_snapshot(
        &self,
        source: &OpenSource<'_>,
        target: &mut OpenTarget<'_>,
        snapshot: &SnapshotSummary,
        memory: &mut RoundMemory,
    ) -> MirrorResult<()> {
        let transfer = self.transfer;
        transfer.begin_stage(MirrorStage::Preparing, &snapshot.name);
        let send = Box::pin(async {
            let (root, mut missing) = source.open_root(snapshot).await?;
            transfer.begin_stage(MirrorStage::Sending, &snapshot.name);
            if let Some(root) = root
                && let Some((name, digest)) = target
                    .receive_snapshot(snapshot, root, &mut missing)
                    .await?
            {
                transfer.count_checkpoint();
                let (files, bytes) = (transfer.sent_files(), transfer.sent_bytes());
                (self.on_event)(MirrorEvent::Sent(SentSnapshot {
                    name,
                    digest,
                    files: files - std::mem::replace(&mut memory.files, files),
                    bytes: bytes - std::mem::replace(&mut memory.bytes, bytes),
                }));
            }
            self.report_missing(&snapshot.name, &missing);
            Ok(())
        });
        source
            .behind_barrier(snapshot, self.own_names().holder, transfer, send)
            .await
    }

    /// A failure does not keep the next snapshots from the target.
    async fn delete_expired(&self, source: &OpenSource<'_>, target: &OpenTarget<'_>) {
        let Some(keep) = self.options.keep else {
            return;
        };
        let both = BothSides {
            source: &source.snapshots,
            target: &target.list_snapshots(),
        };
        let expired = keep.select_expired(
            &Vec::from_iter(both.common().filter(|it| it.is_copy)),
            eggs_rpc::clock::date(),
        );
        let on_deleted = |name: &Name| (self.on_event)(MirrorEvent::Deleted(name));
        let deleted = match target {
            _any if expired.is_empty() => Ok(()),
            OpenTarget::Cluster(target) => {
                Box::pin(target.delete_copies(&expired, on_deleted)).await
            }
            OpenTarget::Bucket(target) => Box::pin(target.delete_expired(&expired, keep))
                .await
                .map(|()| expired.iter().for_each(|it| on_deleted(&it.name))),
        };
        if let Err(error) = deleted {
            (self.on_event)(MirrorEvent::NotDeleted(&error));
        }
    }
}

/// A target during one round.
enum OpenTarget<'a> {
    Cluster(Box<ClusterRound<'a>>),
    Bucket(Box<BucketRound<'a>>),
}

/// The name and the digest of a new copy. `None` if it would be no better than an existing one.
pub(crate) type NewCopy = Option<(Name, MerkleDigest)>;

impl OpenTarget<'_> {
    fn list_snapshots(&self) -> SideSnapshots {
        match self {
            Self::Cluster(target) => target.list_snapshots(),
            Self::Bucket(target) => target.list_snapshots(),
        }
    }

    async fn receive_snapshot(
        &mut self,
        snapshot: &SnapshotSummary,
        root: NodeRef,
        missing: &mut MissingEntries,
    ) -> MirrorResult<NewCopy> {
        match self {
            Self::Cluster(target) => {
                Box::pin(target.receive_snapshot(snapshot, root, missing)).await
            }
            Self::Bucket(target) => {
                Box::pin(target.receive_snapshot(snapshot, root, missing)).await
            }
        }
    }
}
