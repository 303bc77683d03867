//! Health of block services. Reads use a suspected service last, and writes avoid it.
//!
//! A suspicion does not expire by itself. Otherwise all reads would wait for a paused service again
//! and again. Instead, a small background probe tests the service, with growing pauses.
//!
//! A service that answers probes may still be bad at writing, because its disk is full or syncs
//! slowly. So the client bans writes to it for a while after each failure, and twice as long if it
//! fails again soon.
//!
//! **Invariant:** only [`ServiceHealth::mark_healthy`] ends a suspicion. In each pause, exactly one
//! caller receives the task to probe the service.
//!
//! **Invariant:** only a recent failure excludes a service completely. An old one must not cost
//! redundancy.

use std::collections::HashMap;
use std::time::Duration;

use eggs_proto::{BlockServiceId, EXCLUDE_MAX};
use parking_lot::Mutex;
use tokio::time::Instant;

/// Minimum time that a failed service is excluded from writes.
const FAILED_MIN: Duration = Duration::from_secs(10);
/// First ban after a failed write. Each further ban lasts twice as long.
const BAN_MIN: Duration = Duration::from_secs(10);
/// Longest ban after failed writes.
const BAN_MAX: Duration = Duration::from_secs(300);
/// Time from the first failure to the first probe.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Longest time between two probes. Each pause is twice as long as the one before.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// The client may forget a service that it did not use for this long, to make room.
const UNUSED: Duration = Duration::from_secs(300);
/// Maximum number of services to remember. With that many failures, the details no longer help.
const REMEMBERED_MAX: usize = 4096;

/// How a service failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceFault {
    /// It was unreachable or did not answer in time.
    Failed,
    /// It read much slower than others.
    Slow,
    /// It refused to store a block.
    WriteRefused,
    /// It stored its block much slower than others.
    WriteSlow,
}

/// How reads treat a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ServiceStatus {
    Trusted,
    Suspected,
    /// Suspected, and the caller must probe it.
    ProbeDue,
}

/// How writes treat services.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct AvoidedServices {
    /// Services that cannot store blocks now, sorted.
    pub(crate) failed: Vec<BlockServiceId>,
    /// Services that are probably slow, sorted.
    pub(crate) slow: Vec<BlockServiceId>,
    /// Services that the caller must probe.
    pub(crate) probes_due: Vec<BlockServiceId>,
}

#[derive(Clone, Copy, Debug)]
struct ServiceSuspicion {
    /// Time of the last failure; `None` if the service is only slow.
    failed: Option<Instant>,
    probe_at: Instant,
    pause: Duration,
}

/// Writes avoid the service for a while.
#[derive(Clone, Copy, Debug)]
struct WriteBan {
    fault: ServiceFault,
    until: Instant,
    length: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
struct ServiceRecord {
    suspicion: Option<ServiceSuspicion>,
    write_ban: Option<WriteBan>,
}

#[derive(Debug, Default)]
pub(crate) struct ServiceHealth(Mutex<HashMap<BlockServiceId, ServiceRecord>>);

impl ServiceHealth {
    pub(crate) fn record_fault(&self, service: BlockServiceId, fault: ServiceFault) {
        self.record_fault_at(service, fault, Instant::now());
    }

    pub(crate) fn status(&self, service: BlockServiceId) -> ServiceStatus {
        self.status_at(service, Instant::now())
    }

    /// Ends a suspicion, because the service answered in time.
    pub(crate) fn mark_healthy(&self, service: BlockServiceId) {
        self.mark_healthy_at(service, Instant::now());
    }

    /// Returns the services that new blocks should avoid.
    pub(crate) fn avoided(&self) -> AvoidedServices {
        self.avoided_at(Instant::now())
    }

    fn record_fault_at(&self, service: BlockServiceId, fault: ServiceFault, now: Instant) {
        let mut all = self.0.lock();
        if all.len() >= REMEMBERED_MAX {
            all.retain(|_, record| record.is_relevant(now));
        }
        if all.len() >= REMEMBERED_MAX && !all.contains_key(&service) {
            return;
        }
        let record = all.entry(service).or_default();
        match fault {
            ServiceFault::Failed => record.mark_suspect(now).failed = Some(now),
            ServiceFault::Slow => {
                record.mark_suspect(now);
            }
            ServiceFault::WriteRefused => record.ban_writes(fault, now),
            ServiceFault::WriteSlow => {
                record.mark_suspect(now);
                record.ban_writes(fault, now);
            }
        }
    }

    fn status_at(&self, service: BlockServiceId, now: Instant) -> ServiceStatus {
        let mut all = self.0.lock();
        let suspicion = all.get_mut(&service).and_then(|k| k.suspicion.as_mut());
        match suspicion.map(|suspicion| suspicion.is_probe_due(now)) {
            None => ServiceStatus::Trusted,
            Some(true) => ServiceStatus::ProbeDue,
            Some(false) => ServiceStatus::Suspected,
        }
    }

    fn mark_healthy_at(&self, service: BlockServiceId, now: Instant) {
        let mut all = self.0.lock();
        if let Some(record) = all.get_mut(&service) {
            record.suspicion = None;
            if !record.is_relevant(now) {
                all.remove(&service);
            }
        }
    }

    fn avoided_at(&self, now: Instant) -> AvoidedServices {
        let mut avoided = AvoidedServices::default();
        for (service, record) in &mut *self.0.lock() {
            if record.has_failed(now) {
                avoided.failed.push(*service);
            } else if record.suspicion.is_some() || record.banned_for(now).is_some() {
                avoided.slow.push(*service);
            }
            if let Some(suspicion) = &mut record.suspicion
                && suspicion.is_probe_due(now)
            {
                avoided.probes_due.push(*service);
            }
        }
        avoided.failed.sort_unstable();
        avoided.failed.truncate(EXCLUDE_MAX);
        avoided.slow.sort_unstable();
        avoided
    }
}

impl ServiceRecord {
    /// Keeps the pause of an existing suspicion, because many requests fail at the same time.
    fn mark_suspect(&mut self, now: Instant) -> &mut ServiceSuspicion {
        self.suspicion.get_or_insert(ServiceSuspicion {
            failed: None,
            probe_at: now + PAUSE_MIN,
            pause: PAUSE_MIN,
        })
    }

    fn ban_writes(&mut self, fault: ServiceFault, now: Instant) {
        let length = match self.write_ban {
            // Many blocks fail at the same time. They count as one failure.
            Some(ban) if now < ban.until => {
                if ban.fault == ServiceFault::WriteSlow {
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
    fn banned_for(&self, now: Instant) -> Option<ServiceFault> {
        let ban = self.write_ban.filter(|ban| now < ban.until)?;
        Some(ban.fault)
    }

    fn has_failed(&self, now: Instant) -> bool {
        let of_late = |suspicion: &ServiceSuspicion| {
            let certain = FAILED_MIN.max(suspicion.pause * 2);
            suspicion.failed.is_some_and(|at| now < at + certain)
        };
        self.banned_for(now) == Some(ServiceFault::WriteRefused)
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

impl ServiceSuspicion {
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
