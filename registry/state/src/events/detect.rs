//! Finds what has changed since the log of events last saw the cluster.

use std::collections::BTreeMap;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::{Severity, StateReason};
use eggs_proto::{Checksum, DiskId, DiskState, NodeId};

use super::{ClusterEvent, EventKind, EventSubject, NEW_EVENTS_MAX, NewEvent, NotedCondition};
use crate::ClusterView;
use crate::health::HealthFinding;
use crate::inventory::DeviceRecord;
use crate::tables::{self, DEVICES, NOTED, TableKey};

/// What became of some disks of one process. They make one event, so that the failure of a host
/// with a hundred disks does not flood the log.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DiskChange {
    node: NodeId,
    /// `None` for new disks.
    former_node: Option<NodeId>,
    state: DiskState,
    why: &'static str,
}

/// The noted conditions that were not compared yet, by their keys.
struct UnseenConditions(BTreeMap<Vec<u8>, (EventSubject, NotedCondition)>);

impl UnseenConditions {
    fn take(&mut self, subject: EventSubject) -> Option<NotedCondition> {
        self.0.remove(&subject.bytes()).map(|(_, noted)| noted)
    }
}

/// Returns the events that the log lacks, as many as one command takes. `findings` are those of
/// `view`, the worst first.
pub fn detect_events(
    store: &dyn StoreRead,
    view: &ClusterView,
    findings: &[HealthFinding],
) -> Result<Vec<NewEvent>, Fault> {
    let noted = tables::list::<EventSubject, NotedCondition>(store, NOTED)?.into_iter();
    let mut unseen = UnseenConditions(noted.map(|entry| (entry.0.bytes(), entry)).collect());
    let mut events = process_events(view, &mut unseen);
    for (change, disks) in disk_changes(view, &mut unseen) {
        events.push(disk_event(store, change, disks)?);
    }
    events.extend(finding_events(findings, &mut unseen));
    let departed = unseen.0.into_values();
    events.extend(departed.map(|(subject, noted)| departure_event(subject, noted)));
    events.truncate(NEW_EVENTS_MAX);
    Ok(events)
}

fn process_events(view: &ClusterView, unseen: &mut UnseenConditions) -> Vec<NewEvent> {
    let mut events = Vec::new();
    for (info, condition) in view.map.nodes.iter().zip(&view.nodes) {
        let (node, down) = (info.node, condition.down);
        let subject = EventSubject::Process(node);
        let now = NotedCondition::Process { down };
        let (severity, verb) = match unseen.take(subject) {
            Some(noted) if noted == now => continue,
            _ if down => (Severity::Degraded, "has stopped reporting"),
            Some(_) => (Severity::Ok, "is back"),
            None => (Severity::Ok, "has joined the cluster"),
        };
        let event = ClusterEvent {
            kind: EventKind::Process,
            severity,
            node: Some(node),
            text: format!("{node} {verb}"),
            detail: info.address.clone(),
        };
        let conditions = vec![(subject, Some(now))];
        events.push(NewEvent { event, conditions });
    }
    events
}

type ChangedDisks = Vec<(DiskId, NotedCondition)>;

fn disk_changes(
    view: &ClusterView,
    unseen: &mut UnseenConditions,
) -> BTreeMap<DiskChange, ChangedDisks> {
    let mut changes: BTreeMap<DiskChange, ChangedDisks> = BTreeMap::new();
    for (info, condition) in view.map.disks.iter().zip(&view.disks) {
        let (node, state, reason) = (info.node, info.state, condition.reason());
        let now = NotedCondition::Disk {
            node,
            state,
            reason,
        };
        let former_node = match unseen.take(EventSubject::Disk(info.disk_id)) {
            Some(noted) if noted == now => continue,
            Some(NotedCondition::Disk { node, .. }) => Some(node),
            Some(NotedCondition::Process { .. } | NotedCondition::Finding { .. }) | None => None,
        };
        let change = DiskChange {
            node,
            former_node,
            state,
            why: reason.map_or("", explain_reason),
        };
        changes.entry(change).or_default().push((info.disk_id, now));
    }
    changes
}

const fn explain_reason(reason: StateReason) -> &'static str {
    match reason {
        StateReason::ByHand => " (by hand)",
        StateReason::Silent => " (silent)",
        StateReason::Errors => " (I/O errors)",
        StateReason::Slow => " (slow)",
    }
}

fn disk_event(
    store: &dyn StoreRead,
    change: DiskChange,
    disks: ChangedDisks,
) -> Result<NewEvent, Fault> {
    let mut names = Vec::new();
    for (disk_id, _) in &disks {
        let found: Option<DeviceRecord> = tables::get(store, DEVICES, *disk_id)?;
        let found = found.map(|found| found.0).unwrap_or_default();
        let mut parts = vec![disk_id.to_string(), found.device, found.serial];
        parts.retain(|part| !part.is_empty());
        names.push(parts.join(" "));
    }
    let (subject, has, is) = match disks.len() {
        1 => ("1 disk".to_owned(), "has", "is"),
        count => (format!("{count} disks"), "have", "are"),
    };
    let (state, severity) = match change.state {
        DiskState::Active => ("active", Severity::Ok),
        DiskState::Decommissioned => ("decommissioned", Severity::Ok),
        DiskState::NoRead => ("no-read", Severity::Degraded),
        DiskState::NoWrite => ("no-write", Severity::Degraded),
        DiskState::Stale => ("stale", Severity::Degraded),
    };
    let DiskChange { node, why, .. } = change;
    let text = match change.former_node {
        Some(former) if former == node => format!("{subject} of {node} {is} now {state}{why}"),
        Some(former) => format!("{subject} {has} moved from {former} to {node}: {state}{why}"),
        None => format!("{subject} of {node} {has} joined the cluster: {state}{why}"),
    };
    let event = ClusterEvent {
        kind: EventKind::Disk,
        severity,
        node: Some(node),
        text,
        detail: names.join(", "),
    };
    let noted = |(disk_id, now)| (EventSubject::Disk(disk_id), Some(now));
    let conditions = disks.into_iter().map(noted).collect();
    Ok(NewEvent { event, conditions })
}

/// A finding is an event when its code appears or changes its severity, not when its text changes.
fn finding_events(findings: &[HealthFinding], unseen: &mut UnseenConditions) -> Vec<NewEvent> {
    let mut worst: BTreeMap<&str, &HealthFinding> = BTreeMap::new();
    for finding in findings {
        worst.entry(&finding.code).or_insert(finding);
    }
    let mut events = Vec::new();
    for finding in worst.into_values() {
        let (code, severity) = (finding.code.clone(), finding.severity);
        let subject = EventSubject::Finding(Checksum::of_block(code.as_bytes()));
        let text = format!("{code} was raised");
        let now = Some(NotedCondition::Finding { code, severity });
        if unseen.take(subject) != now {
            let event = ClusterEvent {
                kind: EventKind::Health,
                severity,
                node: None,
                text,
                detail: finding.what.clone(),
            };
            let conditions = vec![(subject, now)];
            events.push(NewEvent { event, conditions });
        }
    }
    events
}

fn departure_event(subject: EventSubject, noted: NotedCondition) -> NewEvent {
    let (kind, name) = match subject {
        EventSubject::Process(node) => (EventKind::Process, node.to_string()),
        EventSubject::Disk(disk_id) => (EventKind::Disk, format!("disk {disk_id}")),
        EventSubject::Finding(_) => (EventKind::Health, String::new()),
    };
    let text = match noted {
        NotedCondition::Finding { code, .. } => format!("{code} was cleared"),
        NotedCondition::Process { .. } | NotedCondition::Disk { .. } => {
            format!("{name} has left the cluster")
        }
    };
    let event = ClusterEvent {
        kind,
        severity: Severity::Ok,
        node: None,
        text,
        detail: String::new(),
    };
    let conditions = vec![(subject, None)];
    NewEvent { event, conditions }
}
