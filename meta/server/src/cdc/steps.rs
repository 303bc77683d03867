//! Sends the steps of transactions to shards.

use std::time::{Duration, Instant};

use eggs_cdc::{DriverEvent, StepOutcome};
use eggs_cluster::{ClusterClient, Deadline, GroupCall, GroupError};
use eggs_proto::shard::ShardCall;
use eggs_proto::{CallError, Refusal};

use crate::errors;
use crate::metrics::CdcMetrics;

/// The timeout of a request to one replica, and to all replicas of a shard.
const ATTEMPT: Duration = Duration::from_secs(2);
const ROUND: Duration = Duration::from_secs(6);
/// A step without a reply for this long is logged once.
const COMPLAIN_AFTER: Duration = Duration::from_secs(10);

/// How long a step has been without a definite reply.
#[derive(Default)]
pub(super) struct StepWait {
    since: Option<Instant>,
    complained: bool,
}

/// Sends steps to shards.
pub(super) struct ShardCaller {
    cluster: ClusterClient,
    metrics: CdcMetrics,
}

impl ShardCaller {
    pub const fn new(cluster: ClusterClient, metrics: CdcMetrics) -> Self {
        Self { cluster, metrics }
    }

    /// Asks the replicas of the shard once. `wait` belongs to the transaction.
    pub async fn call_shard(&self, call: &ShardCall, wait: &mut StepWait) -> DriverEvent {
        let began = *wait.since.get_or_insert_with(Instant::now);
        let last = match self.try_once(call).await {
            Ok(outcome) => {
                let seconds = began.elapsed().as_secs_f64();
                self.metrics.step_seconds.observe(seconds);
                if outcome == StepOutcome::Refused(Refusal::Locked) {
                    self.metrics.locked.inc();
                }
                *wait = StepWait::default();
                return DriverEvent::Answered(outcome);
            }
            Err(last) => last,
        };
        if !wait.complained && began.elapsed() >= COMPLAIN_AFTER {
            wait.complained = true;
            tracing::warn!(shard = %call.shard, last, "a transaction waits for a shard that does not answer");
        }
        DriverEvent::NotAnswered
    }

    async fn try_once(&self, call: &ShardCall) -> Result<StepOutcome, String> {
        let request = GroupCall::to_shard(call, ATTEMPT);
        let asked = self.cluster.call_group(&request, Deadline::after(ROUND));
        let answer = match asked.await {
            Ok(reply) => Ok(reply),
            Err(GroupError::Refused(refusal)) => Err(CallError::Refused(refusal)),
            Err(error) => return Err(error.to_string()),
        };
        let outcome = [("outcome", errors::outcome_label(&answer))];
        self.metrics.steps.get_or_create(&outcome).inc();
        StepOutcome::from_answer(answer).ok_or_else(|| "the reply is not definite".to_owned())
    }
}
