//! Begins the copy of a tree, and keeps its counts.

use std::cell::RefCell;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use eggs_client::{Client, FollowLast, OptionalResult as _, Refusal, RunMode};
use eggs_proto::{DEPTH_MAX, InodeId, Name, XattrName};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::SyncSide::{Source, Target};
use crate::batches::SORTS_MAX;
use crate::error::{EntryFault, EntryResult};
use crate::node::to_name;
use crate::owners::{OwnerRights, WantedFacts, is_label, is_system_xattr};
use crate::room::QuotaRoom;
use crate::source::descriptor_path;
use crate::{
    EntryAction, ExtraEntries, NodePlace, NodeRef, SyncCause, SyncCounts, SyncError, SyncEvent,
    Synchronizer, TreeNode,
};

/// The memory for content in transit. Each entry counts at least 1 MiB.
pub(crate) const TRANSIT_MIB: usize = 192;
/// The most that one file counts.
const FILE_TRANSIT_MIB: u64 = 12;

/// The top directory of a copy.
pub enum SyncTarget {
    Existing(NodeRef),
    /// The copy makes it, in this directory and with this name.
    New(NodeRef, Name),
}

impl SyncTarget {
    /// Finds a local directory, or the one above it.
    pub fn open_local(path: &Path) -> Result<Self, SyncError> {
        let open = || match (TreeNode::open_local(path), path.file_name()) {
            (Err(error), Some(name)) if error.kind() == io::ErrorKind::NotFound => Ok(Self::New(
                TreeNode::open_local(&path.with_file_name("."))?,
                to_name(name)?,
            )),
            (found, _) => Ok::<_, SyncCause>(Self::Existing(found?)),
        };
        open().map_err(Target.failed_at(path))
    }

    /// Finds a directory of a cluster, or the one above it.
    pub async fn open_cluster(client: &Client, path: &Path) -> Result<Self, SyncError> {
        let open = async {
            let bytes = path.as_os_str().as_bytes();
            if let Some(found) = client.resolve(bytes, FollowLast::Yes).await.if_found()? {
                return TreeNode::open_cluster(client, found.inode)
                    .await
                    .map(Self::Existing);
            }
            let new = client.parent_of(bytes).await?;
            Ok(Self::New(
                TreeNode::open_cluster(client, new.dir).await?,
                new.name,
            ))
        };
        Box::pin(open).await.map_err(Target.failed_at(path))
    }

    /// The directory, or the one above it.
    pub const fn nearest(&self) -> &NodeRef {
        match self {
            Self::Existing(dir) | Self::New(dir, _) => dir,
        }
    }
}

fn is_same_directory(one: &TreeNode, other: &TreeNode) -> bool {
    match (&one.place, &other.place) {
        (NodePlace::Cluster(one), NodePlace::Cluster(other)) => {
            let [one, other] = [one, other].map(|it| (it.attributes.inode, it.attributes.created));
            one == other
        }
        // The local directory may be on a mount of the same cluster, whose top has the number 1.
        (NodePlace::Local(local), NodePlace::Cluster(remote))
        | (NodePlace::Cluster(remote), NodePlace::Local(local)) => {
            let (local, remote) = (&local.metadata, remote.attributes);
            let ctime = i128::from(local.ctime()) * 1_000_000_000 + i128::from(local.ctime_nsec());
            [1, remote.inode.get()].contains(&local.ino()) && ctime == remote.ctime.0.into()
        }
        (_, _) => false,
    }
}

/// Fails with [`SyncCause::Nested`] if the directory `inner` is `outer`, or is below it. No
/// directory contains its snapshots.
pub async fn check_nesting(outer: &TreeNode, inner: &NodeRef) -> Result<(), SyncCause> {
    let mut at = inner.clone();
    for _ in 0..DEPTH_MAX {
        if is_same_directory(outer, &at) {
            return Err(SyncCause::Nested);
        }
        at = match &at.place {
            NodePlace::Cluster(dir) if !dir.attributes.inode.is_read_only() => {
                let (client, inode) = (dir.client(), dir.attributes.inode);
                let parent: InodeId = Box::pin(client.directory_info(inode)).await?.parent;
                if parent == inode {
                    break;
                }
                TreeNode::of_attributes(
                    client,
                    Box::pin(client.directory_info(parent)).await?.attributes,
                )
            }
            NodePlace::Local(dir) => {
                let path = descriptor_path(&dir.pin_inode()?).read_link()?;
                // A directory above may be closed to this user, and is then no part of the copy.
                let Some(Ok(parent)) = path.parent().map(TreeNode::open_local) else {
                    break;
                };
                parent
            }
            NodePlace::Cluster(_) | NodePlace::Stored(_) | NodePlace::Unreadable(_) => break,
        };
    }
    Ok(())
}

impl Synchronizer<'_> {
    /// Makes `target` a copy of the directory `source`. Errors and events name them by `paths`.
    ///
    /// # Errors
    /// Fails if a top directory is unusable, after an outage, and if `on_failure` does. A retry is
    /// safe, and does the remaining work.
    pub async fn sync_tree(
        &self,
        source: NodeRef,
        target: SyncTarget,
        paths: [&Path; 2],
    ) -> Result<SyncCounts, SyncError> {
        let run = self.begin_run(&source, &target, paths).await?;
        Box::pin(run.sync_top(source, target)).await?;
        Ok(run.counts.take())
    }

    /// Checks the top directories, and changes nothing.
    pub(crate) async fn begin_run<'a>(
        &'a self,
        source: &NodeRef,
        target: &SyncTarget,
        paths: [&'a Path; 2],
    ) -> Result<SyncRun<'a>, SyncError> {
        let client = target.nearest().in_cluster().map(|it| it.client());
        let run = SyncRun::new(self, OwnerRights::new(self.owners, client), paths);
        self.check_target(source, target)
            .await
            .map_err(Target.failed_at(paths[1]))?;
        let only = source.find_path(self.only).await;
        let only = only.and_then(|found| found.ok_or(Refusal::NotFound.into()));
        only.map_err(|cause| run.locate_fault(EntryFault(Source, cause), self.only))?;
        Ok(run)
    }

    async fn check_target(&self, source: &NodeRef, target: &SyncTarget) -> Result<(), SyncCause> {
        let nearest = target.nearest();
        if !nearest.is_directory() {
            return Err(Refusal::NotDirectory.into());
        }
        if nearest.inode().is_some_and(InodeId::is_read_only) {
            return Err(Refusal::ReadOnly.into());
        }
        if let (SyncTarget::Existing(dir), ExtraEntries::Remove) = (target, self.extra) {
            check_nesting(dir, source).await?; // the copy would remove its own source
        }
        check_nesting(source, nearest).await
    }
}

/// One copy. Its paths are relative to the top directories.
pub(crate) struct SyncRun<'a> {
    pub(crate) options: &'a Synchronizer<'a>,
    pub(crate) rights: OwnerRights,
    pub(crate) counts: RefCell<SyncCounts>,
    pub(crate) room: QuotaRoom,
    /// The directories that a dry run of a restore would move back before it copies.
    pub(crate) returning: Vec<InodeId>,
    /// A permit for each large directory that the copy sorts.
    pub(crate) sorts: Semaphore,
    tops: [&'a Path; 2],
    transit: Semaphore,
}

impl<'a> SyncRun<'a> {
    pub(crate) fn new(
        options: &'a Synchronizer<'a>,
        rights: OwnerRights,
        tops: [&'a Path; 2],
    ) -> Self {
        Self {
            options,
            rights,
            counts: RefCell::default(),
            room: QuotaRoom::default(),
            returning: Vec::new(),
            sorts: Semaphore::new(SORTS_MAX),
            tops,
            transit: Semaphore::new(TRANSIT_MIB),
        }
    }

    pub(crate) fn is_dry(&self) -> bool {
        self.options.mode == RunMode::Plan
    }

    /// Waits until there is memory for an entry of this size.
    pub(crate) async fn admit_entry(&self, size: u64) -> SemaphorePermit<'_> {
        let permit = self
            .transit
            .acquire_many(((size >> 20) + 1).min(FILE_TRANSIT_MIB) as u32);
        permit.await.expect("the semaphore is never closed")
    }

    /// Waits until the throttle allows these bytes, and counts them.
    pub(crate) async fn pace_bytes(&self, bytes: usize) {
        if let Some(throttle) = self.options.throttle {
            throttle.take(bytes as u64).await;
        }
        (self.options.on_event)(SyncEvent::Transferred(bytes as u64));
    }

    pub(crate) fn skip_bytes(&self, bytes: u64) {
        (self.options.on_event)(SyncEvent::Skipped(bytes));
    }

    fn full_path(&self, side: crate::SyncSide, path: &Path) -> PathBuf {
        self.tops[side as usize].iter().chain(path).collect()
    }

    pub(crate) fn locate_fault(
        &self,
        EntryFault(side, cause): EntryFault,
        path: &Path,
    ) -> SyncError {
        SyncError {
            side,
            path: self.full_path(side, path),
            cause,
        }
    }

    /// Reports a failure, and returns `None` if the copy goes on.
    pub(crate) fn tolerate<T>(
        &self,
        result: EntryResult<T>,
        path: &Path,
    ) -> Result<Option<T>, SyncError> {
        match result.map_err(|fault| self.locate_fault(fault, path)) {
            Err(error) if !error.cause.is_outage() => {
                self.counts.borrow_mut().failed += 1;
                (self.options.on_failure)(error).map(|()| None)
            }
            result => result.map(Some),
        }
    }

    /// The attributes for a copy of `source`. `live` is the inode that gets them, unless it is new.
    pub(crate) fn choose_facts(&self, source: &TreeNode, live: Option<&TreeNode>) -> WantedFacts {
        let mut wanted = self
            .rights
            .choose_facts(&source.facts, live.map(|it| &it.facts));
        let xattrs = &mut wanted.facts.xattrs;
        if let NodePlace::Local(_) = source.place {
            xattrs.retain(|it| !is_system_xattr(it));
        }
        xattrs.retain(|it| self.rights.may_set_xattr(it));
        // What a local system has added by itself stays, and so does what only root can remove.
        let is_local = live.is_some_and(|it| it.inode().is_none());
        for own in live.iter().flat_map(|it| &it.facts.xattrs) {
            let is_added = is_local && (is_system_xattr(own) || is_label(own));
            if (is_added || !self.rights.may_set_xattr(own))
                && let Err(at) = xattrs.binary_search_by(|it| it.name.cmp(&own.name))
            {
                xattrs.insert(at, own.clone());
            }
        }
        wanted
    }

    pub(crate) fn count_removal(&self, path: &Path) {
        let path = self.full_path(Target, path);
        (self.options.on_event)(SyncEvent::Entry(EntryAction::Remove, &path));
        self.counts.borrow_mut().removed += 1;
    }

    /// Counts a handled entry, and reports what no copy of it can have.
    pub(crate) fn count_entry(
        &self,
        action: EntryAction,
        node: &TreeNode,
        path: &Path,
    ) -> Result<(), SyncError> {
        let (mut counts, files) = (self.counts.borrow_mut(), u64::from(!node.is_directory()));
        match action {
            EntryAction::Remove => {
                drop(counts);
                self.count_removal(path);
                return Ok(());
            }
            EntryAction::Keep => counts.unchanged += files,
            EntryAction::Change => counts.changed += 1,
            EntryAction::Create => {
                counts.created += 1;
                counts.directories += 1 - files;
            }
        }
        let wanted = self.choose_facts(node, None);
        if action != EntryAction::Keep {
            counts.files += files;
            counts.other_owners += u64::from(wanted.kept_uid.and(wanted.kept_gid).is_none());
        }
        drop(counts);
        (self.options.on_event)(SyncEvent::Entry(action, &self.full_path(Target, path)));
        if let NodePlace::Local(place) = &node.place
            && place.metadata.mtime() != node.facts.mtime.0.div_euclid(1_000_000_000)
        {
            let lost = "its time, which is not between the years 1678 and 2262".to_owned();
            self.tolerate::<()>(Err(SyncCause::NotKept(lost).into()), path)?;
        }
        let is_kept = |name: &XattrName| wanted.facts.xattrs.iter().any(|it| it.name == *name);
        let mut xattrs = node.facts.xattrs.iter();
        if let Some(lost) = xattrs.find(|it| !is_kept(&it.name) && !is_label(it)) {
            self.tolerate::<()>(
                Err(SyncCause::NotKept(format!("the extended attribute {:?}", lost.name)).into()),
                path,
            )?;
        }
        Ok(())
    }
}
