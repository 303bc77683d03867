//! Brings a target tree up to date with a source tree, in any direction.
//!
//! **Invariant:** an entry is removed as extra only after its source directory was listed without
//! any error.

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::DirBuilder;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;
use std::pin::pin;

use eggs_proto::{Attributes, InodeKind, Refusal};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::cluster::ClusterEntry;
use super::copier::{CopyCounts, ExtraEntries, FileCopier};
use super::download::LocalCopy;
use super::local::{LocalEntry, local_mode};
use super::partial_file::partial_name;
use super::side::{CopySide, EntryState, OWNER_BITS, SideResult};
use super::upload::UploadSource;
use super::upload_parts::is_part;
use crate::error::ClientError;
use crate::path::FollowLast;
use crate::tree::error::{OptionalResult as _, PathCause, PathContext as _, PathError, PathResult};

/// Most files that are copied concurrently.
const IN_FLIGHT: usize = 16;
/// Most files that are queued, across directories, before they are copied.
const QUEUED_MAX: usize = 1024;

impl FileCopier<'_> {
    /// Copies the content of a local directory into `target`, which is created if it is missing.
    ///
    /// # Errors
    /// Fails if either top directory is unusable. Other failures are counted. A retry is safe.
    pub async fn upload_tree(&self, local: &Path, target: &Path) -> PathResult<CopyCounts> {
        let mut sync = TreeSync::new(self, async |file: &LocalEntry, dir: &ClusterEntry| {
            let target = dir.child(file.name()).with_path("copy", file.path())?;
            let source = UploadSource::open(file.path()).await?;
            let uploaded = self.upload_file(source, &target).await?;
            Ok(uploaded.size - uploaded.resumed_bytes)
        });
        sync.lists_target = true; // an unchanged file then costs no request
        let source = LocalEntry::open(local)?;
        let top = self.provide_top(target, source.state(), &mut sync.counts);
        let top = top.await.with_path("write into", target)?;
        sync.sync_tree(source, top, |_| false).await
    }

    /// Copies the content of the directory `source`, whose path is `path`, into a local directory,
    /// which is created if it is missing. Never writes through a symlink below that directory.
    ///
    /// # Errors
    /// Fails if `local` is unusable, or if a source directory cannot be listed. Other failures are
    /// counted. A retry is safe.
    pub async fn download_tree(
        &self,
        source: Attributes,
        path: &Path,
        local: &Path,
    ) -> PathResult<CopyCounts> {
        let mut sync = TreeSync::new(self, async |file: &ClusterEntry, dir: &LocalEntry| {
            let local = dir.path().join(file.name());
            self.download_with(
                file.attributes,
                file.path(),
                &local,
                LocalCopy::open_replacing,
            )
            .await
        });
        let source = ClusterEntry::new(self, path, source);
        if !local.is_dir() {
            let mode = local_mode(source.state().opened());
            let created = DirBuilder::new().mode(mode).create(local);
            created.with_path("create", local)?;
            sync.counts.directories += 1;
        }
        sync.sync_tree(source, LocalEntry::open(local)?, |_| false)
            .await
    }

    /// Copies the content of the directory `source`, whose path is `path`, into the directory
    /// `target` of the cluster, which is created if it is missing.
    ///
    /// # Errors
    /// Fails if `target` is unusable, or if a source directory cannot be listed. Other failures are
    /// counted. A retry is safe.
    pub async fn copy_tree(
        &self,
        source: Attributes,
        path: &Path,
        target: &Path,
    ) -> PathResult<CopyCounts> {
        let mut sync = TreeSync::new(self, async |file: &ClusterEntry, dir: &ClusterEntry| {
            let target = dir.child(file.name()).with_path("copy", file.path())?;
            self.copy_file(&file.attributes, &target).await
        });
        let source = ClusterEntry::new(self, path, source);
        let top = self.provide_top(target, source.state(), &mut sync.counts);
        let top = top.await.with_path("write into", target)?;
        // A directory that is copied into itself contains its own copy.
        let copy = top.attributes.inode;
        sync.sync_tree(source, top, |entry| entry.attributes.inode == copy)
            .await
    }

    /// Finds or creates the top directory of a copy in the cluster.
    async fn provide_top(
        &self,
        path: &Path,
        source: EntryState,
        counts: &mut CopyCounts,
    ) -> Result<ClusterEntry<'_>, ClientError> {
        let (client, bytes) = (self.client, path.as_os_str().as_bytes());
        let attributes = match client.resolve(bytes, FollowLast::Yes).await.if_found()? {
            Some(found) if found.inode.is_directory() => found.attributes,
            Some(_) => return Err(Refusal::NotDirectory.into()),
            None => {
                let (place, new) = (client.parent_of(bytes).await?, source.for_copy());
                let inode = client.make_directory(place.dir, &place.name, new).await?;
                counts.directories += 1;
                client.stat(inode).await?
            }
        };
        Ok(ClusterEntry::new(self, path, attributes))
    }
}

/// One copy of a tree from side `S` to side `T`.
struct TreeSync<'a, S, T, F> {
    copier: &'a FileCopier<'a>,
    /// Copies a regular file into a directory, and returns the number of transferred bytes.
    transfer: F,
    /// Whether to hold the listing of each target directory, instead of looking each name up.
    lists_target: bool,
    directories: Vec<(S, T)>,
    /// Target directories that their owner must not change in the end, parents first.
    read_only: Vec<(EntryState, T)>,
    files: Vec<QueuedFile<S, T>>,
    counts: CopyCounts,
}

/// A file or symlink that is yet to be compared and copied into `dir`.
struct QueuedFile<S, T> {
    source: S,
    dir: T,
    existing: Option<T>,
}

impl<'a, S: CopySide, T: CopySide, F: AsyncFn(&S, &T) -> PathResult<u64>> TreeSync<'a, S, T, F> {
    fn new(copier: &'a FileCopier<'a>, transfer: F) -> Self {
        Self {
            copier,
            transfer,
            lists_target: copier.extra == ExtraEntries::Remove,
            directories: Vec::new(),
            read_only: Vec::new(),
            files: Vec::new(),
            counts: CopyCounts::default(),
        }
    }

    async fn sync_tree(
        mut self,
        source: S,
        target: T,
        is_skipped: impl Fn(&S) -> bool,
    ) -> PathResult<CopyCounts> {
        Box::pin(self.sync_directory(&source, &target, &is_skipped)).await?;
        while let Some((source, target)) = self.directories.pop() {
            match Box::pin(self.sync_directory(&source, &target, &is_skipped)).await {
                Err(error) if error.is_not_found() => {} // removed after its parent was listed
                synced => synced?,
            }
        }
        self.copy_queued_files().await;
        while let Some((state, dir)) = self.read_only.pop() {
            if let Err(error) = dir.close_directory(state).await {
                self.report_failure(error.at_path("set the mode of", dir.path()));
            }
        }
        Ok(self.counts)
    }

    /// Fails only if the cluster cannot list the source, which ends the whole copy.
    async fn sync_directory(
        &mut self,
        source: &S,
        target: &T,
        is_skipped: impl Fn(&S) -> bool,
    ) -> PathResult<()> {
        let listed = if self.lists_target {
            index_entries(target).await
        } else {
            Ok(HashMap::new())
        };
        let Ok(mut existing) = listed.map_err(|error| self.report_failure(error)) else {
            return Ok(());
        };
        let mut extra = HashMap::new();
        if self.copier.extra == ExtraEntries::Remove && !existing.is_empty() {
            match wanted_names(source).await {
                Ok(wanted) => {
                    (existing, extra) = existing
                        .into_iter()
                        .partition(|(name, _)| wanted.contains(name))
                }
                Err(error) => self.report_failure(error),
            }
        }
        if T::REMOVES_EXTRA_FIRST {
            for (_, entry) in extra.drain() {
                self.remove_entry(target, &entry).await;
            }
        }
        let mut entries = pin!(source.list_entries());
        while let Some(entry) = entries.next().await {
            match entry {
                Ok(entry) if is_skipped(&entry) => {}
                Ok(entry) => {
                    // The source may have gained the name since its first listing.
                    let existing = existing.remove(entry.name()).or(extra.remove(entry.name()));
                    self.queue_entry(entry, target, existing).await;
                }
                Err(error) if !is_listing_failure(&error, source) => self.report_failure(error),
                Err(error) => return Err(error),
            }
        }
        for (name, entry) in extra {
            self.copy_queued_files().await;
            if !is_part(&name) {
                self.remove_entry(target, &entry).await;
            } else if self.counts.failed == 0 {
                // No upload will resume from this part. Usually its upload has removed it by now.
                let _ = target.unlink_entry(&entry).await;
            }
        }
        Ok(())
    }

    async fn queue_entry(&mut self, source: S, dir: &T, mut existing: Option<T>) {
        let state = source.state();
        if state.kind.is_none() {
            return self.report_failure(PathCause::SpecialFile.at_path("copy", source.path()));
        }
        let may_remove = self.copier.extra == ExtraEntries::Remove;
        let is_obstacle = |entry: &T| entry.state().is_directory() != state.is_directory();
        if let Some(obstacle) = existing.take_if(|entry| may_remove && is_obstacle(entry)) {
            self.remove_entry(dir, &obstacle).await;
        }
        if state.is_directory() {
            if !self.lists_target {
                match find_existing(dir, source.name()).await {
                    Ok(found) => existing = found,
                    Err(error) => return self.report_failure(error),
                }
            }
            let provided = self.provide_directory(&source, dir, existing).await;
            match provided.with_path("write into", dir.path().join(source.name())) {
                Ok(target) => {
                    if state.mode & OWNER_BITS != OWNER_BITS {
                        self.read_only.push((state, target.clone()));
                    }
                    self.directories.push((source, target));
                }
                Err(error) => self.report_failure(error),
            }
            return;
        }
        self.files.push(QueuedFile {
            source,
            dir: dir.clone(),
            existing,
        });
        if self.files.len() == QUEUED_MAX {
            self.copy_queued_files().await;
        }
    }

    async fn provide_directory(
        &mut self,
        source: &S,
        dir: &T,
        existing: Option<T>,
    ) -> SideResult<T> {
        let state = source.state().opened();
        let Some(existing) = existing else {
            let created = dir.make_directory(source.name(), state).await;
            return created.inspect(|_| self.counts.directories += 1);
        };
        if !existing.state().is_directory() {
            return Err(PathCause::Local(std::io::ErrorKind::NotADirectory.into()));
        }
        existing.update_mode(state).await?;
        Ok(existing)
    }

    async fn copy_queued_files(&mut self) {
        let (copier, transfer, lists_target) = (self.copier, &self.transfer, self.lists_target);
        let copies = stream::iter(self.files.drain(..)).map(|mut file| async move {
            if !lists_target {
                file.existing = find_existing(&file.dir, file.source.name()).await?;
            }
            file.sync_file(copier, transfer).await
        });
        let mut copies = copies.buffer_unordered(IN_FLIGHT);
        while let Some(copied) = copies.next().await {
            match copied.map_err(copier.on_failure) {
                Ok(Some(bytes)) => {
                    self.counts.files += 1;
                    self.counts.bytes += bytes;
                }
                Ok(None) => self.counts.unchanged += 1,
                Err(()) => self.counts.failed += 1,
            }
        }
    }

    async fn remove_entry(&mut self, dir: &T, entry: &T) {
        let removed = if entry.state().is_directory() {
            dir.remove_subtree(entry).await
        } else {
            dir.unlink_entry(entry).await
        };
        match removed.with_path("remove", entry.path()) {
            Ok(()) => self.counts.removed += 1,
            Err(error) => self.report_failure(error),
        }
    }

    fn report_failure(&mut self, error: PathError) {
        self.counts.failed += 1;
        (self.copier.on_failure)(error);
    }
}

impl<S: CopySide, T: CopySide> QueuedFile<S, T> {
    /// Returns the number of transferred bytes, or `None` if the target was up to date.
    async fn sync_file(
        self,
        copier: &FileCopier<'_>,
        transfer: &impl AsyncFn(&S, &T) -> PathResult<u64>,
    ) -> PathResult<Option<u64>> {
        let (source, state) = (&self.source, self.source.state());
        let stamp = |state: EntryState| (state.kind, state.size, state.mtime);
        let has_changed = match &self.existing {
            _ if state.kind == Some(InodeKind::Symlink) => {
                let text = source.read_link().await.with_path("read", source.path())?;
                self.sync_symlink(&text).await
            }
            Some(existing) if stamp(existing.state()) == stamp(state) => {
                (copier.on_progress)(state.size);
                existing.update_mode(state).await
            }
            Some(_) | None => return Box::pin(transfer(source, &self.dir)).await.map(Some),
        };
        let path = self.dir.path().join(source.name());
        Ok(has_changed.with_path("write", path)?.then_some(0))
    }

    /// Returns false if the target was up to date.
    async fn sync_symlink(&self, text: &Path) -> SideResult<bool> {
        let (name, state) = (self.source.name(), self.source.state());
        if let Some(existing) = &self.existing {
            let is_symlink = existing.state().kind == state.kind;
            if is_symlink && existing.read_link().await?.as_os_str() == text.as_os_str() {
                return Ok(false);
            }
            self.dir.unlink_entry(existing).await?;
        }
        self.dir.make_symlink(name, text, state).await?;
        Ok(true)
    }
}

/// Returns true if the cluster could not list a directory, as opposed to reading one entry.
fn is_listing_failure(error: &PathError, dir: &impl CopySide) -> bool {
    matches!(error.cause, PathCause::Cluster(_)) && error.path == dir.path()
}

async fn find_existing<T: CopySide>(dir: &T, name: &OsStr) -> PathResult<Option<T>> {
    let found = dir.find_entry(name).await;
    match found.with_path("write", dir.path().join(name)) {
        Err(error) if error.is_not_found() => Ok(None),
        found => found.map(Some),
    }
}

/// The entries of a target directory by name.
async fn index_entries<T: CopySide>(dir: &T) -> PathResult<HashMap<OsString, T>> {
    let entries = dir.list_entries().filter_map(|entry| async move {
        let has_vanished = entry.as_ref().is_err_and(PathError::is_not_found);
        (!has_vanished).then(|| entry.map(|entry| (entry.name().to_owned(), entry)))
    });
    entries.try_collect().await
}

/// The names of a source directory, and those of their interrupted downloads, which can resume.
async fn wanted_names(dir: &impl CopySide) -> PathResult<HashSet<OsString>> {
    let (mut names, mut entries) = (HashSet::new(), pin!(dir.list_entries()));
    while let Some(entry) = entries.try_next().await? {
        names.insert(partial_name(entry.name().as_bytes()).into());
        names.insert(entry.name().to_owned());
    }
    Ok(names)
}
