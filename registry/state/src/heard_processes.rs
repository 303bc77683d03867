//! The leader's memory of heartbeats. It completes each one, and logs only what has changed
//! (`docs/design/performance.md`). Pure: no clock, no network.
//!
//! **Invariant:** a report counts as logged only while the state has its checksum. So the next
//! heartbeat makes up for a lost proposal, a late registration, or another leader.

use std::collections::BTreeMap;

use eggs_machine::{Fault, StoreRead};
use eggs_proto::registry::{DiskFigures, Heartbeat, ProcessReport};
use eggs_proto::{Checksum, NodeId, Refusal, encode};

use crate::Observation;
use crate::fill_level::FillChange;
use crate::record::{DiskRecord, NodeRecord};
use crate::tables::{self, DISKS, NODES};

/// Most items in one observation: about a megabyte, well within a log entry.
const ITEMS_MAX: usize = 16_000;
/// Small changes in the figures of disks wait longer for the log as the cluster grows.
const FIGURES_MS_PER_DISK: u64 = 10;
const FIGURES_MS_MAX: u64 = 30_000;

/// How soon the leader has to log a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReportUrgency {
    /// The state has the same report.
    Unchanged,
    /// Only figures differ, and each by less than a percent.
    Eventually,
    /// The next regular observation is soon enough.
    NextObservation,
    /// Clients act upon the change.
    AtOnce,
}

/// The latest report of each registered process that this leader has heard.
#[derive(Debug, Default)]
pub struct HeardProcesses(BTreeMap<NodeId, HeardProcess>);

#[derive(Debug)]
struct HeardProcess {
    report: ProcessReport,
    version: u64,
    logged: Option<(ProcessReport, Checksum)>,
    /// Observed time since that report was logged.
    logged_ago_ms: u64,
    /// True if a heartbeat has arrived since the last observation.
    is_heard: bool,
}

impl HeardProcesses {
    /// Takes in a heartbeat, or refuses it as [`Heartbeat`] says. `store` is the applied state.
    pub fn receive_heartbeat(
        &mut self,
        store: &dyn StoreRead,
        heartbeat: &Heartbeat,
    ) -> Result<Result<ReportUrgency, Refusal>, Fault> {
        let node = heartbeat.report.node;
        let Some(process) = tables::get::<_, NodeRecord>(store, NODES, node)? else {
            return Ok(Err(Refusal::NotFound));
        };
        let Some(report) = self.complete_report(heartbeat) else {
            return Ok(Err(Refusal::Changed));
        };
        let disks = report.disks.iter().map(|disk| disk.disk_id);
        for new in disks.filter(|disk| process.reported.binary_search(disk).is_err()) {
            let record: Option<DiskRecord> = tables::get(store, DISKS, new)?;
            if record.is_none_or(|record| record.node != node) {
                return Ok(Err(Refusal::NotFound));
            }
        }
        let known = self.0.get_mut(&node);
        let (logged, logged_ago_ms) =
            known.map_or((None, 0), |it| (it.logged.take(), it.logged_ago_ms));
        let mut heard = HeardProcess {
            report,
            version: heartbeat.version,
            logged,
            logged_ago_ms,
            is_heard: true,
        };
        // A report that is still on its way to the state is no reason for another entry.
        let urgency = process
            .report_checksum
            .map_or(ReportUrgency::AtOnce, |_| heard.urgency());
        heard
            .logged
            .take_if(|(_, checksum)| process.report_checksum != Some(*checksum));
        self.0.insert(node, heard);
        Ok(Ok(urgency))
    }

    fn complete_report(&self, heartbeat: &Heartbeat) -> Option<ProcessReport> {
        let Some(since) = heartbeat.since else {
            return Some(heartbeat.report.clone());
        };
        let known = self.0.get(&heartbeat.report.node);
        let mut report = known.filter(|it| it.version == since)?.report.clone();
        for changed in &heartbeat.report.disks {
            *report
                .disks
                .iter_mut()
                .find(|it| it.disk_id == changed.disk_id)? = *changed;
        }
        Some(report)
    }

    /// Returns what was heard since the last call, for at least one log entry. The arguments are
    /// those of [`Observation`].
    pub fn take_observations(
        &mut self,
        term: u64,
        elapsed_ms: u64,
        stale_ms: u64,
    ) -> Vec<Observation> {
        let empty = |elapsed_ms| Observation {
            term,
            elapsed_ms,
            stale_ms,
            heartbeats: Vec::new(),
            unchanged: Vec::new(),
        };
        let disks: usize = self.0.values().map(|it| it.report.disks.len()).sum();
        let (mut all, mut last, mut items) = (Vec::new(), empty(elapsed_ms), 0);
        for (node, heard) in &mut self.0 {
            heard.logged_ago_ms = heard.logged_ago_ms.saturating_add(elapsed_ms);
            if !std::mem::take(&mut heard.is_heard) {
                continue;
            }
            if items >= ITEMS_MAX {
                all.push(std::mem::replace(&mut last, empty(0)));
                items = 0;
            }
            items += 1;
            let is_due = match heard.urgency() {
                ReportUrgency::Unchanged => false,
                ReportUrgency::Eventually => {
                    heard.logged_ago_ms >= FIGURES_MS_MAX.min(disks as u64 * FIGURES_MS_PER_DISK)
                }
                ReportUrgency::NextObservation | ReportUrgency::AtOnce => true,
            };
            if is_due {
                items += heard.report.leads.len() + heard.report.disks.len();
                heard.logged = Some((heard.report.clone(), checksum_of(&heard.report)));
                heard.logged_ago_ms = 0;
                last.heartbeats.push(heard.report.clone());
            } else {
                last.unchanged.push(*node);
            }
        }
        all.push(last);
        all
    }
}

impl HeardProcess {
    fn urgency(&self) -> ReportUrgency {
        match &self.logged {
            Some((logged, _)) if logged.has_same_parts(&self.report) => {
                let disks = logged.disks.iter().zip(&self.report.disks);
                disks
                    .map(disk_urgency)
                    .max()
                    .unwrap_or(ReportUrgency::Unchanged)
            }
            Some(_) | None => ReportUrgency::AtOnce,
        }
    }
}

fn disk_urgency((old, new): (&DiskFigures, &DiskFigures)) -> ReportUrgency {
    let fill = FillChange {
        published_capacity_bytes: old.capacity_bytes,
        published_bytes: old.available_bytes,
        capacity_bytes: new.capacity_bytes,
        available_bytes: new.available_bytes,
    };
    if old == new {
        ReportUrgency::Unchanged
    } else if old.fenced != new.fenced || fill.changes_level() {
        ReportUrgency::AtOnce
    } else if old.io_errors != new.io_errors || fill.is_significant() {
        ReportUrgency::NextObservation
    } else {
        ReportUrgency::Eventually
    }
}

pub(crate) fn checksum_of(report: &ProcessReport) -> Checksum {
    Checksum::of_block(&encode(report))
}
