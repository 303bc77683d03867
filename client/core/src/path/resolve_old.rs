//! Path resolution in the past.
//!
//! Each step considers the current dentry and the old versions of its directory. So a path may lead
//! through removed directories. Symlinks are not followed, because their old targets may have
//! changed.

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{Dentry, LookupName, OldVersion};
use eggs_proto::{InodeId, Name, Refusal, Time};

use super::walk::{PathStep, PathWalk};
use crate::client::Client;
use crate::error::ClientError;
use crate::namespace::{held_at, is_kept, was_published};

/// All versions of one name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Versions {
    /// Directory and name. The directory may be removed.
    pub entry: EntryName,
    /// The current version, if the name is taken.
    pub current: Option<Dentry>,
    /// Old versions, in the order of their removal.
    pub old: Vec<OldVersion>,
}

impl Versions {
    /// Returns the inode with the version that the name stood for at this time. That version may
    /// have grown since.
    pub fn inode_at(&self, time: Time) -> Option<InodeId> {
        // A file keeps its dentry when its content is replaced, so an old version comes first.
        let now = self.current.filter(|dentry| dentry.created <= time);
        let then = self.old_at(time).map(|old| old.inode);
        then.or(now.map(|dentry| dentry.inode))
    }

    /// Returns the old version that had the name at this time.
    pub fn old_at(&self, time: Time) -> Option<&OldVersion> {
        self.old.iter().find(|old| held_at(old, time))
    }

    /// Returns the draft that was set aside at exactly this time.
    pub fn set_aside_at(&self, time: Time) -> Option<&OldVersion> {
        let is_draft = |old: &&OldVersion| !was_published(old) && !old.kind.is_marker();
        let mut drafts = self.old.iter().filter(is_draft);
        drafts.find(|draft| draft.removed == time)
    }

    /// Returns when an old version got the name. Its dentry may have had other content before.
    pub fn start_of(&self, version: &OldVersion) -> Time {
        self.last_removal(version.key.created, version.removed)
    }

    /// Returns when the current version got the name.
    pub fn current_since(&self) -> Option<Time> {
        Some(self.last_removal(self.current?.created, Time(u64::MAX)))
    }

    /// Returns the last time before `end` at which a version lost the name, at least `start`.
    fn last_removal(&self, start: Time, end: Time) -> Time {
        let before = self.old.partition_point(|old| old.removed < end);
        let last = self.old.iter().take(before).rfind(|old| was_published(old));
        last.map_or(start, |old| old.removed.max(start))
    }

    /// Returns the restorable version that was removed last.
    pub fn newest_kept(&self) -> Option<&OldVersion> {
        self.old.iter().rev().find(|old| is_kept(old))
    }
}

impl Client {
    /// Returns the versions of the last name of a path, even if its directories are removed.
    ///
    /// Where a name on the way is free, the path leads through the newest restorable directory.
    ///
    /// # Errors
    /// `NotFound` or `NotDirectory` for a parent directory, [`ClientError::Name`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn versions(&self, path: impl AsRef<[u8]>) -> Result<Versions, ClientError> {
        self.old_walk(path.as_ref(), |versions| {
            let kept = versions.newest_kept().map(|old| old.inode);
            versions.current.map(|dentry| dentry.inode).or(kept)
        })
        .await
    }

    /// Like [`Client::versions`], but resolves the path as it was at `time`.
    ///
    /// Each shard has its own timestamps. [`Versions::inode_at`] returns the inode of that time.
    ///
    /// # Errors
    /// As [`Client::versions`]. A retry is safe.
    pub async fn versions_at(
        &self,
        path: impl AsRef<[u8]>,
        time: Time,
    ) -> Result<Versions, ClientError> {
        self.old_walk(path.as_ref(), |versions| versions.inode_at(time))
            .await
    }

    async fn old_walk(
        &self,
        path: &[u8],
        choose: impl Fn(&Versions) -> Option<InodeId>,
    ) -> Result<Versions, ClientError> {
        let mut walk = PathWalk::new(path)?;
        let last = walk.split_last().ok_or(Refusal::NotFound)?;
        let start = self.inner.start.enter_root(&mut walk)?;
        let mut way = vec![start];
        while let Some(step) = walk.next_step() {
            let name = match step {
                PathStep::Up => {
                    if way.len() > 1 {
                        way.pop();
                    }
                    continue;
                }
                PathStep::Down(name) => name,
            };
            let dir = way.last().copied().unwrap_or(start);
            let versions = self.name_versions(dir, name).await?;
            let found = choose(&versions).ok_or(Refusal::NotFound)?;
            if !found.is_directory() {
                return Err(Refusal::NotDirectory.into());
            }
            way.push(found);
        }
        let dir = way.last().copied().unwrap_or(start);
        self.name_versions(dir, last).await
    }

    pub(super) async fn name_versions(
        &self,
        dir: InodeId,
        name: Name,
    ) -> Result<Versions, ClientError> {
        let query = LookupName {
            dir,
            name: name.clone(),
        };
        let current = match self.shard_query(dir.shard(), query).await {
            Ok(dentry) => Some(dentry),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(error),
        };
        let old = self.history(dir, &name).await?;
        let entry = EntryName { dir, name };
        Ok(Versions {
            entry,
            current,
            old,
        })
    }
}
