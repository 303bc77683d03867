//! The names in one directory: current, durable and unsynced.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};

use crate::crash_policy::CrashPolicy;

/// Number of a file or directory.
pub type InodeNumber = u64;

#[derive(Clone, Debug, Default)]
pub struct DirectoryNames {
    now: BTreeMap<OsString, InodeNumber>,
    durable: BTreeMap<OsString, InodeNumber>,
    /// Unsynced changes, in order.
    unsynced: Vec<(OsString, Option<InodeNumber>)>,
}

fn set(
    names: &mut BTreeMap<OsString, InodeNumber>,
    name: OsString,
    to: Option<InodeNumber>,
) -> Option<InodeNumber> {
    match to {
        Some(number) => names.insert(name, number),
        None => names.remove(&name),
    }
}

impl DirectoryNames {
    pub fn get(&self, name: &OsStr) -> Option<InodeNumber> {
        self.now.get(name).copied()
    }

    /// Sets or removes a name. Returns the inode that had it.
    pub fn set(&mut self, name: &OsStr, to: Option<InodeNumber>) -> Option<InodeNumber> {
        self.unsynced.push((name.to_owned(), to));
        set(&mut self.now, name.to_owned(), to)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&OsStr, InodeNumber)> {
        self.now
            .iter()
            .map(|(name, number)| (name.as_os_str(), *number))
    }

    pub fn is_empty(&self) -> bool {
        self.now.is_empty()
    }

    pub fn sync(&mut self) {
        for (name, to) in self.unsynced.drain(..) {
            set(&mut self.durable, name, to);
        }
    }

    /// The directory after a power cut: all synced names, and a part of the later changes. A
    /// renamed file may have both names, or none if neither was synced.
    pub fn survivor(&self, policy: &mut CrashPolicy) -> Self {
        let mut left = self.durable.clone();
        for (name, to) in &self.unsynced {
            if policy.keeps() {
                set(&mut left, name.clone(), *to);
            }
        }
        Self::durable(left)
    }

    /// A directory with only durable names.
    pub fn durable(names: BTreeMap<OsString, InodeNumber>) -> Self {
        Self {
            now: names.clone(),
            durable: names,
            unsynced: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SurvivalRate;

    #[test]
    fn crash_keeps_synced_names_and_may_lose_others() {
        let (a, b) = (OsStr::new("a"), OsStr::new("b"));
        let mut names = DirectoryNames::default();
        names.set(a, Some(1));
        names.sync();
        names.set(a, None);
        names.set(b, Some(2));
        let mut seen = std::collections::BTreeSet::new();
        for seed in 0..100 {
            let mut policy = CrashPolicy::new(SurvivalRate::Some, seed);
            policy.next();
            let left = names.survivor(&mut policy);
            seen.insert((left.get(a), left.get(b)));
        }
        let all = [
            (None, None),
            (None, Some(2)),
            (Some(1), None),
            (Some(1), Some(2)),
        ];
        assert_eq!(seen, all.into());
        assert_eq!(names.iter().count(), 1);
    }
}
