//! The leader's background task for the dashboard: it proposes new events and the load of the
//! cluster. It runs apart from the observer, so that it never delays a heartbeat.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_machine::{Fault, StoreRead};
use eggs_registry_state::{ClusterEvent, NewEvent, RegistryCommand, check_health, detect_events};

use crate::replica::Replica;

/// Time between two looks at the cluster, in observations.
const OBSERVATIONS_PER_LOOK: u32 = 2;
/// Time between two proposals of the load.
const ACTIVITY_EVERY: Duration = Duration::from_secs(5);
/// A look reads the whole state. The pause after it is at least this many times as long.
const PAUSE_PER_LOOK: u32 = 50;
/// Longest pause between two looks.
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// Timeout of a proposal. It is short, because an operator's command waits for it.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until dropped, which is safe at any moment. Each look makes up for proposals that failed.
pub(crate) async fn record_events(replica: &Arc<Replica>) {
    let pause_min = replica.observe_every * OBSERVATIONS_PER_LOOK;
    let (mut pause, mut summed) = (pause_min, Instant::now());
    loop {
        tokio::time::sleep(pause).await;
        if !replica.group.is_leader() {
            replica.activity.clear();
            continue;
        }
        let began = Instant::now();
        let reader = replica.clone();
        let look = move || reader.group.read_local(|store| new_events(&reader, store));
        let Ok(events) = tokio::task::spawn_blocking(look).await else {
            return; // the process stops
        };
        pause = (began.elapsed() * PAUSE_PER_LOOK)
            .min(PAUSE_MAX)
            .max(pause_min);
        match events {
            Ok(events) if events.is_empty() => {}
            Ok(events) => propose_or_log(replica, RegistryCommand::NoteEvents(events)).await,
            Err(fault) => tracing::error!(%fault, "the registry's state cannot be read"),
        }
        if summed.elapsed() >= ACTIVITY_EVERY
            && let Some(activity) = replica.activity.sum_reports(Instant::now())
        {
            summed = Instant::now();
            propose_or_log(replica, RegistryCommand::NoteActivity(activity)).await;
        }
    }
}

/// Logs a command of an operator that has succeeded. If the leader fails just now, only the audit
/// log has the command.
pub(crate) async fn note_command(replica: &Replica, event: ClusterEvent) {
    let conditions = Vec::new();
    let events = vec![NewEvent { event, conditions }];
    propose_or_log(replica, RegistryCommand::NoteEvents(events)).await;
}

fn new_events(replica: &Replica, store: &dyn StoreRead) -> Result<Vec<NewEvent>, Fault> {
    let view = replica.read_view(store)?;
    detect_events(store, &view, &check_health(&view).findings)
}

async fn propose_or_log(replica: &Replica, command: RegistryCommand) {
    let deadline = Instant::now() + PROPOSE_TIMEOUT;
    if let Err(error) = replica.propose(&command, None, deadline).await {
        tracing::debug!(%error, "a note for the dashboard is not committed");
    }
}
