//! How the cache follows the changes and delegations of its own client.

use std::time::Duration;

use eggs_proto::{Attributes, FileTime, InodeId, Name, NameHash, Time};

use super::{
    CachedDirectory, CachedFile, CachedName, DirectoryCache, KnownNames, NameState, QueryStamp,
    RemovedDirectory,
};
use crate::leases::file_cache::FileOrigin;

/// What a change has done to the attributes of its directory, apart from the number of names.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DirectoryEffect {
    Unknown,
    /// The directory has these times afterwards.
    Times {
        ctime: FileTime,
        mtime: FileTime,
    },
    /// The directory has these attributes afterwards.
    Attributes(Attributes),
}

impl DirectoryEffect {
    /// The effect of a change of names.
    pub(crate) const fn at(time: FileTime) -> Self {
        Self::Times {
            ctime: time,
            mtime: time,
        }
    }
}

impl From<Option<Time>> for DirectoryEffect {
    fn from(time: Option<Time>) -> Self {
        time.map_or(Self::Unknown, |time| Self::at(time.into()))
    }
}

/// A file that the lease of a directory covers, if that lease has not been interrupted since.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CoveredFile {
    pub(crate) dir: InodeId,
    pub(crate) since: QueryStamp,
    pub(crate) attributes: Attributes,
    /// The hash of its name.
    pub(crate) hash: NameHash,
}

impl CachedDirectory {
    /// `is_alone` is false if other changes of this client may have come after this one.
    fn apply_effect(&mut self, effect: DirectoryEffect, size: Option<u64>, is_alone: bool) {
        let known = self
            .attributes
            .zip(size)
            .map(|(known, size)| Attributes { size, ..known });
        self.attributes = match effect {
            DirectoryEffect::Times { ctime, mtime } => {
                self.latest = self.latest.max((ctime, mtime));
                known.map(|known| match is_alone || ctime > known.ctime {
                    true => Attributes {
                        ctime,
                        mtime,
                        ..known
                    },
                    false => known,
                })
            }
            DirectoryEffect::Attributes(told) => {
                self.obscured = self.changed;
                let known = known.filter(|known| is_alone || told.ctime >= known.ctime);
                known.map(|Attributes { size, .. }| Attributes { size, ..told })
            }
            DirectoryEffect::Unknown => {
                self.obscured = self.changed;
                None
            }
        };
    }
}

impl DirectoryCache {
    /// What the cache has of a file that this client is about to change.
    pub(crate) fn covered_file(&mut self, file: InodeId) -> Option<CoveredFile> {
        self.unpack_file(file);
        let cached = self.files.get(file)?;
        Some(CoveredFile {
            attributes: cached.attributes,
            hash: cached.hash,
            dir: self.covering_dir(file)?,
            since: self.query_stamp(),
        })
    }

    /// The inode of a name, if the lease of its directory is not interrupted.
    pub(crate) fn last_inode(&self, dir: InodeId, name: &Name) -> Option<InodeId> {
        let NameState::Inode(inode, _) = self.directories.get(&dir)?.name_state(dir, name) else {
            return None;
        };
        Some(inode)
    }

    /// Registers a change of this client to a file. [`DirectoryCache::end_file`] must follow.
    pub(crate) fn begin_file(&mut self, file: InodeId) {
        self.files.begin_change(file);
    }

    /// Records the end of a change to a file, and its result if that is known.
    pub(crate) fn end_file(&mut self, file: InodeId, result: Option<CoveredFile>) {
        let cached = result.and_then(
            |CoveredFile {
                 dir,
                 since,
                 attributes,
                 hash,
             }| {
                let directory = self.directories.get(&dir)?;
                let origin = FileOrigin {
                    dir,
                    listing: directory.since,
                };
                (directory.lease != 0 && directory.since < since.0).then_some(CachedFile {
                    origin,
                    attributes,
                    hash,
                    extents: None,
                    is_large: false,
                    next: None,
                })
            },
        );
        self.files.end_change(file, cached);
    }

    /// This client has made a directory, so its first use asks for a lease.
    pub(crate) fn note_own_directory(&mut self, now: Duration, dir: InodeId) {
        self.make_room(now, dir);
        self.provide_directory(dir).is_own = true;
    }

    /// This client has queued a new directory below a delegated one.
    pub(crate) fn add_delegated_directory(&mut self, parent: InodeId, attributes: Attributes) {
        let directory = CachedDirectory {
            delegated_until: self
                .directories
                .get(&parent)
                .map_or(Duration::ZERO, |it| it.delegated_until),
            is_held: true,
            is_own: true,
            names: KnownNames::of_empty_directory(),
            attributes: Some(attributes),
            ..CachedDirectory::default()
        };
        self.forget_dir(attributes.inode);
        self.names += directory.names.weight();
        self.directories.insert(attributes.inode, directory);
    }

    /// Begins or extends the delegation of a directory, or ends it with `None`.
    pub(crate) fn set_delegation(&mut self, now: Duration, dir: InodeId, until: Option<Duration>) {
        let directory = self.provide_directory(dir);
        directory.delegated_until = until.unwrap_or_default();
        directory.is_held &= until.is_some();
        directory.try_hold(now);
    }

    /// Registers a change of this client to some names. [`DirectoryCache::end_change`] must follow.
    pub(crate) fn begin_change(&mut self, dir: InodeId, names: &[Name]) -> QueryStamp {
        let query_stamp = self.query_stamp();
        self.unpack_directory(dir);
        let directory = self.directories.entry(dir).or_default();
        directory.changes += 1;
        directory.catalog.clear();
        directory.paths.note_own_change();
        for name in names {
            if let NameState::Inode(inode, _) = directory.name_state(dir, name) {
                self.files.forget_file(inode);
            }
            let changing = directory.changing.entry(name.clone()).or_default();
            changing.count += 1;
            changing.overlap |= changing.count > 1;
        }
        query_stamp
    }

    /// Records the end of a change and what its names refer to now.
    pub(crate) fn end_change(
        &mut self,
        dir: InodeId,
        query_stamp: QueryStamp,
        names: &[(Name, NameState)],
        effect: impl Into<DirectoryEffect>,
    ) {
        self.clock += 1;
        let ended = self.clock;
        let Some(directory) = self.directories.get_mut(&dir) else {
            return;
        };
        directory.changes = directory.changes.saturating_sub(1);
        let is_alone = std::mem::replace(&mut directory.changed, ended) < query_stamp.0;
        // Without a continuous lease, other clients may have changed the same names later.
        let is_latest = directory.since < query_stamp.0;
        let effect = if is_latest {
            effect.into()
        } else {
            DirectoryEffect::Unknown
        };
        let mut size = directory.attributes.map(|known| known.size);
        for (name, stands) in names {
            let mut stands = if is_latest {
                *stands
            } else {
                NameState::Unknown
            };
            if let Some(changing) = directory.changing.get_mut(name) {
                if changing.overlap {
                    stands = NameState::Unknown;
                }
                changing.count -= 1;
                if changing.count == 0 {
                    directory.changing.remove(name);
                }
            }
            let key = directory.name_key(dir, name);
            let before = directory.names.state_of(&key);
            self.names -= directory.names.weight();
            directory.names.insert(key, CachedName::new(stands, ended));
            self.names += directory.names.weight();
            size = match (before, stands) {
                (NameState::Free, NameState::Inode(..)) => size.map(|size| size + 1),
                (NameState::Inode(..), NameState::Free) => size.map(|size| size.saturating_sub(1)),
                (NameState::Free, NameState::Free)
                | (NameState::Inode(..), NameState::Inode(..)) => size,
                (NameState::Unknown, _) | (_, NameState::Unknown) => None,
            };
        }
        directory.apply_effect(effect, size, is_alone);
        // A copy adds millions of names without ever taking a lease.
        if directory.awaits_first_lease() {
            self.names -= std::mem::take(&mut directory.names).weight();
        }
    }

    /// Returns the directory that disappears when this name is removed or replaced.
    pub(crate) fn directory_at(
        &self,
        now: Duration,
        dir: InodeId,
        name: &Name,
    ) -> RemovedDirectory {
        match self.name_state(now, dir, name) {
            NameState::Inode(inode, _) if inode.is_directory() => RemovedDirectory::One(inode),
            NameState::Inode(..) | NameState::Free => RemovedDirectory::None,
            NameState::Unknown => RemovedDirectory::Any,
        }
    }

    pub(crate) fn forget_dir(&mut self, dir: InodeId) {
        self.unpack_directory(dir);
        if let Some(gone) = self.directories.remove(&dir) {
            self.names -= gone.names.weight();
        }
    }
}
