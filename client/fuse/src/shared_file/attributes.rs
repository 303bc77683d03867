//! Attributes of a file that is open for writing.
//!
//! **Invariant:** other clients get each change: with the publication, or right after it if the
//! publication was under way already.
//!
//! **Invariant:** a publication keeps what other clients have changed before it began, unless this
//! mount has changed the same attribute.

use eggs_proto::{AttributeChange, Attributes, InodeId};

use super::{SharedFile, State};
use crate::attr::{changed, merged};
use crate::backend::{PublishTarget, StorageBackend};
use crate::errno::{Errno, FsResult};

impl SharedFile {
    /// Attributes as this mount knows them.
    pub fn attributes(&self) -> Attributes {
        self.state.lock().attributes
    }

    /// Notes changed attributes for the next publication. Returns the inode that has to be changed
    /// as well.
    pub fn change(&self, change: AttributeChange) -> Option<InodeId> {
        let mut state = self.state.lock();
        state.attributes = changed(state.attributes, change);
        let visible = state.visible();
        match visible {
            Some(_) => state.known = changed(state.known, change),
            None => state.unsent = merged(state.unsent, change),
        }
        visible
    }

    /// The inode that has its attributes for other clients, unless this mount has newer ones.
    pub fn visible(&self) -> Option<InodeId> {
        self.state.lock().visible()
    }

    /// Takes over the owner, mode and extended attributes that other clients have given to the
    /// visible version. The publication itself reports if that is gone or out of reach.
    pub(super) async fn adopt_changes(&self, backend: &dyn StorageBackend) {
        let visible = {
            let state = self.state.lock();
            state.visible.filter(|_| state.publication.is_pending())
        };
        let Some(visible) = visible else { return };
        // Also of an empty file: one that cannot be filled in place gets a new version.
        let (current, xattrs) = futures::join!(backend.stat(visible), backend.xattrs(visible));
        let state = &mut *self.state.lock();
        if let Ok(all) = xattrs {
            state.xattrs = all.into_iter().map(|one| (one.name, one.value)).collect();
        }
        let Ok(current) = current else { return };
        let (own, known, set) = (&mut state.attributes, &state.known, state.unsent);
        for (own, known, current, set) in [
            (&mut own.mode, known.mode, current.mode, set.mode),
            (&mut own.uid, known.uid, current.uid, set.uid),
            (&mut own.gid, known.gid, current.gid, set.gid),
        ] {
            // A write may have cleared a set-id bit.
            if set.is_none() && *own == known {
                *own = current;
            }
        }
    }

    /// Ends a successful publication. Sends the changes of attributes that came too late for it
    /// first. Returns the version before, and how that went.
    pub(super) async fn end_publication(
        &self,
        backend: &dyn StorageBackend,
        inode: InodeId,
    ) -> (Option<InodeId>, FsResult<()>) {
        let mut result = Ok(());
        loop {
            let ended = self.state.lock().end_publication(inode);
            match ended {
                Ok(before) => return (before, result),
                Err(change) => match backend.set_attributes(inode, change).await {
                    // Another client has removed the file.
                    Ok(_) | Err(Errno::NOENT) => {}
                    Err(errno) => result = Err(errno),
                },
            }
        }
    }
}

impl State {
    pub(super) fn visible(&self) -> Option<InodeId> {
        let pending = self.publication.is_pending() || self.publication.is_removed();
        self.visible.filter(|_| !pending)
    }

    /// Other clients see all content. Returns the version before, or changes that they do not see
    /// yet.
    fn end_publication(&mut self, inode: InodeId) -> Result<Option<InodeId>, AttributeChange> {
        let unsent = std::mem::take(&mut self.unsent);
        if unsent != AttributeChange::default() {
            return Err(unsent);
        }
        self.publication.published();
        self.known = self.attributes;
        self.target = match self.attributes.size {
            0 => PublishTarget::Content { of: inode }, // another client may fill it
            _ => PublishTarget::Version { of: inode },
        };
        self.overwrites =
            std::mem::take(&mut self.truncated_again) && self.publication.has_several_writers();
        self.followed = 0;
        self.outdated_at = None;
        Ok(self.visible.replace(inode))
    }
}
