//! Compares the names of both trees, one level of directories after the other.

use std::collections::{BTreeMap, HashSet};
use std::ffi::OsStr;
use std::mem::take;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, InodeId, Name, Refusal};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::compare::is_equal;
use super::directories::{DirectoryPair, make_directory};
use super::original::{OriginalInode, list_originals};
use super::{
    DIRECTORIES_IN_FLIGHT, FILES_IN_FLIGHT, RestoreAction, RunningRestore, remove_directory,
};
use crate::error::ClientError;
use crate::tree::{EntryPath, OptionalResult as _, PathContext as _, PathError};

/// A name of a file or symlink in the original, and what the name refers to now.
pub(super) struct FilePair {
    pub(super) entry: EntryPath,
    pub(super) original: OriginalInode,
    pub(super) live: Option<Attributes>,
}

/// A live directory that [`RunningRestore::check_request`] has to look at.
struct CheckedDirectory {
    dir: InodeId,
    /// `None` if the restore is going to remove the directory.
    original: Option<InodeId>,
    path: PathBuf,
}

fn join_name(path: &Path, name: &Name) -> PathBuf {
    path.join(OsStr::from_bytes(name.as_bytes()))
}

impl RunningRestore<'_> {
    /// Returns true if the request includes this name of a directory at this depth.
    fn includes(&self, depth: usize, name: &Name) -> bool {
        self.request.only.get(depth).is_none_or(|only| only == name)
    }

    /// Refuses a request that is bound to fail, before anything has changed.
    pub(super) async fn check_request(&self) -> Result<(), PathError> {
        let (mut original, mut path) = (self.request.source, self.request.path.to_owned());
        for name in self.request.only {
            path = join_name(&path, name);
            let found = self.client.lookup(original, name).await;
            original = found.with_path("find in the snapshot", &path)?.inode;
        }
        if self.request.target.is_read_only() {
            let refusal = ClientError::from(Refusal::ReadOnly);
            return Err(refusal).with_path("restore", self.request.path);
        }
        let mut level = vec![CheckedDirectory {
            dir: self.request.target,
            original: Some(self.request.source),
            path: self.request.path.to_owned(),
        }];
        let mut depth = 0;
        while !level.is_empty() {
            let checks = stream::iter(level).map(async |checked| {
                let action = checked.original.map_or("remove", |_| "list");
                let below = self.check_directory(&checked, depth).await;
                below.with_path(action, checked.path)
            });
            let checks = checks.buffer_unordered(DIRECTORIES_IN_FLIGHT);
            level = checks.try_concat().await?;
            depth += 1;
        }
        Ok(())
    }

    /// Refuses to remove a directory with snapshots. Returns the subdirectories.
    async fn check_directory(
        &self,
        checked: &CheckedDirectory,
        depth: usize,
    ) -> Result<Vec<CheckedDirectory>, ClientError> {
        let client = self.client;
        if checked.original.is_none() {
            client.check_removable(checked.dir).await?;
        }
        let mut entries = client.list_subdirectories(checked.dir, usize::MAX).await?;
        entries.retain(|entry| self.includes(depth, &entry.name));
        let below = stream::iter(entries).map(async |entry| {
            let found = match checked.original {
                Some(original) => client.lookup(original, &entry.name).await.if_found()?,
                None => None,
            };
            Ok(CheckedDirectory {
                dir: entry.dentry.inode,
                original: found.map(|it| it.inode).filter(|it| it.is_directory()),
                path: join_name(&checked.path, &entry.name),
            })
        });
        let below = below.buffer_unordered(DIRECTORIES_IN_FLIGHT);
        below.try_collect().await
    }

    /// Restores all names. Returns the directories by their depth.
    pub(super) async fn restore_names(
        &self,
        top: DirectoryPair,
    ) -> Result<Vec<Vec<DirectoryPair>>, PathError> {
        let mut levels = vec![vec![top]];
        while let Some(level) = levels.last().filter(|level| !level.is_empty()) {
            let depth = levels.len() - 1;
            let restores = stream::iter(level).map(|pair| self.restore_directory(pair, depth));
            let restores = restores.buffer_unordered(DIRECTORIES_IN_FLIGHT);
            let below = restores.try_concat().await?;
            levels.push(below);
        }
        let (linked, kept) = (take(&mut *self.linked.lock()), Mutex::default());
        let restores = stream::iter(linked.into_values());
        let restores = restores.map(|names| self.restore_file(names, Some(&kept)));
        let restores = restores.buffer_unordered(FILES_IN_FLIGHT);
        restores.try_collect::<()>().await?;
        Ok(levels)
    }

    /// Restores the entries of one directory, except hard links. Returns the subdirectories.
    async fn restore_directory(
        &self,
        pair: &DirectoryPair,
        depth: usize,
    ) -> Result<Vec<DirectoryPair>, PathError> {
        let names = self.pair_names(pair).await.with_path("list", &pair.path)?;
        let names = names.into_iter();
        let names = names.filter(|(name, _)| self.includes(depth, name));
        let restores = stream::iter(names).map(async |(name, (original, live))| {
            let _permit = self.permits.acquire().await;
            let entry = EntryPath {
                dir: pair.dir,
                path: join_name(&pair.path, &name),
                name,
            };
            Box::pin(self.restore_entry(entry, original, live)).await
        });
        let restores = restores.buffer_unordered(FILES_IN_FLIGHT);
        let below = restores.try_filter_map(|below| std::future::ready(Ok(below)));
        below.try_collect().await
    }

    /// Lists both directories.
    async fn pair_names(
        &self,
        pair: &DirectoryPair,
    ) -> Result<BTreeMap<Name, (Option<OriginalInode>, Option<Attributes>)>, ClientError> {
        let originals = list_originals(self.client, pair.original.attributes.inode).await?;
        let originals = originals.into_iter();
        let mut names = BTreeMap::from_iter(originals.map(|(name, it)| (name, (Some(it), None))));
        if !pair.is_new {
            self.open_directory(pair.dir).await?;
            let mut entries = self.client.stream_with_attributes(pair.dir);
            while let Some(entry) = entries.try_next().await? {
                names.entry(entry.name).or_default().1 = entry.dentry.attributes;
            }
        }
        Ok(names)
    }

    /// Restores one name. Returns the directory that it refers to, if any.
    async fn restore_entry(
        &self,
        entry: EntryPath,
        original: Option<OriginalInode>,
        mut live: Option<Attributes>,
    ) -> Result<Option<DirectoryPair>, PathError> {
        let is_directory = |of: &Attributes| of.inode.is_directory();
        let wanted = original.as_ref().map(|it| is_directory(&it.attributes));
        if let Some(extra) = live.take_if(|live| Some(is_directory(live)) != wanted) {
            self.remove_entry(&entry, extra.inode).await?;
        }
        let Some(original) = original else {
            return Ok(None);
        };
        if is_directory(&original.attributes) {
            let provided = self.provide_directory(entry, original, live).await;
            return provided.map(Some);
        }
        let frozen = original.attributes;
        let pair = FilePair {
            entry,
            original,
            live,
        };
        if frozen.links > 1 || live.is_some_and(|live| live.links > 1) {
            let mut linked = self.linked.lock();
            linked.entry(frozen.inode).or_default().push(pair);
        } else {
            self.restore_file(vec![pair], None).await?;
        }
        Ok(None)
    }

    async fn remove_entry(&self, entry: &EntryPath, inode: InodeId) -> Result<(), PathError> {
        if !self.is_dry_run() && inode.is_directory() {
            Box::pin(remove_directory(self.client, entry, inode)).await?;
        } else if !self.is_dry_run() {
            let unlinked = self.client.unlink(entry.dir, &entry.name, None).await;
            unlinked.if_found().with_path("remove", &entry.path)?;
        }
        self.count_entry(RestoreAction::Remove, &entry.path);
        Ok(())
    }

    async fn provide_directory(
        &self,
        EntryPath { dir, name, path }: EntryPath,
        original: OriginalInode,
        live: Option<Attributes>,
    ) -> Result<DirectoryPair, PathError> {
        let dir = match live {
            Some(live) => live.inode,
            // The original stands in for the directory that a dry run does not make.
            None if self.is_dry_run() => original.attributes.inode,
            None => {
                let made =
                    make_directory(self.client, EntryName { dir, name }, &original.attributes);
                made.await.with_path("create", &path)?
            }
        };
        if live.is_none() {
            self.count_entry(RestoreAction::Create, &path);
        }
        Ok(DirectoryPair {
            dir,
            original,
            path,
            is_new: live.is_none(),
        })
    }

    /// Restores all names of one frozen file. `kept` has the live inodes that already stand for
    /// another one, so that two files of the original never end as one.
    async fn restore_file(
        &self,
        names: Vec<FilePair>,
        kept: Option<&Mutex<HashSet<InodeId>>>,
    ) -> Result<(), PathError> {
        let mut model = None;
        for pair in &names {
            let Some(live) = &pair.live else { continue };
            let is_equal = is_equal(self.client, live, &pair.original).await;
            if is_equal.with_path("compare", &pair.entry.path)?
                && kept.is_none_or(|kept| kept.lock().insert(live.inode))
            {
                model = Some((&pair.entry, live.inode));
                break;
            }
        }
        for pair in &names {
            let action = match (pair.live, model) {
                (Some(live), Some((_, file))) if live.inode == file => RestoreAction::Keep,
                (Some(_), _) => RestoreAction::Change,
                (None, _) => RestoreAction::Create,
            };
            if action != RestoreAction::Keep && !self.is_dry_run() {
                let written = match model {
                    Some((source, file)) => Box::pin(self.link_file(pair, source, file)).await,
                    None => {
                        let made = Box::pin(self.make_file(pair)).await;
                        made.map(|file| model = Some((&pair.entry, file)))
                    }
                };
                written.with_path("write", &pair.entry.path)?;
            }
            self.count_entry(action, &pair.entry.path);
        }
        Ok(())
    }
}
