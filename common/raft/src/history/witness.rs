//! Compares the own store with what others have seen of it, and remembers the stores of peers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::replicas::StorePosition;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::runs::StoreRuns;
use crate::fatal::{FatalFault, FaultReporter};

/// Most peers whose positions a process remembers.
const PEERS_MAX: usize = 8192;
/// For this long after it has learned of the reset of a peer, a replica gives up no entry.
const DOUBT: Duration = Duration::from_secs(60);

/// How a store compares with a position that another process has seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ResetVerdict {
    /// The store has been at that position.
    Intact,
    /// The store was reset, and has taken part in its groups since. Its votes are given, and its
    /// groups may need it for their majority. So it stays.
    ResetEarlier,
    /// The store was reset, and must take no part.
    Reset,
}

/// What a store has recorded about itself and its peers.
#[derive(Debug, Default)]
pub(crate) struct RecordedPast {
    pub(crate) runs: StoreRuns,
    pub(crate) seen: BTreeMap<NodeId, StorePosition>,
}

#[derive(Debug, Default)]
struct WitnessState {
    past: RecordedPast,
    /// The last batch that was found at the start, or synced since.
    last: u64,
    /// The last batch that this process has synced.
    synced: Option<StorePosition>,
    /// False until a synced batch begins a new run.
    has_run: bool,
    /// The peers that have agreed with the store during the present run.
    met: BTreeSet<NodeId>,
    /// True once this process has synced a batch after it has met a peer.
    took_part: bool,
    is_trusted: bool,
    is_reset: bool,
    /// Positions of this store that were lost, by the peer that has shown them too late.
    lost: BTreeMap<Option<NodeId>, StorePosition>,
    /// Peers whose positions are not stored yet.
    unstored: BTreeSet<NodeId>,
    /// Peers that took part after a reset, and when this process learned of it.
    reset_peers: BTreeMap<NodeId, Instant>,
}

/// The positions of all stores, as one process knows them.
#[derive(Debug)]
pub(crate) struct ResetWitness {
    state: Mutex<WitnessState>,
    fatal: FaultReporter,
}

impl ResetWitness {
    /// `last` is the number of the last batch in the store.
    pub(crate) fn new(past: RecordedPast, last: u64, fatal: FaultReporter) -> Self {
        let state = Mutex::new(WitnessState {
            past,
            last,
            ..WitnessState::default()
        });
        Self { state, fatal }
    }

    /// Lets the process take part even if its store was reset.
    pub(crate) fn trust_store(&self) {
        self.state.lock().is_trusted = true;
    }

    /// Makes the next synced batch begin a run.
    pub(crate) fn end_run(&self) {
        self.state.lock().has_run = false;
    }

    /// Call this before a synced batch that follows the batch `after`. Returns the runs if the
    /// batch has to store them.
    pub(crate) fn begin_batch(&self, after: u64) -> Option<StoreRuns> {
        let mut state = self.state.lock();
        state.took_part |= !state.met.is_empty();
        if std::mem::replace(&mut state.has_run, true) {
            return None;
        }
        state.met.clear();
        state.past.runs.begin_run(rand::random(), after);
        Some(state.past.runs.clone())
    }

    /// Call this when a batch is synced, before its changes are acknowledged.
    pub(crate) fn end_batch(&self, batch: u64) {
        let mut state = self.state.lock();
        state.last = batch;
        state.synced = state.past.runs.position(batch);
    }

    /// The last batch that this process has synced.
    pub(crate) fn position(&self) -> Option<StorePosition> {
        self.state.lock().synced
    }

    pub(crate) fn has_been_at(&self, position: StorePosition) -> bool {
        let state = self.state.lock();
        state.past.runs.contains(state.last, position)
    }

    /// Compares the store with what a peer has seen of it; `None` stands for the registry. Ends
    /// the process if the verdict is [`ResetVerdict::Reset`].
    pub(crate) fn check_reset(
        &self,
        peer: Option<NodeId>,
        seen: Option<StorePosition>,
    ) -> ResetVerdict {
        let mut state = self.state.lock();
        if state.is_reset {
            return ResetVerdict::Reset;
        }
        let Some(lost) = seen.filter(|seen| !state.past.runs.contains(state.last, *seen)) else {
            if state.met.len() < PEERS_MAX {
                state.met.extend(peer);
            }
            return ResetVerdict::Intact;
        };
        if state.lost.get(&peer) == Some(&lost) {
            return ResetVerdict::ResetEarlier;
        }
        let by = peer.map_or_else(|| "the registry".to_owned(), |peer| peer.to_string());
        let was_away = peer.is_none_or(|peer| !state.met.contains(&peer));
        if state.is_trusted || (state.took_part && was_away) {
            tracing::warn!(
                by,
                "this store was reset to an older copy, and stays in use; `eggscli status` shows if changes are missing"
            );
            if state.lost.len() < PEERS_MAX {
                state.lost.insert(peer, lost);
            }
            return ResetVerdict::ResetEarlier;
        }
        state.is_reset = true;
        self.fatal.report_fault(FatalFault::Reset(format!(
            "this store was reset to an older copy: it lacks batch {}, which {by} has seen; the next start rebuilds it",
            lost.batch
        )));
        ResetVerdict::Reset
    }

    /// The last known position of a peer.
    pub(crate) fn seen_position(&self, peer: NodeId) -> Option<StorePosition> {
        self.state.lock().past.seen.get(&peer).copied()
    }

    /// Records the position of a peer that has compared its store with [`Self::seen_position`].
    pub(crate) fn record_position(
        &self,
        peer: NodeId,
        position: Option<StorePosition>,
        verdict: ResetVerdict,
    ) {
        let mut state = self.state.lock();
        let known = state.past.seen.get(&peer).copied();
        if known.is_none() && state.past.seen.len() >= PEERS_MAX {
            return;
        }
        let was_reset = verdict != ResetVerdict::Intact;
        if was_reset && state.reset_peers.insert(peer, Instant::now()).is_none() {
            tracing::warn!(%peer, "a peer has joined its groups after its store was reset to an older copy");
        }
        // Responses may overtake each other.
        let is_newer = |new: &StorePosition| was_reset || known.is_none_or(|k| k.batch < new.batch);
        if let Some(position) = position.filter(is_newer) {
            state.past.seen.insert(peer, position);
            state.unstored.insert(peer);
        }
    }

    /// True if this process has just learned that the peer took part after a reset.
    pub(crate) fn is_suspect(&self, peer: NodeId) -> bool {
        let state = self.state.lock();
        let learned = state.reset_peers.get(&peer);
        learned.is_some_and(|at| at.elapsed() < DOUBT)
    }

    /// Passes new positions of peers to `store`, which returns false if it cannot take one now.
    pub(crate) fn store_seen(&self, mut store: impl FnMut(NodeId, StorePosition) -> bool) {
        let state = &mut *self.state.lock();
        let seen = &state.past.seen;
        state
            .unstored
            .retain(|peer| seen.get(peer).is_some_and(|at| !store(*peer, *at)));
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::ResetVerdict::{Intact, Reset, ResetEarlier};
    use super::*;

    const STALE: Option<NodeId> = Some(NodeId::new(ProcessRole::Shard, 1));
    const NEWER: Option<NodeId> = Some(NodeId::new(ProcessRole::Shard, 2));
    const LOST: Option<StorePosition> = Some(StorePosition { run: 7, batch: 11 });

    /// A store that was reset to batch 10.
    fn started() -> ResetWitness {
        let mut past = RecordedPast::default();
        past.runs.begin_run(7, 0);
        ResetWitness::new(past, 10, FaultReporter::default())
    }

    fn sync(witness: &ResetWitness, batch: u64) {
        witness.begin_batch(batch - 1);
        witness.end_batch(batch);
    }

    #[test]
    fn reset_store_stops_its_process_before_participation() {
        let witness = started();
        sync(&witness, 11); // a start may write by itself
        assert_eq!(witness.check_reset(STALE, None), Intact);
        assert_eq!(witness.check_reset(NEWER, LOST), Reset);
        assert!(witness.fatal.is_set());
        assert_eq!(witness.check_reset(STALE, None), Reset);
    }

    #[test]
    fn a_reset_store_that_has_taken_part_stays() {
        let witness = started();
        assert_eq!(witness.check_reset(STALE, None), Intact);
        sync(&witness, 11);
        assert_eq!(witness.check_reset(NEWER, LOST), ResetEarlier);
        assert_eq!(witness.check_reset(NEWER, witness.position()), Intact);
        assert_eq!(
            witness.check_reset(NEWER, LOST),
            ResetEarlier,
            "a late frame"
        );
        assert!(!witness.fatal.is_set());
    }

    #[test]
    fn a_reset_with_the_memory_ends_the_process() {
        let witness = started();
        sync(&witness, 11);
        assert_eq!(witness.check_reset(NEWER, witness.position()), Intact);
        sync(&witness, 12);
        let ahead = witness
            .position()
            .map(|at| StorePosition { batch: 13, ..at });
        assert_eq!(witness.check_reset(NEWER, ahead), Reset);
    }
}
