//! The walk over both trees. A directory gets its attributes after all its entries.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use eggs_client::fold_in_batches;
use eggs_proto::{DEPTH_MAX, Name};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::OnceCell;

use crate::batches::{EntryBatch, JoinedEntries, SortedEntries};
use crate::changes::find_entries;
use crate::error::{EntryResult, of_source};
use crate::files::FileJob;
use crate::owners::{OWNER_BITS, READ_BITS, narrowed_mode};
use crate::target::{self, ScratchDirectories};
use crate::top::{SyncRun, TRANSIT_MIB};
use crate::{
    EntryAction, EntryPair, ExtraEntries, NodePlace, NodeRef, SyncCause, SyncError, SyncTarget,
    TreeNode, join_name, list_changes,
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
    /// Whether some entries in it or below it are [`LaterWork`].
    waits: Cell<bool>,
}

/// A directory with the entries that follow its current batch.
type OpenDirectory = (Rc<DirectoryJob>, Option<Box<JoinedEntries>>);

/// What follows the walk.
#[derive(Default)]
struct LaterWork {
    /// The names of hard links. Only then are all names of each file known.
    linked: RefCell<Vec<FileJob>>,
    /// The entries that a quota has refused.
    postponed: RefCell<Vec<FileJob>>,
    /// The directories above all of these, by their depth.
    waiting: RefCell<BTreeMap<usize, Vec<Rc<DirectoryJob>>>>,
}

enum PlacedEntry {
    /// The entry is copied, or its failure is reported.
    Done,
    /// The directory exists, and its entries come next.
    Directory(Box<DirectoryJob>),
    Postponed(FileJob),
}

impl DirectoryJob {
    pub(crate) fn new(path: PathBuf, source: NodeRef, target: NodeRef) -> Self {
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
            waits: Cell::default(),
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
        let later = LaterWork::default();
        self.walk_tree(top, &later).await?;
        self.room.begin_last_attempts();
        let postponed = later.postponed.take();
        if !postponed.is_empty() {
            self.room.await_totals().await;
        }
        let (dirs, files): (Vec<_>, _) = postponed
            .into_iter()
            .partition(|it| it.source.is_directory());
        for job in dirs {
            if let PlacedEntry::Directory(dir) = self.place_entry(job).await? {
                self.walk_tree(*dir, &later).await?;
            }
        }
        self.sync_linked([files, later.linked.take()].concat())
            .await?;
        // The deepest ones come first, because a mode may close the way to them.
        for level in later.waiting.take().into_values().rev() {
            run_each(level, async |dir| self.finish_directory(dir).await).await?;
        }
        Ok(())
    }

    async fn walk_tree(&self, top: DirectoryJob, later: &LaterWork) -> Result<(), SyncError> {
        let enter = async |dir: DirectoryJob| {
            if dir.is_new {
                self.count_entry(EntryAction::Create, &dir.source, &dir.path)?;
            }
            let batch = Box::pin(self.list_both(&dir)).await;
            Box::pin(self.sync_batch(Rc::new(dir), batch, later)).await
        };
        let leave = async |(dir, rest): OpenDirectory, below: Vec<bool>| {
            dir.waits.set(dir.waits.get() || below.contains(&true));
            if let Some(rest) = rest {
                let batch = Box::pin(rest.read_batch()).await;
                let next = Box::pin(self.sync_batch(dir, batch, later)).await;
                return next.map(ControlFlow::Continue);
            }
            if !dir.waits.get() {
                return self
                    .finish_directory(dir)
                    .await
                    .map(|()| ControlFlow::Break(false));
            }
            self.tolerate(
                dir.scratch
                    .remove_all(&dir.target)
                    .await
                    .map_err(Into::into),
                &dir.path,
            )?;
            let mut waiting = later.waiting.borrow_mut();
            waiting
                .entry(dir.path.iter().count())
                .or_default()
                .push(dir);
            Ok(ControlFlow::Break(true))
        };
        fold_in_batches(top, enter, leave).await.map(drop)
    }

    pub(crate) fn is_included(&self, path: &Path, node: &TreeNode) -> bool {
        let (only, mut patterns) = (self.options.only, self.options.exclude.iter());
        (path.starts_with(only) || only.starts_with(path))
            && !patterns.any(|it| it.matches(path, node.is_directory()))
    }

    /// Returns the first batch of a directory. The changes since a base are all in one.
    async fn list_both(&self, dir: &DirectoryJob) -> EntryResult<EntryBatch> {
        if dir.path.iter().count() > DEPTH_MAX {
            return Err(of_source(SyncCause::TooDeep));
        }
        // This comes before any change below the directory, however deep.
        if !dir.is_new && self.narrowed_access(dir) != (dir.target.facts.mode, None) {
            self.open_directory(dir).await?;
        }
        if let Some(base) = &dir.base {
            let changes = list_changes(Some(base), Some(&dir.source)).await;
            let pairs = changes.map_err(of_source)?;
            return Ok(EntryBatch {
                live: find_entries(&dir.target, pairs.keys()).await?,
                pairs,
                ..EntryBatch::default()
            });
        }
        let source = SortedEntries::list(&dir.source, &self.sorts).await;
        let source = source.map_err(of_source)?;
        let target = if dir.is_new {
            SortedEntries::empty(&dir.target)?
        } else {
            if dir.target.facts.mode & 0o500 != 0o500 {
                self.open_directory(dir).await?;
            }
            SortedEntries::list(&dir.target, &self.sorts).await?
        };
        JoinedEntries::new(source, target).read_batch().await
    }

    /// Copies the entries of one batch, and returns its subdirectories.
    async fn sync_batch(
        &self,
        dir: Rc<DirectoryJob>,
        batch: EntryResult<EntryBatch>,
        later: &LaterWork,
    ) -> Result<(OpenDirectory, Vec<DirectoryJob>), SyncError> {
        let batch = self.tolerate(batch, &dir.path)?.unwrap_or_default();
        let (pairs, mut present, rest) = (batch.pairs, batch.live, batch.rest);
        dir.leftovers.borrow_mut().extend(batch.leftovers);
        let (mut extra, mut jobs) = (Vec::new(), Vec::new());
        for (name, EntryPair { old: base, new }) in pairs {
            let (path, live) = (join_name(&dir.path, &name), present.remove(&name));
            let new = new.filter(|node| self.is_included(&path, node));
            if let Some(NodePlace::Unreadable(cause)) = new.as_ref().map(|it| &it.place) {
                self.tolerate::<()>(Err(of_source(cause.clone())), &path)?;
                continue;
            }
            let is_in_the_way = |live: &NodeRef| {
                new.as_ref()
                    .is_none_or(|new| new.is_directory() != live.is_directory())
            };
            let in_the_way = live.clone().filter(is_in_the_way);
            let job = new.map(|source| FileJob {
                dir: dir.clone(),
                name: name.clone(),
                source,
                base,
                live: live.filter(|_| in_the_way.is_none()),
            });
            match in_the_way {
                None => jobs.extend(job),
                Some(live) => extra.push((name, live, job)),
            }
        }
        // This frees space for the new files.
        let jobs = RefCell::new(jobs);
        run_each(extra, async |(name, live, job)| {
            let path = join_name(&dir.path, &name);
            let may_go =
                self.options.extra == ExtraEntries::Remove && self.is_included(&path, &live);
            if may_go && Box::pin(self.remove_extra(&dir, &name, live)).await? {
                jobs.borrow_mut().extend(job);
            } else if job.is_some() {
                self.tolerate::<()>(Err(SyncCause::OtherKind.into()), &path)?;
            }
            Ok::<_, SyncError>(())
        })
        .await?;
        let (linked, jobs): (Vec<_>, _) = jobs.take().into_iter().partition(FileJob::has_links);
        dir.waits.set(dir.waits.get() || !linked.is_empty());
        later.linked.borrow_mut().extend(linked);
        let below = RefCell::new(Vec::new());
        let place = async |job: FileJob| {
            match self.place_entry(job).await? {
                PlacedEntry::Done => {}
                PlacedEntry::Directory(dir) => below.borrow_mut().push(*dir),
                PlacedEntry::Postponed(job) => {
                    dir.waits.set(true);
                    later.postponed.borrow_mut().push(job);
                }
            }
            Ok(())
        };
        run_each(jobs, place).await?;
        Ok(((dir, rest), below.take()))
    }

    /// Copies an entry that is no hard link.
    async fn place_entry(&self, job: FileJob) -> Result<PlacedEntry, SyncError> {
        let _permit = self.admit_entry(job.source.facts.size).await;
        if !job.source.is_directory() {
            let names = std::slice::from_ref(&job);
            return Ok(
                match Box::pin(self.sync_file(names, &RefCell::default())).await? {
                    true => PlacedEntry::Done,
                    false => PlacedEntry::Postponed(job),
                },
            );
        }
        let provide = async || Box::pin(self.provide_directory(&job)).await;
        let Some(provided) = self.room.add_entry(provide).await else {
            return Ok(PlacedEntry::Postponed(job));
        };
        let provided = self.tolerate(provided, &job.path())?;
        Ok(provided.map_or(PlacedEntry::Done, |dir| PlacedEntry::Directory(dir.into())))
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
            let (live, (mode, uid)) = (&dir.target.facts, self.narrowed_access(dir));
            if !self.rights.may_own(live.uid) {
                return match (live.mode & !mode & READ_BITS, uid) {
                    (0, None) => Ok(()),
                    _ => Err(SyncCause::TooOpen.into()),
                };
            }
            let mode = mode
                | if self.rights.is_limited() {
                    OWNER_BITS
                } else {
                    0
                };
            if (mode, uid) != (live.mode, None) && !self.is_dry() && self.is_within_only(dir) {
                target::set_access(&dir.target, mode, uid).await?;
            }
            Ok(())
        };
        dir.opened
            .get_or_try_init(|| Box::pin(open()))
            .await
            .copied()
    }

    /// The mode of a directory while the copy works below it, and its owner if that differs.
    /// Neither its old owner nor its new one may get at both the old and the new entries.
    fn narrowed_access(&self, dir: &DirectoryJob) -> (u32, Option<u32>) {
        let live = &dir.target.facts;
        if !self.is_within_only(dir) {
            return (live.mode, None);
        }
        let wanted = self.choose_facts(&dir.source, Some(&dir.target)).facts;
        let changes_hands = live.uid != wanted.uid && !self.rights.is_limited();
        let uid = (changes_hands && live.uid != 0 && !wanted.is_public()).then_some(0);
        (narrowed_mode(live, &wanted), uid)
    }

    /// The directories that only lead to the requested entry stay as they are.
    fn is_within_only(&self, dir: &DirectoryJob) -> bool {
        dir.path.starts_with(self.options.only)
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
        let is_above = !dir.is_new && !self.is_within_only(dir);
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
}
