//! Finds directories that are below themselves, in bounded memory.
//!
//! The search uses pointer jumping (Wyllie, 1979) on sorted streams. Each round doubles the
//! distance at which a directory knows its ancestor. It drops the directories whose way up ends,
//! and those that are the ancestor of none. When a round drops nothing, only loops are left.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use eggs_collections::{MergeSort, ScratchSpace};
use eggs_proto::InodeId;
use eggs_proto::fsck::Claim;
use serde::{Deserialize, Serialize};

use crate::RUN_RECORDS;
use crate::names::created_at;

/// The order of the records of one directory.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum EdgeEnd {
    /// The record has the name of the directory, and its ancestor.
    Lower,
    /// The record has a directory whose ancestor it is.
    Upper,
}

type SortedEdges = MergeSort<(InodeId, EdgeEnd), (InodeId, Option<Claim>)>;

pub(crate) struct LoopSearch {
    space: ScratchSpace,
    edges: SortedEdges,
    directories: u64,
}

impl LoopSearch {
    pub(crate) const fn new(space: ScratchSpace) -> Self {
        Self {
            space,
            edges: MergeSort::new(space, RUN_RECORDS),
            directories: 0,
        }
    }

    /// Adds the only name of a directory.
    pub(crate) fn hard_link(&mut self, name: Claim) -> io::Result<()> {
        self.add_edge(name.owner.dir(), name)
    }

    fn add_edge(&mut self, ancestor: InodeId, name: Claim) -> io::Result<()> {
        let dir = name.inode;
        self.directories += 1;
        self.edges.push((ancestor, EdgeEnd::Upper), (dir, None))?;
        self.edges
            .push((dir, EdgeEnd::Lower), (ancestor, Some(name)))
    }

    /// Returns the newest name of each loop.
    pub(crate) fn finish(mut self) -> io::Result<Vec<Claim>> {
        loop {
            let before = self.directories;
            self = self.jump_pointers()?;
            if self.directories == before {
                break;
            }
        }
        let mut names = BTreeMap::new();
        for record in self.edges.finish()? {
            let (_, (_, name)) = record?;
            names.extend(name.map(|name| (name.inode, name)));
        }
        Ok(newest_of_each_loop(&names))
    }

    /// Runs one round. A directory stays if it is an ancestor, and if its ancestor has one.
    fn jump_pointers(self) -> io::Result<Self> {
        let mut halves =
            MergeSort::<InodeId, (Option<InodeId>, Option<Claim>)>::new(self.space, RUN_RECORDS);
        let mut current = None;
        for record in self.edges.finish()? {
            let ((dir, end), (other, name)) = record?;
            if end == EdgeEnd::Lower {
                current = Some((dir, other, name));
            } else if let Some((_, ancestor, name)) = current.as_mut().filter(|it| it.0 == dir) {
                halves.push(other, (Some(*ancestor), None))?;
                if name.is_some() {
                    halves.push(dir, (None, name.take()))?;
                }
            }
        }
        let (mut halves, mut next) = (halves.finish()?, Self::new(self.space));
        while let Some((_, both)) = halves.next_group()? {
            let ancestor = both.iter().find_map(|(ancestor, _)| *ancestor);
            let name = both.into_iter().find_map(|(_, name)| name);
            if let Some((ancestor, name)) = ancestor.zip(name) {
                next.add_edge(ancestor, name)?;
            }
        }
        Ok(next)
    }
}

/// Returns the newest name of each loop, given the one name of each directory.
pub(crate) fn newest_of_each_loop(names: &BTreeMap<InodeId, Claim>) -> Vec<Claim> {
    let (mut seen, mut found) = (BTreeSet::new(), Vec::new());
    for start in names.keys() {
        let (mut path, mut dir) = (Vec::new(), *start);
        while let Some(name) = names.get(&dir).filter(|_| seen.insert(dir)) {
            path.push(name);
            dir = name.owner.dir();
        }
        let ring = path.into_iter().skip_while(|name| name.inode != dir);
        found.extend(
            ring.max_by_key(|name| (created_at(name), name.inode))
                .cloned(),
        );
    }
    found
}
