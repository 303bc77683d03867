//! What a replica notes about its log for [`crate::history`]: how far it is committed, and whether
//! it has forked. The notes are written without a sync, and consensus does not read them.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;
use xxhash_rust::xxh64::xxh64;

use super::{GroupLog, RecoveredLog, keys};
use crate::history::fork::{EntryProof, HistoryClaim, HistoryProof};
use crate::history::terms::LogTerms;
use crate::history::witness::ResetWitness;
use crate::storage::codec;
use crate::types::{LogId, Vote};

/// The notes about one log.
pub(super) struct LogMarks {
    committed: Mutex<Option<LogId>>,
    /// The last entry of the log when it forked.
    forked_at: Mutex<Option<LogId>>,
    /// Saves the lock for all replicas that have never forked.
    has_forked: AtomicBool,
    pub(super) terms: Mutex<LogTerms>,
}

impl LogMarks {
    pub(super) fn new(log: &RecoveredLog) -> Self {
        Self {
            committed: Mutex::new(log.committed.filter(|id| Some(*id) <= log.last)),
            forked_at: Mutex::new(log.forked_at),
            has_forked: AtomicBool::new(log.forked_at.is_some()),
            terms: Mutex::new(log.terms.clone()),
        }
    }
}

impl GroupLog {
    pub(crate) fn witness(&self) -> Arc<ResetWitness> {
        Arc::clone(&self.db.witness)
    }

    /// The last entry that was noted as committed, also before this start.
    pub(crate) fn committed(&self) -> Option<LogId> {
        *self.marks.committed.lock()
    }

    pub(crate) fn note_committed(&self, committed: Option<LogId>) {
        let mut noted = self.marks.committed.lock();
        if let Some(id) = committed.filter(|_| committed > *noted) {
            let key = keys::fact_key(self.group, keys::COMMITTED);
            if self.db.store_fact(&key, codec::encode_log_id(&id)) {
                *noted = committed;
            }
        }
    }

    /// True if this log has entries that its group has lost. That ends when an operator bootstraps
    /// the group anew from this log, which appends to it.
    pub(crate) fn is_forked(&self) -> bool {
        self.marks.has_forked.load(Ordering::Relaxed) && {
            let forked_at = *self.marks.forked_at.lock();
            forked_at == self.ends().1
        }
    }

    pub(crate) fn note_fork(&self) {
        let last = self.ends().1;
        *self.marks.forked_at.lock() = last;
        self.marks.has_forked.store(true, Ordering::Relaxed);
        if let Some(last) = last {
            // Without the note, the next start finds the fork again.
            let key = keys::fact_key(self.group, keys::FORKED);
            self.db.store_fact(&key, codec::encode_log_id(&last));
        }
    }

    /// What this log has at the indexes of a claim.
    pub(crate) fn prove_claim(&self, claim: HistoryClaim) -> io::Result<HistoryProof> {
        let committed = claim.committed.map(|id| self.prove_entry(id.index));
        Ok(HistoryProof {
            claim,
            committed: committed.transpose()?,
            last: self.prove_entry(claim.last.index)?,
        })
    }

    /// The proof of the leader with this vote. `None` if it no longer leads: its successor may have
    /// changed this log.
    pub(crate) fn prove_as_leader(&self, vote: Vote, claim: HistoryClaim) -> Option<HistoryProof> {
        let proof = self.prove_claim(claim).ok()?;
        let own = self.tail.lock().vote?;
        (own.leader_id == vote.leader_id && !self.is_forked()).then_some(proof)
    }

    /// True if this replica has seen another leader in the term of `leader`, which only a reset
    /// makes possible. A start marks a leader's own vote as not won, so the log has to tell that.
    pub(crate) fn knows_other_leader(&self, leader: Vote) -> bool {
        let term = leader.leader_id.term;
        // The log comes first, because a vote is stored before the entries of its leader.
        let has_entry = self
            .ends()
            .1
            .is_some_and(|last| last.leader_id.term == term);
        self.tail.lock().vote.is_some_and(|own| {
            let is_other = own.leader_id.term == term && own.leader_id != leader.leader_id;
            is_other && (own.committed || has_entry)
        })
    }

    fn prove_entry(&self, index: u64) -> io::Result<EntryProof> {
        let traced = || self.marks.terms.lock().term_at(index);
        let held = |term: u64, hash| {
            let known = traced().filter(|(known, _)| *known == term);
            let origin = known.and_then(|(_, origin)| origin);
            EntryProof::Held { term, hash, origin }
        };
        if let Some(entry) = self
            .read_entries(index, index.saturating_add(1), 0)?
            .first()
        {
            let hash = Some(xxh64(&codec::encode_entry(entry), 0));
            return Ok(held(entry.log_id.leader_id.term, hash));
        }
        let Some(purged) = self.ends().0.filter(|purged| purged.index() >= index) else {
            return Ok(EntryProof::Missing);
        };
        let term = purged.leader_id.term;
        Ok(if purged.index() == index {
            held(term, None)
        } else if let Some((term, origin)) = traced() {
            EntryProof::Traced { term, origin }
        } else {
            EntryProof::Purged { term }
        })
    }
}
