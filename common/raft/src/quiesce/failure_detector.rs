//! Failure detector: tells which peers are alive, based on answered probes.
//!
//! A live peer on an overloaded machine answers late. Suspecting it would start elections, which
//! add to the load. So the tolerated silence follows the peer's recent round trips, as the
//! [retransmission timeout of TCP](https://www.rfc-editor.org/rfc/rfc6298) does.
//!
//! **Invariant:** a peer is suspected only after two failed connections in a row, or after a
//! silence during which this process itself was running.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::NodeId;
use tokio::time::Instant;

use super::waking_clock::WakingClock;

/// A peer is suspected after this many failed connections in a row. A single failure may be the end
/// of an old connection.
const FAILURES_MAX: u32 = 2;

/// A peer may be silent for so many of its slowest recent round trips.
const SILENT_ROUND_TRIPS: u32 = 4;
/// The tolerated silence grows to at most this multiple.
pub(super) const BACKOFF_MAX: u32 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerStatus {
    /// The peer has not answered yet, and had little time to.
    Unknown,
    /// The peer has answered recently.
    Alive {
        /// Changes with each start of the process.
        incarnation: u64,
    },
    /// The peer does not answer.
    Suspect { since: Duration },
}

impl PeerStatus {
    pub(crate) const fn is_alive(self) -> bool {
        matches!(self, Self::Alive { .. })
    }
}

#[derive(Debug)]
struct PeerRecord {
    incarnation: Option<u64>,
    /// Send time of the last answered probe. Initially, the time when monitoring began.
    heard: Duration,
    /// The slowest recent round trip of a probe. Each answer lowers it by a sixteenth.
    round_trip: Duration,
    failures: u32,
    failing_since: Duration,
}

/// Its time is the process's running time, see [`WakingClock`].
#[derive(Debug)]
pub(crate) struct Detector {
    silence: Duration,
    clock: WakingClock,
    peers: BTreeMap<NodeId, PeerRecord>,
}

impl Detector {
    pub(crate) const fn new(silence: Duration, step: Duration, now: Instant) -> Self {
        Self {
            silence,
            clock: WakingClock::new(step, now),
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn advance_clock(&mut self, now: Instant) {
        self.clock.advance_to(now);
    }

    /// The current running time. Pass it to [`Self::record_answer`] with the answer.
    pub(crate) const fn now(&self) -> Duration {
        self.clock.elapsed()
    }

    /// Sets the peers to monitor.
    pub(crate) fn watch_peers(&mut self, peers: impl Iterator<Item = NodeId>) {
        let now = self.now();
        let mut before = std::mem::take(&mut self.peers);
        for id in peers {
            let peer = before.remove(&id).unwrap_or(PeerRecord {
                incarnation: None,
                heard: now,
                round_trip: Duration::ZERO,
                failures: 0,
                failing_since: now,
            });
            self.peers.insert(id, peer);
        }
    }

    pub(crate) fn watched_peers(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.peers.keys().copied()
    }

    pub(crate) fn are_all_alive(&self) -> bool {
        self.watched_peers()
            .all(|peer| self.status(peer).is_alive())
    }

    /// The peer has answered the probe that was sent at `asked`.
    pub(crate) fn record_answer(&mut self, peer: NodeId, asked: Duration, incarnation: u64) {
        let round_trip = self.now().saturating_sub(asked);
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.round_trip = round_trip.max(peer.round_trip * 15 / 16);
            peer.incarnation = Some(incarnation);
            peer.heard = peer.heard.max(asked);
            peer.failures = 0;
        }
    }

    /// A connection to the peer failed.
    pub(crate) fn record_failure(&mut self, peer: NodeId) {
        let now = self.now();
        if let Some(peer) = self.peers.get_mut(&peer) {
            if peer.failures == 0 {
                peer.failing_since = now;
            }
            peer.failures = peer.failures.saturating_add(1);
        }
    }

    /// Time since the peer's last answer.
    pub(crate) fn since_answer(&self, peer: NodeId) -> Option<Duration> {
        let peer = self.peers.get(&peer)?;
        peer.incarnation?;
        Some(self.now().saturating_sub(peer.heard))
    }

    /// The factor by which the timeouts for a peer have grown, from 1 to [`BACKOFF_MAX`].
    pub(crate) fn backoff(&self, peer: NodeId) -> f64 {
        let silence = self.peers.get(&peer).map(|peer| self.silence_of(peer));
        silence.map_or(1.0, |silence| silence.div_duration_f64(self.silence))
    }

    /// The recent round trip of the peer that answers soonest.
    pub(crate) fn quickest_round_trip(&self) -> Duration {
        let answering = self.peers.values().filter(|peer| peer.failures == 0);
        let round_trips = answering.map(|peer| peer.round_trip);
        round_trips.min().unwrap_or_default()
    }

    fn silence_of(&self, peer: &PeerRecord) -> Duration {
        (peer.round_trip * SILENT_ROUND_TRIPS).clamp(self.silence, self.silence * BACKOFF_MAX)
    }

    pub(crate) fn status(&self, peer: NodeId) -> PeerStatus {
        let Some(peer) = self.peers.get(&peer) else {
            return PeerStatus::Unknown;
        };
        let silent = self.now().saturating_sub(peer.heard);
        if peer.failures >= FAILURES_MAX {
            let since = self.now().saturating_sub(peer.failing_since);
            return PeerStatus::Suspect { since };
        }
        let silence = self.silence_of(peer);
        if silent > silence {
            let since = silent.saturating_sub(silence);
            return PeerStatus::Suspect { since };
        }
        match peer.incarnation {
            Some(incarnation) => PeerStatus::Alive { incarnation },
            None => PeerStatus::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    const PEER: NodeId = NodeId::new(ProcessRole::Shard, 1);
    const MS: Duration = Duration::from_millis(1);

    fn watching() -> (Detector, Instant) {
        let begin = Instant::now();
        let mut detector = Detector::new(500 * MS, 200 * MS, begin);
        detector.watch_peers([PEER].into_iter());
        (detector, begin)
    }

    fn pass(detector: &mut Detector, begin: Instant, until_ms: u32) {
        let mut at = detector.now();
        while at < until_ms * MS {
            at += 100 * MS;
            detector.advance_clock(begin + at);
        }
    }

    #[test]
    fn silence_raises_suspicion_and_an_answer_clears_suspicion() {
        let (mut detector, begin) = watching();
        assert_eq!(detector.status(PEER), PeerStatus::Unknown);
        detector.record_answer(PEER, detector.now(), 7);
        let alive = PeerStatus::Alive { incarnation: 7 };
        assert_eq!(detector.status(PEER), alive);
        pass(&mut detector, begin, 500);
        assert_eq!(detector.status(PEER), alive);
        pass(&mut detector, begin, 600);
        let since = 100 * MS;
        assert_eq!(detector.status(PEER), PeerStatus::Suspect { since });
        // An answer that took longer than any backoff does not prove that the peer is alive now.
        pass(&mut detector, begin, 5000);
        detector.record_answer(PEER, 50 * MS, 7);
        assert!(!detector.status(PEER).is_alive());
        detector.record_answer(PEER, 4950 * MS, 8);
        let status = detector.status(PEER);
        assert_eq!(status, PeerStatus::Alive { incarnation: 8 });
    }

    #[test]
    fn silence_tolerance_follows_the_round_trip_time() {
        let (mut detector, begin) = watching();
        pass(&mut detector, begin, 400);
        detector.record_answer(PEER, Duration::ZERO, 7);
        pass(&mut detector, begin, 1600);
        assert!(detector.status(PEER).is_alive());
        pass(&mut detector, begin, 1700);
        assert!(!detector.status(PEER).is_alive());
        for _ in 0..20 {
            detector.record_answer(PEER, detector.now(), 7);
        }
        pass(&mut detector, begin, 2300);
        assert!(!detector.status(PEER).is_alive());
    }

    #[test]
    fn own_pause_raises_no_suspicion() {
        let (mut detector, begin) = watching();
        detector.record_answer(PEER, detector.now(), 7);
        detector.advance_clock(begin + 60_000 * MS);
        assert!(detector.status(PEER).is_alive());
        assert_eq!(detector.since_answer(PEER), Some(200 * MS));
    }

    #[test]
    fn suspicion_needs_two_lost_connections() {
        let (mut detector, _) = watching();
        detector.record_answer(PEER, detector.now(), 7);
        detector.record_failure(PEER);
        assert!(detector.status(PEER).is_alive());
        detector.record_answer(PEER, detector.now(), 7);
        detector.record_failure(PEER);
        assert!(detector.status(PEER).is_alive());
        detector.record_failure(PEER);
        assert!(matches!(detector.status(PEER), PeerStatus::Suspect { .. }));
        detector.watch_peers(std::iter::empty());
        assert_eq!(detector.status(PEER), PeerStatus::Unknown);
    }
}
