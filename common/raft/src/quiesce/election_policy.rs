//! Decides whether a replica runs its election timer.

use std::time::Duration;

use super::failure_detector::PeerStatus;

/// What a replica does about its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ElectionPolicy {
    /// It leads, or follows a live leader: no election timer.
    Stay,
    /// Its leader seems dead and it is the preferred successor: it campaigns as soon as the leases
    /// allow.
    Campaign,
    /// Its leader seems dead and another replica is the preferred successor: it waits a short time.
    Defer,
    RunTimer,
}

/// What a replica knows about its leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderView {
    pub(crate) term: u64,
    pub(crate) status: PeerStatus,
    /// The term in which this replica agreed to quiesce.
    pub(crate) quiesced_in: Option<u64>,
    /// Term and age of the last message from a leader.
    pub(crate) heard: Option<(u64, Duration)>,
    /// The preferred successor among the live members.
    pub(crate) successor: Successor,
}

/// The replica that should lead after the leader's death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Successor {
    This,
    Other,
}

/// How long a follower waits before it runs its election timer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderTimeouts {
    /// Maximum time without a message from the leader of an active group.
    pub(crate) group: Duration,
    /// Time for the preferred successor to take over.
    pub(crate) successor: Duration,
}

impl LeaderView {
    pub(crate) fn election_policy(&self, timeout: LeaderTimeouts) -> ElectionPolicy {
        match self.status {
            PeerStatus::Alive { .. } => {
                let quiesced = self.quiesced_in == Some(self.term);
                let heard = self
                    .heard
                    .is_some_and(|(term, ago)| term == self.term && ago <= timeout.group);
                if quiesced || heard {
                    ElectionPolicy::Stay
                } else {
                    ElectionPolicy::RunTimer
                }
            }
            PeerStatus::Unknown => ElectionPolicy::RunTimer,
            PeerStatus::Suspect { since } => match self.successor {
                Successor::This => ElectionPolicy::Campaign,
                Successor::Other if since < timeout.successor => ElectionPolicy::Defer,
                Successor::Other => ElectionPolicy::RunTimer,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: LeaderTimeouts = LeaderTimeouts {
        group: Duration::from_secs(3),
        successor: Duration::from_millis(300),
    };
    const ALIVE: PeerStatus = PeerStatus::Alive { incarnation: 1 };

    fn following(status: PeerStatus) -> LeaderView {
        LeaderView {
            term: 5,
            status,
            quiesced_in: None,
            heard: None,
            successor: Successor::Other,
        }
    }

    #[test]
    fn follower_stays_quiet_only_with_a_live_leader_of_its_term() {
        let heard = |term, s| Some((term, Duration::from_secs(s)));
        for (quiesced_in, heard, expected) in [
            (None, None, ElectionPolicy::RunTimer),
            (Some(5), None, ElectionPolicy::Stay),
            (Some(4), None, ElectionPolicy::RunTimer),
            (None, heard(5, 1), ElectionPolicy::Stay),
            (None, heard(5, 4), ElectionPolicy::RunTimer),
            (None, heard(4, 1), ElectionPolicy::RunTimer),
            (Some(5), heard(5, 4), ElectionPolicy::Stay),
        ] {
            let mut one = LeaderView {
                quiesced_in,
                heard,
                ..following(ALIVE)
            };
            assert_eq!(one.election_policy(TIMEOUT), expected, "{one:?}");
            one.status = PeerStatus::Unknown;
            assert_eq!(
                one.election_policy(TIMEOUT),
                ElectionPolicy::RunTimer,
                "{one:?}"
            );
        }
    }

    #[test]
    fn successor_campaigns_before_other_replicas() {
        let suspect = |ms| PeerStatus::Suspect {
            since: Duration::from_millis(ms),
        };
        let mut one = LeaderView {
            quiesced_in: Some(5),
            ..following(suspect(10))
        };
        assert_eq!(one.election_policy(TIMEOUT), ElectionPolicy::Defer);
        one.status = suspect(300);
        assert_eq!(one.election_policy(TIMEOUT), ElectionPolicy::RunTimer);
        one.successor = Successor::This;
        assert_eq!(one.election_policy(TIMEOUT), ElectionPolicy::Campaign);
    }
}
