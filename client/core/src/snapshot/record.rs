//! Walks a pinned tree, and records on each shard what differs from the last snapshot.
//!
//! The walk proceeds in waves of many directories, so that each shard commits few, large changes.
//! It knows no clock and no network: the simulator runs it, too.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;

use eggs_proto::shard::{
    CaptureQuery, CaptureReply, DirectoryCursor, EntryTarget, FreezeInodes, RecordEntries,
    RecordedEntry, ShardChange, ShardReply,
};
use eggs_proto::snapshot::{FROZEN_BATCH_MAX, SnapshotId};
use eggs_proto::tree::TreeSums;
use eggs_proto::{InodeId, InvalidArgument, Refusal, ShardId};
use futures::{StreamExt as _, TryStreamExt as _, stream};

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
    };
    let top = [(snapshot.tree.to_catalog(), snapshot.tree)];
    recorder.freeze_inodes(snapshot.tree.shard(), &top).await?;
    let (dir, after) = (snapshot.root, None);
    let (mut open, mut sums) = (vec![OpenPage { dir, after }], TreeSums::default());
    while !open.is_empty() {
        let wave = open.split_off(open.len().saturating_sub(WAVE_PAGES_MAX));
        let mut done = recorder.run_wave(wave).await?;
        open.append(&mut done.pages);
        sums = sums.plus(done.sums);
    }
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
            let query = CaptureQuery::Differences { dir, after };
            let CaptureReply::Differences(page) = self.target.read_pinned(shard, query).await?
            else {
                return Err(UNEXPECTED.into());
            };
            for (name, target) in page.entries {
                let entry = RecordedEntry { dir, name, target };
                match entry.target {
                    EntryTarget::Inode(source) => {
                        result.waiting.push(WaitingEntry { entry, source })
                    }
                    EntryTarget::Gone | EntryTarget::File(_) => result.ready.push(entry),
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

    async fn freeze_waiting(
        &self,
        shard: ShardId,
        waiting: Vec<WaitingEntry>,
    ) -> Result<WaveResult, T::Error> {
        let inodes: Vec<_> = waiting.iter().map(|it| (it.entry.dir, it.source)).collect();
        let (frozen, sums) = self.freeze_inodes(shard, &inodes).await?;
        let mut result = WaveResult::default();
        self.count_inodes(&mut result, sums);
        for (WaitingEntry { entry, .. }, inode) in waiting.into_iter().zip(frozen) {
            if inode.is_directory() {
                let (dir, after) = (inode, None);
                result.pages.push(OpenPage { dir, after });
            }
            let target = EntryTarget::Inode(inode);
            result.ready.push(RecordedEntry { target, ..entry });
        }
        Ok(result)
    }

    /// Freezes inodes of one shard, each given after its frozen parent.
    async fn freeze_inodes(
        &self,
        shard: ShardId,
        mut rest: &[(InodeId, InodeId)],
    ) -> Result<(Vec<InodeId>, TreeSums), T::Error> {
        let (mut frozen, mut sums) = (Vec::with_capacity(rest.len()), TreeSums::default());
        while !rest.is_empty() {
            let sources = rest.iter().take(FROZEN_BATCH_MAX).map(|it| it.1);
            let query = CaptureQuery::Images(sources.collect());
            let CaptureReply::Images(images) = self.target.read_pinned(shard, query).await? else {
                return Err(UNEXPECTED.into());
            };
            let parts = rest.split_at_checked(images.len().max(1));
            let batch;
            (batch, rest) = parts.ok_or(UNEXPECTED)?;
            for image in &images {
                sums = sums.plus(TreeSums::of_inode(&image.attributes));
            }
            let change = FreezeInodes {
                snapshot: self.snapshot,
                inodes: batch.iter().map(|it| it.0).zip(images).collect(),
            };
            match self.target.apply_change(shard, change.into()).await? {
                ShardReply::Frozen(made) if made.len() == batch.len() => frozen.extend(made),
                _other => return Err(UNEXPECTED.into()),
            }
        }
        Ok((frozen, sums))
    }

    async fn record_entries(
        &self,
        shard: ShardId,
        mut entries: Vec<RecordedEntry>,
    ) -> Result<(), T::Error> {
        // The shard is fastest with the entries of a directory together, in their order so far.
        entries.sort_by_key(|entry| entry.dir);
        let mut rest = entries.into_iter();
        while rest.len() > 0 {
            let count = batch_length(rest.as_slice());
            let entries = rest.by_ref().take(count).collect();
            let change = RecordEntries { entries }.into();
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
