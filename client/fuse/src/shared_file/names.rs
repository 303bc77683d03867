//! The names of a file that is open for writing. It may get more of them, lose them, and be renamed
//! before other clients see it.
//!
//! **Invariant:** other clients see the same content under all its names. While they see none, the
//! cluster only keeps the further names free. The publication turns them into hard links.

use std::sync::Arc;

use eggs_proto::cdc::EntryName;
use eggs_proto::shard::Replace;
use eggs_proto::{Attributes, InodeId, Name};

use super::conflicts::other_name;
use super::{PublishedFile, SharedFile, State};
use crate::attr::now;
use crate::backend::{PublishTarget, StorageBackend};
use crate::content::FileContent;
use crate::errno::{Errno, FsResult};
use crate::ops::like;

/// Most names that a file has besides its first one while it is being written.
const FURTHER_NAMES_MAX: usize = 64;

impl State {
    fn has_name(&self, place: &EntryName) -> bool {
        let further = place.dir == self.place.dir && self.further.contains(&place.name);
        self.place == *place || further
    }
}

impl SharedFile {
    /// The name under which it is going to be published.
    pub fn place(&self) -> EntryName {
        self.state.lock().place.clone()
    }

    /// All its names.
    pub fn places(&self) -> Vec<EntryName> {
        let state = self.state.lock();
        let dir = state.place.dir;
        let further = state.further.iter().cloned();
        let further = further.map(|name| EntryName { dir, name });
        std::iter::once(state.place.clone())
            .chain(further)
            .collect()
    }

    /// Returns true if this is one of its names.
    pub fn has_name(&self, place: &EntryName) -> bool {
        self.state.lock().has_name(place)
    }

    /// Returns true if the next publication has to reach several names, all in one directory.
    pub fn binds_names(&self) -> bool {
        let state = self.state.lock();
        state.publication.is_pending() && !state.further.is_empty()
    }

    /// Returns true if the next publication makes a name in this directory.
    pub fn guards(&self, dir: InodeId) -> bool {
        let state = self.state.lock();
        let makes_name = state.publication.is_pending() && state.target.replaces_any();
        makes_name && state.place.dir == dir
    }

    /// Keeps other clients from removing the directory in which it is going to appear. A
    /// publication ends that.
    pub async fn protect_directory(&self) -> FsResult<()> {
        let mut content = self.content.lock().await;
        if self.guards(self.place().dir) {
            content.protect_directory().await
        } else {
            Ok(())
        }
    }

    /// Reserves the name of a file for which the servers only hold it. Fails with `EBUSY` while the
    /// file is in use.
    pub async fn reserve_held_name(&self) -> FsResult<()> {
        let mut content = self.content.try_lock().map_err(|_| Errno::BUSY)?;
        if !self.state.lock().is_held() {
            return Ok(());
        }
        let reserved = content.claim(&self.place()).await;
        let mut state = self.state.lock();
        match reserved {
            Ok(()) => state.shares_name = true,
            Err(Errno::EXIST) => state.publication.failed(Errno::EXIST),
            Err(_) => {}
        }
        reserved
    }

    /// Returns true if it was opened with `O_TMPFILE` and has never had a name.
    pub fn is_unnamed(&self) -> bool {
        self.state.lock().publication.is_unnamed()
    }

    /// Gives such a file a free name, and reserves that.
    pub async fn name(&self, place: &EntryName) -> FsResult<()> {
        let mut content = self.content.lock().await;
        content.claim(place).await?;
        let mut state = self.state.lock();
        state.place = place.clone();
        state.takes_name(Replace::Never);
        state.publication.named();
        state.attributes.links = 1;
        state.attributes.ctime = now();
        Ok(())
    }

    /// Takes that name back, because the file cannot be published.
    pub async fn withdraw_name(&self) {
        self.remove_name(&self.place()).await;
        if let Err(errno) = self.content.lock().await.end_claim().await {
            tracing::debug!(%errno, "a name stays reserved until its file is closed");
        }
    }

    /// Gives it one more name. What other clients do not see yet appears there with the next
    /// publication.
    pub async fn link(
        &self,
        backend: &Arc<dyn StorageBackend>,
        target: &EntryName,
    ) -> FsResult<Attributes> {
        let mut content = self.content.lock().await;
        let (source, visible) = {
            let state = self.state.lock();
            if state.publication.is_removed() {
                return Err(Errno::NOENT);
            }
            if state.further.len() == FURTHER_NAMES_MAX {
                return Err(Errno(libc::EMLINK));
            }
            (state.place.clone(), state.visible)
        };
        if source.dir != target.dir {
            return self.link_elsewhere(backend, source, visible, target).await;
        }
        let seen = match visible {
            Some(inode) => Some(backend.add_name(source, inode, target, None).await?),
            None => {
                let new = like(&self.attributes());
                content.claims.add(backend, target, new).await?;
                None
            }
        };
        let mut state = self.state.lock();
        state.further.push(target.name.clone());
        state.attributes.links += 1;
        state.attributes.ctime = now();
        let seen = seen.filter(|_| state.publication.is_unchanged());
        Ok(Attributes {
            inode: self.node,
            ..seen.unwrap_or(state.attributes)
        })
    }

    /// Gives it a name in another directory, which can only lead to what is published.
    async fn link_elsewhere(
        &self,
        backend: &Arc<dyn StorageBackend>,
        source: EntryName,
        visible: Option<InodeId>,
        target: &EntryName,
    ) -> FsResult<Attributes> {
        let is_published = self.state.lock().publication.is_unchanged();
        let inode = visible.filter(|_| is_published).ok_or(Errno::XDEV)?;
        let attributes = backend.add_name(source, inode, target, None).await?;
        self.state.lock().attributes.links += 1;
        Ok(Attributes {
            inode: self.node,
            ..attributes
        })
    }

    /// A name was removed or given to another file. Returns true if only this mount had it.
    pub async fn remove_name(&self, place: &EntryName) -> bool {
        let mut content = self.content.lock().await;
        self.find_link(content.backend().as_ref(), place).await;
        let (here_only, is_last) = {
            let mut state = self.state.lock();
            if !state.has_name(place) {
                return false; // renamed meanwhile
            }
            let here_only = state.visible.is_none() && state.publication.is_pending();
            if state.place != *place {
                state.further.retain(|name| *name != place.name);
            } else if state.further.is_empty() {
                state.publication.removed();
            } else {
                state.place.name = state.further.remove(0);
                state.takes_name(Replace::Files); // another transient file has reserved it
            }
            let is_last = state.publication.is_removed();
            state.attributes.links = if is_last {
                0
            } else {
                state.attributes.links.saturating_sub(1)
            };
            state.attributes.ctime = now();
            (here_only, is_last)
        };
        if here_only && is_last {
            content.free_name().await;
        } else if here_only {
            content.claims.free(&place.name).await;
        }
        here_only
    }

    /// An empty file keeps its content under its hard links when it loses its first name.
    async fn find_link(&self, backend: &dyn StorageBackend, lost: &EntryName) {
        let is_needed = {
            let state = self.state.lock();
            let fills = state.target == PublishTarget::Content { of: self.node };
            fills && state.place == *lost && state.further.is_empty() && state.attributes.links > 1
        };
        if is_needed && let Ok(Some(name)) = other_name(backend, lost, self.node).await {
            self.state.lock().further.push(name);
        }
    }

    /// Notes the file of the cluster that the first name hides, because this one was renamed over
    /// it. Returns the same for the name before.
    pub fn set_covers(&self, covers: Option<InodeId>) -> Option<InodeId> {
        std::mem::replace(&mut self.state.lock().covers, covers)
    }

    /// Renames a file that other clients do not see yet. Returns false if they do: then the cluster
    /// has to rename it first.
    pub async fn rename_unpublished(
        &self,
        source: &EntryName,
        target: &EntryName,
        replace: Replace,
    ) -> FsResult<bool> {
        let mut content = self.content.lock().await;
        if !self.is_unknown() {
            return Ok(false);
        }
        let is_first = {
            let state = self.state.lock();
            if !state.has_name(source) {
                return Err(Errno::NOENT);
            }
            state.place == *source
        };
        match (is_first, replace) {
            // All clients have to know that the name is taken.
            (true, Replace::Never) => content.claim(target).await?,
            (true, _) => {
                content.relocate(target.dir, target.name.clone()).await?;
                content.end_claim().await?;
                if source.dir != target.dir
                    && let Err(errno) = content.protect_directory().await
                {
                    tracing::debug!(%errno, "another client may remove the directory of a file");
                }
            }
            (false, _) => {
                let renamed = content.claims.rename(&source.name, &target.name).await;
                renamed.map_err(|errno| match (errno, replace) {
                    (Errno::EXIST, Replace::Files) => Errno::BUSY,
                    (errno, _) => errno,
                })?;
            }
        }
        self.state.lock().rename(source, target, replace);
        Ok(true)
    }

    /// The cluster has renamed it.
    pub async fn renamed(&self, source: &EntryName, target: &EntryName) -> FsResult<()> {
        let mut content = self.content.lock().await;
        if self.place() == *source {
            content.relocate(target.dir, target.name.clone()).await?;
        }
        self.state.lock().rename(source, target, Replace::Files);
        Ok(())
    }

    /// Makes the further names lead to the version that was just published. `old` is what they
    /// stood for.
    pub(super) async fn publish_further(
        &self,
        content: &mut FileContent,
        PublishedFile { place, inode, .. }: &PublishedFile,
        old: Option<InodeId>,
    ) -> FsResult<()> {
        let inode = *inode;
        let names: Vec<Name> = self.state.lock().further.clone();
        let backend = content.backend().clone();
        let mut result = Ok(());
        for name in names {
            let holder = content.claims.holder(&name).await?;
            let target = EntryName {
                dir: place.dir,
                name: name.clone(),
            };
            let add = |over| backend.add_name(place.clone(), inode, &target, over);
            let added = match holder.or(old) {
                Some(over) if over == inode => continue,
                over => match add(over).await {
                    // The reservation has expired.
                    Err(Errno::STALE) if holder.is_some() => add(None).await,
                    // Another client removed the name, or gave it to another file.
                    Err(Errno::STALE | Errno::NOENT) if holder.is_none() => {
                        self.state.lock().further.retain(|known| *known != name);
                        continue;
                    }
                    added => added,
                },
            };
            if let Err(errno) = added {
                tracing::warn!(dir = %place.dir, %name, %errno, "another client took a name of a file");
                self.state.lock().further.retain(|known| *known != name);
                result = Err(if errno == Errno::EXIST {
                    Errno::STALE
                } else {
                    errno
                });
            }
        }
        content.claims.clear().await;
        result
    }
}

impl State {
    /// Returns true if only the leader of the shard keeps the name free.
    fn is_held(&self) -> bool {
        self.target == PublishTarget::Name(Replace::Never) && !self.shares_name
    }

    /// Tells what a file that other clients do not see yet may replace under its new name.
    fn takes_name(&mut self, replace: Replace) {
        if let PublishTarget::Name(before) = &mut self.target {
            *before = replace;
            self.shares_name = true;
            self.overwrites &= replace != Replace::Never; // it has truncated another name
        }
    }

    fn rename(&mut self, source: &EntryName, target: &EntryName, replace: Replace) {
        if source.dir != target.dir {
            // Hard links in another directory keep the version that is published.
            let is_first = self.place == *source;
            self.further
                .retain(|name| !is_first && *name != source.name);
        }
        if self.place == *source {
            self.place = target.clone();
            self.outdated_at = None;
            self.takes_name(replace);
        } else if let Some(name) = self.further.iter_mut().find(|name| **name == source.name) {
            *name = target.name.clone();
        }
    }
}
