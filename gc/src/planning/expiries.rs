//! The directories of one shard, by the time at which their next old version expires (ADR 90).
//!
//! The collector builds this index by a walk through all directories with old versions. It keeps
//! the index current with the shard's journal of changes. The policy `hdd` has such an index, too,
//! of the times at which the next file is old enough.
//!
//! **Invariant:** the index only decides when the collector looks at a directory. An error in it
//! can delay a collection, but never advance one.

use std::collections::{BTreeMap, BTreeSet};

use eggs_proto::{InodeId, Time};

use super::versions::earliest;

/// Most directories of one shard in memory: about 4 MB. Later ones are left to a further walk.
const DIRECTORIES_MAX: usize = if cfg!(test) { 64 } else { 1 << 16 };
/// After a move of a directory, a walk waits this long for each directory of the walk before.
/// Programs move directories all the time, and rarely to another policy.
const REST_MS_PER_DIRECTORY: u64 = 100;
/// A shard whose old versions have changed is walked this often, in case its journal is damaged.
pub(super) const WALK_MS_MAX: u64 = 86_400_000;
/// The collector returns to waiting directories after this time, even if no shard has changed.
const WAITING_MS_MAX: u64 = 300_000;

/// Stands for all that decides which policies and locks a directory inherits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InheritanceVersion {
    /// Differs after a policy of this kind or a retention lock has changed anywhere.
    pub rules: u64,
    /// Differs after a directory has moved anywhere.
    pub moves: u64,
}

/// What a pass knows when it visits a shard.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExpiryFacts {
    /// The steady time of the shard, as its leader counts it.
    pub now: Time,
    /// Differs after a change that may give work, such as the count of changed old versions.
    pub versions: u64,
    /// The version of the whole cluster.
    pub inheritance: InheritanceVersion,
    /// Whether a shard has changed since the last pass, or the last visit was incomplete.
    pub has_news: bool,
}

/// Which directories the shard has to list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectorySearch {
    Nothing,
    /// Those whose old versions have changed since this count.
    Changed(u64),
    /// All that have old versions.
    All,
}

/// What the collector has found in a directory.
#[derive(Clone, Copy, Debug, Default)]
pub struct DirectoryExpiry {
    /// When its next old version expires.
    pub next_due: Option<Time>,
    /// Whether an expired old version is left.
    pub is_waiting: bool,
}

#[derive(Clone, Copy, Debug)]
struct LastWalk {
    facts: ExpiryFacts,
    directories: u64,
}

#[derive(Clone, Debug, Default)]
pub struct ExpiryIndex {
    due: BTreeSet<(Time, InodeId)>,
    due_of: BTreeMap<InodeId, Time>,
    /// The first expiry that did not fit.
    horizon: Option<Time>,
    waiting: BTreeSet<InodeId>,
    walk: Option<LastWalk>,
    /// The count of changed old versions that the index includes.
    included: u64,
    retried: Time,
}

impl ExpiryIndex {
    /// Decides which directories to list. `logged` is the time that decides ages. A search for all
    /// empties the index.
    pub fn begin_search(&mut self, facts: &ExpiryFacts, logged: Time) -> DirectorySearch {
        let is_current = self.walk.is_some_and(|walk| {
            let (before, age_ms) = (walk.facts, facts.now.ms_since(walk.facts.now));
            let has_rested = age_ms >= walk.directories * REST_MS_PER_DIRECTORY;
            before.inheritance.rules == facts.inheritance.rules
                && (before.inheritance.moves == facts.inheritance.moves || !has_rested)
                && (before.versions == facts.versions || age_ms < WALK_MS_MAX)
                && self.horizon.is_none_or(|horizon| logged < horizon)
        });
        if !is_current {
            *self = Self::default();
            DirectorySearch::All
        } else if self.included == facts.versions {
            DirectorySearch::Nothing
        } else {
            DirectorySearch::Changed(self.included)
        }
    }

    /// Notes that the collector has looked at all `directories` that the search has listed.
    pub fn end_search(&mut self, facts: ExpiryFacts, directories: u64) {
        self.walk.get_or_insert(LastWalk { facts, directories });
        self.included = facts.versions;
    }

    /// The known directories that need a look now.
    pub fn select_due(&mut self, facts: &ExpiryFacts, logged: Time) -> BTreeSet<InodeId> {
        let due = self.due.iter().take_while(|(time, _)| *time <= logged);
        let mut selected: BTreeSet<_> = due.map(|(_, dir)| *dir).collect();
        if facts.has_news || facts.now.ms_since(self.retried) >= WAITING_MS_MAX {
            self.retried = facts.now;
            selected.extend(&self.waiting);
        }
        selected
    }

    /// Replaces what the index knows about a directory.
    pub fn record_directory(&mut self, dir: InodeId, found: DirectoryExpiry) {
        if let Some(before) = self.due_of.remove(&dir) {
            self.due.remove(&(before, dir));
        }
        self.waiting.remove(&dir);
        if found.is_waiting && self.waiting.len() >= DIRECTORIES_MAX {
            self.horizon = Some(Time(0));
        } else if found.is_waiting {
            self.waiting.insert(dir);
        }
        if let Some(time) = found.next_due {
            self.due.insert((time, dir));
            self.due_of.insert(dir, time);
        }
        if self.due.len() > DIRECTORIES_MAX
            && let Some((time, dropped)) = self.due.pop_last()
        {
            self.due_of.remove(&dropped);
            self.horizon = earliest(self.horizon, Some(time));
        }
    }

    /// When the next old version expires, by the policies of the last look.
    pub fn next_due(&self) -> Option<Time> {
        earliest(self.due.first().map(|(time, _)| *time), self.horizon)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::DirectorySearch::{All, Changed, Nothing};
    use super::*;

    fn dir(number: u64) -> InodeId {
        InodeId::new(InodeKind::Directory, ShardId(1), number)
    }

    /// The index after a walk at time 0. Directory `n` is due at `n` seconds.
    fn walked(directories: u64) -> ExpiryIndex {
        let (mut index, facts) = (ExpiryIndex::default(), ExpiryFacts::default());
        assert_eq!(index.begin_search(&facts, Time(0)), All);
        for number in (1..=directories).rev() {
            let (next_due, is_waiting) = (Some(Time(number * 1000)), false);
            index.record_directory(
                dir(number),
                DirectoryExpiry {
                    next_due,
                    is_waiting,
                },
            );
        }
        index.end_search(facts, directories);
        index
    }

    #[test]
    fn only_changed_inheritance_makes_the_collector_walk_again() {
        let search = |now, versions, (rules, moves)| {
            let facts = ExpiryFacts {
                now: Time(now),
                versions,
                inheritance: InheritanceVersion { rules, moves },
                has_news: true,
            };
            walked(10).begin_search(&facts, Time(now))
        };
        assert_eq!(search(10 * WALK_MS_MAX, 0, (0, 0)), Nothing);
        assert_eq!(search(1, 5, (0, 0)), Changed(0));
        assert_eq!(search(WALK_MS_MAX, 5, (0, 0)), All);
        assert_eq!(search(1, 0, (1, 0)), All);
        assert_eq!(
            [999, 1000].map(|now| search(now, 0, (0, 1))),
            [Nothing, All]
        );
    }

    #[test]
    fn directories_beyond_the_limit_are_found_by_a_walk_at_their_time() {
        let (mut index, facts) = (walked(100), ExpiryFacts::default());
        assert_eq!(
            index.select_due(&facts, Time(2000)),
            [dir(1), dir(2)].into()
        );
        for due in index.select_due(&facts, Time(64_000)) {
            index.record_directory(due, DirectoryExpiry::default());
        }
        assert_eq!(index.next_due(), Some(Time(65_000)));
        assert_eq!(index.begin_search(&facts, Time(64_999)), Nothing);
        assert_eq!(index.begin_search(&facts, Time(65_000)), All);
    }
}
