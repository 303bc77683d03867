//! Delete markers and discarded versions.

use eggs_proto::shard::{MarkerKind, Replace, VersionKind};
use eggs_proto::{InodeId, InodeKind, Refusal};

use crate::{Directory, Entry, Model, ModelVersion};

impl Model {
    /// Deletes the file of a name, if there is one, and adds a delete marker with this number.
    pub fn mark_deleted(
        &mut self,
        at: &Entry,
        marker: InodeId,
        kind: MarkerKind,
    ) -> Result<(), Refusal> {
        if has_file(self.attached(at.dir)?, at).is_some() {
            self.unlink(at)?;
        }
        self.attached(at.dir)?.old.push(ModelVersion {
            owned: false,
            kind: kind.into(),
            shown: false,
            ..ModelVersion::new(&at.name, marker)
        });
        Ok(())
    }

    /// Takes a file or a marker off the list of versions of a name. If it was the newest entry, the
    /// next one gets the free name, unless that is a marker.
    pub fn discard_version(&mut self, at: &Entry, inode: InodeId) -> Result<(), Refusal> {
        let before = self.clone();
        let discarded = self.try_discard(at, inode);
        if discarded.is_err() {
            *self = before;
        }
        discarded
    }

    fn try_discard(&mut self, at: &Entry, inode: InodeId) -> Result<(), Refusal> {
        let is_current = has_file(self.directory(at)?, at) == Some(inode);
        if is_current {
            self.unlink(at)?;
        }
        let dir = self.directory(at)?;
        let is_wanted =
            |old: &ModelVersion| old.inode == inode && (is_current || is_discardable(old, at));
        let index = dir.old.iter().rposition(is_wanted);
        let index = index.ok_or(Refusal::NoVersion)?;
        let was_newest = is_current || newest_listed(dir, at) == Some(index);
        if dir.old[index].kind.is_marker() {
            dir.old.remove(index);
        } else {
            dir.old[index].kind = VersionKind::Discarded;
        }
        let is_free = !dir.entries.contains_key(&at.name) && !dir.reserved.contains_key(&at.name);
        match newest_listed(dir, at) {
            Some(next) if was_newest && is_free && !dir.old[next].kind.is_marker() => {
                self.undelete(at, next, Replace::Never)
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The directory of a name, removed or not.
    fn directory(&mut self, at: &Entry) -> Result<&mut Directory, Refusal> {
        self.directories.get_mut(&at.dir).ok_or(Refusal::NotFound)
    }
}

fn has_file(dir: &Directory, at: &Entry) -> Option<InodeId> {
    let current = dir.entries.get(&at.name).copied();
    current.filter(|inode| inode.kind() == InodeKind::File)
}

fn is_discardable(old: &ModelVersion, at: &Entry) -> bool {
    let is_file = old.owned && old.inode.kind() == InodeKind::File;
    old.name == at.name && (old.kind.is_marker() || (is_file && old.kind == VersionKind::Version))
}

fn newest_listed(dir: &Directory, at: &Entry) -> Option<usize> {
    let is_listed =
        |old: &ModelVersion| is_discardable(old, at) && (old.shown || old.kind.is_marker());
    dir.old.iter().rposition(is_listed)
}
