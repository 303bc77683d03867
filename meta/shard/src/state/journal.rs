//! Tells the collector what has changed, so that it need not ask every directory (ADR 90).
//!
//! The journal is a ring of the last directories whose old versions have changed. It is only a
//! hint: the collector decides from the old versions and policies themselves.

use std::collections::BTreeSet;

use eggs_machine::{Fault, Stored};
use eggs_proto::shard::ChangeCounts;
use eggs_proto::{InodeId, Policy, PolicyKind};
use serde::{Deserialize, Serialize};

use super::{ShardState, StateReader};
use crate::keys;
use crate::records::{DirectoryRecord, InodeRecord};

/// Entries of the ring. Successive changes of one directory share an entry.
const SLOTS: u64 = if cfg!(test) { 4 } else { 4096 };

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct JournalHead {
    pub(crate) counts: ChangeCounts,
    /// The number of entries that were ever added.
    entries: u64,
    /// The directory of the last entry.
    last: Option<InodeId>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct JournalEntry {
    dir: InodeId,
    /// The count of old versions after its last change.
    count: u64,
}

impl Stored for JournalHead {
    const WHAT: &'static str = "journal_head";
}

impl Stored for JournalEntry {
    const WHAT: &'static str = "journal";
}

const fn key_of(entry: u64) -> [u8; 2] {
    keys::journal_slot((entry % SLOTS) as u16)
}

impl StateReader<'_> {
    pub(crate) fn journal_head(self) -> Result<JournalHead, Fault> {
        Ok((self.get(keys::COUNTERS, keys::JOURNAL_HEAD)?).unwrap_or_default())
    }

    /// The directories whose old versions have changed after a count. `None` if the journal does
    /// not reach back that far, or if the count is that of a lost state.
    pub(crate) fn changed_directories(
        self,
        since: u64,
    ) -> Result<Option<BTreeSet<InodeId>>, Fault> {
        let (head, mut changed) = (self.journal_head()?, BTreeSet::new());
        if since > head.counts.versions {
            return Ok(None);
        }
        for number in (head.entries.saturating_sub(SLOTS)..head.entries).rev() {
            match self.get::<JournalEntry>(keys::JOURNAL, &key_of(number))? {
                Some(entry) if entry.count > since => changed.insert(entry.dir),
                Some(_) => return Ok(Some(changed)),
                None => return Ok(None),
            };
        }
        Ok((head.entries <= SLOTS).then_some(changed))
    }
}

impl ShardState<'_> {
    /// Notes that an old version of a directory was added, marked or removed.
    pub(super) fn note_version_change(&mut self, dir: InodeId) -> Result<(), Fault> {
        let mut head = self.read().journal_head()?;
        head.counts.versions += 1;
        head.entries += u64::from(head.last.replace(dir) != Some(dir));
        let (key, count) = (key_of(head.entries - 1), head.counts.versions);
        self.put(keys::JOURNAL, &key, &JournalEntry { dir, count });
        self.put(keys::COUNTERS, keys::JOURNAL_HEAD, &head);
        Ok(())
    }

    /// Notes that a catalog has changed, or that a snapshot has got members on this shard.
    pub(crate) fn note_snapshot_change(&mut self) -> Result<(), Fault> {
        let mut head = self.read().journal_head()?;
        head.counts.snapshots += 1;
        self.put(keys::COUNTERS, keys::JOURNAL_HEAD, &head);
        Ok(())
    }

    /// Counts the changes of a directory that give other policies to all directories below it.
    pub(super) fn note_inheritance(
        &mut self,
        old: Option<&InodeRecord>,
        new: &InodeRecord,
    ) -> Result<(), Fault> {
        let (Some(InodeRecord::Directory(old)), InodeRecord::Directory(new)) = (old, new) else {
            return Ok(());
        };
        let differs = |kind| u64::from(policy_of(old, kind) != policy_of(new, kind));
        let changes = ChangeCounts {
            versions: 0,
            retention_policies: differs(PolicyKind::Retention),
            age_policies: differs(PolicyKind::Age),
            moves: u64::from(old.parent != new.parent),
            snapshots: 0,
        };
        if changes != ChangeCounts::default() {
            let mut head = self.read().journal_head()?;
            head.counts = head.counts.plus(changes);
            self.put(keys::COUNTERS, keys::JOURNAL_HEAD, &head);
        }
        Ok(())
    }
}

fn policy_of(dir: &DirectoryRecord, kind: PolicyKind) -> Option<&Policy> {
    dir.policies.iter().find(|policy| policy.kind() == kind)
}

#[cfg(test)]
mod tests {
    use eggs_machine::{ApplyContext, MemoryStore, Overlay};
    use eggs_proto::{InodeKind, ShardId, Time};

    use super::*;

    #[test]
    fn journal_lists_all_changes_since_a_count_or_reports_a_gap() {
        let dir = |number| InodeId::new(InodeKind::Directory, ShardId(0), number);
        let base = MemoryStore::default();
        let mut store = Overlay::new(&base);
        let mut state = ShardState::new(ShardId(0), ApplyContext::at(Time(1)), &mut store).unwrap();
        let mut after = |changed: &[u64], since| {
            (changed.iter()).for_each(|it| state.note_version_change(dir(*it)).unwrap());
            let found = state.read().changed_directories(since).unwrap()?;
            Some(Vec::from_iter(found.into_iter().map(InodeId::counter)))
        };
        assert_eq!(after(&[], 0), Some(vec![]));
        assert_eq!(after(&[1, 1, 1, 1, 1, 2], 0), Some(vec![1, 2]));
        assert_eq!(after(&[], 6), Some(vec![]));
        assert_eq!(after(&[2], 6), Some(vec![2]));
        assert_eq!(after(&[3, 4, 5], 7), Some(vec![3, 4, 5]));
        assert_eq!(after(&[6], 6), None, "the ring has dropped directory 2");
        assert_eq!(after(&[], 99), None, "a restore has set the count back");
    }
}
