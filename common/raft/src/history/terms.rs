//! Where each term of a log begins, also in its purged part. Pure.
//!
//! A leader can so show that it never had an entry, after it has purged that index. After a reset
//! a term may have had two leaders. Their first entries are blank and equal, so the hash of the
//! second entry tells them apart. That hash is the *origin* of the term.
//!
//! **Invariant:** two logs that share an entry never name different terms or origins for it.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use crate::types::LogId;

/// Most terms that a log remembers.
const TERMS_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct TermSpan {
    term: u64,
    /// Index of the first known entry.
    first: u64,
    /// False if the term may have earlier entries, which a checkpoint has skipped.
    is_whole: bool,
    origin: Option<u64>,
}

/// The newest terms of a log, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogTerms(Vec<TermSpan>);

impl LogTerms {
    /// Notes the next entry of the log, and its encoded record.
    pub(crate) fn append(&mut self, id: LogId, record: &[u8]) {
        let (term, index) = (id.leader_id.term, id.index());
        if let Some(span) = self.0.last_mut().filter(|span| span.term == term) {
            if span.is_whole && span.first + 1 == index {
                span.origin = Some(xxh64(record, 0));
            }
            return;
        }
        let is_whole = index == 0 || !self.0.is_empty();
        if self.0.len() >= TERMS_MAX {
            self.0.remove(0);
        }
        self.0.push(TermSpan {
            term,
            first: index,
            is_whole,
            origin: None,
        });
    }

    /// Forgets the entries from this index on.
    pub(crate) fn truncate(&mut self, from: u64) {
        self.0.retain(|span| span.first < from);
        if let Some(span) = self.0.last_mut().filter(|span| span.first + 1 == from) {
            span.origin = None;
        }
    }

    /// Notes the last purged entry. If a checkpoint has skipped to another term, all that lies
    /// before it is unknown.
    pub(crate) fn purge(&mut self, id: LogId) {
        let (term, first) = (id.leader_id.term, id.index());
        if self.term_at(first).is_none_or(|(known, _)| known != term) {
            self.0.retain(|span| span.first > first);
        }
        // A span before the remembered ones would claim the forgotten terms in between.
        if self.0.is_empty() {
            self.0.push(TermSpan {
                term,
                first,
                is_whole: false,
                origin: None,
            });
        }
    }

    /// The term at an index that the log has or had. The first entry of a term has no origin.
    pub(crate) fn term_at(&self, index: u64) -> Option<(u64, Option<u64>)> {
        let span = self.0.iter().rfind(|span| span.first <= index)?;
        Some((span.term, span.origin.filter(|_| index > span.first)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log with entries of these terms, each with the record `record`.
    fn log(terms: &[u64], record: &[u8]) -> LogTerms {
        let mut log = LogTerms::default();
        for (index, term) in (0..).zip(terms) {
            log.append(LogId::new_term_index(*term, index), record);
        }
        log
    }

    #[test]
    fn two_leaders_of_one_term_differ_after_a_purge() {
        let (mut one, other) = (log(&[0, 1, 1, 1, 3], b"a"), log(&[0, 1, 1, 1], b"b"));
        one.purge(LogId::new_term_index(3, 4));
        assert_eq!(
            (one.term_at(1), other.term_at(1)),
            (Some((1, None)), Some((1, None)))
        );
        assert_eq!(one.term_at(3), Some((1, Some(xxh64(b"a", 0)))));
        assert_ne!(one.term_at(3), other.term_at(3));
        assert_eq!(one.term_at(4), Some((3, None)));
    }

    #[test]
    fn a_truncated_entry_leaves_no_trace() {
        for kept in 0..5 {
            let terms = [0, 1, 1, 2, 2];
            let mut cut = log(&terms, b"a");
            cut.truncate(kept as u64);
            assert_eq!(cut, log(&terms[..kept], b"a"), "{kept}");
        }
    }

    #[test]
    fn a_forgotten_term_stays_unknown() {
        let mut log = log(&Vec::from_iter(0..300), b"a");
        log.purge(LogId::new_term_index(10, 10));
        assert_eq!(
            (log.term_at(20), log.term_at(299)),
            (None, Some((299, None)))
        );
    }

    #[test]
    fn a_checkpoint_of_another_term_leaves_the_past_unknown() {
        let mut log = log(&[0, 1, 1], b"a");
        log.purge(LogId::new_term_index(1, 9));
        assert_eq!(log.term_at(5), Some((1, Some(xxh64(b"a", 0)))));
        log.purge(LogId::new_term_index(4, 20));
        log.append(LogId::new_term_index(4, 21), b"a");
        assert_eq!((log.term_at(19), log.term_at(21)), (None, Some((4, None))));
    }
}
