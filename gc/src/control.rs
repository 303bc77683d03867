//! Lets operators watch, pause and throttle each kind of background work (ADR 60).
//!
//! The collector reports its progress to the registry every second, and gets the settings back.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use eggs_client::Client;
use eggs_proto::NodeId;
use eggs_proto::registry::ReportWork;
use eggs_proto::work::{WorkKind, WorkProgress, WorkStatus};
use eggs_rpc::{TokenBucket, next_tick};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::Args;
use crate::metrics::GcMetrics;
use crate::planning::{ProgressHistory, WorkSample};
use crate::worker::run_worker;

const REPORT_EVERY: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(3);

/// The limit of conversion until an operator sets another one, in bytes per second.
const CONVERT_RATE: u64 = 200 << 20;
/// The least rate that the scrub chooses by itself.
pub(crate) const SCRUB_RATE_MIN: u64 = 10 << 20;

/// The limit and the counters of one kind of work.
pub(crate) struct WorkControl {
    /// The limit unless an operator sets one, in bytes per second.
    pub(crate) default_rate: Cell<Option<u64>>,
    pub(crate) limit: TokenBucket,
    /// The work begins paused, so that a restart does not break the pause of an operator.
    paused: watch::Sender<bool>,
    /// True while more urgent work runs. Unlike a pause, this keeps the position.
    gives_way: watch::Sender<bool>,
    /// Work that the last round could not do. It counts as left.
    pub(crate) stuck: Cell<u64>,
    /// The bytes of the files that still have to enter a new index. They count as left.
    pub(crate) unindexed: Cell<u64>,
    bytes: Cell<u64>,
    /// See [`eggs_proto::work::WorkProgress::left`].
    pub(crate) left: Cell<u64>,
    history: RefCell<ProgressHistory>,
}

impl WorkControl {
    /// A limit of 0 is none.
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self {
            default_rate: Cell::new((bytes_per_second > 0).then_some(bytes_per_second)),
            limit: TokenBucket::default(),
            paused: watch::Sender::new(true),
            gives_way: watch::Sender::new(false),
            stuck: Cell::default(),
            unindexed: Cell::default(),
            bytes: Cell::default(),
            left: Cell::default(),
            history: RefCell::default(),
        }
    }

    /// Waits while more urgent work runs.
    pub(crate) async fn yield_to_urgent(&self) {
        let mut gives_way = self.gives_way.subscribe();
        drop(gives_way.wait_for(|gives_way| !gives_way).await); // `self` keeps it open
    }

    /// Waits for more urgent work and for the limit, and counts the bytes.
    pub(crate) async fn throttle_transfer(&self, bytes: u64) {
        self.yield_to_urgent().await;
        self.limit.take(bytes).await;
        self.count_bytes(bytes);
    }

    pub(crate) fn count_bytes(&self, bytes: u64) {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
    }

    /// Notes that so much less is left.
    pub(crate) fn record_progress(&self, done: u64) {
        self.left.set(self.left.get().saturating_sub(done));
    }

    /// What operators see as left.
    pub(crate) fn total_left(&self) -> u64 {
        let parts = [&self.left, &self.stuck, &self.unindexed];
        parts.iter().fold(0, |sum, it| sum.saturating_add(it.get()))
    }

    pub(crate) fn is_paused(&self) -> bool {
        *self.paused.borrow()
    }

    /// Runs endless work. A pause drops it at any point, and it begins anew afterwards.
    pub(crate) async fn run_pausable(&self, work: impl AsyncFn()) {
        let mut paused = self.paused.subscribe();
        while paused.wait_for(|paused| !paused).await.is_ok() {
            tokio::select! {
                biased;
                _ = paused.wait_for(|paused| *paused) => {}
                () = Box::pin(work()) => return,
            }
        }
    }

    fn apply_status(&self, status: Option<&WorkStatus>) {
        self.limit.set_rate(
            status
                .and_then(|status| status.limit)
                .or(self.default_rate.get()),
        );
        self.paused
            .send_replace(status.is_some_and(|status| status.paused_ms > 0));
    }
}

pub(crate) struct WorkControls([WorkControl; WorkKind::ALL.len()]);

impl WorkControls {
    pub(crate) fn new(args: &Args) -> Self {
        Self(WorkKind::ALL.map(|kind| {
            WorkControl::new(match kind {
                WorkKind::Repair => args.repair_rate,
                WorkKind::Balance => args.balance_rate,
                WorkKind::Scrub => args.scrub_rate.unwrap_or(SCRUB_RATE_MIN),
                WorkKind::Collect => 0,
                WorkKind::Convert => CONVERT_RATE,
            })
        }))
    }

    pub(crate) fn for_kind(&self, kind: WorkKind) -> &WorkControl {
        &self.0[kind as usize]
    }

    /// Reports and obeys for ever. Without an answer, the last settings stay.
    pub(crate) async fn report_loop(&self, client: &Client, node: NodeId, metrics: &GcMetrics) {
        let (client, began) = (client.with_timeout(TIMEOUT), Instant::now());
        run_worker("report progress", async || {
            let progress = WorkKind::ALL.map(|kind| {
                let work = self.for_kind(kind);
                let sample = WorkSample {
                    at: began.elapsed(),
                    bytes: work.bytes.get(),
                    left: work.total_left(),
                };
                let progress = work.history.borrow_mut().add_sample(sample);
                metrics.record_progress(kind, &progress);
                metrics
                    .paused
                    .get_or_create(&[("work", kind.name())])
                    .set(work.is_paused().into());
                (kind, progress)
            });
            let request = ReportWork {
                node,
                progress: progress.into(),
            };
            let answer = client.call_registry(request).await;
            let failure = answer.map(|all| self.apply_statuses(&all)).err();
            self.prioritize_repair(&progress[WorkKind::Repair as usize].1);
            (failure, next_tick(REPORT_EVERY))
        })
        .await;
    }

    /// Stops and continues the moving of blocks.
    fn prioritize_repair(&self, repair: &WorkProgress) {
        // Repair comes first, unless it is stuck: it may wait for the space that moving frees.
        let is_repairing = repair.left > 0 && repair.bytes_per_second > 0;
        // Without collection, a disk would give away more and stay as full.
        let waits = is_repairing || self.for_kind(WorkKind::Collect).is_paused();
        for kind in [WorkKind::Balance, WorkKind::Convert] {
            self.for_kind(kind).gives_way.send_replace(waits);
        }
    }

    fn apply_statuses(&self, all: &[WorkStatus]) {
        for kind in WorkKind::ALL {
            self.for_kind(kind)
                .apply_status(all.iter().find(|status| status.kind == kind));
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn blocks_do_not_move_while_repair_makes_progress() {
        let all = WorkControls(WorkKind::ALL.map(|_| WorkControl::new(0)));
        let moves = |(left, bytes_per_second)| {
            all.prioritize_repair(&WorkProgress {
                left,
                bytes_per_second,
                seconds_left: None,
            });
            all.for_kind(WorkKind::Balance)
                .throttle_transfer(1)
                .now_or_never()
                .is_some()
        };
        assert!(!moves((0, 0)), "collection is paused");
        all.apply_statuses(&[]);
        assert_eq!([(5, 1), (5, 0), (0, 1)].map(moves), [false, true, true]);
    }
}
