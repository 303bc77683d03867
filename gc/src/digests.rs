//! Computes the digests of scheduled snapshots, apart from the loop that takes them.
//!
//! A digest may read a whole tree. It may stop anywhere: the shards keep the digest of each file,
//! and the next snapshot inherits them. So a schedule that is faster than its digests catches up.

use std::cell::RefCell;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::Ordering;

use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{Client, ClientError};
use eggs_proto::{InodeId, Time};
use futures::future::join_all;
use tokio::sync::Notify;

use crate::metrics::GcMetrics;
use crate::planning::SchedulePlan;

/// Directories whose digests are computed at the same time.
const DIGESTS_PARALLEL: usize = 2;

/// The directories whose scheduled snapshots lack digests. Each is in the queue once.
#[derive(Default)]
pub(crate) struct DigestQueue {
    waiting: RefCell<VecDeque<InodeId>>,
    /// Those that wait, and those that a worker has taken.
    known: RefCell<BTreeSet<InodeId>>,
    added: Notify,
}

impl DigestQueue {
    pub(crate) fn add_tree(&self, tree: InodeId) {
        if self.known.borrow_mut().insert(tree) {
            self.waiting.borrow_mut().push_back(tree);
            self.added.notify_one();
        }
    }

    /// Works on the queue for ever.
    pub(crate) async fn digest_loop(&self, client: &Client, metrics: &GcMetrics) {
        let work = async || {
            loop {
                let next = self.waiting.borrow_mut().pop_front();
                match next {
                    Some(tree) => self.digest_tree(client, tree, metrics).await,
                    None => self.added.notified().await,
                }
            }
        };
        join_all((0..DIGESTS_PARALLEL).map(|_| work())).await;
    }

    /// Gives a directory one turn. After a failure, the schedule adds it again later.
    async fn digest_tree(&self, client: &Client, tree: InodeId, metrics: &GcMetrics) {
        let progress = SnapshotProgress::default();
        let digested = digest_newest(client, tree, &progress).await;
        let bytes = progress.hashed_bytes.load(Ordering::Relaxed);
        metrics.digested_bytes.inc_by(bytes);
        self.known.borrow_mut().remove(&tree);
        match digested {
            Ok(true) => self.add_tree(tree),
            Ok(false) => {}
            Err(error) => {
                metrics.schedule_failures.inc();
                tracing::warn!(%tree, %error, "cannot digest a scheduled snapshot; retrying");
            }
        }
    }
}

/// Digests the newest scheduled snapshot that needs it. Returns false if there is none.
async fn digest_newest(
    client: &Client,
    tree: InodeId,
    progress: &SnapshotProgress,
) -> Result<bool, ClientError> {
    let catalog = client.snapshot_catalog(tree).await?;
    let schedule = client.snapshot_schedule(tree).await?;
    let plan = schedule.map(|schedule| SchedulePlan::new(&catalog, schedule, Time(0)));
    let Some(snapshot) = plan.and_then(|plan| plan.undigested) else {
        return Ok(false);
    };
    match client.digest_snapshot(snapshot.root, progress).await {
        // The schedule may have deleted the snapshot meanwhile.
        Err(error) if client.snapshot_catalog(tree).await?.contains(snapshot) => Err(error),
        Ok(_) | Err(_) => Ok(true),
    }
}
