//! Decides when a process registers and when it sends heartbeats. Pure: no clock, no network.

use std::time::Duration;

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::registry::{Heartbeat, ProcessReport};

/// Timeout of each request.
pub const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time between heartbeats.
const HEARTBEAT_PERIOD: Duration = Duration::from_millis(1000);
/// Pause between attempts to register.
const PAUSE: Duration = Duration::from_millis(500);
/// Failed heartbeats in a row after which the process registers again.
const FAILED_HEARTBEATS_MAX: u32 = 3;
/// One of so many heartbeats carries statistics.
const HEARTBEATS_PER_STATISTICS: u32 = 10;

/// What the process does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnnounceAction {
    /// Register: [`AnnounceEvent::Accepted`] or [`AnnounceEvent::Failed`].
    Register,
    /// Send a heartbeat: [`AnnounceEvent::Accepted`] or [`AnnounceEvent::Failed`].
    Heartbeat(HeartbeatExtra),
    /// Wait: [`AnnounceEvent::Resumed`].
    Pause(Duration),
}

/// What a heartbeat carries besides the report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatExtra {
    None,
    /// The load, and the latencies of the disks. A later heartbeat makes up for a failed one.
    Statistics,
}

/// The result of the last action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnnounceEvent {
    /// The pause has ended. Also the first event.
    Resumed,
    /// The registry accepted the request.
    Accepted,
    /// The registry refused the request or did not answer in time.
    Failed,
    /// The process has lost its name, or may serve a disk that it has not registered.
    Outdated,
}

/// Announces a process to the registry.
///
/// **Invariant:** a process that the registry has forgotten registers again, because its heartbeats
/// fail.
#[derive(Debug, Default)]
pub struct Announcer {
    registration: Registration,
    heartbeats: u32,
    /// Failed heartbeats in a row.
    failed: u32,
}

#[derive(Debug, Default, PartialEq, Eq)]
enum Registration {
    #[default]
    Needed,
    Done,
}

impl Announcer {
    /// Decides what to do after an event.
    pub fn next_action(&mut self, event: AnnounceEvent) -> AnnounceAction {
        match (&self.registration, event) {
            (_, AnnounceEvent::Outdated) => {
                self.registration = Registration::Needed;
                AnnounceAction::Register
            }
            (Registration::Needed, AnnounceEvent::Resumed) => AnnounceAction::Register,
            (Registration::Needed, AnnounceEvent::Failed) => {
                match planted(Bug::RegistrationNotRepeated) {
                    false => AnnounceAction::Pause(PAUSE),
                    true => AnnounceAction::Pause(Duration::from_secs(86_400)),
                }
            }
            (Registration::Needed, AnnounceEvent::Accepted) => {
                *self = Self {
                    registration: Registration::Done,
                    ..Self::default()
                };
                self.next_heartbeat()
            }
            (Registration::Done, AnnounceEvent::Resumed) => self.next_heartbeat(),
            (Registration::Done, AnnounceEvent::Accepted) => {
                self.failed = 0;
                AnnounceAction::Pause(HEARTBEAT_PERIOD)
            }
            (Registration::Done, AnnounceEvent::Failed) => {
                self.failed += 1;
                if self.failed >= FAILED_HEARTBEATS_MAX {
                    self.registration = Registration::Needed;
                }
                AnnounceAction::Pause(HEARTBEAT_PERIOD)
            }
        }
    }

    fn next_heartbeat(&mut self) -> AnnounceAction {
        self.heartbeats = self.heartbeats.wrapping_add(1);
        let with_statistics = self.heartbeats.is_multiple_of(HEARTBEATS_PER_STATISTICS);
        AnnounceAction::Heartbeat(if with_statistics {
            HeartbeatExtra::Statistics
        } else {
            HeartbeatExtra::None
        })
    }
}

/// Leaves out of each heartbeat what the leader of the registry has already
/// (`docs/design/performance.md`).
#[derive(Debug)]
pub struct HeartbeatSender {
    version: u64,
    accepted: Option<ProcessReport>,
}

impl HeartbeatSender {
    /// `run` is a random number, which tells this process from its copies and its earlier runs.
    pub const fn new(run: u64) -> Self {
        Self {
            version: run,
            accepted: None,
        }
    }

    /// The heartbeat for a report. It is whole unless the leader has accepted the last one.
    pub fn next_heartbeat(&mut self, report: &ProcessReport) -> Heartbeat {
        let mut heartbeat = Heartbeat::from(report.clone());
        if let Some(accepted) = self.accepted.take().filter(|it| it.has_same_parts(report)) {
            let mut known = accepted.disks.iter();
            heartbeat
                .report
                .disks
                .retain(|disk| known.next() != Some(disk));
            heartbeat.report.leads.clear();
            heartbeat.since = Some(self.version);
        }
        self.version = self.version.wrapping_add(1);
        Heartbeat {
            version: self.version,
            ..heartbeat
        }
    }

    /// Notes that the leader has accepted the last heartbeat, which was for this report.
    pub fn record_accepted(&mut self, report: ProcessReport) {
        self.accepted = Some(report);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEARTBEAT: AnnounceAction = AnnounceAction::Heartbeat(HeartbeatExtra::None);

    #[test]
    fn a_forgotten_process_registers_again() {
        let mut announcer = Announcer::default();
        let mut next = |event| announcer.next_action(event);
        assert_eq!(next(AnnounceEvent::Resumed), AnnounceAction::Register);
        assert_eq!(next(AnnounceEvent::Failed), AnnounceAction::Pause(PAUSE));
        assert_eq!(next(AnnounceEvent::Resumed), AnnounceAction::Register);
        assert_eq!(next(AnnounceEvent::Accepted), HEARTBEAT);
        for accepted in [false, false, true, false, false, false] {
            let event = if accepted {
                AnnounceEvent::Accepted
            } else {
                AnnounceEvent::Failed
            };
            assert_eq!(next(event), AnnounceAction::Pause(HEARTBEAT_PERIOD));
            let last = next(AnnounceEvent::Resumed);
            assert!(matches!(last, HEARTBEAT | AnnounceAction::Register));
        }
        assert_eq!(next(AnnounceEvent::Accepted), HEARTBEAT, "it registered");
    }

    #[test]
    fn every_tenth_heartbeat_reports_latencies() {
        let mut announcer = Announcer::default();
        announcer.next_action(AnnounceEvent::Resumed);
        let mut reports = 0;
        let mut action = announcer.next_action(AnnounceEvent::Accepted);
        for _ in 0..30 {
            reports += u32::from(action == AnnounceAction::Heartbeat(HeartbeatExtra::Statistics));
            announcer.next_action(AnnounceEvent::Accepted);
            action = announcer.next_action(AnnounceEvent::Resumed);
        }
        assert_eq!(reports, 3);
    }
}
