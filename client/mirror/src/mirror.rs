//! Decides which snapshots to send, and tries again after failures.

use std::time::{Duration, Instant};

use eggs_proto::Name;
use eggs_proto::snapshot::MerkleDigest;

use crate::bucket::MirrorBucket;
use crate::cluster::ClusterTarget;
use crate::error::{MirrorError, MirrorResult};
use crate::follow::OwnNames;
use crate::source::{MirrorSource, SnapshotRoot, SnapshotSummary, SourceSnapshot};
use crate::transfer::{MirrorStage, TransferState};

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Where a mirror sends snapshots.
pub enum MirrorTarget {
    /// A directory of a cluster.
    Cluster(ClusterTarget),
    /// A bucket, or a prefix in one.
    Bucket(MirrorBucket),
}

/// What happens if the target is the mirror of another directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForeignTarget {
    /// The mirror fails.
    Refuse,
    /// The target belongs to this source from now on. Its snapshots stay.
    Adopt,
}

/// What a mirror sends and keeps.
#[derive(Clone, Debug)]
pub struct MirrorOptions {
    /// Names or digests of the snapshots to send. An empty list stands for all.
    pub chosen: Vec<Name>,
    /// Sends only so many of the newest snapshots.
    pub newest: Option<usize>,
    /// Deletes the oldest copies at the target beyond this number. With `None`, all stay.
    pub keep: Option<usize>,
    /// What happens if the target is the mirror of another directory.
    pub foreign: ForeignTarget,
    /// A single run gives up after it has failed for so long without progress.
    pub patience: Duration,
}

/// A snapshot that has arrived.
#[derive(Clone, Debug)]
pub struct SentSnapshot {
    /// Its name.
    pub name: Name,
    /// Its digest, on both sides.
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
}

/// Sends the snapshots of one source to one target.
pub struct Mirror<'a> {
    /// Has the snapshots.
    pub source: MirrorSource,
    /// Receives them.
    pub target: MirrorTarget,
    /// What to send and to keep.
    pub options: MirrorOptions,
    /// The progress and the limit of the rate.
    pub transfer: &'a TransferState,
    /// Receives each event.
    pub on_event: &'a dyn Fn(MirrorEvent<'_>),
}

/// The files and bytes that earlier events have reported.
#[derive(Default)]
pub(crate) struct ReportedCounts {
    files: u64,
    bytes: u64,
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
        let mut reported = ReportedCounts::default();
        let (mut pause, mut failing) = (RetryPause::new(), None);
        loop {
            let Err(error) = self.run_round(&mut reported).await else {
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

    /// One attempt. It changes nothing before all its checks have passed.
    pub(crate) async fn run_round(&self, reported: &mut ReportedCounts) -> MirrorResult<()> {
        let origin = self.source.origin_id()?;
        let offered = self.source.list_snapshots().await?;
        let wanted = self.select_snapshots(&offered, &origin)?;
        let mut present = self.check_target(&origin).await?;
        let mut missing = Vec::new();
        for snapshot in &wanted {
            let name = &snapshot.summary.name;
            let Some(found) = present.iter().find(|found| found.name == *name) else {
                missing.push(*snapshot);
                continue;
            };
            let digest = match snapshot.summary.digest {
                Some(digest) => digest,
                None => snapshot.open_root(self.transfer).await?.facts.digest,
            };
            if found.digest != Some(digest) {
                return Err(MirrorError::NameTaken(name.clone()));
            }
        }
        for snapshot in missing {
            let digest = self.send_snapshot(snapshot, &origin).await?;
            self.transfer.count_checkpoint();
            let (files, bytes) = (self.transfer.sent_files(), self.transfer.sent_bytes());
            (self.on_event)(MirrorEvent::Sent(SentSnapshot {
                name: snapshot.summary.name.clone(),
                digest,
                files: files - std::mem::replace(&mut reported.files, files),
                bytes: bytes - std::mem::replace(&mut reported.bytes, bytes),
            }));
            present.push(snapshot.summary.clone());
        }
        self.transfer.end_stage();
        self.delete_surplus(&wanted, present.len()).await
    }

    /// Returns the snapshots of the target, if this source may use it.
    pub(crate) async fn check_target(&self, origin: &str) -> MirrorResult<Vec<SnapshotSummary>> {
        let (found, snapshots) = match &self.target {
            MirrorTarget::Cluster(target) => target.inspect_directory().await?,
            MirrorTarget::Bucket(bucket) => {
                (bucket.origin_id().ok(), bucket.list_snapshots().await?)
            }
        };
        if found.is_some_and(|found| found != origin)
            && self.options.foreign == ForeignTarget::Refuse
        {
            return Err(MirrorError::OtherOrigin(self.show_target()));
        }
        Ok(snapshots)
    }

    pub(crate) fn show_target(&self) -> String {
        match &self.target {
            MirrorTarget::Cluster(target) => target.address.clone(),
            MirrorTarget::Bucket(bucket) => bucket.show_address(),
        }
    }

    fn select_snapshots<'s>(
        &self,
        offered: &'s [SourceSnapshot],
        origin: &str,
    ) -> MirrorResult<Vec<&'s SourceSnapshot>> {
        let mut chosen = Vec::new();
        for name in &self.options.chosen {
            let found = offered
                .iter()
                .position(|offer| offer.summary.is_called(name));
            chosen.push(found.ok_or_else(|| MirrorError::NoSnapshot {
                place: self.source.show_address(),
                name: name.clone(),
            })?);
        }
        let own = OwnNames::new(origin, &self.show_target());
        let is_wanted = |(at, offer): &(usize, &SourceSnapshot)| match &offer.root {
            _ if !chosen.is_empty() => chosen.contains(at),
            SnapshotRoot::Frozen(..) => !own.is_for_other_target(&offer.summary.name),
            SnapshotRoot::Stored(_) => true,
        };
        let wanted = offered.iter().enumerate().filter(is_wanted);
        let mut wanted: Vec<_> = wanted.map(|(_, offer)| offer).collect();
        if wanted.is_empty() {
            return Err(MirrorError::NothingToSend(self.source.show_address()));
        }
        let most = self
            .options
            .newest
            .into_iter()
            .chain(self.options.keep)
            .min();
        Ok(wanted.split_off(wanted.len().saturating_sub(most.unwrap_or(usize::MAX))))
    }

    async fn send_snapshot(
        &self,
        snapshot: &SourceSnapshot,
        origin: &str,
    ) -> MirrorResult<MerkleDigest> {
        let (summary, transfer) = (&snapshot.summary, self.transfer);
        let root = snapshot.open_root(transfer).await?;
        transfer.begin_stage(MirrorStage::Sending, &summary.name);
        match &self.target {
            MirrorTarget::Cluster(target) => {
                let sent = target.receive_snapshot(&self.source, &summary.name, &root, transfer);
                Box::pin(sent).await?;
            }
            MirrorTarget::Bucket(bucket) => {
                Box::pin(bucket.receive_snapshot(origin, summary, &root, transfer)).await?;
            }
        }
        Ok(root.facts.digest)
    }

    /// Deletes the oldest copies beyond the number to keep, but none that the mirror would send.
    async fn delete_surplus(&self, wanted: &[&SourceSnapshot], count: usize) -> MirrorResult<()> {
        let Some(keep) = self.options.keep.filter(|keep| count > *keep) else {
            return Ok(());
        };
        let mut copies = match &self.target {
            MirrorTarget::Cluster(target) => target.list_copies().await?,
            MirrorTarget::Bucket(bucket) => {
                let snapshots = bucket.list_snapshots().await?;
                snapshots.into_iter().map(|summary| summary.name).collect()
            }
        };
        let surplus = copies.len().saturating_sub(keep);
        copies.retain(|name| wanted.iter().all(|snapshot| snapshot.summary.name != *name));
        copies.truncate(surplus);
        match &self.target {
            MirrorTarget::Cluster(target) => target.delete_copies(&copies).await?,
            MirrorTarget::Bucket(bucket) => bucket.delete_snapshots(&copies).await.map(drop)?,
        }
        copies
            .iter()
            .for_each(|name| (self.on_event)(MirrorEvent::Deleted(name)));
        Ok(())
    }
}
