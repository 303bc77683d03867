//! The leader's background task: it proposes heartbeats once a second, and soon after a change.

use std::time::{Duration, Instant};

use eggs_machine::Fault;
use eggs_proto::CallError;
use eggs_registry_state::{RegistryCommand, map_version};

use crate::replica::Replica;

/// Delay after a change, to batch it with further ones.
const BATCH_DELAY: Duration = Duration::from_millis(100);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Copy)]
struct LastObservation {
    term: u64,
    at: Instant,
}

/// Runs until dropped, which is safe at any moment.
pub(crate) async fn observe_cluster(replica: &Replica, health: &eggs_obs::Health) {
    let (mut last, mut judged) = (None, Instant::now());
    loop {
        tokio::select! {
            // With exact ticks, a silence would equal its limit, and pass it only a round later.
            () = tokio::time::sleep(replica.observe_every) => {}
            () = replica.urgent_report.notified() => tokio::time::sleep(BATCH_DELAY).await,
        }
        note_state_age(replica, health);
        match replica.group.leader() {
            Some(_) => health.set_ready(),
            None => health.set_not_ready("the registry has no leader"),
        }
        if replica.group.is_leader() {
            last = propose_heartbeats(replica, last).await;
            if judged.elapsed() >= replica.judge_every {
                judged = Instant::now();
                propose_latencies(replica).await;
            }
        } else {
            *replica.heard.lock() = Default::default();
            replica.latencies.clear();
            last = None;
        }
    }
}

/// Records the age of the state, even without HTTP requests.
fn note_state_age(replica: &Replica, health: &eggs_obs::Health) {
    let time = replica
        .group
        .read_local(|store| map_version(store).map(|(_, time)| time));
    match time {
        Ok(time) => {
            replica.state_age.update_age(time, Instant::now());
        }
        Err(fault) => report_fault(health, &fault),
    }
}

fn report_fault(health: &eggs_obs::Health, fault: &Fault) {
    tracing::error!(%fault, "the registry's state cannot be read");
    health.set_dead();
}

/// Proposes the collected heartbeats. Elapsed time counts from the last attempt, even a failed one.
/// So a lost observation shortens silence and never lengthens it.
async fn propose_heartbeats(
    replica: &Replica,
    last: Option<LastObservation>,
) -> Option<LastObservation> {
    let now = Instant::now();
    let term = replica.group.status().term;
    let same_term = last.filter(|last| last.term == term);
    let elapsed_ms = same_term.map_or(0, |last| (now - last.at).as_millis() as u64);
    let observations = replica
        .heard
        .lock()
        .take_observations(term, elapsed_ms, replica.stale_ms);
    for observation in observations {
        let command = RegistryCommand::Observe(observation);
        let outcome = replica.propose(&command, None, now + PROPOSE_TIMEOUT).await;
        if let Err(error) = outcome {
            tracing::debug!(%error, "observation not committed");
            if matches!(error, CallError::NotLeader { .. }) {
                return None;
            }
        }
    }
    Some(LastObservation { term, at: now })
}

/// Proposes the collected latencies. Processes repeat their reports, so a failed proposal needs no
/// retry.
async fn propose_latencies(replica: &Replica) {
    let timed = replica.latencies.take_batch();
    if timed.is_empty() {
        return;
    }
    let rules = replica.slow;
    let command = RegistryCommand::NoteLatencies { rules, timed };
    let deadline = Instant::now() + PROPOSE_TIMEOUT;
    if let Err(error) = replica.propose(&command, None, deadline).await {
        tracing::debug!(%error, "latencies not committed");
    }
}
