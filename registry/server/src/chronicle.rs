//! The leader's background task for the dashboard: it proposes new events and the load of the
//! cluster. It runs apart from the observer, so that it never delays a heartbeat.

use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_machine::{Fault, StoreRead};
use eggs_registry_state::{
    ClusterEvent, NewEvent, RegistryCommand, check_health, detect_events, map_epochs,
};
use eggs_rpc::{clock, next_tick};

use crate::replica::Replica;

/// Time between two proposals of the load.
const ACTIVITY_EVERY: Duration = Duration::from_secs(5);
/// A look reads the whole state. The pause after it is at least this many times its CPU time, if
/// the map has changed and otherwise. Wall time would make a busy host miss events.
const PAUSE_PER_LOOK: u32 = 50;
const PAUSE_PER_IDLE_LOOK: u32 = 250;
/// Longest pause between two looks.
const PAUSE_MAX: Duration = Duration::from_secs(20);
/// Timeout of a proposal. It is short, because an operator's command waits for it.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs until dropped, which is safe at any moment. Each look makes up for proposals that failed.
pub(crate) async fn record_events(replica: &Arc<Replica>) {
    let (mut looked, mut took, mut seen_epoch) = (Instant::now(), Duration::ZERO, None);
    let mut summed = Instant::now();
    loop {
        next_tick(replica.observe_every).await;
        if !replica.group.is_leader() {
            replica.activity.clear();
            continue;
        }
        let epoch = replica.read_local(map_epochs).ok().map(|(epoch, _)| epoch);
        let pause = match epoch == seen_epoch {
            true => (took * PAUSE_PER_IDLE_LOOK).max(replica.observe_every * 3 / 2),
            false => took * PAUSE_PER_LOOK,
        };
        if looked.elapsed() < pause.min(PAUSE_MAX) {
            continue;
        }
        let reader = replica.clone();
        let look = move || {
            let began = clock::thread_time();
            let events = reader.group.read_local(|store| new_events(&reader, store));
            (events, clock::thread_time().saturating_sub(began))
        };
        let Ok((events, used)) = tokio::task::spawn_blocking(look).await else {
            return; // the process stops
        };
        (looked, took, seen_epoch) = (Instant::now(), used, epoch);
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
