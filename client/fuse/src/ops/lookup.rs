//! Names to attributes.

use eggs_proto::{Attributes, InodeId};

use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use eggs_proto::cdc::EntryName;

/// Attributes, and whether the kernel may use them for a while.
#[derive(Clone, Copy, Debug)]
pub struct SeenAttributes {
    /// The attributes. The inode is the one by which the kernel knows the file.
    pub attributes: Attributes,
    /// The inode number that programs see.
    pub number: InodeId,
    /// Whether they are of a file being written, and change with every write.
    pub pending: bool,
}

impl SeenAttributes {
    /// Of a published inode.
    pub const fn published(attributes: Attributes) -> Self {
        Self {
            attributes,
            number: attributes.inode,
            pending: false,
        }
    }

    /// Of a file being written.
    pub const fn pending(attributes: Attributes) -> Self {
        Self {
            attributes,
            number: attributes.inode,
            pending: true,
        }
    }
}

impl FileSystem {
    /// The inode of a name. A file being written on this mount comes before the version that other
    /// clients see.
    pub async fn lookup(&self, caller: Caller, place: EntryName) -> FsResult<SeenAttributes> {
        self.reopening.looked_up(caller.pid);
        let target = self
            .reopening
            .target(caller.pid)
            .and_then(|node| self.files.get(node));
        let target = target.filter(|file| file.expects(caller.pid) && file.has_name(&place));
        let here = || {
            self.files
                .at(&place)
                .filter(|file| file.answers_lookup(caller.pid))
        };
        let seen = match target.or_else(here) {
            Some(file) => SeenAttributes::pending(file.attributes()),
            None => self.lookup_in_cluster(&place).await?,
        };
        if seen.attributes.links > 1 && !seen.attributes.inode.is_directory() {
            self.reopening.found_link(caller.pid, place.clone());
        }
        self.groups.note(&seen.attributes);
        let mut names = self.names.lock();
        if seen.attributes.links == 1 && !seen.pending {
            names.has_only(&place, seen.attributes.inode);
        }
        names.looked_up(place, seen.attributes.inode);
        drop(names);
        if self.settings.cache.is_zero() && !seen.pending {
            self.recent.put(caller.pid, seen.attributes);
        }
        Ok(seen)
    }

    async fn lookup_in_cluster(&self, place: &EntryName) -> FsResult<SeenAttributes> {
        let idle = self.files.at(place);
        let version = idle.as_ref().and_then(|file| file.unchanged_version());
        let found = self.backlog.ask(self.backend.lookup(place)).await;
        let is_filled = |found| idle.as_ref().is_some_and(|file| file.is_filled(found));
        let current = match &found {
            Ok(attributes) if is_filled(attributes) => None,
            Ok(attributes) => Some(attributes.inode),
            Err(Errno::NOENT) => None,
            Err(errno) => return Err(*errno),
        };
        if let (Some(file), Some(version)) = (&idle, version)
            && current != Some(version)
        {
            file.outdate(place, version);
            self.files.update_names(file);
        }
        let attributes = found?;
        let idle = idle.filter(|file| current.is_some_and(|inode| file.is_next_of(inode)));
        let same = self.files.get(attributes.inode);
        // A hard link of a file that has lost its name here.
        if let Some(file) = &same
            && file.is_removed()
            && !file.has_name(place)
        {
            self.forget_file(file);
            return Ok(SeenAttributes::published(attributes));
        }
        Ok(match same.or(idle) {
            Some(file) if file.is_pending() => SeenAttributes::pending(file.attributes()),
            Some(file) => SeenAttributes::pending(Attributes {
                inode: file.node,
                ..attributes
            }),
            None => SeenAttributes::published(attributes),
        })
    }

    /// Finds an inode again that the kernel, or an NFS client, knows by its number.
    pub async fn lookup_inode(&self, inode: InodeId) -> FsResult<Attributes> {
        let seen = self.getattr(Caller::KERNEL, inode).await?;
        self.names.lock().referenced(inode);
        Ok(seen.attributes)
    }

    /// The parent of a directory.
    pub async fn lookup_parent(&self, dir: InodeId) -> FsResult<Attributes> {
        self.lookup_inode(self.backend.parent(dir).await?).await
    }

    /// Attributes of an inode, perhaps those that the same thread has just been told.
    pub async fn getattr_by(&self, caller: Caller, inode: InodeId) -> FsResult<SeenAttributes> {
        match self.recent.get(caller.pid, inode) {
            Some(attributes) if self.files.get(inode).is_none() => {
                Ok(SeenAttributes::published(attributes))
            }
            Some(_) | None => self.getattr(caller, inode).await,
        }
    }

    /// Attributes of an inode.
    pub async fn getattr(&self, caller: Caller, inode: InodeId) -> FsResult<SeenAttributes> {
        let Some(file) = self.files.get(inode) else {
            let found = self.backlog.ask(self.backend.stat(inode)).await;
            let mut attributes = found.map_err(|errno| self.stale_if_gone(inode, errno))?;
            self.groups.note(&attributes);
            // For the cluster a snapshot still has the file.
            if attributes.links == 1 && self.names.lock().is_removed(inode) {
                attributes.links = 0;
            }
            return Ok(SeenAttributes::published(attributes));
        };
        let attributes = match file.visible() {
            None => file.attributes(),
            Some(visible) => Attributes {
                inode,
                ..self.backend.stat(visible).await?
            },
        };
        Ok(SeenAttributes {
            number: file.shown_number(caller.pid),
            ..SeenAttributes::pending(attributes)
        })
    }

    /// A file that was published as another inode is gone after its close, but its name is not.
    /// `ESTALE` makes the kernel look the name up again.
    pub(super) fn stale_if_gone(&self, inode: InodeId, errno: Errno) -> Errno {
        let has_name = || self.names.lock().last_place(inode).is_some();
        if errno == Errno::NOENT && !inode.is_directory() && has_name() {
            Errno::STALE
        } else {
            errno
        }
    }

    /// The kernel dropped references to an inode.
    pub fn forget(&self, inode: InodeId, lookups: u64) {
        if self.names.lock().forget(inode, lookups) {
            self.groups.forget(inode);
        }
    }

    /// Target of a symlink.
    pub async fn read_link(&self, inode: InodeId) -> FsResult<Vec<u8>> {
        self.backend.read_link(inode).await
    }
}
