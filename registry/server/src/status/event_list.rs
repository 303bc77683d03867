//! The JSON of `/api/v1/events`.

use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::Severity;
use eggs_proto::sign_in::DashboardRole;
use eggs_registry_state::{ClusterEvent, EventKind, EventNumber, LoggedEvent, latest_events};
use serde::Serialize;

use super::fleet::{HostFleet, HostLink};
use super::listing::ListQuery;

#[derive(Debug, Serialize)]
pub(crate) struct EventJson {
    number: u64,
    time_ms: u64,
    kind: EventKind,
    severity: Severity,
    host: Option<HostLink>,
    text: String,
    detail: String,
}

/// Some events, the newest first.
#[derive(Debug, Serialize)]
pub(crate) struct EventPage {
    pub(super) rows: Vec<EventJson>,
    /// The value of `before` for the next page; `None` on the last one.
    next: Option<u64>,
}

/// The detail of an event as a visitor may see it. A filter sees no more, or it would reveal the
/// rest letter by letter.
fn visible_detail(event: &ClusterEvent, role: Option<DashboardRole>) -> &str {
    // Version 0.3.0 wrote paths into these findings, and the log may still have its events.
    let had_paths = ["MIRROR_BEHIND", "SNAPSHOT_OVERDUE"].map(|code| event.text.starts_with(code));
    match (event.kind, role) {
        (EventKind::Health, None) if had_paths.contains(&true) => "",
        (EventKind::Command, None | Some(DashboardRole::User)) => "",
        (EventKind::Command, Some(DashboardRole::Operator))
        | (EventKind::Process | EventKind::Disk | EventKind::Health, _) => &event.detail,
    }
}

impl EventPage {
    /// Reads up to `count` events. `role` is that of the visitor's session.
    pub(crate) fn read(
        store: &dyn StoreRead,
        fleet: &HostFleet<'_>,
        query: &ListQuery,
        count: usize,
        role: Option<DashboardRole>,
    ) -> Result<Self, Fault> {
        let links = fleet.host_links();
        let host_of = |event: &ClusterEvent| event.node.and_then(|node| links.get(&node));
        let words = |event: &ClusterEvent| {
            let (id, name) = host_of(event).map_or(("", ""), |host| (&host.id, &host.name));
            let (kind, detail) = (event.kind, visible_detail(event, role));
            format!("{kind:?} {id} {name} {} {detail}", event.text)
        };
        let is_wanted = |event: &ClusterEvent| query.matches_filter(|| words(event));
        let mut found = latest_events(store, query.before.map(EventNumber), count + 1, is_wanted)?;
        let has_more = found.len() > count;
        found.truncate(count);
        let show = |(number, LoggedEvent { time, event }): (EventNumber, _)| EventJson {
            number: number.0,
            time_ms: time.0,
            kind: event.kind,
            severity: event.severity,
            host: host_of(&event).cloned(),
            detail: visible_detail(&event, role).to_owned(),
            text: event.text,
        };
        let rows: Vec<EventJson> = found.into_iter().map(show).collect();
        let next = rows.last().filter(|_| has_more).map(|last| last.number);
        Ok(Self { rows, next })
    }
}
