//! Lease reads without a call into the consensus core. Such a call costs two task switches.
//!
//! The core confirms the first read of each term: a quorum follows, and every answered command is
//! applied. Later reads of the term only check that no other leader can exist. This replica still
//! leads in the same term, and a quorum has acknowledged a message that is younger than the read
//! lease.
//! The core publishes both facts. A stale value can only deny a read, never permit one. The leader
//! applies each command before it answers, so its state is complete.
//!
//! A leadership transfer does not wait for the lease. Therefore lease reads of a term end when a
//! transfer begins.
//!
//! The protocol is in section 6.4.1 of [Ongaro's
//! thesis](https://web.stanford.edu/~ouster/cgi-bin/papers/OngaroPhD.pdf).
//!
//! **Invariant:** if a read is permitted here, the core would have permitted it at some moment of
//! the same call.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use eggs_proto::NodeId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::published::PublishedState as _;
use crate::storage::state::Raft;

/// Until the end of this lease no other replica leads, even if this one fails.
#[derive(Clone, Copy, Debug)]
pub struct LeaderLease {
    /// Changes if another replica may have led since, or if a backup has replaced the state.
    pub epoch: (u64, u64),
    pub until: std::time::Instant,
}

#[derive(Debug, Default)]
pub(crate) struct LeaseState {
    /// One more than the term in which the core last confirmed a read.
    confirmed: AtomicU64,
    /// Leadership transfers that are being requested.
    transfers_requested: AtomicU64,
    /// One more than the last term in which a transfer was requested.
    handed_over: AtomicU64,
    /// End of the longest [`LeaderLease`] granted so far.
    granted_until: Mutex<Option<Instant>>,
    /// The last term in which this replica was seen to lead, and when that was first seen.
    leadership: Mutex<Option<(u64, Instant)>>,
}

#[derive(Clone, Copy, Debug)]
struct PublishedMetrics {
    /// The term in which this replica leads, or `None` if it follows.
    leads_in: Option<u64>,
    /// Age of the last message that a quorum has acknowledged.
    acknowledged: Option<Duration>,
}

impl PublishedMetrics {
    fn from_raft(raft: &Raft, node: NodeId) -> Self {
        // Read the acknowledgement before the term. An acknowledgement of an earlier term of this
        // leader is valid, too.
        let acknowledged = match raft.is_only_voter(node) {
            // It sends no heartbeats, and is its own quorum. Other voters can elect a leader only
            // after it has committed their membership, and then an election timeout has to pass.
            true => Some(Duration::ZERO),
            false => raft.quorum_ack_age(),
        };
        Self {
            leads_in: raft.term_led_by(node),
            acknowledged,
        }
    }
}

impl LeaseState {
    /// True if the leader may answer a read now from its applied state.
    pub(crate) fn is_valid(&self, raft: &Raft, node: NodeId, lease: Duration) -> bool {
        self.is_valid_for(PublishedMetrics::from_raft(raft, node), lease)
    }

    fn is_valid_for(&self, seen: PublishedMetrics, lease: Duration) -> bool {
        let Some(end) = seen.leads_in.map(|term| term.saturating_add(1)) else {
            return false;
        };
        self.confirmed.load(Ordering::SeqCst) == end
            && seen.acknowledged.is_some_and(|age| age < lease)
            && self.transfers_requested.load(Ordering::SeqCst) == 0
            && self.handed_over.load(Ordering::SeqCst) < end
    }

    /// Grants a lease until the end of the read lease, but for at most `most`. Returns the term and
    /// the end.
    pub(crate) fn grant_lease(
        &self,
        raft: &Raft,
        node: NodeId,
        timing: crate::Timing,
        most: Duration,
    ) -> Option<(u64, std::time::Instant)> {
        let (seen, now) = (PublishedMetrics::from_raft(raft, node), Instant::now());
        let lease = timing.read_lease();
        let left = lease.checked_sub(seen.acknowledged?)?;
        let (term, until) = (seen.leads_in?, now + left.min(most));
        {
            let mut granted_until = self.granted_until.lock();
            *granted_until = (*granted_until).max(Some(until));
        }
        // Check after `granted_until` is set. Then a transfer either waits for this lease, or
        // prevents it.
        self.is_valid_for(seen, lease)
            .then_some((term, until.into_std()))
    }

    /// Returns a time after this replica's election in its current term, or now if it follows.
    pub(crate) fn leads_since(&self, raft: &Raft, node: NodeId) -> Instant {
        let Some(term) = raft.term_led_by(node) else {
            return Instant::now();
        };
        let mut known = self.leadership.lock();
        let current = known.filter(|(of, _)| *of == term);
        known.insert(current.unwrap_or((term, Instant::now()))).1
    }

    /// Records that the core has confirmed a read. It counts only if this replica led in the same
    /// term before and after.
    pub(crate) fn confirm_read(&self, raft: &Raft, node: NodeId, before: Option<u64>) {
        if let Some(term) = before
            && raft.term_led_by(node) == before
        {
            self.confirmed
                .store(term.saturating_add(1), Ordering::SeqCst);
        }
    }

    /// Asks the core to transfer the leadership, if this replica leads. Returns when the transfer
    /// has begun.
    pub(crate) async fn hand_over(&self, raft: &Raft, to: NodeId) {
        self.transfers_requested.fetch_add(1, Ordering::SeqCst);
        let granted_until = *self.granted_until.lock();
        if let Some(until) = granted_until {
            tokio::time::sleep_until(until).await;
        }
        // An error of either call means that the group has stopped. It serves no more reads.
        let _ = raft.trigger().transfer_leader(to.get()).await;
        // The core handles requests in order, so it saw the transfer in this term or an earlier
        // one.
        if let Ok(term) = raft
            .with_raft_state(|state| state.vote_ref().leader_id.term)
            .await
        {
            self.handed_over
                .fetch_max(term.saturating_add(1), Ordering::SeqCst);
            self.transfers_requested.fetch_sub(1, Ordering::SeqCst);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE: Duration = Duration::from_millis(400);

    fn seen(term: u64, ms: u64) -> PublishedMetrics {
        PublishedMetrics {
            leads_in: Some(term),
            acknowledged: Some(Duration::from_millis(ms)),
        }
    }

    fn confirmed(term: u64) -> LeaseState {
        LeaseState {
            confirmed: AtomicU64::new(term + 1),
            ..LeaseState::default()
        }
    }

    #[test]
    fn a_lease_of_a_confirmed_term_is_enough() {
        let lease_state = confirmed(7);
        assert!(lease_state.is_valid_for(seen(7, 399), LEASE));
        assert!(!lease_state.is_valid_for(seen(7, 400), LEASE));
        assert!(!lease_state.is_valid_for(seen(6, 0), LEASE));
        assert!(!lease_state.is_valid_for(seen(8, 0), LEASE));
        let follows = PublishedMetrics {
            leads_in: None,
            ..seen(7, 0)
        };
        assert!(!lease_state.is_valid_for(follows, LEASE));
        let nobody = PublishedMetrics {
            acknowledged: None,
            ..seen(7, 0)
        };
        assert!(!lease_state.is_valid_for(nobody, LEASE));
        assert!(!LeaseState::default().is_valid_for(seen(0, 0), LEASE));
    }

    #[test]
    fn a_hand_over_ends_its_term_and_no_other() {
        let lease_state = confirmed(7);
        lease_state.transfers_requested.store(1, Ordering::SeqCst);
        assert!(!lease_state.is_valid_for(seen(7, 0), LEASE));
        lease_state.handed_over.store(8, Ordering::SeqCst);
        lease_state.transfers_requested.store(0, Ordering::SeqCst);
        assert!(!lease_state.is_valid_for(seen(7, 0), LEASE));
        lease_state.confirmed.store(10, Ordering::SeqCst);
        assert!(lease_state.is_valid_for(seen(9, 0), LEASE));
    }
}
