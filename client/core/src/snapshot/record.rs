//! Walks a pinned tree, and records on each shard what differs from the last snapshot.
//!
//! The walk proceeds in waves of many directories, so that each shard commits few, large changes.
//! It knows no clock and no network: the simulator runs it, too.
//!
//! A snapshot inherits the directories of its chain (ADR 113). The walk copies those that differ,
//! and then all above them, whose digests differ. It keeps about 60 bytes for each inherited one
//! that it reaches. If the shards know what has changed, it reaches only those paths (ADR 135).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

use crate::shards::{group_by_shard, run_all};
use eggs_proto::shard::{
    CaptureQuery, CaptureReply, CapturedInode, ComparedNames, DirectoryCursor,
    DirectoryDifferences, EntryTarget, FreezeAndClean, FreezeInodes, InodeImage, NameDifference,
    RecordEntries, RecordedEntry, ShardChange, ShardReply,
};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, InvalidArgument, Refusal, ShardId};
use parking_lot::Mutex;

use super::SnapshotProgress;
use super::dirty::{DirtyTree, RowsByShard, describe_members, find_dirty, has_parent};

/// Most pages of directories in one wave. This limits the memory of the walk.
const WAVE_PAGES_MAX: usize = 2048;
/// The size of the extended attributes from which a batch of entries is sent, in bytes.
const BATCH_XATTR_BYTES: usize = 512 << 10;
/// A reply does not match its request.
pub(super) const UNEXPECTED: Refusal = Refusal::Invalid(InvalidArgument::Encoding);

/// A cluster with pinned states.
pub trait CaptureTarget {
    /// Why a request has failed.
    type Error: From<Refusal>;

    /// All shards of the cluster if they note changes for snapshots, and otherwise none.
    fn tracking_shards(&self) -> Vec<ShardId>;

    /// Reads the pinned state of a shard.
    fn read_pinned(
        &self,
        shard: ShardId,
        query: CaptureQuery,
    ) -> impl Future<Output = Result<CaptureReply, Self::Error>>;

    /// Changes a shard exactly once.
    fn apply_change(
        &self,
        shard: ShardId,
        change: ShardChange,
    ) -> impl Future<Output = Result<ShardReply, Self::Error>>;
}

/// A part of a frozen directory that is still to be compared.
struct OpenPage {
    dir: InodeId,
    after: Option<DirectoryCursor>,
    /// With a scope, the page adds only its growth to the sums. Without one, it adds all its files.
    scope: Option<ComparedNames>,
}

/// An entry whose inode has to be frozen first: a directory, or a file of another shard.
struct WaitingEntry {
    entry: RecordedEntry,
    source: InodeId,
    /// The frozen inode that the name has so far.
    recorded: Option<InodeId>,
}

/// A pinned inode, after the frozen directory that names it.
type PlacedInode = (InodeId, InodeId);

/// Which inodes get a copy of their own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CopyRule {
    IfChanged,
    Always,
}

/// What the walk knows about the frozen inodes that the snapshot inherits.
#[derive(Default)]
struct InheritedInodes {
    /// Those whose sources are still in the tree. `None` once the snapshot has a copy of its own.
    reached: BTreeMap<InodeId, Option<PlacedInode>>,
    /// The directories that name a new copy.
    parents_of_copies: BTreeSet<InodeId>,
    /// Those that have lost a name. They may have another one.
    unnamed: BTreeSet<InodeId>,
    /// Those that have lost a name, and that the walk had not reached at its end.
    departed: BTreeSet<InodeId>,
}

/// What one shard has contributed to a wave.
#[derive(Default)]
struct WaveResult {
    sums: TreeSums,
    pages: Vec<OpenPage>,
    waiting: Vec<WaitingEntry>,
    /// Entries that can be recorded. They wait for more, to save a commit.
    ready: Vec<RecordedEntry>,
    /// The frozen inodes of names whose sums the previous snapshot has counted.
    counted: Vec<InodeId>,
    /// The inherited directories whose last page was compared.
    finished: Vec<InodeId>,
}

struct TreeRecorder<'a, T> {
    target: &'a T,
    snapshot: SnapshotId,
    progress: &'a SnapshotProgress,
    inherited: Mutex<InheritedInodes>,
    /// What has changed, unless the walk compares all names.
    dirty: Option<DirtyTree>,
    /// Each batch goes with a change that its shard needs anyway, if there is one.
    unclean: Mutex<RowsByShard>,
}

/// Records the pinned tree in a snapshot that has begun. Returns its sums.
///
/// # Errors
/// The errors of the target. `NoVersion` means that content was erased since the pin, and
/// `NoSnapshot` that this snapshot has expired. A retry needs a new snapshot and a new pin.
pub async fn record_tree<T: CaptureTarget>(
    target: &T,
    snapshot: SnapshotId,
    progress: &SnapshotProgress,
) -> Result<TreeSums, T::Error> {
    let (dirty, unclean) = find_dirty(target, snapshot).await?;
    let mut recorder = TreeRecorder {
        target,
        snapshot,
        progress,
        inherited: Mutex::default(),
        dirty,
        unclean: Mutex::new(unclean),
    };
    let top = [(snapshot.tree.to_catalog(), snapshot.tree)];
    // The top comes first. Its shard refuses a recorder that has expired before its cut.
    recorder
        .freeze_inodes(snapshot.tree.shard(), &top, CopyRule::Always)
        .await?;
    let mut sums = recorder.walk_tree().await?;
    if recorder.dirty.is_some() && recorder.may_have_missed_names().await? {
        recorder.dirty = None;
        sums = recorder.walk_tree().await?;
    }
    recorder.copy_ancestors().await?;
    recorder.drop_departed().await?;
    recorder.clean_rest().await?;
    Ok(sums)
}

impl<T: CaptureTarget> TreeRecorder<'_, T> {
    /// Records all differences, and finds what has left the tree. Returns the sums of the tree.
    async fn walk_tree(&self) -> Result<TreeSums, T::Error> {
        let mut open = Vec::from_iter(self.first_page(self.snapshot.root));
        let mut sums = (self.dirty.as_ref()).map_or_else(TreeSums::default, |it| it.previous);
        while !open.is_empty() {
            let wave = open.split_off(open.len().saturating_sub(WAVE_PAGES_MAX));
            let mut done = self.run_wave(wave).await?;
            open.append(&mut done.pages);
            sums = sums.plus(done.sums);
        }
        sums = sums.plus(self.list_departed().await?);
        // A conversion may have changed the space of a file between its addition and its removal.
        sums.physical_bytes = sums.physical_bytes.cast_signed().max(0).cast_unsigned();
        Ok(sums)
    }

    /// Returns no page if nothing has changed at or below a frozen directory.
    fn first_page(&self, dir: InodeId) -> Option<OpenPage> {
        let scope = match &self.dirty {
            Some(dirty) if self.inherited.lock().reached.contains_key(&dir) => {
                Some(dirty.scope_of(dir)?)
            }
            Some(_) | None => None,
        };
        let after = None;
        Some(OpenPage { dir, after, scope })
    }

    async fn run_wave(&self, pages: Vec<OpenPage>) -> Result<WaveResult, T::Error> {
        let mut all = WaveResult::default();
        let pages = group_by_shard(pages, |page| page.dir);
        let compared = run_all(pages, |(shard, pages)| self.compare_pages(shard, pages));
        compared.await?.into_iter().for_each(|one| all.add(one));
        let waiting = group_by_shard(std::mem::take(&mut all.waiting), |it| it.source);
        let frozen = run_all(waiting, |(shard, list)| self.freeze_waiting(shard, list));
        frozen.await?.into_iter().for_each(|one| all.add(one));
        let ready = group_by_shard(std::mem::take(&mut all.ready), |entry| entry.dir);
        run_all(ready, |(shard, list)| self.record_entries(shard, list)).await?;
        let counted = self.sum_members(std::mem::take(&mut all.counted)).await?;
        all.sums = all.sums.minus(counted);
        all.pages.extend(self.enter_dirty(&all.finished).await?);
        Ok(all)
    }

    /// Enters the dirty subdirectories whose own names have not changed.
    async fn enter_dirty(&self, parents: &[InodeId]) -> Result<Vec<OpenPage>, T::Error> {
        let Some(dirty) = &self.dirty else {
            return Ok(Vec::new());
        };
        let mut children = Vec::new();
        for &parent in parents {
            let known = self.inherited.lock();
            let is_open = |it: &_| !known.reached.contains_key(it) && !known.unnamed.contains(it);
            let open = dirty.children(parent).filter(|(frozen, _)| is_open(frozen));
            children.extend(open.map(|(_, source)| (parent, source)));
        }
        (self.progress.directories).fetch_add(children.len() as u64, Relaxed);
        let groups = group_by_shard(children, |it| it.1);
        let frozen = run_all(groups, |(shard, list)| async move {
            self.freeze_inodes(shard, &list, CopyRule::IfChanged).await
        });
        let frozen = frozen.await?.into_iter().flat_map(|(dirs, _)| dirs);
        Ok(frozen.filter_map(|dir| self.first_page(dir)).collect())
    }

    /// What one name of each of these frozen inodes has added to the previous snapshot.
    async fn sum_members(&self, mut inodes: Vec<InodeId>) -> Result<TreeSums, T::Error> {
        let directories = TreeSums {
            directories: inodes.extract_if(.., |it| it.is_directory()).count() as u64,
            ..TreeSums::default()
        };
        let files = describe_members(self.target, self.snapshot, inodes).await?;
        Ok(files
            .iter()
            .fold(directories, |sums, it| sums.plus(it.sums)))
    }

    /// Returns true if a file with hard links has lost a name. It may have another one in a part of
    /// the tree that has not changed.
    async fn may_have_missed_names(&self) -> Result<bool, T::Error> {
        let mut files = Vec::from_iter(self.inherited.lock().departed.iter().copied());
        files.retain(|it| !it.is_directory());
        let files = describe_members(self.target, self.snapshot, files).await?;
        Ok(!files.iter().all(has_parent))
    }

    async fn compare_pages(
        &self,
        shard: ShardId,
        pages: Vec<OpenPage>,
    ) -> Result<WaveResult, T::Error> {
        let mut result = WaveResult::default();
        for open @ OpenPage { dir, scope, .. } in pages {
            let page = self.read_page(open).await?;
            let is_file = |it: &&NameDifference| matches!(it.target, EntryTarget::File(_));
            let changed_files = page.entries.iter().filter(is_file).count() as u64;
            for NameDifference {
                name,
                target,
                recorded,
            } in page.entries
            {
                result.counted.extend(recorded.filter(|_| scope.is_some()));
                let entry = RecordedEntry { dir, name, target };
                match entry.target {
                    EntryTarget::Inode(source) => result.waiting.push(WaitingEntry {
                        entry,
                        source,
                        recorded,
                    }),
                    EntryTarget::Gone | EntryTarget::File(_) => {
                        self.inherited.lock().note_unnamed(dir, recorded);
                        result.ready.push(entry);
                    }
                }
            }
            match scope {
                Some(_) => {
                    result.sums = result.sums.plus(page.sums);
                    self.progress.files.fetch_add(changed_files, Relaxed);
                }
                None => self.count_inodes(&mut result, page.sums),
            }
            match page.next {
                after @ Some(_) => result.pages.push(OpenPage { dir, after, scope }),
                None => result.finished.extend(scope.map(|_| dir)),
            }
            if batch_length(&result.ready) < result.ready.len() {
                let ready = std::mem::take(&mut result.ready);
                self.record_entries(shard, ready).await?;
            }
        }
        Ok(result)
    }

    async fn read_page(
        &self,
        OpenPage { dir, after, scope }: OpenPage,
    ) -> Result<DirectoryDifferences, T::Error> {
        let query = match scope {
            Some(scope) => CaptureQuery::Changes { dir, after, scope },
            None => CaptureQuery::Differences { dir, after },
        };
        match self.target.read_pinned(dir.shard(), query).await? {
            CaptureReply::Differences(page) => Ok(page),
            _other => Err(UNEXPECTED.into()),
        }
    }

    async fn freeze_waiting(
        &self,
        shard: ShardId,
        waiting: Vec<WaitingEntry>,
    ) -> Result<WaveResult, T::Error> {
        let inodes: Vec<_> = waiting.iter().map(|it| (it.entry.dir, it.source)).collect();
        let (frozen, sums) = self
            .freeze_inodes(shard, &inodes, CopyRule::IfChanged)
            .await?;
        let mut result = WaveResult::default();
        self.count_inodes(&mut result, sums);
        for (
            WaitingEntry {
                entry, recorded, ..
            },
            inode,
        ) in waiting.into_iter().zip(frozen)
        {
            if inode.is_directory() {
                result.pages.extend(self.first_page(inode));
            }
            if recorded != Some(inode) {
                self.inherited.lock().note_unnamed(entry.dir, recorded);
                let target = EntryTarget::Inode(inode);
                result.ready.push(RecordedEntry { target, ..entry });
            }
        }
        Ok(result)
    }

    /// Returns the frozen copies of inodes of one shard, and their sums.
    async fn freeze_inodes(
        &self,
        shard: ShardId,
        mut rest: &[PlacedInode],
        rule: CopyRule,
    ) -> Result<(Vec<InodeId>, TreeSums), T::Error> {
        let (mut frozen, mut sums) = (Vec::with_capacity(rest.len()), TreeSums::default());
        while !rest.is_empty() {
            let (snapshot, inodes) = (
                self.snapshot,
                rest[..rest.len().min(FROZEN_BATCH_MAX)].to_vec(),
            );
            let query = CaptureQuery::Images { snapshot, inodes };
            let CaptureReply::Images(captured) = self.target.read_pinned(shard, query).await?
            else {
                return Err(UNEXPECTED.into());
            };
            let batch;
            (batch, rest) = rest
                .split_at_checked(captured.len())
                .filter(|it| !it.0.is_empty())
                .ok_or(UNEXPECTED)?;
            let (mut shared, mut changed) = (Vec::new(), Vec::new());
            for (place, inode) in batch.iter().zip(captured) {
                sums = sums.plus(TreeSums::of_inode(&inode.image.attributes));
                let copy = self.inherited.lock().reach_inode(*place, &inode, rule);
                changed.extend(copy.is_none().then_some((place.0, inode.image)));
                shared.push(copy);
            }
            let mut made = self
                .change_members(shard, changed, Vec::new())
                .await?
                .into_iter();
            for copy in shared {
                frozen.push(copy.or_else(|| made.next()).ok_or(UNEXPECTED)?);
            }
        }
        Ok((frozen, sums))
    }

    async fn change_members(
        &self,
        shard: ShardId,
        inodes: Vec<(InodeId, InodeImage)>,
        departed: Vec<InodeId>,
    ) -> Result<Vec<InodeId>, T::Error> {
        if inodes.is_empty() && departed.is_empty() {
            return Ok(Vec::new());
        }
        let freeze = FreezeInodes {
            snapshot: self.snapshot,
            inodes,
            departed,
        };
        let rows = self.unclean.lock().get_mut(&shard).and_then(Vec::pop);
        let change = match rows {
            Some(rows) => FreezeAndClean { freeze, rows }.into(),
            None => freeze.into(),
        };
        let reply = self.target.apply_change(shard, change).await?;
        Ok(reply.try_into().map_err(|_| UNEXPECTED)?)
    }

    /// Copies the inherited directories below which something has changed.
    async fn copy_ancestors(&self) -> Result<(), T::Error> {
        let groups = group_by_shard(self.inherited.lock().unshare_ancestors(), |it| it.1);
        let copied = run_all(groups, |(shard, list)| async move {
            self.freeze_inodes(shard, &list, CopyRule::Always).await
        });
        copied.await.map(drop)
    }

    /// Finds all that has left the tree. Returns by how much the sums have grown through that.
    async fn list_departed(&self) -> Result<TreeSums, T::Error> {
        let mut sums = TreeSums::default();
        loop {
            let departed = self.inherited.lock().take_departed_directories();
            if departed.is_empty() {
                return Ok(sums);
            }
            let emptied = run_all(departed, |dir| self.list_departed_directory(dir)).await?;
            sums = emptied.into_iter().fold(sums, TreeSums::plus);
        }
    }

    async fn list_departed_directory(&self, dir: InodeId) -> Result<TreeSums, T::Error> {
        let scope = self.dirty.is_some().then_some(ComparedNames::Departed);
        let (mut next, mut sums) = (Some(None), TreeSums::default());
        while let Some(after) = next {
            let page = self.read_page(OpenPage { dir, after, scope }).await?;
            let members = Vec::from_iter(page.entries.iter().filter_map(|it| it.recorded));
            self.inherited.lock().unnamed.extend(&members);
            if scope.is_some() {
                sums = sums.plus(page.sums).minus(self.sum_members(members).await?);
            }
            next = page.next.map(Some);
        }
        Ok(sums)
    }

    /// Ends the inheritance of all that has left the tree, so that its space comes back.
    async fn drop_departed(&self) -> Result<(), T::Error> {
        let InheritedInodes {
            reached,
            mut departed,
            ..
        } = std::mem::take(&mut *self.inherited.lock());
        departed.retain(|it| !reached.contains_key(it));
        let groups = group_by_shard(departed, |it| *it);
        let dropped = run_all(groups, |(shard, list)| async move {
            for batch in list.chunks(FROZEN_BATCH_MAX) {
                self.change_members(shard, Vec::new(), batch.to_vec())
                    .await?;
            }
            Ok(())
        });
        dropped.await.map(drop)
    }

    /// Removes the dirty rows that no other change has taken along.
    async fn clean_rest(&self) -> Result<(), T::Error> {
        let unclean = std::mem::take(&mut *self.unclean.lock());
        let cleaned = run_all(unclean, |(shard, batches)| async move {
            for rows in batches {
                let (snapshot, inodes, departed) = (self.snapshot, Vec::new(), Vec::new());
                let freeze = FreezeInodes {
                    snapshot,
                    inodes,
                    departed,
                };
                let change = FreezeAndClean { freeze, rows }.into();
                self.target.apply_change(shard, change).await?;
            }
            Ok(())
        });
        cleaned.await.map(drop)
    }

    async fn record_entries(
        &self,
        shard: ShardId,
        mut entries: Vec<RecordedEntry>,
    ) -> Result<(), T::Error> {
        // The shard is fastest with the entries of a directory together, in their order so far.
        entries.sort_by_key(|entry| entry.dir);
        let shared: Vec<_> = entries
            .iter()
            .filter_map(|it| self.inherited.lock().unshare(it.dir))
            .collect();
        self.freeze_inodes(shard, &shared, CopyRule::Always).await?;
        let (snapshot, mut rest) = (self.snapshot, entries.into_iter());
        while rest.len() > 0 {
            let count = batch_length(rest.as_slice());
            let entries = rest.by_ref().take(count).collect();
            let change = RecordEntries { snapshot, entries }.into();
            self.target.apply_change(shard, change).await?;
        }
        Ok(())
    }

    fn count_inodes(&self, result: &mut WaveResult, sums: TreeSums) {
        result.sums = result.sums.plus(sums);
        self.progress.files.fetch_add(sums.files, Relaxed);
        (self.progress.directories).fetch_add(sums.directories, Relaxed);
    }
}

impl InheritedInodes {
    /// Notes that an inode is in the tree. Returns its inherited copy, if that serves.
    fn reach_inode(
        &mut self,
        place: PlacedInode,
        inode: &CapturedInode,
        rule: CopyRule,
    ) -> Option<InodeId> {
        let frozen = inode.inherited?;
        let is_shared = inode.is_unchanged && rule == CopyRule::IfChanged;
        self.reached.insert(frozen, is_shared.then_some(place));
        self.parents_of_copies
            .extend((!is_shared).then_some(place.0));
        is_shared.then_some(frozen)
    }

    /// A directory that is new in the chain may have entries from earlier ones, which do not count.
    fn note_unnamed(&mut self, dir: InodeId, recorded: Option<InodeId>) {
        self.unnamed
            .extend(recorded.filter(|_| self.reached.contains_key(&dir)));
    }

    /// Returns the source of a directory if the caller has to copy it before it changes.
    fn unshare(&mut self, dir: InodeId) -> Option<PlacedInode> {
        self.reached.get_mut(&dir)?.take()
    }

    fn unshare_ancestors(&mut self) -> Vec<PlacedInode> {
        let mut ancestors = Vec::new();
        while let Some(dir) = self.parents_of_copies.pop_last() {
            if let Some(place) = self.unshare(dir) {
                self.parents_of_copies.insert(place.0);
                ancestors.push(place);
            }
        }
        ancestors
    }

    /// Notes the inodes that have lost their last name. Returns each such directory once.
    fn take_departed_directories(&mut self) -> Vec<InodeId> {
        let mut lost = std::mem::take(&mut self.unnamed);
        lost.retain(|it| !self.reached.contains_key(it) && self.departed.insert(*it));
        lost.into_iter().filter(|it| it.is_directory()).collect()
    }
}

impl WaveResult {
    fn add(&mut self, mut other: Self) {
        self.sums = self.sums.plus(other.sums);
        self.pages.append(&mut other.pages);
        self.waiting.append(&mut other.waiting);
        self.ready.append(&mut other.ready);
        self.counted.append(&mut other.counted);
        self.finished.append(&mut other.finished);
    }
}

/// The number of the first entries that fit into one change.
fn batch_length(entries: &[RecordedEntry]) -> usize {
    let mut bytes = 0;
    let fits = |entry: &&RecordedEntry| {
        let has_room = bytes < BATCH_XATTR_BYTES;
        if let EntryTarget::File(image) = &entry.target {
            for xattr in &image.xattrs {
                bytes += xattr.name.as_bytes().len() + xattr.value.len();
            }
        }
        has_room
    };
    let first = entries.iter().take(FROZEN_BATCH_MAX);
    first.take_while(fits).count()
}
