//! What becomes of a file whose name another client has created, replaced, moved or removed.
//!
//! **Invariant:** a publication replaces content that this mount has not seen only if a program
//! has truncated the file or renamed it there. Otherwise the close fails.
//!
//! **Invariant:** a close succeeds without a publication only if nothing was written, or if the
//! file was removed.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DirectoryCursor, Replace};
use eggs_proto::{Attributes, InodeId, InodeKind, Name};

use super::SharedFile;
use crate::backend::{
    ListDetail, ListFrom, Listing, PublishError, PublishTarget, StorageBackend, VersionFate,
};
use crate::errno::{Errno, FsResult};

/// Entries of a directory that are listed at once to find a renamed file.
const SEARCHED_PAGE: u32 = 1024;
/// Most such lists.
const SEARCHED_PAGES_MAX: usize = 100;
/// Most renames that one publication follows.
const FOLLOWED_MAX: u32 = 4;

/// How a refused publication goes on.
pub(super) enum Resolution {
    /// With another name or target.
    Again,
    /// There is nothing to publish.
    Done,
}

impl SharedFile {
    /// Decides about a refused publication. An error is final.
    pub(super) async fn resolve(
        &self,
        backend: &dyn StorageBackend,
        target: PublishTarget,
        error: PublishError,
    ) -> Result<Resolution, PublishError> {
        match (target, error) {
            (PublishTarget::Name(Replace::Never), PublishError::Failed(Errno::EXIST))
                if self.state.lock().shares_name =>
            {
                self.meet_created(backend).await
            }
            // Another name of the old version may be a backup: it must keep its content.
            (PublishTarget::Version { .. }, PublishError::Gone | PublishError::Conflict)
                if self.state.lock().overwrites =>
            {
                self.state.lock().target = PublishTarget::Name(Replace::Files);
                Ok(Resolution::Again)
            }
            (
                PublishTarget::Version { of } | PublishTarget::Content { of },
                PublishError::Gone | PublishError::Conflict,
            ) => self.follow(backend, of, error).await,
            _ => Err(error),
        }
    }

    /// Another client has created the same name.
    async fn meet_created(&self, backend: &dyn StorageBackend) -> Result<Resolution, PublishError> {
        let theirs = match backend.lookup(&self.place()).await {
            Ok(theirs) => Some(theirs).filter(|theirs| theirs.inode.kind() == InodeKind::File),
            Err(Errno::NOENT) => None, // only reserved, or removed again
            Err(errno) => return Err(PublishError::Failed(errno)),
        };
        let mut state = self.state.lock();
        state.target = match theirs {
            None => PublishTarget::Name(Replace::Files),
            // As if `touch` had come first. A later write can only fill their file.
            Some(theirs) if !state.changed && state.further.is_empty() => {
                state.target = PublishTarget::Content { of: theirs.inode };
                state.visible = Some(theirs.inode);
                state.outdated_at = Some(state.place.clone());
                state.publication.published();
                return Ok(Resolution::Done);
            }
            Some(theirs) if theirs.size == 0 && state.xattrs.is_empty() => {
                PublishTarget::Content { of: theirs.inode }
            }
            Some(_) => return Err(PublishError::Conflict),
        };
        Ok(Resolution::Again)
    }

    /// The name no longer stands for `of`, or another client has filled that file.
    async fn follow(
        &self,
        backend: &dyn StorageBackend,
        of: InodeId,
        error: PublishError,
    ) -> Result<Resolution, PublishError> {
        let place = self.place();
        let fate = backend
            .fate(&place, of)
            .await
            .map_err(PublishError::Failed)?;
        let followed = {
            let mut state = self.state.lock();
            state.followed += 1;
            state.followed
        };
        if fate == VersionFate::Moved && followed <= FOLLOWED_MAX {
            // As `logrotate` does.
            let renamed = other_name(backend, &place, of).await;
            if let Some(name) = renamed.map_err(PublishError::Failed)? {
                self.state.lock().place.name = name;
                return Ok(Resolution::Again);
            }
        }
        let mut state = self.state.lock();
        if state.overwrites {
            state.target = PublishTarget::Name(Replace::Files);
            Ok(Resolution::Again)
        } else if error == PublishError::Gone && fate == VersionFate::Removed {
            state.publication.removed(); // what is written to a removed file has no name
            Ok(Resolution::Done)
        } else {
            Err(PublishError::Conflict)
        }
    }

    /// The inode that other clients see, if this mount has no newer content.
    pub fn unchanged_version(&self) -> Option<InodeId> {
        let state = self.state.lock();
        state.visible.filter(|_| state.publication.is_unchanged())
    }

    /// Another client has replaced or removed `version` at `place`. From now on, new opens of that
    /// name do not join this file, unless it has changed meanwhile.
    pub fn outdate(&self, place: &EntryName, version: InodeId) {
        let mut state = self.state.lock();
        if state.publication.is_unchanged()
            && state.visible == Some(version)
            && state.place == *place
        {
            state.outdated_at = Some(place.clone());
        }
    }

    /// Returns true if another client has filled the empty version that this mount has published.
    pub fn is_filled(&self, current: &Attributes) -> bool {
        let state = self.state.lock();
        let fills = state.target == PublishTarget::Content { of: current.inode };
        fills && state.publication.is_unchanged() && current.size > 0
    }

    /// Returns true if it stands for an empty file that no process of this mount has written to.
    pub fn waits_to_fill(&self) -> bool {
        let state = self.state.lock();
        state.publication.is_unchanged() && state.target == PublishTarget::Content { of: self.node }
    }
}

/// Searches the directory of `place` for another name of a file.
pub(super) async fn other_name(
    backend: &dyn StorageBackend,
    place: &EntryName,
    file: InodeId,
) -> FsResult<Option<Name>> {
    let mut after = None;
    for _ in 0..SEARCHED_PAGES_MAX {
        let from = ListFrom {
            dir: place.dir,
            after,
            limit: SEARCHED_PAGE,
            detail: ListDetail::Names,
        };
        let Listing { entries, more } = match backend.list(from).await {
            Err(Errno::NOENT) => return Ok(None),
            listed => listed?,
        };
        let mut others = entries.iter().filter(|entry| entry.name != place.name);
        if let Some(found) = others.find(|entry| entry.dentry.inode == file) {
            return Ok(Some(found.name.clone()));
        }
        let Some(last) = entries.into_iter().last().filter(|_| more) else {
            return Ok(None);
        };
        after = Some(DirectoryCursor {
            hash: last.hash,
            name: Some(last.name),
        });
    }
    Ok(None)
}
