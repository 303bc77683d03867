//! The progress and the limits that all transfers of a mirror share.

use std::sync::atomic::{AtomicU64, Ordering};

use eggs_client::snapshot::SnapshotProgress;
use eggs_proto::Name;
use eggs_rpc::TokenBucket;
use eggs_sync::{EntryAction, SyncEvent};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

/// The memory for content in transit. Each file counts at least 1 MiB.
const TRANSIT_MIB: usize = 128;
/// The most that one file has in transit.
const FILE_TRANSIT_MIB: u64 = 24;

/// What a mirror does with a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorStage {
    /// It records the snapshot at the source, or computes its digest there.
    Preparing,
    /// It sends what the target lacks.
    Sending,
    /// It compares the copy with the source.
    Verifying,
}

/// Counts and throttles what a mirror sends. Other tasks may read it at any time.
pub struct TransferState {
    stage: Mutex<Option<(MirrorStage, Name)>>,
    files: AtomicU64,
    bytes: AtomicU64,
    /// Files, parts and packs that a later attempt need not send again.
    checkpoints: AtomicU64,
    /// What the client has recorded and hashed, on both sides.
    pub snapshots: SnapshotProgress,
    pub(crate) throttle: TokenBucket,
    transit: Semaphore,
}

impl TransferState {
    /// Starts at zero. `None` sends as fast as possible.
    pub fn new(bytes_per_second: Option<u64>) -> Self {
        let throttle = TokenBucket::default();
        throttle.set_rate(bytes_per_second);
        Self {
            stage: Mutex::default(),
            files: AtomicU64::default(),
            bytes: AtomicU64::default(),
            checkpoints: AtomicU64::default(),
            snapshots: SnapshotProgress::default(),
            throttle,
            transit: Semaphore::new(TRANSIT_MIB),
        }
    }

    /// What the mirror does now, and with which snapshot.
    pub fn current_stage(&self) -> Option<(MirrorStage, Name)> {
        self.stage.lock().clone()
    }

    /// The files whose content was transferred.
    pub fn sent_files(&self) -> u64 {
        self.files.load(Ordering::Relaxed)
    }

    pub fn sent_bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn checkpoint_count(&self) -> u64 {
        self.checkpoints.load(Ordering::Relaxed)
    }

    pub(crate) fn begin_stage(&self, stage: MirrorStage, snapshot: &Name) {
        *self.stage.lock() = Some((stage, snapshot.clone()));
    }

    pub(crate) fn end_stage(&self) {
        *self.stage.lock() = None;
    }

    pub(crate) fn count_file(&self) {
        self.files.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn count_event(&self, event: SyncEvent<'_>) {
        match event {
            SyncEvent::Transferred(bytes) => drop(self.bytes.fetch_add(bytes, Ordering::Relaxed)),
            SyncEvent::FileWritten => {
                self.count_file();
                self.count_checkpoint();
            }
            SyncEvent::PartStored
            | SyncEvent::Entry(EntryAction::Create | EntryAction::Remove, _) => {
                self.count_checkpoint()
            }
            SyncEvent::Skipped(_)
            | SyncEvent::Entry(EntryAction::Keep | EntryAction::Change, _) => {}
        }
    }

    pub(crate) fn count_checkpoint(&self) {
        self.checkpoints.fetch_add(1, Ordering::Relaxed);
    }

    /// Waits until the limit allows these bytes, and counts them.
    pub(crate) async fn pace_bytes(&self, bytes: usize) {
        self.throttle.take(bytes as u64).await;
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Waits until there is memory for the transfer of a file of this size.
    pub(crate) async fn admit_file(&self, size: u64) -> SemaphorePermit<'_> {
        let mib = (size >> 20).min(FILE_TRANSIT_MIB) as u32 + 1;
        let permit = self.transit.acquire_many(mib).await;
        permit.expect("the semaphore is never closed")
    }
}
