//! The directories whose totals include a file. A change of its size has to reach them.

use eggs_proto::InodeId;
use serde::{Deserialize, Serialize};

use super::{FileLifecycle, FileRecord};

/// The directories that count a file. Nearly all files have exactly one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountingParents {
    /// Directories of this shard, in the order of their numbers.
    pub(crate) local: Vec<LocalParent>,
    /// Directories of other shards that have asked for reports, the latest one last. Some may no
    /// longer have the file.
    pub(crate) watchers: Vec<InodeId>,
}

/// A directory of the same shard in which a dentry or an owned version refers to the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalParent {
    pub(crate) dir: InodeId,
    pub(crate) current: u32,
    /// The number of owned versions.
    pub(crate) old: u32,
}

impl LocalParent {
    /// Returns true if a dentry or owned version of the directory refers to the file.
    pub(crate) const fn is_referenced(&self) -> bool {
        self.current > 0 || self.old > 0
    }
}

impl CountingParents {
    /// The names of the file in a directory of this shard.
    pub(crate) fn in_directory(&self, dir: InodeId) -> LocalParent {
        let known = self.local.iter().find(|holder| holder.dir == dir);
        known.copied().unwrap_or(LocalParent {
            dir,
            current: 0,
            old: 0,
        })
    }

    /// Sets the names of the file in a directory of this shard.
    pub(crate) fn set_holder(&mut self, holder: LocalParent) {
        self.local.retain(|known| known.dir != holder.dir);
        if holder.is_referenced() {
            let at = self.local.partition_point(|known| known.dir < holder.dir);
            self.local.insert(at, holder);
        }
    }
}

impl FileRecord {
    /// Returns true if all that owns the file are old versions on this shard.
    pub(crate) fn is_removed(&self) -> bool {
        let is_here = matches!(self.lifecycle, FileLifecycle::Published { owners: 1.., .. });
        is_here && self.parents.local.iter().all(|holder| holder.current == 0)
    }

    /// Returns true if all names and old versions of the file are in one directory.
    ///
    /// The shard learns of a directory on another shard about a second after the file has moved
    /// there, and may remember it after the file has left.
    pub(crate) fn is_only_in(&self, dir: InodeId) -> bool {
        let CountingParents { local, watchers } = &self.parents;
        let all = local.iter().map(|holder| &holder.dir).chain(watchers);
        matches!(self.lifecycle, FileLifecycle::Published { .. }) && all.eq([&dir])
    }

    /// All directories with a name or an old version of the file. Those of other shards are as late
    /// as in [`Self::is_only_in`].
    pub(crate) fn directories(&self) -> impl Iterator<Item = InodeId> {
        let is_here = matches!(self.lifecycle, FileLifecycle::Published { owners: 1.., .. });
        let watchers = self.parents.watchers.iter().filter(move |_| !is_here);
        let local = self.parents.local.iter().map(|holder| holder.dir);
        local.chain(watchers.copied())
    }

    /// The directories with a current name of the file, those of this shard first.
    ///
    /// The shard learns of a directory on another shard about a second after the file has moved
    /// there. It cannot tell a name there from an old version, nor from a hard link that is gone.
    pub(crate) fn naming_directories(&self) -> impl Iterator<Item = InodeId> {
        let CountingParents { local, watchers } = &self.parents;
        let away = match self.lifecycle {
            FileLifecycle::Published { owners: 0, .. } => 1,
            FileLifecycle::CrossLinked {
                away: 1..,
                names: 1..,
                ..
            } => watchers.len(),
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Transient(_)
            | FileLifecycle::Held { .. } => 0,
        };
        let named = local.iter().filter(|holder| holder.current > 0);
        let latest = watchers.iter().rev().take(away);
        named.map(|holder| holder.dir).chain(latest.copied())
    }

    /// The directory whose quotas limit the growth of the file: one with a current name of it.
    pub(crate) fn charged_directory(&self) -> Option<InodeId> {
        self.naming_directories().next()
    }
}
