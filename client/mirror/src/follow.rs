//! The continuous mirror. It tells the registry of the source how far the target is behind.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::{Duration, Instant};

use eggs_proto::Name;
use eggs_proto::activity::to_label;
use eggs_proto::registry::{DutyKind, DutyProgress, ReportSnapshotDuty, SnapshotDuty};
use eggs_proto::shard::BeginSnapshot;
use eggs_proto::snapshot::{SnapshotId, SnapshotInfo, SnapshotOrigin};
use tokio::sync::Notify;

use crate::error::{MirrorError, MirrorResult, MirrorSide};
use crate::mirror::{Mirror, MirrorEvent, ReportedCounts, RetryPause};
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

/// The names of the snapshots that mirrors take: `mirror-`, the tags of source and target, a date.
pub(crate) struct OwnNames {
    of_source: String,
    of_target: String,
}

impl OwnNames {
    pub(crate) fn new(origin: &str, target: &str) -> Self {
        let tag = |text: &str| blake3::hash(text.as_bytes()).to_hex()[..6].to_owned();
        let of_source = format!("mirror-{}", tag(origin));
        let of_target = format!("{of_source}{}-", tag(target));
        Self {
            of_source,
            of_target,
        }
    }

    /// Returns true if another mirror of the same directory has taken the snapshot for itself.
    pub(crate) fn is_for_other_target(&self, name: &Name) -> bool {
        let begins = |prefix: &String| name.as_bytes().starts_with(prefix.as_bytes());
        begins(&self.of_source) && !begins(&self.of_target)
    }

    fn is_own(&self, info: &SnapshotInfo) -> bool {
        info.origin == SnapshotOrigin::Mirror
            && info.name.as_bytes().starts_with(self.of_target.as_bytes())
    }

    fn new_name(&self) -> Name {
        let date = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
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
}

#[derive(Default)]
struct FollowState {
    reported: ReportedCounts,
    /// The snapshots of the source in the last complete round, and when that began.
    last_round: Option<(Vec<SnapshotId>, Instant)>,
    /// When this process took its last snapshot.
    taken_at: Option<Instant>,
}

impl Mirror<'_> {
    /// Sends snapshots as they appear. It fails only at the start, if it cannot use the target.
    pub async fn run_continuously(
        &self,
        options: FollowOptions,
    ) -> Result<Infallible, MirrorError> {
        let MirrorSource::Cluster(source) = &self.source else {
            return Err(MirrorError::Unsupported(
                "a restore from a bucket runs once; leave out --follow and --every",
            ));
        };
        let origin = self.source.origin_id()?;
        self.check_target(&origin).await?;
        let follower = MirrorFollower {
            mirror: self,
            source,
            options,
            names: OwnNames::new(&origin, &self.show_target()),
            current_at: Cell::new(None),
            has_sent: Notify::new(),
        };
        follower.report_lag().await?;
        tokio::select! {
            never = follower.keep_sending() => Ok(never),
            never = follower.keep_reporting() => Ok(never),
        }
    }
}

impl MirrorFollower<'_> {
    async fn keep_sending(&self) -> Infallible {
        let (mut state, mut pause) = (FollowState::default(), RetryPause::new());
        loop {
            if let Err(error) = Box::pin(self.catch_up(&mut state)).await {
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
        self.send_news(state).await?;
        let Some(every) = self.options.every else {
            self.current_at.set(Some(began));
            return Ok(());
        };
        // Only now, so that no snapshots pile up while the target is away.
        if state.taken_at.is_none_or(|then| then.elapsed() >= every) {
            let (name, now, transfer) =
                (self.names.new_name(), Instant::now(), self.mirror.transfer);
            transfer.begin_stage(MirrorStage::Preparing, &name);
            let request = BeginSnapshot {
                tree: self.source.tree,
                name,
                origin: SnapshotOrigin::Mirror,
            };
            let taken = self
                .source
                .cluster
                .client
                .create_snapshot(request, &transfer.snapshots)
                .await;
            taken.map_err(MirrorSide::Source.failed("take a snapshot of", &self.source.path))?;
            state.taken_at = Some(now);
            self.send_news(state).await?;
        }
        Ok(())
    }

    /// Runs a round if the source has new snapshots. Then deletes its own ones, but the newest.
    async fn send_news(&self, state: &mut FollowState) -> MirrorResult<()> {
        let (began, published) = (Instant::now(), self.source.list_published().await?);
        let is_done = state.last_round.as_ref().is_some_and(|(ids, then)| {
            then.elapsed() < RECHECK && published.iter().all(|info| ids.contains(&info.id))
        });
        if is_done {
            return Ok(());
        }
        match self.mirror.run_round(&mut state.reported).await {
            Ok(()) | Err(MirrorError::NothingToSend(_)) => {}
            Err(error) => return Err(error),
        }
        let current_at = match self.options.every {
            Some(_) => state.taken_at,
            None => Some(began),
        };
        self.current_at.set(current_at);
        self.has_sent.notify_one();
        let own = published.iter().filter(|info| self.names.is_own(info));
        for old in own.rev().skip(1) {
            let deleted = self.source.cluster.client.delete_snapshot(old.id).await;
            deleted.map_err(MirrorSide::Source.failed("delete the snapshot", &old.name))?;
        }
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
        let report = ReportSnapshotDuty {
            duty: SnapshotDuty {
                tree: self.source.tree,
                kind: DutyKind::Mirror {
                    target: to_label(&self.mirror.show_target()),
                },
            },
            progress: Some(DutyProgress {
                path: self.source.path.clone(),
                allowed_lag_ms: to_ms(self.options.allowed_lag),
                lag_ms: self.current_at.get().map(|then| to_ms(then.elapsed())),
            }),
        };
        let reply = self.source.cluster.client.call_registry(report).await;
        reply
            .map(drop)
            .map_err(MirrorSide::Source.failed("report", "the lag"))
    }
}
