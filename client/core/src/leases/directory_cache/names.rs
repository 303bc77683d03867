//! The cached names of one directory, in the order of its listing.
//!
//! **Invariant:** within the ranges that leases have told, a name without an entry is free.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeInclusive};

use eggs_collections::PackedList;
use eggs_proto::shard::{DirectoryCursor, HashRange};
use eggs_proto::{InodeId, Name, NameHash, Time};
use rangemap::RangeInclusiveSet;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NameState {
    /// An inode, since this timestamp of the shard.
    Inode(InodeId, Time),
    Free,
    /// Unknown; ask the shard.
    Unknown,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct CachedName {
    pub(crate) stands: NameState,
    /// Logical time of the last change of this name by this client; 0 if there was none.
    pub(crate) ended: u64,
    /// True if the lease has told the name, but does not cover its file.
    pub(crate) is_uncovered: bool,
}

impl CachedName {
    pub(crate) const fn new(stands: NameState, ended: u64) -> Self {
        Self {
            stands,
            ended,
            is_uncovered: false,
        }
    }
}

/// A name after its hash, which is its place in the listing.
pub(crate) type NameKey = (NameHash, Name);

#[derive(Debug, Default)]
pub(crate) struct KnownNames {
    entries: BTreeMap<NameKey, CachedName>,
    told: RangeInclusiveSet<u64>,
}

/// The names in the form in which an idle directory is packed.
impl Serialize for KnownNames {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let entries = self.entries.iter().map(|(key, entry)| (entry, key));
        (Vec::from_iter(self.told.iter()), PackedList::pack(entries)).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for KnownNames {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (told, entries) = <(Vec<RangeInclusive<u64>>, PackedList)>::deserialize(deserializer)?;
        Ok(Self {
            entries: entries.unpack().map(|(entry, key)| (key, entry)).collect(),
            told: told.into_iter().collect(),
        })
    }
}

impl KnownNames {
    /// The names of a directory that is known to have none.
    pub(crate) fn of_empty_directory() -> Self {
        let mut names = Self::default();
        names.begin_range(HashRange::ALL, 0);
        names
    }

    /// The number of entries and ranges, which take about the same memory.
    pub(crate) fn weight(&self) -> usize {
        self.entries.len() + self.told.len()
    }

    pub(crate) fn get(&self, key: &NameKey) -> Option<&CachedName> {
        self.entries.get(key)
    }

    pub(crate) fn state_of(&self, key: &NameKey) -> NameState {
        match self.entries.get(key) {
            Some(entry) => entry.stands,
            None if self.told.contains(&key.0.0) => NameState::Free,
            None => NameState::Unknown,
        }
    }

    pub(crate) fn insert(&mut self, key: NameKey, entry: CachedName) {
        self.entries.insert(key, entry);
    }

    /// Stores what the shard has answered, unless this client has changed the name after the
    /// logical time `asked`. Returns the entry if it has stored it.
    pub(crate) fn learn(
        &mut self,
        key: NameKey,
        stands: NameState,
        asked: u64,
    ) -> Option<&mut CachedName> {
        let entry = self.entries.entry(key);
        let entry = entry.or_insert(CachedName::new(stands, 0));
        (entry.ended <= asked).then_some(())?;
        entry.stands = stands;
        Some(entry)
    }

    /// Takes all names of a range for free, except those that this client has changed after
    /// `asked`. The caller then passes the others to [`KnownNames::learn`].
    pub(crate) fn begin_range(&mut self, hashes: HashRange, asked: u64) {
        let within = self
            .entries
            .range_mut((least_key(hashes.first), Bound::Unbounded));
        let within = within.take_while(|((hash, _), _)| hashes.contains(*hash));
        for (_, entry) in within.filter(|(_, entry)| entry.ended <= asked) {
            entry.stands = NameState::Free;
        }
        self.told.insert(hashes.first.0..=hashes.last.0);
    }

    /// Forgets everything, because another client may have changed the directory. The changes of
    /// this client after `asked` may be newer or older than that, so their names stay unknown.
    pub(crate) fn restart(&mut self, asked: u64) {
        self.told.clear();
        self.entries.retain(|_, entry| {
            entry.stands = NameState::Unknown;
            entry.ended > asked
        });
    }

    /// Returns true if leases have told the whole listing.
    pub(crate) fn is_complete(&self) -> bool {
        self.end_of_range(HashRange::ALL.first) == Some(HashRange::ALL.last)
    }

    /// The last hash of the told range that has this one.
    pub(crate) fn end_of_range(&self, hash: NameHash) -> Option<NameHash> {
        self.told.get(&hash.0).map(|range| NameHash(*range.end()))
    }

    /// The number of names in the directory, if all are known.
    pub(crate) fn count(&self) -> Option<u64> {
        self.is_complete().then_some(())?;
        let mut states = self.entries.values().map(|entry| entry.stands);
        states.try_fold(0, |count, stands| match stands {
            NameState::Inode(..) => Some(count + 1),
            NameState::Free => Some(count),
            NameState::Unknown => None,
        })
    }

    /// The entries after a position of the listing.
    pub(crate) fn entries_after(
        &self,
        after: Option<&DirectoryCursor>,
    ) -> impl Iterator<Item = (&NameKey, NameState)> {
        let from = match after {
            None => Bound::Unbounded,
            Some(DirectoryCursor { hash, name: None }) => least_key(*hash),
            Some(DirectoryCursor {
                hash,
                name: Some(name),
            }) => Bound::Excluded((*hash, name.clone())),
        };
        let entries = self.entries.range((from, Bound::Unbounded));
        entries.map(|(key, entry)| (key, entry.stands))
    }
}

/// The bound before all names with this hash.
fn least_key(hash: NameHash) -> Bound<NameKey> {
    let least = Name::new([1]).expect("only NUL is smaller, and no name has that");
    Bound::Included((hash, least))
}
