//! Delete markers and discarded versions.

use eggs_model::Entry;
use eggs_proto::Time;
use eggs_proto::shard::{DiscardVersion, MarkDeleted, MarkerKind};

use super::{Outcome, Run, missing_file};

impl Run {
    pub(super) fn mark_deleted(&mut self, at: &Entry, kind: MarkerKind) -> (Outcome, Outcome) {
        let real = self.published(MarkDeleted {
            dir: at.dir,
            name: at.name.clone(),
            expected: None,
            kind,
        });
        let marker = real.clone().unwrap_or_else(|_| missing_file());
        (real.map(drop), self.model.mark_deleted(at, marker, kind))
    }

    pub(super) fn discard_version(&mut self, at: &Entry, age: usize) -> (Outcome, Outcome) {
        let dir = &self.model.directories[&at.dir];
        let old = dir.old.iter().rev().filter(|old| old.name == at.name);
        let current = dir.entries.get(&at.name).copied();
        let mut all = current.into_iter().chain(old.map(|old| old.inode));
        let inode = all.nth(age).unwrap_or_else(missing_file);
        let real = self.change(DiscardVersion {
            dir: at.dir,
            name: at.name.clone(),
            inode,
            since: Time(0),
        });
        (real, self.model.discard_version(at, inode))
    }
}
