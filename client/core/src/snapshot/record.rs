//! Walks a pinned tree, and records on each shard what differs from the last snapshot.
//!
//! The walk proceeds in waves of many directories, so that each shard commits few, large changes.
//! It knows no clock and no network: the simulator runs it, too.
//!
//! A snapshot inherits the directories of its chain (ADR 113). The walk copies those that differ,
//! and then all above them, whose digests differ. It keeps about 60 bytes for each inherited one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;

use eggs_proto::shard::{
    CaptureQuery, CaptureReply, CapturedInode, DirectoryCursor, DirectoryDifferences, EntryTarget,
    FreezeInodes, InodeImage, NameDifference, RecordEntries, RecordedEntry, ShardChange,
    ShardReply,
};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, InvalidArgument, Refusal, ShardId};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::{REQUESTS_IN_FLIGHT, SnapshotProgress};

/// Most pages of directories in one wave. This limits the memory of the walk.
const WAVE_PAGES_MAX: usize = 2048;
/// The size of the extended attributes from which a batch of entries is sent, in bytes.
const BATCH_XATTR_BYTES: usize = 512 << 10;
/// A reply does not match its request.
const UNEXPECTED: Refusal = Refusal::Invalid(InvalidArgument::Encoding);

/// A cluster with pinned states.
pub trait CaptureTarget {
    /// Why a request has failed.
    type Error: From<Refusal>;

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
}

/// What one shard has contributed to a wave.
#[derive(Default)]
struct WaveResult {
    sums: TreeSums,
    pages: Vec<OpenPage>,
    waiting: Vec<WaitingEntry>,
    /// Entries that can be recorded. They wait for more, to save a commit.
    ready: Vec<RecordedEntry>,
}

struct TreeRecorder<'a, T> {
    target: &'a T,
    snapshot: SnapshotId,
    progress: &'a SnapshotProgress,
    inherited: Mutex<InheritedInodes>,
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
    let recorder = TreeRecorder {
        target,
        snapshot,
        progress,
        inherited: Mutex::default(),
    };
    let top = [(snapshot.tree.to_catalog(), snapshot.tree)];
    recorder
        .freeze_inodes(snapshot.tree.shard(), &top, CopyRule::Always)
        .await?;
    let (dir, after) = (snapshot.root, None);
    let (mut open, mut sums) = (vec![OpenPage { dir, after }], TreeSums::default());
    while !open.is_empty() {
        let wave = open.split_off(open.len().saturating_sub(WAVE_PAGES_MAX));
        let mut done = recorder.run_wave(wave).await?;
        open.append(&mut done.pages);
        sums = sums.plus(done.sums);
    }
    recorder.copy_ancestors().await?;
    recorder.drop_departed().await?;
    Ok(sums)
}

impl<T: CaptureTarget> TreeRecorder<'_, T> {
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
        Ok(all)
    }

    async fn compare_pages(
        &self,
        shard: ShardId,
        pages: Vec<OpenPage>,
    ) -> Result<WaveResult, T::Error> {
        let mut result = WaveResult::default();
        for OpenPage { dir, after } in pages {
            let page = self.read_page(OpenPage { dir, after }).await?;
            for NameDifference {
                name,
                target,
                recorded,
            } in page.entries
            {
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
            self.count_inodes(&mut result, page.sums);
            if page.next.is_some() {
                let after = page.next;
                result.pages.push(OpenPage { dir, after });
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
        OpenPage { dir, after }: OpenPage,
    ) -> Result<DirectoryDifferences, T::Error> {
        let query = CaptureQuery::Differences { dir, after };
        match self.target.read_pinned(dir.shard(), query).await? {
            CaptureReply::Differences(page) => Ok(page),
            CaptureReply::Images(_) => Err(UNEXPECTED.into()),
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
                let (dir, after) = (inode, None);
                result.pages.push(OpenPage { dir, after });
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
        let change = FreezeInodes {
            snapshot: self.snapshot,
            inodes,
            departed,
        };
        let reply = self.target.apply_change(shard, change.into()).await?;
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

    /// Ends the inheritance of all that has left the tree, so that its space comes back.
    async fn drop_departed(&self) -> Result<(), T::Error> {
        loop {
            let groups = group_by_shard(self.inherited.lock().take_departed(), |it| *it);
            if groups.is_empty() {
                return Ok(());
            }
            run_all(groups, |(shard, list)| self.drop_members(shard, list)).await?;
        }
    }

    async fn drop_members(&self, shard: ShardId, departed: Vec<InodeId>) -> Result<(), T::Error> {
        for &dir in departed.iter().filter(|it| it.is_directory()) {
            let mut next = Some(None);
            while let Some(after) = next {
                let page = self.read_page(OpenPage { dir, after }).await?;
                self.inherited
                    .lock()
                    .unnamed
                    .extend(page.entries.iter().filter_map(|it| it.recorded));
                next = page.next.map(Some);
            }
        }
        for batch in departed.chunks(FROZEN_BATCH_MAX) {
            self.change_members(shard, Vec::new(), batch.to_vec())
                .await?;
        }
        Ok(())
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

    /// The inodes that have lost their last name. It returns each of them once.
    fn take_departed(&mut self) -> BTreeSet<InodeId> {
        let mut departed = std::mem::take(&mut self.unnamed);
        departed.retain(|it| self.reached.insert(*it, None).is_none());
        departed
    }
}

impl WaveResult {
    fn add(&mut self, mut other: Self) {
        self.sums = self.sums.plus(other.sums);
        self.pages.append(&mut other.pages);
        self.waiting.append(&mut other.waiting);
        self.ready.append(&mut other.ready);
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

/// Sorts items by the shard of their inode, and keeps their order within each shard.
pub(super) fn group_by_shard<T>(
    items: impl IntoIterator<Item = T>,
    inode: impl Fn(&T) -> InodeId,
) -> BTreeMap<ShardId, Vec<T>> {
    let mut groups: BTreeMap<_, Vec<T>> = BTreeMap::new();
    for item in items {
        groups.entry(inode(&item).shard()).or_default().push(item);
    }
    groups
}

/// Runs a job for each item, several at once. The first error ends all of them.
pub(super) fn run_all<I: IntoIterator, R, E, F: Future<Output = Result<R, E>>>(
    items: I,
    job: impl FnMut(I::Item) -> F,
) -> impl Future<Output = Result<Vec<R>, E>> {
    let jobs: Vec<F> = items.into_iter().map(job).collect();
    let running = stream::iter(jobs).buffer_unordered(REQUESTS_IN_FLIGHT);
    running.try_collect()
}
