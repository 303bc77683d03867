//! Detects a one-way connection: the peer receives our messages, but we do not receive its
//! responses.
//!
//! Such a leader could never commit, but its heartbeats would keep the followers from electing
//! another one. So a leader stops its messages to a peer that has not responded for too long. The
//! peer then campaigns. After a pause the leader tries again. Failed connections do not count, only
//! requests without a response.
//!
//! **Invariant:** after any response of a peer, the leader sends all messages to it.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Timing;

#[derive(Debug)]
pub(crate) struct PeerReachability {
    /// The leader stops its messages after this time without a response.
    timeout: Duration,
    silence: Duration,
    /// Send time of the first request without a response since the last response.
    unanswered: Mutex<Option<Instant>>,
}

impl PeerReachability {
    pub(crate) const fn new(timing: Timing) -> Self {
        let lease = Duration::from_millis(timing.election_ms_max);
        Self {
            // The lease has ended long before, so the leader serves no requests.
            timeout: lease.saturating_mul(2),
            // The lease, an election timeout, and time for the vote.
            silence: lease.saturating_mul(3),
            unanswered: Mutex::new(None),
        }
    }

    pub(crate) fn record_response(&self) {
        *self.unanswered.lock() = None;
    }

    /// A request that was sent at `asked` got no response.
    pub(crate) fn record_miss(&self, asked: Instant) {
        self.unanswered.lock().get_or_insert(asked);
    }

    /// True if the leader may send messages that keep the peer from campaigning.
    pub(crate) fn may_lead(&self, now: Instant) -> bool {
        let mut unanswered = self.unanswered.lock();
        let Some(since) = *unanswered else {
            return true;
        };
        let silent = now.saturating_duration_since(since);
        if silent >= self.timeout + self.silence {
            *unanswered = None;
            return true;
        }
        silent < self.timeout
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_pauses_messages_to_a_silent_peer() {
        let reachability = PeerReachability::new(Timing {
            heartbeat_ms: 10,
            election_ms_min: 50,
            election_ms_max: 100,
        });
        let begin = Instant::now();
        let at = |ms| begin + Duration::from_millis(ms);
        assert!(reachability.may_lead(at(0)));
        reachability.record_miss(at(0));
        reachability.record_miss(at(150));
        assert!(reachability.may_lead(at(199)));
        assert!(!reachability.may_lead(at(200)));
        assert!(!reachability.may_lead(at(499)));
        assert!(reachability.may_lead(at(500)), "all may be well again");
        reachability.record_miss(at(500));
        assert!(reachability.may_lead(at(699)));
        assert!(!reachability.may_lead(at(700)));
        reachability.record_response();
        assert!(reachability.may_lead(at(701)));
    }
}
