//! Quiescence state of one replica, as leader and as follower.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::agree::IDLE;
use crate::storage::kv::{Bug, planted};

/// The usual upper limit for the time that a quorum needs to confirm a leader.
const CONFIRMATION: Duration = Duration::from_millis(100);

/// A group rests once it has been quiesced for this time. Each scan has seen its state by then.
const RESTS_AFTER_MS: u64 = 3_000;

/// Result of [`QuiesceState::record_request`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WakeResult {
    Awake,
    /// The group was quiesced. Its leader may have no lease.
    Woken,
}

#[derive(Clone, Copy, Debug, Default)]
struct FollowerState {
    /// The term in which it agreed to quiesce.
    quiesced_in: Option<u64>,
    /// Term and time of the last message from a leader.
    heard: Option<(u64, Instant)>,
    /// Time of its last campaign as the successor.
    campaigned: Option<Instant>,
}

#[derive(Debug)]
pub(crate) struct QuiesceState {
    begin: Instant,
    /// As leader: one more than the index of the last entry when the group quiesced; 0 if awake.
    quiesced_after: AtomicU64,
    /// As leader: time of the last request, in milliseconds since `begin`.
    active_ms: AtomicU64,
    /// As leader: time when the group last woke, in milliseconds since `begin`.
    woken_ms: AtomicU64,
    /// As leader: time of the last read without a lease, in milliseconds since `begin`.
    unleased_ms: AtomicU64,
    /// As leader: one more than the term in which it transferred its leadership; 0 if never.
    handed_over: AtomicU64,
    /// As leader or follower: from when the group rests, in milliseconds since `begin`.
    rests_from_ms: AtomicU64,
    /// True while the members are asked to quiesce.
    asking: AtomicBool,
    /// False during the vote pause after a restart.
    campaigns: AtomicBool,
    follower: Mutex<FollowerState>,
}

impl QuiesceState {
    pub(crate) fn new() -> Self {
        Self {
            begin: Instant::now(),
            quiesced_after: AtomicU64::new(0),
            active_ms: AtomicU64::new(0),
            woken_ms: AtomicU64::new(0),
            unleased_ms: AtomicU64::new(0),
            handed_over: AtomicU64::new(0),
            rests_from_ms: AtomicU64::new(u64::MAX),
            asking: AtomicBool::new(false),
            campaigns: AtomicBool::new(false),
            follower: Mutex::default(),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn record_request(&self) -> WakeResult {
        // Store first, then check. `quiesce` does the same in reverse, so one of the two sees the
        // other.
        self.active_ms.store(self.now_ms(), Ordering::SeqCst);
        self.end_rest();
        if self.is_quiesced() && self.quiesced_after.swap(0, Ordering::SeqCst) != 0 {
            self.woken_ms.store(self.now_ms(), Ordering::Relaxed);
            WakeResult::Woken
        } else {
            WakeResult::Awake
        }
    }

    /// Records a read that needs the confirmation of a quorum. A lone one leaves the group
    /// quiesced, because staying awake would cost ten times as many messages.
    pub(crate) fn note_unleased_read(&self) {
        let (now, idle) = (self.now_ms(), IDLE.as_millis());
        let last = self.unleased_ms.swap(now, Ordering::Relaxed);
        // The reads that wait for the same confirmation count as one.
        let is_repeated =
            (CONFIRMATION.as_millis()..idle).contains(&u128::from(now.saturating_sub(last)));
        if is_repeated || !self.is_quiesced() {
            self.record_request();
        }
    }

    /// Records a read under a valid lease. It keeps the group awake, but does not wake it.
    pub(crate) fn note_leased_read(&self) {
        if !self.is_quiesced() {
            self.record_request();
        }
    }

    /// Time since the leader's last request.
    pub(crate) fn idle_time(&self) -> Duration {
        let active = self.active_ms.load(Ordering::SeqCst);
        Duration::from_millis(self.now_ms().saturating_sub(active))
    }

    /// True if the group is quiesced under this leader.
    pub(crate) fn is_quiesced(&self) -> bool {
        self.quiesced_after.load(Ordering::SeqCst) != 0
    }

    /// True if the group quiesced with exactly this last entry.
    pub(crate) fn is_quiesced_after(&self, index: u64) -> bool {
        self.quiesced_after.load(Ordering::SeqCst) == index.saturating_add(1)
    }

    /// True if the group is quiesced, or woke within `lately`, so that its members may not have
    /// answered since.
    pub(crate) fn was_quiesced_within(&self, lately: Duration) -> bool {
        let woken = self.woken_ms.load(Ordering::Relaxed);
        let ago = Duration::from_millis(self.now_ms().saturating_sub(woken));
        self.is_quiesced() || (woken > 0 && ago < lately)
    }

    /// Quiesces the group after the entry `index`, unless it was active within `idle`.
    pub(crate) fn quiesce(&self, index: u64, idle: Duration) {
        self.begin_rest();
        self.quiesced_after
            .store(index.saturating_add(1), Ordering::SeqCst);
        if self.idle_time() < idle {
            self.quiesced_after.store(0, Ordering::SeqCst);
            self.end_rest();
        }
    }

    /// True if the group has been quiesced for some seconds. It is only a hint for periodic scans.
    pub(crate) fn is_resting(&self, now: Instant) -> bool {
        let now_ms = now.saturating_duration_since(self.begin).as_millis();
        now_ms >= self.rests_from_ms.load(Ordering::Relaxed).into()
    }

    fn begin_rest(&self) {
        let from_ms = self.now_ms().saturating_add(RESTS_AFTER_MS);
        self.rests_from_ms.store(from_ms, Ordering::Relaxed);
    }

    fn end_rest(&self) {
        self.rests_from_ms.store(u64::MAX, Ordering::Relaxed);
    }

    /// This leader transfers its leadership. Consensus accepts no more proposals in this term, even
    /// if the successor never takes over.
    pub(crate) fn note_hand_over(&self, term: u64) {
        self.handed_over
            .store(term.saturating_add(1), Ordering::SeqCst);
    }

    /// True if this leader has transferred its leadership in this term.
    pub(crate) fn has_handed_over(&self, term: u64) -> bool {
        let handed_over = self.handed_over.load(Ordering::SeqCst) == term.saturating_add(1);
        handed_over && !planted(Bug::SuccessorAwaited)
    }

    /// True if the caller may ask the members. It must call [`QuiesceState::end_asking`]
    /// afterwards.
    pub(crate) fn begin_asking(&self) -> bool {
        !self.asking.swap(true, Ordering::SeqCst)
    }

    pub(crate) fn end_asking(&self) {
        self.asking.store(false, Ordering::SeqCst);
    }

    pub(crate) fn can_campaign(&self) -> bool {
        self.campaigns.load(Ordering::Relaxed)
    }

    pub(crate) fn allow_campaign(&self) {
        self.campaigns.store(true, Ordering::Relaxed);
    }

    /// The leader has sent new entries, so the follower is awake.
    pub(crate) fn wake_follower(&self) {
        self.follower.lock().quiesced_in = None;
        self.end_rest();
    }

    /// The follower has accepted a message from the leader of this term.
    pub(crate) fn record_leader(&self, term: u64) {
        self.follower.lock().heard = Some((term, Instant::now()));
    }

    pub(crate) fn quiesce_follower(&self, term: u64) {
        self.follower.lock().quiesced_in = Some(term);
        self.begin_rest();
    }

    /// The leader disputes that the group is quiesced in this term.
    pub(crate) fn record_dispute(&self, term: u64) {
        let mut follower = self.follower.lock();
        if follower.quiesced_in == Some(term) {
            *follower = FollowerState::default();
            self.end_rest();
        }
    }

    /// The leader's process has restarted, so its earlier messages are void.
    pub(crate) fn forget_leader(&self) {
        *self.follower.lock() = FollowerState::default();
        self.end_rest();
    }

    /// True if the successor should campaign now: the leader's lease has ended here, and the last
    /// campaign is older than `again`.
    pub(crate) fn may_campaign_again(&self, lease: Duration, again: Duration) -> bool {
        let now = Instant::now();
        let passed = |since: Instant, time| now.saturating_duration_since(since) >= time;
        let mut follower = self.follower.lock();
        let may = follower.heard.is_none_or(|(_, at)| passed(at, lease))
            && follower.campaigned.is_none_or(|at| passed(at, again));
        if may {
            follower.campaigned = Some(now);
        }
        may
    }

    /// The term in which this follower is quiesced, and term and age of the last message from a
    /// leader.
    pub(crate) fn follower_state(&self) -> (Option<u64>, Option<(u64, Duration)>) {
        let follower = *self.follower.lock();
        let heard = follower.heard.map(|(term, at)| (term, at.elapsed()));
        (follower.quiesced_in, heard)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn group_quiesces_only_when_idle_and_wakes_once() {
        let idle = Duration::from_millis(100);
        let quiesce_state = QuiesceState::new();
        quiesce_state.record_request();
        quiesce_state.quiesce(8, idle);
        assert!(!quiesce_state.is_quiesced());
        tokio::time::sleep(2 * idle).await;
        quiesce_state.quiesce(8, idle);
        assert!(
            quiesce_state.is_quiesced()
                && quiesce_state.is_quiesced_after(8)
                && !quiesce_state.is_quiesced_after(9)
        );
        assert_eq!(quiesce_state.record_request(), WakeResult::Woken);
        assert_eq!(quiesce_state.record_request(), WakeResult::Awake);
        assert!(!quiesce_state.is_quiesced());
    }

    #[test]
    fn only_repeated_reads_wake_a_group() {
        let mut quiesce_state = QuiesceState::new();
        for _ in 0..3 {
            quiesce_state.begin -= 2 * IDLE;
            quiesce_state.quiesce(8, IDLE);
            quiesce_state.note_unleased_read();
            quiesce_state.note_unleased_read();
            quiesce_state.note_leased_read();
            assert!(quiesce_state.is_quiesced());
        }
        quiesce_state.begin -= IDLE / 2;
        quiesce_state.note_unleased_read();
        assert!(!quiesce_state.is_quiesced());
        quiesce_state.begin -= IDLE;
        quiesce_state.note_leased_read();
        assert!(quiesce_state.idle_time() < IDLE);
    }

    #[test]
    fn dispute_of_another_term_is_ignored() {
        let quiesce_state = QuiesceState::new();
        quiesce_state.quiesce_follower(4);
        quiesce_state.record_dispute(3);
        assert_eq!(quiesce_state.follower_state().0, Some(4));
        quiesce_state.record_dispute(4);
        assert_eq!(quiesce_state.follower_state().0, None);
    }
}
