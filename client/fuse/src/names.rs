//! Under which names the kernel knows an inode.
//!
//! The kernel opens and truncates by inode number alone, but replacing a file needs its name. The
//! kernel looked that up before. A file with several names is replaced under the one that its
//! thread looked up ([`crate::reopening`]), or else under the one that was looked up last.
//!
//! **Invariant:** an entry lives as long as the kernel remembers the inode (lookups minus forgets),
//! so memory is bounded by the kernel's own cache.

use std::collections::HashMap;

use eggs_proto::InodeId;

use crate::versions::{FileVersions, NextVersion};
use eggs_proto::cdc::EntryName;

/// Most names remembered of one inode.
const NAMES_MAX: usize = 16;

/// Names of the inodes that the kernel remembers.
#[derive(Debug, Default)]
pub struct NameTable {
    inodes: HashMap<InodeId, KnownInode>,
    places: HashMap<EntryName, InodeId>,
    versions: FileVersions,
}

#[derive(Debug, Default)]
struct KnownInode {
    /// The latest last.
    places: Vec<EntryName>,
    /// A name that another inode has taken over.
    former: Option<EntryName>,
    /// Its last known name was removed by this mount.
    removed: bool,
    /// This mount has published newer content of the file as another inode.
    superseded: bool,
    lookups: u64,
}

impl NameTable {
    /// The kernel was told that `place` stands for `inode`, and counts a reference.
    pub fn looked_up(&mut self, place: EntryName, inode: InodeId) {
        self.referenced(inode);
        self.assign(place, inode);
    }

    /// The inode at `place` has no other name, whatever the kernel was told before.
    pub fn has_only(&mut self, place: &EntryName, inode: InodeId) {
        let known = self
            .inodes
            .get(&inode)
            .map_or(&[][..], |known| &known.places);
        let others = known.iter().filter(|other| *other != place).cloned();
        for other in others.collect::<Vec<_>>() {
            self.removed(&other);
        }
    }

    /// The kernel was told of a new hard link. The source stays the latest name: the kernel may
    /// still use that one without a lookup.
    pub fn linked(&mut self, source: EntryName, target: EntryName, inode: InodeId) {
        self.looked_up(target, inode);
        if self.inode(&source) == Some(inode) {
            self.assign(source, inode);
        }
    }

    /// The kernel was told of an inode without a name, and counts a reference.
    pub fn referenced(&mut self, inode: InodeId) {
        self.inodes.entry(inode).or_default().lookups += 1;
    }

    /// The kernel dropped references. Returns true if it has none left.
    pub fn forget(&mut self, inode: InodeId, lookups: u64) -> bool {
        let Some(known) = self.inodes.get_mut(&inode) else {
            return true;
        };
        known.lookups = known.lookups.saturating_sub(lookups);
        if known.lookups > 0 {
            return false;
        }
        for place in self.inodes.remove(&inode).unwrap_or_default().places {
            if self.places.get(&place) == Some(&inode) {
                self.places.remove(&place);
            }
        }
        let is_remembered = |version| self.inodes.contains_key(&version);
        self.versions.prune(inode, is_remembered);
        true
    }

    /// A file has a new version.
    pub fn next_version(&mut self, next: NextVersion) {
        let is_remembered = |version| self.inodes.contains_key(&version);
        self.versions.add(next, is_remembered);
    }

    /// The inode that stands for all versions of a file.
    pub fn version_key(&self, inode: InodeId) -> InodeId {
        self.versions.key(inode)
    }

    /// The name under which an inode was last seen.
    pub fn place(&self, inode: InodeId) -> Option<&EntryName> {
        self.inodes.get(&inode)?.places.last()
    }

    /// The same, or else the name that another inode has now.
    pub fn last_place(&self, inode: InodeId) -> Option<&EntryName> {
        let known = self.inodes.get(&inode)?;
        known.places.last().or(known.former.as_ref())
    }

    /// Returns true if this mount has removed all names that it knew.
    pub fn is_removed(&self, inode: InodeId) -> bool {
        self.inodes.get(&inode).is_some_and(|known| known.removed)
    }

    /// The names of an inode lead to a newer version now, although the kernel was told otherwise.
    pub fn supersede(&mut self, inode: InodeId) {
        if let Some(known) = self.inodes.get_mut(&inode) {
            known.superseded = true;
        }
    }

    /// Returns true after [`NameTable::supersede`], until a lookup finds the inode again.
    pub fn is_superseded(&self, inode: InodeId) -> bool {
        self.inodes
            .get(&inode)
            .is_some_and(|known| known.superseded)
    }

    /// The name was removed, not given to another inode.
    pub fn unlinked(&mut self, place: &EntryName) {
        let inode = self.inode(place);
        self.removed(place);
        if let Some(known) = inode.and_then(|inode| self.inodes.get_mut(&inode)) {
            known.removed = known.places.is_empty();
        }
    }

    /// A name of an inode in a directory.
    pub fn place_in(&self, inode: InodeId, dir: InodeId) -> Option<&EntryName> {
        let places = &self.inodes.get(&inode)?.places;
        places.iter().rfind(|place| place.dir == dir)
    }

    /// The inode that was last seen at a place.
    pub fn inode(&self, place: &EntryName) -> Option<InodeId> {
        self.places.get(place).copied()
    }

    /// The inode of `source` is now at `target`.
    pub fn renamed(&mut self, source: &EntryName, target: EntryName) {
        let moved = self.inode(source);
        self.removed(source);
        self.unlinked(&target);
        if let Some(inode) = moved {
            self.assign(target, inode);
        }
    }

    /// Both places changed their inodes.
    pub fn exchanged(&mut self, a: &EntryName, b: &EntryName) {
        let (at_a, at_b) = (self.inode(a), self.inode(b));
        self.removed(a);
        self.removed(b);
        if let Some(inode) = at_a {
            self.assign(b.clone(), inode);
        }
        if let Some(inode) = at_b {
            self.assign(a.clone(), inode);
        }
    }

    /// The place stands for no inode now.
    pub fn removed(&mut self, place: &EntryName) {
        if let Some(inode) = self.places.remove(place)
            && let Some(known) = self.inodes.get_mut(&inode)
        {
            known.places.retain(|known| known != place);
        }
    }

    fn assign(&mut self, place: EntryName, inode: InodeId) {
        if !self.inodes.contains_key(&inode) {
            return;
        }
        let before = self.inode(&place);
        self.removed(&place);
        if let Some(known) = before.and_then(|before| self.inodes.get_mut(&before)) {
            known.former = Some(place.clone());
        }
        let Some(known) = self.inodes.get_mut(&inode) else {
            return;
        };
        if known.places.len() == NAMES_MAX {
            let oldest = known.places.remove(0);
            self.places.remove(&oldest);
        }
        known.removed = false;
        known.superseded = false;
        known.places.push(place.clone());
        self.places.insert(place, inode);
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, Name, ShardId};

    use super::*;

    fn place(name: &str) -> EntryName {
        EntryName {
            dir: InodeId::ROOT,
            name: Name::new(name).unwrap(),
        }
    }

    fn file(counter: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(0), counter)
    }

    #[test]
    fn forgetting_leaves_nothing() {
        let mut names = NameTable::default();
        names.looked_up(place("a"), file(1));
        names.looked_up(place("a"), file(1));
        names.forget(file(1), 1);
        assert_eq!(names.place(file(1)), Some(&place("a")));
        names.forget(file(1), 1);
        assert!(names.inodes.is_empty() && names.places.is_empty());
    }

    #[test]
    fn a_rename_moves_the_name_and_takes_that_of_the_loser() {
        let mut names = NameTable::default();
        names.looked_up(place("a"), file(1));
        names.looked_up(place("b"), file(2));
        names.renamed(&place("a"), place("b"));
        assert_eq!(names.place(file(1)), Some(&place("b")));
        assert_eq!(names.place(file(2)), None);
        assert_eq!(names.inode(&place("a")), None);
        names.forget(file(2), 1);
        assert_eq!(names.inode(&place("b")), Some(file(1)));
    }

    #[test]
    fn a_file_may_have_several_names() {
        let mut names = NameTable::default();
        names.looked_up(place("a"), file(1));
        names.looked_up(place("b"), file(1));
        assert_eq!(names.place(file(1)), Some(&place("b")));
        assert_eq!(names.inode(&place("a")), Some(file(1)));
        names.removed(&place("b"));
        assert_eq!(names.place(file(1)), Some(&place("a")));
        for number in 0..100 {
            names.looked_up(place(&number.to_string()), file(1));
        }
        assert_eq!(names.places.len(), NAMES_MAX);
        assert!(names.forget(file(1), 102) && names.places.is_empty());
    }

    #[test]
    fn an_exchange_swaps() {
        let mut names = NameTable::default();
        names.looked_up(place("a"), file(1));
        names.looked_up(place("b"), file(2));
        names.exchanged(&place("a"), &place("b"));
        assert_eq!(names.place(file(1)), Some(&place("b")));
        assert_eq!(names.place(file(2)), Some(&place("a")));
    }

    #[test]
    fn a_name_given_to_another_inode_is_not_taken_back_by_forgetting_the_first() {
        let mut names = NameTable::default();
        names.looked_up(place("a"), file(1));
        names.looked_up(place("a"), file(2));
        names.forget(file(1), 1);
        assert_eq!(names.inode(&place("a")), Some(file(2)));
    }
}
