//! Decides when a process registers and when it sends heartbeats. Pure: no clock, no network.

use std::time::Duration;

use eggs_machine::bugs::{Bug, planted};

/// Timeout of each request.
pub const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time between heartbeats.
const HEARTBEAT_PERIOD: Duration = Duration::from_millis(1000);
/// Pause between attempts to register.
const PAUSE: Duration = Duration::from_millis(500);
/// Failed heartbeats in a row after which the process registers again.
const FAILED_HEARTBEATS_MAX: u32 = 3;
/// Heartbeats per latency report.
const HEARTBEATS_PER_LATENCY_REPORT: u32 = 10;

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

/// What the process reports after a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HeartbeatExtra {
    /// Nothing.
    None,
    /// The latencies of its disks. A later report makes up for a failed one.
    Latencies,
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
                if planted(Bug::RegistrationNotRepeated) {
                    return AnnounceAction::Pause(Duration::from_secs(86_400));
                }
                AnnounceAction::Pause(PAUSE)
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
        let with_latencies = self.heartbeats % HEARTBEATS_PER_LATENCY_REPORT == 0;
        AnnounceAction::Heartbeat(if with_latencies {
            HeartbeatExtra::Latencies
        } else {
            HeartbeatExtra::None
        })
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
            reports += u32::from(action == AnnounceAction::Heartbeat(HeartbeatExtra::Latencies));
            announcer.next_action(AnnounceEvent::Accepted);
            action = announcer.next_action(AnnounceEvent::Resumed);
        }
        assert_eq!(reports, 3);
    }
}
