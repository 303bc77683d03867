//! The specification: the effect of each operation when it runs alone. Also searches for an order
//! of operations that explains the observed results.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use eggs_proto::cdc::{CdcOperation, EntryName};
use eggs_proto::shard::{Replace, VersionKey};
use eggs_proto::{InodeId, Refusal};

/// An action of a client or of the collector.
#[derive(Clone, Debug)]
pub enum Action {
    Run(CdcOperation),
    CreateFile(EntryName),
    Unlink(EntryName),
    Lookup(EntryName),
    UndeleteFile(EntryName, Version),
    /// The version, with its old name, can no longer be restored.
    Collect(EntryName, InodeId),
}

/// An old version of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    pub key: VersionKey,
    pub inode: InodeId,
}

/// The result of an action, with the inode if the client learns it.
pub type Outcome = Result<Option<InodeId>, Refusal>;

/// The names and their inodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Model {
    entries: BTreeMap<EntryNameKey, InodeId>,
    /// The number of versions that can be restored, by inode and old name.
    removed: BTreeMap<(InodeId, EntryNameKey), u32>,
    /// The number of removals of each inode from each name.
    removals: BTreeMap<(InodeId, EntryNameKey), u32>,
    /// Files that had several names.
    linked: BTreeSet<InodeId>,
    collected: BTreeSet<InodeId>,
}

type EntryNameKey = (InodeId, Vec<u8>);

fn key(entry: &EntryName) -> EntryNameKey {
    (entry.dir, entry.name.as_bytes().to_vec())
}

impl Model {
    fn get(&self, entry: &EntryName) -> Option<InodeId> {
        self.entries.get(&key(entry)).copied()
    }

    fn is_gone(&self, dir: InodeId) -> bool {
        self.was_removed(dir) || self.collected.contains(&dir)
    }

    fn was_removed(&self, inode: InodeId) -> bool {
        self.removed.keys().any(|(removed, _)| *removed == inode)
    }

    fn is_empty(&self, dir: InodeId) -> bool {
        self.entries.keys().all(|(d, _)| *d != dir)
    }

    fn is_inside(&self, mut dir: InodeId, ancestor: InodeId) -> bool {
        loop {
            if dir == ancestor {
                return true;
            }
            match self.entries.iter().find(|(_, inode)| **inode == dir) {
                Some(((parent, _), _)) => dir = *parent,
                None => return false,
            }
        }
    }

    /// Applies `action` if it can have this outcome.
    fn step(&self, action: &Action, outcome: &Outcome) -> Option<Self> {
        if *outcome == Err(Refusal::Locked) {
            return Some(self.clone()); // always possible and without effect
        }
        if *outcome == Err(Refusal::CrossDirectory)
            && let Action::Run(CdcOperation::Rename {
                source,
                target,
                replace: Replace::Exchange,
            }) = action
        {
            // A file with several names is not exchanged.
            let mut both = [source, target].into_iter().filter_map(|at| self.get(at));
            return both
                .any(|inode| self.linked.contains(&inode))
                .then(|| self.clone());
        }
        let mut next = self.clone();
        let possible = match action {
            Action::Lookup(entry) => self.get(entry).map(Some).ok_or(Refusal::NotFound),
            Action::CreateFile(entry) => next.create(entry, outcome),
            Action::Unlink(entry) => next.unlink(entry),
            Action::Run(CdcOperation::MakeDirectory { entry, .. }) => next.create(entry, outcome),
            Action::Run(CdcOperation::RemoveDirectory { entry, .. }) => next.remove(entry),
            Action::Run(CdcOperation::Rename {
                source,
                target,
                replace,
            }) => next.rename(source, target, *replace),
            Action::Run(CdcOperation::UndeleteDirectory { entry, key, inode }) => {
                let (key, inode) = (key.clone(), *inode);
                next.undelete(entry, &Version { key, inode }, outcome)
            }
            Action::Run(CdcOperation::Link {
                file,
                source,
                target,
            }) => next.link(*file, source, target, outcome),
            Action::Run(CdcOperation::SetAside { .. }) => Ok(None), // changes no name
            Action::UndeleteFile(entry, version) => next.undelete(entry, version, outcome),
            Action::Collect(was, inode) => next.collect(was, *inode),
        };
        (possible == *outcome).then_some(if outcome.is_ok() { next } else { self.clone() })
    }

    fn create(&mut self, entry: &EntryName, outcome: &Outcome) -> Outcome {
        if self.is_gone(entry.dir) {
            return Err(Refusal::NotFound);
        }
        if self.get(entry).is_some() {
            return Err(Refusal::Exists);
        }
        // The specification leaves the new inode number open.
        let made = outcome.clone().ok().flatten();
        if let Some(inode) = made {
            self.entries.insert(key(entry), inode);
        }
        Ok(made)
    }

    fn unlink(&mut self, entry: &EntryName) -> Outcome {
        let inode = self.get(entry).ok_or(Refusal::NotFound)?;
        if inode.is_directory() {
            return Err(Refusal::IsDirectory);
        }
        self.entries.remove(&key(entry));
        self.bury(inode, entry);
        Ok(None)
    }

    fn remove(&mut self, entry: &EntryName) -> Outcome {
        let dir = self.get(entry).ok_or(Refusal::NotFound)?;
        if !dir.is_directory() {
            return Err(Refusal::NotDirectory);
        }
        if !self.is_empty(dir) {
            return Err(Refusal::NotEmpty);
        }
        self.entries.remove(&key(entry));
        self.bury(dir, entry);
        Ok(None)
    }

    fn rename(&mut self, source: &EntryName, target: &EntryName, replace: Replace) -> Outcome {
        let moved = self.get(source).ok_or(Refusal::NotFound)?;
        if self.is_gone(target.dir) {
            return Err(Refusal::NotFound);
        }
        let old = self.get(target);
        if old == Some(moved) && replace != Replace::Never {
            return Ok(None);
        }
        if replace == Replace::Exchange {
            let old = old.ok_or(Refusal::NotFound)?;
            if source == target {
                return Ok(None);
            }
            let loops = |moved: InodeId, to| moved.is_directory() && self.is_inside(to, moved);
            if loops(moved, target.dir) || loops(old, source.dir) {
                return Err(Refusal::Loop);
            }
            self.entries.insert(key(source), old);
            self.entries.insert(key(target), moved);
            return Ok(None);
        }
        if old.is_some() && replace == Replace::Never {
            return Err(Refusal::Exists);
        }
        if source == target {
            return Ok(None);
        }
        if moved.is_directory() && self.is_inside(target.dir, moved) {
            return Err(Refusal::Loop);
        }
        match old.map(|old| (moved.is_directory(), old.is_directory(), old)) {
            Some((false, true, _)) => return Err(Refusal::IsDirectory),
            Some((true, false, _)) => return Err(Refusal::NotDirectory),
            Some((true, true, old)) if !self.is_empty(old) => return Err(Refusal::NotEmpty),
            Some((_, _, old)) => self.bury(old, target),
            None => {}
        }
        self.entries.remove(&key(source));
        self.entries.insert(key(target), moved);
        if self.linked.contains(&moved) {
            // The old name may leave a version that can be restored.
            self.bury(moved, source);
            *self.removals.entry((moved, key(source))).or_default() += 1;
        }
        Ok(None)
    }

    /// Gives a file another name. If several refusals are right, any of them may come.
    fn link(
        &mut self,
        file: InodeId,
        source: &EntryName,
        target: &EntryName,
        outcome: &Outcome,
    ) -> Outcome {
        let wrong = [
            self.get(source).is_none().then_some(Refusal::NotFound),
            (self.get(source) != Some(file)).then_some(Refusal::Changed),
            self.is_gone(target.dir).then_some(Refusal::NotFound),
            self.get(target).is_some().then_some(Refusal::Exists),
        ];
        let mut wrong: Vec<_> = wrong.into_iter().flatten().map(Err).collect();
        wrong.sort_by_key(|refusal| refusal != outcome);
        if let Some(refusal) = wrong.into_iter().next() {
            return refusal;
        }
        self.entries.insert(key(target), file);
        self.linked.insert(file);
        Ok(None)
    }
}

impl Model {
    /// Adds an old version of a removed name.
    fn bury(&mut self, inode: InodeId, entry: &EntryName) {
        *self.removed.entry((inode, key(entry))).or_default() += 1;
        *self.removals.entry((inode, key(entry))).or_default() += 1;
    }

    fn undelete(&mut self, entry: &EntryName, version: &Version, outcome: &Outcome) -> Outcome {
        let Version { key: old, inode } = version;
        let was = (entry.dir, old.name.as_bytes().to_vec());
        let (gone, here) = (
            Err(Refusal::NoVersion),
            self.removed.contains_key(&(*inode, was.clone())),
        );
        if inode.is_directory() {
            if self.collected.contains(inode) {
                return Err(Refusal::NotFound);
            }
            if !self.was_removed(*inode) {
                return gone;
            }
            if self.get(entry).is_some() {
                return Err(Refusal::Exists);
            }
        }
        if self.is_gone(entry.dir) {
            return Err(Refusal::NotFound);
        }
        // After several removals from the same name, the version does not tell which one is meant.
        let version = (*inode, was);
        let several = self.removals.get(&version).is_some_and(|n| *n > 1);
        if !here || (several && *outcome == gone) {
            return gone;
        }
        if self.get(entry).is_some() {
            return Err(Refusal::Exists);
        }
        self.unbury(&version);
        self.entries.insert(key(entry), *inode);
        Ok(None)
    }

    /// Returns true if there was such a version.
    fn unbury(&mut self, version: &(InodeId, EntryNameKey)) -> bool {
        let Some(count) = self.removed.get_mut(version) else {
            return false;
        };
        *count -= 1;
        if *count == 0 {
            self.removed.remove(version);
        }
        true
    }

    /// Destroys an old version.
    fn collect(&mut self, was: &EntryName, inode: InodeId) -> Outcome {
        if !self.unbury(&(inode, key(was))) {
            return Err(Refusal::NoVersion);
        }
        self.collected.insert(inode);
        Ok(None)
    }
}

/// An action, with the time when it began and ended.
#[derive(Clone, Debug)]
pub struct Event {
    pub action: Action,
    pub began: u64,
    pub ended: u64,
    pub outcome: Outcome,
}

/// Searches for an order that explains all outcomes. An action that ended before another one began
/// must come first ([Herlihy and Wing, 1990](https://doi.org/10.1145/78969.78972)).
pub fn is_linearizable(events: &[Event], start: &Model) -> Result<Model, String> {
    assert!(events.len() <= 128);
    let mut seen = HashSet::new();
    let mut best = 0u128;
    let all = if events.len() == 128 {
        u128::MAX
    } else {
        (1 << events.len()) - 1
    };
    let mut stack = vec![(0u128, start.clone())];
    while let Some((done, model)) = stack.pop() {
        if done == all {
            return Ok(model);
        }
        if !seen.insert((done, model.clone())) {
            continue;
        }
        if done.count_ones() > best.count_ones() {
            best = done;
        }
        let open = || (0..events.len()).filter(|i| done & (1 << i) == 0);
        let horizon = open().map(|i| events[i].ended).min().unwrap_or(u64::MAX);
        for i in open().filter(|i| events[*i].began <= horizon) {
            if let Some(next) = model.step(&events[i].action, &events[i].outcome) {
                stack.push((done | 1 << i, next));
            }
        }
    }
    let unexplained = (0..events.len()).filter(|i| best & (1 << i) == 0);
    let unexplained: Vec<_> = unexplained.map(|i| &events[i]).collect();
    Err(format!("no order explains {unexplained:#?}"))
}

impl Model {
    /// All names of live directories.
    pub fn entries(&self) -> impl Iterator<Item = (InodeId, &[u8], InodeId)> {
        self.entries
            .iter()
            .map(|((d, n), i)| (*d, n.as_slice(), *i))
    }
}
