//! The log of events: what happened to processes, disks and health, and what operators did.
//!
//! The state holds the condition in which the log last saw each process, disk and finding. The
//! leader compares that with the present ([`detect_events`]) and proposes the differences. So a new
//! leader continues where the last one stopped, and a new health code needs no code here.
//!
//! **Invariant:** the log holds the last [`EVENTS_MAX`] events, under consecutive numbers.

mod detect;

use std::ops::ControlFlow;

use eggs_machine::{Fault, Scan, ScanDirection, StoreRead, Stored};
use eggs_proto::registry::{Severity, StateReason};
use eggs_proto::{Checksum, DiskId, DiskState, NodeId, Time};
use serde::{Deserialize, Serialize};

use crate::tables::{self, EVENTS, TableKey};
use crate::transaction::Transaction;
pub use detect::detect_events;

/// Most events in the log. A new one then replaces the oldest.
pub const EVENTS_MAX: u64 = 10_000;
pub(crate) const NEW_EVENTS_MAX: usize = 64;
/// Longest text or detail of an event, in characters.
const TEXT_CHARS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventKind {
    /// A process came, went or restarted.
    Process,
    /// A disk came, moved or changed its state.
    Disk,
    /// A finding was raised or cleared.
    Health,
    /// An operator changed the cluster.
    Command,
}

/// One line of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterEvent {
    pub kind: EventKind,
    /// `Ok` for good news and for commands.
    pub severity: Severity,
    pub node: Option<NodeId>,
    pub text: String,
    /// More about it. The detail of a command may name identities and directories, so only
    /// operators may see it.
    pub detail: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedEvent {
    /// When the registry logged it.
    pub time: Time,
    pub event: ClusterEvent,
}

impl Stored for LoggedEvent {
    const WHAT: &'static str = "registry_events";
}

/// An event that the leader proposes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewEvent {
    pub event: ClusterEvent,
    /// The conditions after the event; `None` if the subject is gone. A command has none.
    pub conditions: Vec<(EventSubject, Option<NotedCondition>)>,
}

/// A thing whose changes are events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventSubject {
    Process(NodeId),
    Disk(DiskId),
    /// The findings of one health code, by the checksum of the code.
    Finding(Checksum),
}

/// The condition in which the log last saw a subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotedCondition {
    Process {
        /// Whether it is silent.
        down: bool,
    },
    Disk {
        node: NodeId,
        state: DiskState,
        /// Why it is not active.
        reason: Option<StateReason>,
    },
    Finding {
        code: String,
        /// The severity of its worst finding.
        severity: Severity,
    },
}

impl Stored for NotedCondition {
    const WHAT: &'static str = "registry_noted";
}

/// One byte for the kind, then the id.
impl TableKey for EventSubject {
    fn bytes(self) -> Vec<u8> {
        let (kind, id) = match self {
            Self::Process(node) => (0, node.bytes()),
            Self::Disk(disk_id) => (1, disk_id.bytes()),
            Self::Finding(code) => (2, code.bytes()),
        };
        [vec![kind], id].concat()
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (0, id) => TableKey::parse(id).map(Self::Process),
            (1, id) => TableKey::parse(id).map(Self::Disk),
            (2, id) => TableKey::parse(id).map(Self::Finding),
            _ => None,
        }
    }
}

/// The position of an event in the log, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct EventNumber(pub u64);

impl TableKey for EventNumber {
    fn bytes(self) -> Vec<u8> {
        self.0.to_be_bytes().to_vec()
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        Some(Self(u64::from_be_bytes(bytes.try_into().ok()?)))
    }
}

/// Returns up to `count` events that `is_wanted` accepts, the newest first. With `before`, returns
/// only older ones.
pub fn latest_events(
    store: &dyn StoreRead,
    before: Option<EventNumber>,
    count: usize,
    mut is_wanted: impl FnMut(&ClusterEvent) -> bool,
) -> Result<Vec<(EventNumber, LoggedEvent)>, Fault> {
    let until = before.map(TableKey::bytes);
    let scan = Scan {
        table: EVENTS,
        from: &[],
        until: until.as_deref(),
        direction: ScanDirection::Backward,
    };
    let (mut found, mut failed) = (Vec::new(), None);
    store.scan(scan, &mut |key, value| {
        match tables::read_entry::<EventNumber, LoggedEvent>(EVENTS, key, value) {
            Ok(entry) if is_wanted(&entry.1.event) => found.push(entry),
            Ok(_) => {}
            Err(fault) => failed = Some(fault),
        }
        if failed.is_some() || found.len() >= count {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    })?;
    failed.map_or(Ok(found), Err)
}

/// Appends an event, and removes the oldest one from a full log.
pub(crate) fn append_event(tx: &mut Transaction<'_>, mut event: ClusterEvent) -> Result<(), Fault> {
    let last = latest_events(tx.store, None, 1, |_| true)?;
    let number = last.first().map_or(0, |(last, _)| last.0) + 1;
    for text in [&mut event.text, &mut event.detail] {
        if let Some((end, _)) = text.char_indices().nth(TEXT_CHARS_MAX) {
            text.replace_range(end.., "…");
        }
    }
    let time = tx.now;
    let logged = LoggedEvent { time, event };
    tables::put(tx.store, EVENTS, EventNumber(number), &logged);
    if number > EVENTS_MAX {
        tables::remove(tx.store, EVENTS, EventNumber(number - EVENTS_MAX));
    }
    Ok(())
}
