//! Decides whether a file is kept, updated, linked or written.

use std::cell::RefCell;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::rc::Rc;

use eggs_client::{ClientError, Refusal};
use eggs_proto::{InodeKind, Name};

use crate::directories::{DirectoryJob, run_each};
use crate::error::{EntryFault, EntryResult, of_source};
use crate::source::compare_content;
use crate::target::{self, NewFile};
use crate::top::SyncRun;
use crate::{
    ContentCheck, ContentReuse, EntryAction, NodeRef, SyncCause, SyncError, SyncEvent, SyncSide,
    TreeNode, join_name,
};

/// A name of the source, and what it refers to in the base and at the target.
#[derive(Clone)]
pub(crate) struct FileJob {
    pub(crate) dir: Rc<DirectoryJob>,
    pub(crate) name: Name,
    pub(crate) source: NodeRef,
    pub(crate) base: Option<NodeRef>,
    pub(crate) live: Option<NodeRef>,
}

/// The files of the target with several names that already stand for a file of the source. So two
/// files never end as one.
type ClaimedFiles = RefCell<HashSet<(u64, u64)>>;

impl FileJob {
    pub(crate) fn path(&self) -> PathBuf {
        join_name(&self.dir.path, &self.name)
    }

    fn live_file(&self) -> Option<(u64, u64)> {
        Some(self.live.as_ref()?.links?.file)
    }

    pub(crate) fn has_links(&self) -> bool {
        self.source.links.is_some() || self.live_file().is_some()
    }

    fn shares_target_with(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
            || (self.live_file().is_some() && self.live_file() == other.live_file())
    }
}

impl SyncRun<'_> {
    /// Copies the names that are hard links on either side, and those that were postponed.
    pub(crate) async fn sync_linked(&self, jobs: Vec<FileJob>) -> Result<(), SyncError> {
        let (mut groups, mut singles) = (HashMap::<_, Vec<_>>::new(), Vec::new());
        for job in jobs {
            match job.source.links {
                Some(links) => groups.entry(links.file).or_default().push(job),
                None => singles.push(vec![job]),
            }
        }
        let claimed = ClaimedFiles::default();
        let sync = async |names: Vec<FileJob>| {
            let _permit = self.admit_entry(names[0].source.facts.size).await;
            Box::pin(self.sync_file(&names, &claimed)).await.map(drop)
        };
        // Files that shrink make room in a quota for those that grow.
        let grows = |job: &FileJob| {
            job.live
                .as_ref()
                .is_none_or(|it| it.facts.size < job.source.facts.size)
        };
        let all = groups.into_values().chain(singles);
        let (growing, others): (Vec<_>, _) = all.partition(|names| names.iter().any(grows));
        run_each(others, &sync).await?;
        run_each(growing, &sync).await
    }

    /// Copies all names of one file, symlink or special file. Returns false if it is postponed.
    pub(crate) async fn sync_file(
        &self,
        names: &[FileJob],
        claimed: &ClaimedFiles,
    ) -> Result<bool, SyncError> {
        let mut kept = None;
        for job in names {
            let Some(found) =
                self.tolerate(self.keep_file(job, names, claimed).await, &job.path())?
            else {
                return Ok(true);
            };
            if let Some(action) = found {
                kept = Some((job, action));
                break;
            }
        }
        let mut model = kept.map(|(job, _)| job);
        for job in names {
            if let Some((_, action)) = kept.filter(|(kept, _)| kept.shares_target_with(job)) {
                self.skip_bytes(job.source.facts.size);
                self.count_entry(action, &job.source, &job.path())?;
                continue;
            }
            let place = async || match model {
                Some(model) => Box::pin(self.link_name(job, model)).await,
                None => Box::pin(self.write_name(job)).await,
            };
            let Some(placed) = self.room.add_entry(place).await else {
                return Ok(false);
            };
            let exists = matches!(placed, Ok(()) | Err(EntryFault(_, SyncCause::NotKept(_))));
            self.tolerate(placed, &job.path())?;
            if !exists {
                job.dir.has_failed.set(true);
                continue;
            }
            if model.is_none() {
                model = Some(job);
                (self.options.on_event)(SyncEvent::FileWritten);
            }
            let action = job
                .live
                .as_ref()
                .map_or(EntryAction::Create, |_| EntryAction::Change);
            if job.live.is_some() {
                self.room.note_freed();
            }
            self.count_entry(action, &job.source, &job.path())?;
        }
        Ok(true)
    }

    /// Gives the file at the target its attributes. Returns `None` if it has to be replaced.
    async fn keep_file(
        &self,
        job: &FileJob,
        names: &[FileJob],
        claimed: &ClaimedFiles,
    ) -> EntryResult<Option<EntryAction>> {
        let Some(live) = &job.live else {
            return Ok(None);
        };
        let wanted = self.choose_facts(&job.source, Some(live));
        let is_equal = live.facts == wanted.facts;
        // New attributes must not reach other names of the file, within the tree or outside.
        let own_names = || names.iter().filter(|it| it.shares_target_with(job)).count() as u64;
        let may_update = || {
            self.options.reuse != ContentReuse::Always
                && self.rights.may_own(live.facts.uid)
                && live.links.is_none_or(|links| links.count <= own_names())
        };
        if !(is_equal || may_update())
            || !self.has_content(job, live).await?
            || job
                .live_file()
                .is_some_and(|file| !claimed.borrow_mut().insert(file))
        {
            return Ok(None);
        }
        if is_equal {
            return Ok(Some(EntryAction::Keep));
        }
        if !self.is_dry() {
            Box::pin(target::set_facts(live, &wanted)).await?;
        }
        Ok(Some(EntryAction::Change))
    }

    async fn has_content(&self, job: &FileJob, live: &TreeNode) -> EntryResult<bool> {
        let (source, base) = (
            &job.source,
            job.base
                .as_ref()
                .filter(|it| it.facts.resembles(&live.facts)),
        );
        if base.is_some_and(|base| {
            base.digest.is_some()
                && base.digest == source.digest
                && base.facts.file_type() == source.facts.file_type()
        }) {
            return Ok(true);
        }
        if self.options.check == ContentCheck::SizeAndTime && source.facts.kind() == InodeKind::File
        {
            let resembles = live.facts.resembles(&source.facts);
            // If the base resembles it, too, only the bytes tell which of the two the target has.
            if !resembles || base.is_none() {
                return Ok(resembles);
            }
        }
        match Box::pin(compare_content(source, live)).await {
            // A new copy mends an unreadable one.
            Err(EntryFault(SyncSide::Target, cause)) if !cause.is_outage() => Ok(false),
            compared => compared,
        }
    }

    async fn free_name(&self, job: &FileJob) -> EntryResult<()> {
        self.open_directory(&job.dir).await?;
        if let Some(live) = &job.live
            && target::remove_entry(&job.dir.target, &job.name, live).await?
        {
            self.room.note_freed();
        }
        Ok(())
    }

    async fn link_name(&self, job: &FileJob, model: &FileJob) -> EntryResult<()> {
        self.skip_bytes(job.source.facts.size);
        if self.is_dry() {
            return Ok(());
        }
        self.free_name(job).await?;
        let cause = match Box::pin(target::link_file(
            (&model.dir.target, &model.name),
            &job.dir.target,
            &job.name,
        ))
        .await
        {
            Err(
                cause @ (SyncCause::Local(_)
                | SyncCause::Cluster(ClientError::Refused(
                    Refusal::CrossesRetention | Refusal::TooManyLinks,
                ))),
            ) => cause,
            linked => return Ok(linked?),
        };
        // The name still needs its content.
        Box::pin(self.write_name(job)).await?;
        Err(SyncCause::NotKept(format!(
            "its hard link to {}: {cause}",
            model.path().display()
        ))
        .into())
    }

    async fn write_name(&self, job: &FileJob) -> EntryResult<()> {
        if self.is_dry() {
            self.count_bytes(job.source.facts.size, 0);
            return Ok(());
        }
        if job.source.facts.kind() != InodeKind::File {
            let text = job.source.read_target().await.map_err(of_source)?;
            self.free_name(job).await?;
            return Ok(Box::pin(target::create_special(
                &job.dir.target,
                &job.name,
                &text,
                self.choose_facts(&job.source, None),
            ))
            .await?);
        }
        self.open_directory(&job.dir).await?;
        let write = async |source: &TreeNode| {
            let new = NewFile {
                dir: &job.dir.target,
                name: &job.name,
                source,
                wanted: self.choose_facts(source, None),
                scratch: &job.dir.scratch,
            };
            let copied = Box::pin(self.write_file(&new)).await?;
            self.count_bytes(copied.size - copied.resumed_bytes, copied.shared_bytes);
            Ok(())
        };
        let written = write(&job.source).await;
        // The listing may be hours old, so the file gets a second attempt as it is now.
        if let Err(EntryFault(SyncSide::Source, SyncCause::Changed)) = written
            && let Ok(Some(now)) = job.dir.source.find_entry(&job.name).await
            && now.facts.kind() == InodeKind::File
            && (job.source.links.is_none() || now.links == job.source.links)
        {
            return write(&now).await;
        }
        written
    }

    fn count_bytes(&self, bytes: u64, shared: u64) {
        let mut counts = self.counts.borrow_mut();
        counts.bytes = counts.bytes.saturating_add(bytes);
        counts.shared_bytes = counts.shared_bytes.saturating_add(shared);
        counts.copied_bytes = counts.bytes - counts.shared_bytes;
    }
}
