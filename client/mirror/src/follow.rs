//! The continuous mirror. It tells the registry of the source how far the target is behind.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use eggs_client::{ClientError, Refusal};
use eggs_proto::activity::to_label;
use eggs_proto::registry::{
    ListScheduledJobs, ReportScheduledJob, ScheduledJob, ScheduledJobKind, ScheduledJobProgress,
};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{SnapshotId, SnapshotInfo, SnapshotOrigin};
use eggs_proto::{Checksum, InodeId, Name, Time};
use tokio::sync::Notify;

use crate::error::{MirrorError, MirrorResult, MirrorSide};
use crate::mirror::{Mirror, MirrorEvent, RetryPause, RoundMemory};
use crate::plan::show_date;
use crate::source::{ClusterSource, MirrorSource};
use crate::transfer::MirrorStage;

/// The mirror looks for new snapshots this often.
const POLL: Duration = Duration::from_secs(1);
/// Without new snapshots, the mirror checks the target this often.
const RECHECK: Duration = Duration::from_secs(600);
/// The longest time between two reports to the registry.
const REPORT: Duration = Duration::from_secs(10);

/// How a mirror runs continuously.
#[derive(Clone, Copy, Debug)]
pub struct FollowOptions {
    /// The mirror takes its own snapshots this often. It deletes each once the next has arrived.
    pub every: Option<Duration>,
    /// The health report complains about a longer lag.
    pub allowed_lag: Duration,
}

/// The names of the snapshots that mirrors take: `mirror-`, a tag of the target, and a date.
pub(crate) struct OwnNames {
    of_target: String,
    /// Identifies the holds of the mirror.
    pub(crate) holder: u64,
}

impl OwnNames {
    pub(crate) fn new(target: &str) -> Self {
        let holder = Checksum::of_block(target.as_bytes()).0;
        Self {
            of_target: format!("mirror-{:08x}-", holder >> 32),
            holder,
        }
    }

    pub(crate) fn is_own(&self, info: &SnapshotInfo) -> bool {
        info.origin == SnapshotOrigin::Mirror
            && info.name.as_bytes().starts_with(self.of_target.as_bytes())
    }

    fn new_name(&self) -> Name {
        let date = show_date(eggs_rpc::clock::date());
        Name::new(format!("{}{date}", self.of_target)).expect("the name is short and plain")
    }
}

struct MirrorFollower<'a> {
    mirror: &'a Mirror<'a>,
    source: &'a ClusterSource,
    options: FollowOptions,
    names: OwnNames,
    /// The target has all that it should have had at this moment.
    current_at: Cell<Option<Instant>>,
    has_sent: Notify,
    verified: Cell<Option<Time>>,
    reported_tree: Cell<Option<InodeId>>,
}

#[derive(Default)]
struct FollowState {
    memory: RoundMemory,
    /// The snapshots of the source in the last complete round, and when that began.
    last_round: Option<(Vec<SnapshotId>, Instant)>,
    /// When this process took its last snapshot.
    taken_at: Option<Instant>,
    /// The directory of the last complete round.
    tree: Option<InodeId>,
}

impl Mirror<'_> {
    /// Sends snapshots as they appear. It fails only at the start, or if an operator has to choose
    /// between the two sides.
    pub async fn run_continuously(
        &self,
        options: FollowOptions,
    ) -> Result<Infallible, MirrorError> {
        let MirrorSource::Cluster(source) = &self.source else {
            return Err(MirrorError::Unsupported(
                "a restore from a bucket runs once; leave out --follow and --every",
            ));
        };
        if options.every.is_some() && source.client.identity().is_some() {
            return Err(MirrorError::Unsupported(
                "a restricted identity cannot take snapshots; set a schedule, and use --follow",
            ));
        }
        Box::pin(self.check_target()).await?;
        let follower = MirrorFollower {
            mirror: self,
            source,
            options,
            names: self.own_names(),
            verified: Cell::new(None),
            reported_tree: Cell::new(None),
            current_at: Cell::new(None),
            has_sent: Notify::new(),
        };
        follower.report_lag().await?;
        tokio::select! {
            error = Box::pin(follower.keep_sending()) => Err(error),
            never = follower.keep_reporting() => Ok(never),
        }
    }
}

impl MirrorFollower<'_> {
    async fn keep_sending(&self) -> MirrorError {
        let (mut state, mut pause) = (FollowState::default(), RetryPause::new());
        loop {
            if let Err(error) = Box::pin(self.catch_up(&mut state)).await {
                if error.needs_choice() {
                    return error;
                }
                (self.mirror.on_event)(MirrorEvent::Retrying(&error));
                pause.wait_longer().await;
            } else {
                pause = RetryPause::new();
                tokio::time::sleep(POLL).await;
            }
        }
    }

    async fn catch_up(&self, state: &mut FollowState) -> MirrorResult<()> {
        let began = Instant::now();
        self.send_event(state).await?;
        let Some(every) = self.options.every else {
            self.note_current(state, Some(began));
            return Ok(());
        };
        // Only now, so that no snapshots pile up while the target is away.
        if state.taken_at.is_none_or(|then| then.elapsed() >= every) {
            let (name, now, transfer) =
                (self.names.new_name(), Instant::now(), self.mirror.transfer);
            transfer.begin_stage(MirrorStage::Preparing, &name);
            let request = BeginSnapshot::new(self.source.tree.get(), name, SnapshotOrigin::Mirror);
            let taken = self
                .source
                .client
                .create_snapshot(request, &transfer.snapshots)
                .await;
            taken.map_err(
                MirrorSide::Source.failed("take a snapshot of", self.source.path.display()),
            )?;
            state.taken_at = Some(now);
            self.send_event(state).await?;
        }
        Ok(())
    }

    /// The lag grows while the newest copy lacks files, so that health reports it.
    fn note_current(&self, state: &FollowState, at: Option<Instant>) {
        self.verified.set(state.memory.verified);
        if state.memory.is_whole {
            self.current_at.set(at);
        }
    }

    /// Runs a round if the source has new snapshots. Then deletes its own ones, but the newest.
    async fn send_event(&self, state: &mut FollowState) -> MirrorResult<()> {
        let (began, catalog) = (Instant::now(), self.source.read_catalog().await?);
        let published = Vec::from_iter(catalog.published());
        let is_done = state.last_round.as_ref().is_some_and(|(ids, then)| {
            then.elapsed() < RECHECK
                && state.tree == Some(self.source.tree.get())
                && published.iter().all(|info| ids.contains(&info.id))
        });
        if is_done {
            return Ok(());
        }
        match Box::pin(self.mirror.run_round(&mut state.memory)).await {
            Ok(()) => {}
            Err(MirrorError::NothingToSend(_)) => state.memory.is_whole = true,
            // The next snapshot of this mirror ends that.
            Err(MirrorError::TargetAhead { .. }) if self.options.every.is_some() => {
                state.memory.is_whole = false
            }
            Err(error) => return Err(error),
        }
        let current_at = match self.options.every {
            Some(_) => state.taken_at,
            None => Some(began),
        };
        self.note_current(state, current_at);
        self.has_sent.notify_one();
        let own = published.iter().filter(|info| self.names.is_own(info));
        for old in own.rev().skip(1) {
            let deleted = self.source.client.delete_snapshot(old.id).await;
            if deleted != Err(ClientError::Refused(Refusal::SnapshotBusy)) {
                deleted.map_err(MirrorSide::Source.failed("delete the snapshot", &old.name))?;
            }
        }
        state.tree = Some(self.source.tree.get());
        state.last_round = Some((published.iter().map(|info| info.id).collect(), began));
        Ok(())
    }

    async fn keep_reporting(&self) -> Infallible {
        let period = (self.options.allowed_lag / 4).clamp(POLL, REPORT);
        loop {
            let _or_the_period_has_passed =
                tokio::time::timeout(period, self.has_sent.notified()).await;
            if let Err(error) = self.report_lag().await {
                (self.mirror.on_event)(MirrorEvent::Retrying(&error));
            }
        }
    }

    async fn report_lag(&self) -> MirrorResult<()> {
        let to_ms = |span: Duration| span.as_millis().try_into().unwrap_or(u64::MAX);
        let report = ReportScheduledJob {
            job: ScheduledJob {
                tree: self.source.tree.get(),
                kind: ScheduledJobKind::Mirror {
                    target: to_label(&self.mirror.show_target()),
                },
            },
            progress: Some(ScheduledJobProgress {
                path: self.source.path.display().to_string(),
                verified: self.verified.get(),
                allowed_lag_ms: to_ms(self.options.allowed_lag),
                lag_ms: self.current_at.get().map(|then| to_ms(then.elapsed())),
            }),
        };
        let tell = async {
            self.retire_former(&report.job).await?;
            self.source.client.call_registry(report).await
        };
        Box::pin(tell)
            .await
            .map_err(MirrorSide::Source.failed("report", "the lag"))
    }

    /// Retires this mirror's scheduled jobs for the directories that had its path before.
    async fn retire_former(&self, own: &ScheduledJob) -> Result<(), ClientError> {
        let (client, path) = (
            &self.source.client,
            to_label(&self.source.path.to_string_lossy()),
        );
        // The root of an identity is always the same directory.
        if self.reported_tree.get() == Some(own.tree) || client.identity().is_some() {
            return Ok(());
        }
        for status in client.call_registry(ListScheduledJobs).await? {
            if status.job.kind == own.kind && status.path == path && status.job.tree != own.tree {
                client
                    .call_registry(ReportScheduledJob {
                        job: status.job,
                        progress: None,
                    })
                    .await?;
            }
        }
        self.reported_tree.set(Some(own.tree));
        Ok(())
    }
}
