//! Asks the replicas of the registry for their clocks, and keeps the date of this process.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use eggs_proto::clock::{ClockSample, ClockSkew};
use eggs_proto::registry::{ClockReading, GetClock, ReportClock, TypedRequest};
use eggs_proto::{GroupId, NodeId};
use eggs_rpc::clock;
use futures::future::join_all;

use crate::confirmation::REPEAT_MAX;
use crate::{ClusterClient, agreed_date, routing};

/// Time between two surveys of a process, unless heartbeats confirm its date.
pub const CLOCK_SURVEY_PERIOD: Duration = Duration::from_secs(1);
/// Time between two surveys until the date is known.
const FIRST_SURVEYS_PERIOD: Duration = Duration::from_millis(200);
/// Later answers are ignored. A sample is wrong by at most half of its round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(2);

/// What the replicas of the registry know about clocks.
#[derive(Clone, Debug, Default)]
pub struct ClockSurvey {
    /// One sample of each replica that has answered, continued to the end of the survey.
    pub samples: Vec<ClockSample>,
    /// The processes that have reported a wrong clock.
    pub skewed: BTreeMap<NodeId, ClockSkew>,
}

/// The answer of one replica.
struct TimedSample {
    sample: ClockSample,
    skewed: Vec<(NodeId, ClockSkew)>,
    /// The middle of the round trip.
    taken: Instant,
}

impl ClusterClient {
    /// Asks all replicas of the registry about clocks. It takes at most two seconds.
    pub async fn survey_clocks(&self) -> ClockSurvey {
        self.survey_replicas(GetClock).await
    }

    async fn survey_replicas(
        &self,
        request: impl TypedRequest<Reply = ClockReading> + Clone,
    ) -> ClockSurvey {
        let ask = |address| self.ask_clock(address, request.clone());
        let targets = routing::targets(&self.map(), GroupId::REGISTRY, &self.state.registry);
        let answers = join_all(targets.into_iter().map(|target| ask(target.address))).await;
        // Two addresses may lead to the same replica.
        let answers = answers.into_iter().flatten();
        let answers: BTreeMap<_, _> = answers.map(|timed| (timed.sample.node, timed)).collect();
        let mut survey = ClockSurvey::default();
        for mut timed in answers.into_values() {
            let age_ms = u64::try_from(timed.taken.elapsed().as_millis()).unwrap_or(u64::MAX);
            timed.sample.wall = timed.sample.wall.plus_ms(age_ms);
            survey.samples.push(timed.sample);
            survey.skewed.extend(timed.skewed);
        }
        survey
    }

    async fn ask_clock(
        &self,
        address: SocketAddr,
        request: impl TypedRequest<Reply = ClockReading>,
    ) -> Option<TimedSample> {
        let asked = Instant::now();
        let reading = self.ask_replica(address, request, ROUND_TRIP_MAX);
        let ClockReading { sample, skewed } = reading.await?;
        // A process that was paused finds the answer after the time-out.
        let round_trip = asked.elapsed();
        (round_trip <= ROUND_TRIP_MAX).then(|| TimedSample {
            sample,
            skewed,
            taken: asked + round_trip / 2,
        })
    }
}

/// Keeps [`eggs_rpc::clock`] at the date of the cluster, and reports the error of the wall clock.
pub(crate) async fn keep_date(registry: &ClusterClient, node: NodeId) -> Infallible {
    let mut reported = None;
    loop {
        let (skew, was_correct) = (reported, reported.is_none());
        let survey = registry.survey_replicas(ReportClock { node, skew }).await;
        if let Some(step) = agreed_date(&survey.samples).and_then(clock::adopt_date) {
            tracing::warn!(%step, "the date of the cluster has jumped; see `eggscli meta clock status`");
        }
        let skew = clock::skew();
        match (reported, skew) {
            (None, Some(skew)) => {
                tracing::warn!(%skew, "the clock of this host is wrong; using the cluster's date");
            }
            (Some(_), None) => tracing::info!("the clock of this host is right again"),
            (None, None) | (Some(_), Some(_)) => {}
        }
        reported = skew;
        let period = clock::agreed_date().map_or(FIRST_SURVEYS_PERIOD, |_| CLOCK_SURVEY_PERIOD);
        let surveyed = Instant::now();
        let may_skip = clock::agreed_date().is_some() && reported.is_none() && was_correct;
        loop {
            let is_confirmed = registry.state.date.sleep_while_agreed(period).await
                && registry.state.date.is_recent()
                && clock::skew().is_none();
            if !may_skip || !is_confirmed || surveyed.elapsed() >= REPEAT_MAX {
                break;
            }
        }
    }
}
