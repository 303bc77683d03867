//! Changing names: symlink, link, unlink, rename. A file that is being written has its name on this
//! mount, so its name can be removed, changed and be in the way.

use std::sync::Arc;

use eggs_proto::shard::Replace;
use eggs_proto::{Attributes, InodeId, SPECIAL_MASK};

use crate::backend::RenameRequest;
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::shared_file::SharedFile;
use eggs_proto::cdc::EntryName;

impl FileSystem {
    /// Makes a symlink.
    pub async fn symlink(
        &self,
        who: Caller,
        place: EntryName,
        target: Vec<u8>,
    ) -> FsResult<Attributes> {
        self.must_be_free(&place)?;
        let new = self.owned(who, place.dir, 0o777).await?;
        let attributes = self.backend.symlink(&place, &target, new).await?;
        self.names.lock().looked_up(place, attributes.inode);
        Ok(attributes)
    }

    /// Makes a named pipe, a socket or a device.
    pub async fn make_special(
        &self,
        who: Caller,
        place: EntryName,
        mode: u32,
        device: u32,
    ) -> FsResult<Attributes> {
        self.must_be_free(&place)?;
        let mut new = self.owned(who, place.dir, mode).await?;
        new.mode |= mode & SPECIAL_MASK;
        let target = device.to_string();
        let made = self.backend.symlink(&place, target.as_bytes(), new).await?;
        self.names.lock().looked_up(place, made.inode);
        Ok(Attributes {
            size: device.into(),
            ..made
        })
    }

    /// Gives a file one more name.
    pub async fn link(&self, inode: InodeId, target: EntryName) -> FsResult<Attributes> {
        self.must_be_free(&target)?;
        self.changes_sent(target.dir).await;
        self.stored(inode).await;
        if let Some(file) = self.files.get(inode) {
            if file.is_unnamed() {
                return self.link_unnamed(&file, target).await;
            }
            if file.place().dir == target.dir {
                self.commit(&file).await?;
            }
            let attributes = file.link(&self.backend, &target).await?;
            self.files.update_names(&file);
            self.names.lock().looked_up(target, inode);
            return Ok(attributes);
        }
        let source = {
            let names = self.names.lock();
            let near = names.place_in(inode, target.dir);
            near.or_else(|| names.place(inode)).cloned()
        };
        let source = source.ok_or(Errno::NOENT)?;
        self.invalidate_name(&source); // from now on, the mount has to see its lookups
        let mut attributes = self
            .backend
            .add_name(source.clone(), inode, &target, None)
            .await?;
        attributes.inode = inode;
        self.names.lock().linked(source, target, inode);
        Ok(attributes)
    }

    /// Removes a file or symlink.
    pub async fn unlink(&self, place: EntryName) -> FsResult<()> {
        self.changes_sent(place.dir).await;
        self.stored_at(&place).await;
        let here_only = self.remove_written(&place).await;
        match self.backend.unlink(&place).await {
            Ok(()) => {}
            Err(Errno::NOENT) if here_only => {}
            Err(errno) => return Err(errno),
        }
        self.names.lock().unlinked(&place);
        Ok(())
    }

    /// Renames.
    pub async fn rename(&self, rename: RenameRequest) -> FsResult<()> {
        let RenameRequest {
            source,
            target,
            replace,
        } = &rename;
        if source == target {
            return Ok(());
        }
        for place in [source, target] {
            self.changes_sent(place.dir).await;
            self.stored_at(place).await;
        }
        let exchanged = (*replace == Replace::Exchange).then_some(target);
        for place in std::iter::once(source).chain(exchanged) {
            if let Some(file) = self.written_at(place) {
                self.commit(&file).await?;
            }
        }
        let replaced = self.written_at(target);
        match replace {
            Replace::Exchange => return self.exchange(rename).await,
            Replace::Never if replaced.is_some() => return Err(Errno::EXIST),
            Replace::Never | Replace::Files => {}
        }
        let moved = self.written_at(source);
        if let (Some(moved), Some(replaced)) = (&moved, &replaced)
            && Arc::ptr_eq(moved, replaced)
        {
            return Ok(()); // two names of one file
        }
        if source.dir != target.dir && moved.as_ref().is_some_and(|file| file.binds_names()) {
            return Err(Errno::XDEV);
        }
        let here_only = match &moved {
            Some(file) if file.is_unknown() => {
                let covers = match replace {
                    Replace::Files => self.check_target(&rename).await?,
                    Replace::Never | Replace::Exchange => None,
                };
                let is_first = file.place() == *source;
                let renamed = file.rename_unpublished(source, target, *replace).await?;
                if renamed
                    && is_first
                    && let Some(covered) = file.set_covers(covers)
                {
                    self.unlink_covered(source, covered).await;
                }
                renamed
            }
            Some(_) | None => false,
        };
        if !here_only {
            self.backend.rename(&rename).await?;
        }
        if let Some(file) = replaced {
            file.remove_name(target).await;
            self.files.left(&file, target);
        }
        if let Some(file) = moved {
            if here_only {
                self.files.left(&file, source);
            } else {
                self.follow_rename(&file, source, target).await?;
            }
        }
        self.names.lock().renamed(source, target.clone());
        Ok(())
    }

    /// Write, `fsync`, rename or link: programs commit a file like this, and take it for durable.
    /// Fails if the content is lost, so that no name gets the version before.
    async fn commit(&self, file: &Arc<SharedFile>) -> FsResult<()> {
        if file.is_synced() {
            self.publish(file).await?;
        }
        file.failure().map_or(Ok(()), Err)
    }

    async fn exchange(&self, rename: RenameRequest) -> FsResult<()> {
        let RenameRequest { source, target, .. } = &rename;
        let files = [source, target].map(|place| self.written_at(place));
        let is_busy = |file: &Arc<SharedFile>| {
            file.is_pending() || file.is_hidden() || file.places().len() > 1
        };
        if files.iter().flatten().any(is_busy) {
            return Err(Errno::BUSY);
        }
        self.backend.rename(&rename).await?;
        self.names.lock().exchanged(source, target);
        for (file, (from, to)) in files.iter().zip([(source, target), (target, source)]) {
            if let Some(file) = file {
                self.follow_rename(file, from, to).await?;
            }
        }
        Ok(())
    }

    /// The cluster has renamed a file that is open for writing.
    async fn follow_rename(
        &self,
        file: &Arc<SharedFile>,
        source: &EntryName,
        target: &EntryName,
    ) -> FsResult<()> {
        let before = file.places();
        file.renamed(source, target).await?;
        self.files.left_any(file, &before);
        Ok(())
    }

    /// Removes a file that an earlier rename has replaced only on this mount.
    async fn unlink_covered(&self, place: &EntryName, covered: InodeId) {
        let removed = match self.backend.lookup(place).await {
            Ok(current) if current.inode == covered => self.backend.unlink(place).await,
            other => other.map(drop),
        };
        match removed {
            Ok(()) | Err(Errno::NOENT) => {}
            Err(errno) => tracing::warn!(name = %place.name, %errno, "a replaced file stays"),
        }
    }

    /// What the cluster would check if the source were published. Returns the target, if it
    /// exists.
    async fn check_target(&self, rename: &RenameRequest) -> FsResult<Option<InodeId>> {
        match self.backend.lookup(&rename.target).await {
            Ok(attributes) if attributes.inode.is_directory() => Err(Errno::ISDIR),
            Ok(attributes) => Ok(Some(attributes.inode)),
            Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(errno),
        }
    }

    /// Refuses names of files that only this mount knows; the cluster refuses all others.
    pub(crate) fn must_be_free(&self, place: &EntryName) -> FsResult<()> {
        match self.files.at(place) {
            Some(_) => Err(Errno::EXIST),
            None => Ok(()),
        }
    }

    /// The file being written that has a name.
    pub(super) fn written_at(&self, place: &EntryName) -> Option<Arc<SharedFile>> {
        self.files.at(place).or_else(|| {
            let inode = self.names.lock().inode(place)?;
            self.files.get(inode).filter(|file| file.has_name(place))
        })
    }

    /// Returns true if only this mount knew the name.
    async fn remove_written(&self, place: &EntryName) -> bool {
        let Some(file) = self.written_at(place) else {
            return false;
        };
        let here_only = file.remove_name(place).await;
        self.files.left(&file, place);
        here_only
    }
}
