//! The walk over both trees. A directory gets its attributes after all its entries.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use eggs_client::fold_tree;
use eggs_proto::{DEPTH_MAX, Name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OnceCell;

use crate::changes::find_entries;
use crate::error::{EntryResult, of_source};
use crate::files::FileJob;
use crate::owners::OWNER_BITS;
use crate::target::{self, ScratchDirectories, is_temporary, partial_name};
use crate::top::{SyncRun, TRANSIT_MIB};
use crate::{
    DirectoryListing, EntryAction, EntryPair, ExtraEntries, NodePlace, NodeRef, SyncCause,
    SyncError, SyncTarget, TreeNode, join_name, list_changes,
};

/// A directory of the source with its copy.
pub(crate) struct DirectoryJob {
    pub(crate) path: PathBuf,
    pub(crate) source: NodeRef,
    /// In a dry run, the source stands in for a new directory.
    pub(crate) target: NodeRef,
    pub(crate) scratch: ScratchDirectories,
    base: Option<NodeRef>,
    is_new: bool,
    /// Set before the first change of an entry.
    opened: OnceCell<()>,
    /// What interrupted copies have left of its files. They can resume from there.
    leftovers: RefCell<Vec<Name>>,
    pub(crate) has_failed: Cell<bool>,
}

impl DirectoryJob {
    fn new(path: PathBuf, source: NodeRef, target: NodeRef) -> Self {
        Self {
            path,
            source,
            target,
            scratch: ScratchDirectories::default(),
            base: None,
            is_new: false,
            opened: OnceCell::new(),
            leftovers: RefCell::default(),
            has_failed: Cell::default(),
        }
    }
}

/// Runs a job for each item. [`SyncRun::admit_entry`] limits the jobs of all directories together.
pub(crate) async fn run_each<T, E>(
    items: impl IntoIterator<Item = T>,
    job: impl AsyncFn(T) -> Result<(), E>,
) -> Result<(), E> {
    stream::iter(items)
        .map(Ok)
        .try_for_each_concurrent(TRANSIT_MIB, |item| job(item))
        .await
}

impl SyncRun<'_> {
    pub(crate) async fn sync_top(
        &self,
        source: NodeRef,
        target: SyncTarget,
    ) -> Result<(), SyncError> {
        let path = Path::new("");
        let top = match target {
            SyncTarget::Existing(dir) => DirectoryJob {
                base: self.options.base.map(|it| it.former.old.clone()),
                ..DirectoryJob::new(path.into(), source, dir)
            },
            SyncTarget::New(parent, name) => self
                .make_directory(&parent, &name, source, path)
                .await
                .map_err(|it| self.locate_fault(it, path))?,
        };
        // Hard links come last, when all names of each file are known. Their directories wait.
        let (linked, waiting) = (
            RefCell::new(Vec::new()),
            RefCell::new(BTreeMap::<_, Vec<_>>::new()),
        );
        let enter = async |dir: DirectoryJob| {
            let dir = Rc::new(dir);
            let (links, below) = Box::pin(self.sync_entries(&dir)).await?;
            let has_links = !links.is_empty();
            linked.borrow_mut().extend(links);
            Ok(((dir, has_links), below))
        };
        let leave = async |(dir, has_links): (Rc<DirectoryJob>, bool), below: Vec<bool>| {
            if !has_links && !below.contains(&true) {
                return self.finish_directory(dir).await.map(|()| false);
            }
            waiting
                .borrow_mut()
                .entry(dir.path.iter().count())
                .or_default()
                .push(dir);
            Ok(true)
        };
        fold_tree(top, enter, leave).await?;
        self.sync_linked(linked.take()).await?;
        // The deepest ones come first, because a mode may close the way to them.
        for level in waiting.take().into_values().rev() {
            run_each(level, async |dir| self.finish_directory(dir).await).await?;
        }
        Ok(())
    }

    fn is_included(&self, path: &Path, node: &TreeNode) -> bool {
        let (only, mut patterns) = (self.options.only, self.options.exclude.iter());
        (path.starts_with(only) || only.starts_with(path))
            && !patterns.any(|it| it.matches(path, node))
    }

    /// Returns the names of the source to look at, and the entries of the target for them.
    async fn list_both(
        &self,
        dir: &DirectoryJob,
    ) -> EntryResult<(BTreeMap<Name, EntryPair>, DirectoryListing)> {
        if dir.path.iter().count() > DEPTH_MAX {
            return Err(of_source(SyncCause::TooDeep));
        }
        let mut pairs = list_changes(dir.base.as_deref(), Some(&dir.source))
            .await
            .map_err(of_source)?;
        if dir.is_new {
            return Ok((pairs, DirectoryListing::new()));
        }
        if dir.base.is_some() {
            let live = find_entries(&dir.target, pairs.keys()).await?;
            return Ok((pairs, live));
        }
        if dir.target.facts.mode & 0o500 != 0o500 {
            self.open_directory(dir).await?;
        }
        let (live, mut resumable) = (dir.target.list_entries().await?, None);
        for name in live.keys() {
            if is_temporary(name) && !pairs.contains_key(name) {
                let all = resumable.get_or_insert_with(|| {
                    HashSet::<String>::from_iter(pairs.keys().map(|it| partial_name(it.as_bytes())))
                });
                if all.contains(&target::strip_part_number(name)) {
                    dir.leftovers.borrow_mut().push(name.clone());
                    continue;
                }
            }
            pairs.entry(name.clone()).or_default();
        }
        Ok((pairs, live))
    }

    /// Copies the entries of one directory. Returns the names of hard links, and the
    /// subdirectories.
    async fn sync_entries(
        &self,
        dir: &Rc<DirectoryJob>,
    ) -> Result<(Vec<FileJob>, Vec<DirectoryJob>), SyncError> {
        if dir.is_new {
            self.count_entry(EntryAction::Create, &dir.source, &dir.path)?;
        }
        let (pairs, mut present) = self
            .tolerate(self.list_both(dir).await, &dir.path)?
            .unwrap_or_default();
        let (mut extra, mut jobs) = (Vec::new(), Vec::new());
        for (name, EntryPair { old: base, new }) in pairs {
            let (path, mut live) = (join_name(&dir.path, &name), present.remove(&name));
            if !new
                .iter()
                .chain(&live)
                .all(|node| self.is_included(&path, node))
            {
                continue;
            }
            if let Some(NodePlace::Unreadable(cause)) = new.as_ref().map(|it| &it.place) {
                self.tolerate::<()>(Err(of_source(cause.clone())), &path)?;
                continue;
            }
            let is_in_the_way = |live: &mut NodeRef| {
                new.as_ref()
                    .is_none_or(|new| new.is_directory() != live.is_directory())
            };
            match (live.take_if(is_in_the_way), self.options.extra) {
                (Some(live), ExtraEntries::Remove) => extra.push((name.clone(), live)),
                (Some(_), ExtraEntries::Keep) if new.is_some() => {
                    self.tolerate::<()>(Err(SyncCause::OtherKind.into()), &path)?;
                    continue;
                }
                (Some(_), ExtraEntries::Keep) | (None, _) => {}
            }
            jobs.extend(new.map(|source| FileJob {
                dir: dir.clone(),
                name,
                source,
                base,
                live,
            }));
        }
        // This frees space for the new files.
        run_each(extra, async |(name, live)| {
            Box::pin(self.remove_extra(dir, &name, live)).await
        })
        .await?;
        let (linked, jobs): (Vec<_>, Vec<_>) = jobs.into_iter().partition(FileJob::has_links);
        let below = RefCell::new(Vec::new());
        let place = async |job: FileJob| {
            let _permit = self.admit_entry(job.source.facts.size).await;
            if !job.source.is_directory() {
                return Box::pin(self.sync_file(&[job], &RefCell::default())).await;
            }
            let provided =
                self.tolerate(Box::pin(self.provide_directory(&job)).await, &job.path())?;
            below.borrow_mut().extend(provided);
            Ok(())
        };
        run_each(jobs, place).await?;
        Ok((linked, below.take()))
    }

    async fn provide_directory(&self, job: &FileJob) -> EntryResult<DirectoryJob> {
        let (path, source) = (job.path(), job.source.clone());
        let Some(live) = job.live.clone() else {
            self.open_directory(&job.dir).await?;
            return self
                .make_directory(&job.dir.target, &job.name, source, &path)
                .await;
        };
        Ok(DirectoryJob {
            base: job.base.clone().filter(|it| it.is_directory()),
            ..DirectoryJob::new(path, source, live)
        })
    }

    async fn make_directory(
        &self,
        parent: &TreeNode,
        name: &Name,
        source: NodeRef,
        path: &Path,
    ) -> EntryResult<DirectoryJob> {
        let made = match self.is_dry() {
            true => source.clone(),
            false => Box::pin(self.create_directory(parent, name, &source)).await?,
        };
        Ok(DirectoryJob {
            is_new: true,
            opened: OnceCell::from(()),
            ..DirectoryJob::new(path.into(), source, made)
        })
    }

    /// Lets the owner change the entries. What has become private does not stay readable meanwhile.
    pub(crate) async fn open_directory(&self, dir: &DirectoryJob) -> EntryResult<()> {
        let open = async || {
            if self.is_dry() || !dir.path.starts_with(self.options.only) {
                return Ok(());
            }
            let closed = !dir.source.facts.mode & 0o077;
            self.set_working_mode(&dir.target, dir.target.facts.mode & !closed)
                .await
        };
        dir.opened
            .get_or_try_init(|| Box::pin(open()))
            .await
            .copied()
    }

    async fn set_working_mode(&self, dir: &TreeNode, mode: u32) -> EntryResult<()> {
        let mode = if self.rights.is_limited() {
            mode | OWNER_BITS
        } else {
            mode
        };
        if mode != dir.facts.mode && self.rights.may_own(dir.facts.uid) {
            target::set_mode(dir, mode).await?;
        }
        Ok(())
    }

    async fn finish_directory(&self, dir: Rc<DirectoryJob>) -> Result<(), SyncError> {
        match self.tolerate(Box::pin(self.close_directory(&dir)).await, &dir.path)? {
            Some(action) if !dir.is_new => self.count_entry(action, &dir.source, &dir.path),
            Some(_) | None => Ok(()),
        }
    }

    async fn close_directory(&self, dir: &DirectoryJob) -> EntryResult<EntryAction> {
        dir.scratch.remove_all(&dir.target).await?;
        for name in dir.leftovers.take() {
            if !self.is_dry()
                && !dir.has_failed.get()
                && let Some(left) = dir.target.find_entry(&name).await?
            {
                self.open_directory(dir).await?;
                target::remove_entry(&dir.target, &name, &left).await?;
            }
        }
        let (live, wanted) = (
            &dir.target.facts,
            self.choose_facts(&dir.source, Some(&dir.target)),
        );
        let has_rights = live.has_rights_of(&wanted.facts);
        // The directories that only lead to the requested entry stay as they are.
        let is_above = !dir.is_new && !dir.path.starts_with(self.options.only);
        if is_above || (has_rights && !self.rights.may_own(live.uid)) {
            return Ok(EntryAction::Keep);
        }
        self.counts.borrow_mut().retimed +=
            u64::from(has_rights && !dir.is_new && *live != wanted.facts);
        if !self.is_dry() && (dir.opened.initialized() || *live != wanted.facts) {
            target::set_facts(&dir.target, &wanted).await?;
        }
        Ok(if has_rights {
            EntryAction::Keep
        } else {
            EntryAction::Change
        })
    }

    async fn remove_extra(
        &self,
        dir: &DirectoryJob,
        name: &Name,
        live: NodeRef,
    ) -> Result<(), SyncError> {
        let path = join_name(&dir.path, name);
        if self
            .tolerate(self.open_directory(dir).await, &dir.path)?
            .is_none()
        {
            return Ok(());
        }
        let top = ExtraEntry {
            dir: dir.target.clone(),
            name: name.clone(),
            node: live.clone(),
            path: path.clone(),
        };
        let enter = async |entry: ExtraEntry| {
            let _permit = self.admit_entry(0).await;
            let listed =
                self.tolerate(Box::pin(self.list_extra(&entry.node)).await, &entry.path)?;
            let count = listed.as_ref().map(BTreeMap::len);
            let below = listed.into_iter().flatten().map(|(name, node)| ExtraEntry {
                dir: entry.node.clone(),
                path: join_name(&entry.path, &name),
                name,
                node,
            });
            let below = Vec::from_iter(below.filter(|it| self.is_included(&it.path, &it.node)));
            Ok(((entry, count), below))
        };
        // A directory stays if one of its entries does.
        let leave = async |(entry, count): (ExtraEntry, Option<usize>), below: Vec<bool>| {
            if count != Some(below.len()) || below.contains(&false) {
                return Ok(false);
            }
            let _permit = self.admit_entry(0).await;
            let removed =
                Box::pin(target::remove_entry(&entry.dir, &entry.name, &entry.node)).await;
            Ok(self
                .tolerate(removed.map_err(Into::into), &entry.path)?
                .is_some())
        };
        if self.is_dry() || fold_tree(top, enter, leave).await? {
            self.count_entry(EntryAction::Remove, &live, &path)?;
        }
        Ok(())
    }

    async fn list_extra(&self, node: &TreeNode) -> EntryResult<DirectoryListing> {
        if !node.is_directory() {
            return Ok(DirectoryListing::new());
        }
        if let Some(dir) = node.in_cluster() {
            dir.client().check_removable(dir.attributes.inode).await?;
        }
        self.set_working_mode(node, node.facts.mode).await?;
        Ok(node.list_entries().await?)
    }
}

/// An entry of the target that has to go.
struct ExtraEntry {
    dir: NodeRef,
    name: Name,
    node: NodeRef,
    path: PathBuf,
}
