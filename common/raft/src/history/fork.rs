//! Decides whether a follower may follow a new leader. Pure.
//!
//! In Raft every leader has all committed entries, and two entries with the same term and index are
//! equal. After a reset neither holds: a group can even have two leaders in one term. So the
//! follower compares the content of two entries, not only their ids.

use serde::{Deserialize, Serialize};

use crate::storage::codec::StoredLogId;

/// The entries that a follower asks a new leader about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryClaim {
    /// The last entry that the follower knows to be committed.
    pub(crate) committed: Option<StoredLogId>,
    pub(crate) last: StoredLogId,
}

/// What a log has at the indexes of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HistoryProof {
    pub(crate) claim: HistoryClaim,
    pub(crate) committed: Option<EntryProof>,
    pub(crate) last: EntryProof,
}

/// What a log has at one index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum EntryProof {
    /// The log ends before it.
    Missing,
    /// The log is purged beyond it, up to an entry of this term.
    Purged { term: u64 },
    /// An entry of this term. The last purged entry has no hash. See [`super::terms`] for `origin`.
    Held {
        term: u64,
        hash: Option<u64>,
        origin: Option<u64>,
    },
    /// The log is purged beyond it, and had an entry of this term there.
    Traced { term: u64, origin: Option<u64> },
}

/// What the follower knows about resets among the voters of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VoterResets {
    /// It knows of none.
    None,
    /// A voter has not answered yet.
    Pending,
    /// A voter has taken part after a reset.
    Found,
}

/// What the follower does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ForkVerdict {
    Follow,
    /// It decides when the other voters have answered.
    Wait,
    /// The leader lacks entries that were acknowledged, or may have been.
    Forked,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum EntryMatch {
    Same,
    Unknown,
    Lacks,
    /// The leader has another content under the same id.
    Collides,
}

fn compare_entry(id: StoredLogId, own: Option<EntryProof>, leader: EntryProof) -> EntryMatch {
    let wanted = id.term;
    let (own_hash, own_origin) = match own {
        Some(EntryProof::Held { term, hash, origin }) if term == wanted => (hash, origin),
        Some(_) | None => (None, None),
    };
    let differs =
        |one: Option<u64>, other: Option<u64>| one.zip(other).is_some_and(|(a, b)| a != b);
    match leader {
        EntryProof::Missing => EntryMatch::Lacks,
        EntryProof::Purged { term } if term < wanted => EntryMatch::Lacks,
        EntryProof::Held { term, .. } | EntryProof::Traced { term, .. } if term != wanted => {
            EntryMatch::Lacks
        }
        EntryProof::Held { origin, .. } | EntryProof::Traced { origin, .. }
            if differs(origin, own_origin) =>
        {
            EntryMatch::Collides
        }
        EntryProof::Held { hash, .. } if differs(hash, own_hash) => EntryMatch::Collides,
        EntryProof::Held { .. } => EntryMatch::Same,
        EntryProof::Purged { .. } | EntryProof::Traced { .. } => EntryMatch::Unknown,
    }
}

/// True if the leader lacks the follower's committed entry. Only this sign of a fork lasts: the
/// others depend on the leader's term, or on a recent reset.
pub(crate) fn lacks_committed_entry(own: &HistoryProof, leader: &HistoryProof) -> bool {
    let committed = own.claim.committed.zip(leader.committed);
    let committed = committed.map(|(id, proof)| compare_entry(id, own.committed, proof));
    matches!(committed, Some(EntryMatch::Lacks | EntryMatch::Collides))
}

/// Compares the follower's proof with that of the leader of `term`, for the same claim.
pub(crate) fn judge_proofs(
    own: &HistoryProof,
    term: u64,
    leader: &HistoryProof,
    resets: VoterResets,
) -> ForkVerdict {
    if lacks_committed_entry(own, leader) {
        return ForkVerdict::Forked;
    }
    match compare_entry(own.claim.last, Some(own.last), leader.last) {
        EntryMatch::Same => ForkVerdict::Follow,
        EntryMatch::Collides => ForkVerdict::Forked,
        // A leader has written all entries of its term.
        EntryMatch::Lacks if own.claim.last.term == term => ForkVerdict::Forked,
        // The follower may have missed that these entries were committed. That is harmless only
        // among voters that have forgotten nothing.
        EntryMatch::Lacks | EntryMatch::Unknown => match resets {
            VoterResets::None => ForkVerdict::Follow,
            VoterResets::Pending => ForkVerdict::Wait,
            VoterResets::Found => ForkVerdict::Forked,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::EntryProof::{Missing, Purged};
    use super::ForkVerdict::{Follow, Forked, Wait};
    use super::*;

    const fn held(term: u64, hash: u64) -> EntryProof {
        let (hash, origin) = (Some(hash), Some(term));
        EntryProof::Held { term, hash, origin }
    }

    /// The verdicts without a reset, with a pending voter, and with a reset. The follower has a
    /// committed entry of term 3, and a last one of term 4.
    fn verdicts(term: u64, committed: EntryProof, last: EntryProof) -> [ForkVerdict; 3] {
        let claim = HistoryClaim {
            committed: Some(StoredLogId { term: 3, index: 10 }),
            last: StoredLogId { term: 4, index: 12 },
        };
        let proof = |committed, last| HistoryProof {
            claim,
            committed: Some(committed),
            last,
        };
        let (own, leader) = (proof(held(3, 1), held(4, 2)), proof(committed, last));
        [VoterResets::None, VoterResets::Pending, VoterResets::Found]
            .map(|resets| judge_proofs(&own, term, &leader, resets))
    }

    #[test]
    fn a_leader_with_all_entries_is_followed() {
        assert_eq!(verdicts(5, held(3, 1), held(4, 2)), [Follow; 3]);
        assert_eq!(verdicts(5, Purged { term: 4 }, held(4, 2)), [Follow; 3]);
    }

    #[test]
    fn a_leader_without_a_committed_entry_is_never_followed() {
        for committed in [Missing, held(5, 1), held(3, 9), Purged { term: 2 }] {
            assert_eq!(
                verdicts(5, committed, Missing),
                [Forked; 3],
                "{committed:?}"
            );
        }
    }

    #[test]
    fn a_purge_hides_no_fork() {
        let traced = |term, origin| EntryProof::Traced { term, origin };
        let last = traced(5, None);
        for (committed, verdict) in [
            (traced(3, Some(3)), Follow),
            (traced(3, None), Follow),
            (traced(3, Some(9)), Forked),
            (traced(4, None), Forked),
        ] {
            assert_eq!(verdicts(5, committed, last)[0], verdict, "{committed:?}");
        }
    }

    #[test]
    fn two_leaders_of_one_term_are_a_fork() {
        assert_eq!(verdicts(4, held(3, 1), Missing), [Forked; 3]);
        assert_eq!(verdicts(5, held(3, 1), held(4, 9)), [Forked; 3]);
    }

    #[test]
    fn entries_are_given_up_only_if_no_voter_was_reset() {
        let purged = Purged { term: 5 };
        assert_eq!(verdicts(5, held(3, 1), held(5, 2)), [Follow, Wait, Forked]);
        assert_eq!(verdicts(5, purged, purged), [Follow, Wait, Forked]);
    }
}
