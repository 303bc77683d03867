//! Health of disks. Reads use a suspected disk last, and writes avoid it.
//!
//! A suspicion does not expire by itself. Otherwise all reads would wait for a paused disk again
//! and again. Instead, a small background probe tests the disk, with growing pauses.
//!
//! A disk that answers probes may still be bad at writing, because its disk is full or syncs
//! slowly. So the client bans writes to it for a while after each failure, and twice as long if it
//! fails again soon.
//!
//! **Invariant:** only [`DiskHealth::mark_healthy`] ends a suspicion. In each pause, exactly one
//! caller receives the task to probe the disk.
//!
//! **Invariant:** only a recent failure excludes a disk completely. An old one must not cost
//! redundancy.

use std::collections::HashMap;
use std::time::Duration;

use eggs_proto::{DiskId, EXCLUDE_MAX};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Minimum time that a failed disk is excluded from writes.
const FAILED_MIN: Duration = Duration::from_secs(10);
/// First ban after a failed write. Each further ban lasts twice as long.
const BAN_MIN: Duration = Duration::from_secs(10);
/// Longest ban after failed writes.
const BAN_MAX: Duration = Duration::from_secs(300);
/// Time from the first failure to the first probe.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest time between two probes. Each pause is twice as long as the one before.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The client may forget a disk that it did not use for this long, to make room.
const UNUSED: Duration = Duration::from_secs(300);
/// Maximum number of disks to remember. With that many failures, the details no longer help.
const REMEMBERED_MAX: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskFault {
    /// It was unreachable or did not answer in time.
    Failed,
    /// It read much slower than others.
    Slow,
    /// It refused to store a block.
    WriteRefused,
    /// It stored its block much slower than others.
    WriteSlow,
}

/// How reads treat a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DiskStatus {
    Trusted,
    Suspected,
    /// Suspected, and the caller must probe it.
    ProbeDue,
}

/// How writes treat disks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AvoidedDisks {
    /// Disks that cannot store blocks now, sorted.
    pub(crate) failed: Vec<DiskId>,
    /// Disks that are probably slow, sorted.
    pub(crate) slow: Vec<DiskId>,
    /// Disks that the caller must probe.
    pub(crate) probes_due: Vec<DiskId>,
}

#[derive(Clone, Copy, Debug)]
struct DiskSuspicion {
    /// Time of the last failure; `None` if the disk is only slow.
    failed: Option<Instant>,
    probe_at: Instant,
    pause: Duration,
}

/// Writes avoid the disk for a while.
#[derive(Clone, Copy, Debug)]
struct WriteBan {
    fault: DiskFault,
    until: Instant,
    length: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
struct DiskRecord {
    suspicion: Option<DiskSuspicion>,
    write_ban: Option<WriteBan>,
}

#[derive(Debug, Default)]
pub(crate) struct DiskHealth(Mutex<HashMap<DiskId, DiskRecord>>);

impl DiskHealth {
    pub(crate) fn record_fault(&self, disk_id: DiskId, fault: DiskFault) {
        self.record_fault_at(disk_id, fault, Instant::now());
    }

    pub(crate) fn status(&self, disk_id: DiskId) -> DiskStatus {
        self.status_at(disk_id, Instant::now())
    }

    /// Ends a suspicion, because the disk answered in time.
    pub(crate) fn mark_healthy(&self, disk_id: DiskId) {
        self.mark_healthy_at(disk_id, Instant::now());
    }

    /// Returns the disks that new blocks should avoid.
    pub(crate) fn avoided(&self) -> AvoidedDisks {
        self.avoided_at(Instant::now())
    }

    fn record_fault_at(&self, disk_id: DiskId, fault: DiskFault, now: Instant) {
        let mut all = self.0.lock();
        if all.len() >= REMEMBERED_MAX {
            all.retain(|_, record| record.is_relevant(now));
        }
        if all.len() >= REMEMBERED_MAX && !all.contains_key(&disk_id) {
            return;
        }
        let record = all.entry(disk_id).or_default();
        match fault {
            DiskFault::Failed => record.mark_suspect(now).failed = Some(now),
            DiskFault::Slow => {
                record.mark_suspect(now);
            }
            DiskFault::WriteRefused => record.ban_writes(fault, now),
            DiskFault::WriteSlow => {
                record.mark_suspect(now);
                record.ban_writes(fault, now);
            }
        }
    }

    fn status_at(&self, disk_id: DiskId, now: Instant) -> DiskStatus {
        let mut all = self.0.lock();
        let suspicion = all.get_mut(&disk_id).and_then(|k| k.suspicion.as_mut());
        match suspicion.map(|suspicion| suspicion.is_probe_due(now)) {
            None => DiskStatus::Trusted,
            Some(true) => DiskStatus::ProbeDue,
            Some(false) => DiskStatus::Suspected,
        }
    }

    fn mark_healthy_at(&self, disk_id: DiskId, now: Instant) {
        let mut all = self.0.lock();
        if let Some(record) = all.get_mut(&disk_id) {
            record.suspicion = None;
            if !record.is_relevant(now) {
                all.remove(&disk_id);
            }
        }
    }

    fn avoided_at(&self, now: Instant) -> AvoidedDisks {
        let mut avoided = AvoidedDisks::default();
        for (disk_id, record) in &mut *self.0.lock() {
            if record.has_failed(now) {
                avoided.failed.push(*disk_id);
            } else if record.suspicion.is_some() || record.banned_for(now).is_some() {
                avoided.slow.push(*disk_id);
            }
            if let Some(suspicion) = &mut record.suspicion
                && suspicion.is_probe_due(now)
            {
                avoided.probes_due.push(*disk_id);
            }
        }
        avoided.failed.sort_unstable();
        avoided.failed.truncate(EXCLUDE_MAX);
        avoided.slow.sort_unstable();
        avoided
    }
}

impl DiskRecord {
    /// Keeps the pause of an existing suspicion, because many requests fail at the same time.
    fn mark_suspect(&mut self, now: Instant) -> &mut DiskSuspicion {
        self.suspicion.get_or_insert(DiskSuspicion {
            failed: None,
            probe_at: now + PAUSE_MIN,
            pause: PAUSE_MIN,
        })
    }

    fn ban_writes(&mut self, fault: DiskFault, now: Instant) {
        let length = match self.write_ban {
            // Many blocks fail at the same time. They count as one failure.
            Some(ban) if now < ban.until => {
                if ban.fault == DiskFault::WriteSlow {
                    self.write_ban = Some(WriteBan { fault, ..ban });
                }
                return;
            }
            Some(ban) if now < ban.until + ban.length => (ban.length * 2).min(BAN_MAX),
            Some(_) | None => BAN_MIN,
        };
        self.write_ban = Some(WriteBan {
            fault,
            until: now + length,
            length,
        });
    }

    /// Returns the reason of a current ban.
    fn banned_for(&self, now: Instant) -> Option<DiskFault> {
        let ban = self.write_ban.filter(|ban| now < ban.until)?;
        Some(ban.fault)
    }

    fn has_failed(&self, now: Instant) -> bool {
        let of_late = |suspicion: &DiskSuspicion| {
            let certain = FAILED_MIN.max(suspicion.pause * 2);
            suspicion.failed.is_some_and(|at| now < at + certain)
        };
        self.banned_for(now) == Some(DiskFault::WriteRefused)
            || self.suspicion.as_ref().is_some_and(of_late)
    }

    /// Returns true if the record still influences reads or writes.
    fn is_relevant(&self, now: Instant) -> bool {
        let suspected = self.suspicion.is_some_and(|it| it.probe_at + UNUSED > now);
        suspected
            || self
                .write_ban
                .is_some_and(|ban| now < ban.until + ban.length)
    }
}

impl DiskSuspicion {
    fn is_probe_due(&mut self, now: Instant) -> bool {
        if now < self.probe_at {
            return false;
        }
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        self.probe_at = now + self.pause;
        true
    }
}

#[cfg(test)]
mod tests;
