//! Repairs lost blocks in passes over all shards of this collector. Lost blocks are missing or on
//! abandoned disks.
//!
//! Extents that lost blocks on several disks come first. The pass finds them in the lists of files
//! that each shard has for each disk, without reading any other extent. The others follow in
//! sweeps, by their *margin*: the number of further losses that they survive. Drained disks come
//! last. If much is lost, a pass ends early. So the next one notices further losses.
//!
//! **Invariant:** [`planning`](crate::planning) decides which blocks to repair, and how many at
//! once. The repair of an extent may stop after any request.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use eggs_client::ClientError;
use eggs_proto::trouble::RepairWait;
use eggs_proto::{DiskId, Extent, InodeId, LIST_ENTRIES_MAX, Refusal, ShardId};
use futures::{StreamExt, stream};
use tokio::sync::mpsc;

use crate::planning::{
    LostDisks, ShardAssignment, are_too_many_silent, explain_no_room, next_batch, reform_cause,
};
use crate::quiet::QuietAnswers;
use crate::repair_limits::RepairSlots;
use crate::repairer::{Reform, RepairCluster};
use crate::shard_reader::{ExtentPages, InodeList, InodePages, is_outdated};
use crate::stats::RepairStats;

/// Shards that are searched for lost blocks at the same time.
const SHARDS_PARALLEL: usize = 4;
/// Files whose extents are read at the same time.
const FILES_PARALLEL: usize = 32;
/// Extents that are repaired at the same time, if their disks are not busy.
const EXTENTS_PARALLEL: usize = 32;
/// The largest number of files in memory: of one shard, and of those on several lost disks.
const FILES_MAX: usize = 1 << 20;
/// A pass ends after this fraction of the files, within limits, to search again.
const PASS_DIVISOR: u64 = 8;
const PASS_BLOCKS_MIN: u64 = 2048;
const PASS_BLOCKS_MAX: u64 = 65_536;

/// What the last pass has learned. It holds while the lost disks and the assignment stay the same.
#[derive(Default)]
pub struct RepairMemory {
    scope: Option<(LostDisks, ShardAssignment)>,
    /// Where the pass has ended early. The next one need not search for smaller margins again.
    margin: u8,
    without_losses: QuietAnswers<()>,
}

/// Repairs lost blocks of this collector's files. A disk is lost after it was silent for `grace`.
pub async fn run_pass(
    repairer: &impl RepairCluster,
    grace: Duration,
    memory: &mut RepairMemory,
) -> RepairStats {
    let mut stats = RepairStats::default();
    let map = match repairer.current_map().await {
        Ok(map) => map,
        Err(error) => {
            stats.record_failure(error);
            repairer.map()
        }
    };
    if are_too_many_silent(&map, grace) {
        stats.wait = Some(RepairWait::TooManySilent);
    }
    let pass = RepairPass {
        repairer,
        lost: LostDisks::from_map(&map, grace),
        assignment: repairer.shard_assignment(),
        slots: RepairSlots::default(),
        stats: RefCell::new(stats),
        blocks_max: Cell::new(PASS_BLOCKS_MIN),
        files_left: Cell::new(0),
        knows_all_endangered: Cell::new(true),
        next_margin: Cell::new(None),
    };
    let scope = memory.scope.take();
    if scope.is_none_or(|(lost, assignment)| lost != pass.lost || assignment != pass.assignment) {
        *memory = RepairMemory::default();
    }
    let margin = pass.run(memory.margin, &mut memory.without_losses).await;
    memory.margin = if pass.is_over() { margin } else { 0 };
    memory.scope = Some((pass.lost, pass.assignment));
    pass.stats.into_inner()
}

struct LostExtent {
    file: InodeId,
    extent: Extent,
    lost: Vec<u8>,
    /// Shared by the search of a file and its extents. The last of them counts the file as done,
    /// unless a later sweep returns to it.
    is_done: Rc<Cell<bool>>,
}

#[derive(Clone, Copy)]
enum RepairScope {
    /// Extents that lost blocks on several disks.
    Endangered,
    /// Other extents whose first lost disk is this one. So each one is repaired and counted
    /// once.
    First(DiskId, MarginRange),
}

/// The margins of one sweep, both included.
#[derive(Clone, Copy)]
struct MarginRange(u8, u8);

/// One pass over all shards.
struct RepairPass<'a, H> {
    repairer: &'a H,
    lost: LostDisks,
    assignment: ShardAssignment,
    slots: RepairSlots,
    stats: RefCell<RepairStats>,
    /// The pass ends after so many repaired blocks.
    blocks_max: Cell<u64>,
    /// Entries in the lists of lost disks that the pass has not looked at.
    files_left: Cell<u64>,
    /// Whether all files on several lost disks fitted into memory.
    knows_all_endangered: Cell<bool>,
    /// The smallest margin that the current sweep has left to a later one.
    next_margin: Cell<Option<u8>>,
}

/// What the shards list under lost disks.
#[derive(Default)]
struct LostFiles {
    shards: Vec<ShardId>,
    disks: BTreeSet<DiskId>,
    /// Files on several lost disks, after their number. The most endangered ones come first.
    endangered: Vec<(Reverse<u32>, InodeId)>,
}

impl<H: RepairCluster> RepairPass<'_, H> {
    /// Begins with all margins up to this one. Returns the margin that it has reached.
    async fn run(&self, margin: u8, without_losses: &mut QuietAnswers<()>) -> u8 {
        let found = self.find_lost_files(without_losses).await;
        let listed = self.files_left.get();
        self.repairer.note_files_left(listed);
        let files = self.stats.borrow().files;
        let blocks_max = (files / PASS_DIVISOR).clamp(PASS_BLOCKS_MIN, PASS_BLOCKS_MAX);
        self.blocks_max.set(blocks_max);
        self.repair_found(async |sender| {
            let files = stream::iter(&found.endangered);
            files
                .for_each_concurrent(FILES_PARALLEL, |(_, file)| {
                    self.search_file(*file, RepairScope::Endangered, &sender)
                })
                .await;
        })
        .await;
        let mut margins = MarginRange(0, margin);
        loop {
            self.sweep_disks(&found.shards, &found.disks, margins).await;
            match self.next_margin.take() {
                Some(next) if !self.is_over() => margins = MarginRange(margins.1 + 1, next),
                Some(_) | None => break,
            }
        }
        self.sweep_disks(&found.shards, &self.lost.leaving, MarginRange(0, u8::MAX))
            .await;
        let is_over = self.is_over();
        let mut stats = self.stats.borrow_mut();
        stats.unfinished = is_over;
        let stuck = stats.waiting + stats.failures;
        self.repairer
            .note_files_left(listed.min(self.files_left.get() + stuck));
        margins.1
    }

    async fn sweep_disks(
        &self,
        shards: &[ShardId],
        disks: &BTreeSet<DiskId>,
        margins: MarginRange,
    ) {
        for disk_id in disks {
            self.repair_found(async |sender| {
                let search =
                    |shard: &ShardId| self.search_shard(*shard, *disk_id, margins, &sender);
                stream::iter(shards)
                    .for_each_concurrent(SHARDS_PARALLEL, search)
                    .await;
            })
            .await;
        }
    }

    fn is_over(&self) -> bool {
        self.stats.borrow().blocks >= self.blocks_max.get()
    }

    fn record_failure(&self, error: &ClientError) {
        self.stats.borrow_mut().record_failure(error);
    }

    /// Asks all shards which files are on lost disks.
    async fn find_lost_files(&self, without_losses: &mut QuietAnswers<()>) -> LostFiles {
        let mut all = LostFiles::default();
        without_losses.begin_round(self.repairer.quiet_shards().await);
        let mut shards = Vec::from_iter(self.assignment.shards());
        shards.retain(|shard| without_losses.kept_answer(*shard).is_none());
        let mut answers = stream::iter(shards)
            .map(|shard| async move { (shard, self.find_in_shard(shard).await) })
            .buffer_unordered(SHARDS_PARALLEL);
        while let Some((shard, answer)) = answers.next().await {
            let (files, disks) = match answer {
                Ok(found) => found,
                Err(error) => {
                    self.record_failure(&error);
                    continue;
                }
            };
            if files.is_empty() && self.lost.leaving.is_empty() {
                without_losses.keep_answer(shard, ());
            }
            all.shards.push(shard);
            all.disks.extend(disks);
            self.stats.borrow_mut().files += files.len() as u64;
            let several = files.into_iter().filter(|(_, disks)| *disks > 1);
            let endangered = several.map(|(file, disks)| (Reverse(disks), file));
            all.endangered.extend(endangered);
            if all.endangered.len() > FILES_MAX {
                all.endangered.sort_unstable();
                all.endangered.truncate(FILES_MAX);
                self.knows_all_endangered.set(false);
            }
        }
        all.endangered.sort_unstable();
        all
    }

    /// Counts for each file on how many lost disks it is. Also returns which disks have files.
    async fn find_in_shard(
        &self,
        shard: ShardId,
    ) -> Result<(BTreeMap<InodeId, u32>, Vec<DiskId>), ClientError> {
        let mut found: BTreeMap<InodeId, u32> = BTreeMap::new();
        let mut disks = Vec::new();
        for disk_id in self.lost.gone.iter().chain(&self.lost.leaving) {
            let mut pages = InodeList::FilesOn(*disk_id).pages(shard, LIST_ENTRIES_MAX);
            while pages.has_more {
                let page = self.read_own_files(&mut pages).await?;
                self.files_left.update(|left| left + page.len() as u64);
                if self.lost.gone.contains(disk_id) {
                    disks.extend(page.first().map(|_| *disk_id));
                    for file in &page {
                        *found.entry(*file).or_default() += 1;
                    }
                }
                if found.len() > FILES_MAX {
                    self.knows_all_endangered.set(false);
                    break;
                }
            }
        }
        Ok((found, disks))
    }

    /// Returns the files of this collector in the next page of a list.
    async fn read_own_files(&self, pages: &mut InodePages) -> Result<Vec<InodeId>, ClientError> {
        let mut page = pages.read_next(self.repairer).await?;
        page.retain(|file| self.assignment.contains(*file));
        Ok(page)
    }

    /// Repairs extents while `search` finds them.
    async fn repair_found(&self, search: impl AsyncFnOnce(mpsc::Sender<LostExtent>)) {
        if self.is_over() {
            return;
        }
        let (sender, mut receiver) = mpsc::channel(EXTENTS_PARALLEL);
        let found = stream::poll_fn(|context| receiver.poll_recv(context));
        let repair = found.for_each_concurrent(EXTENTS_PARALLEL, |found: LostExtent| async move {
            let (extent, lost) = (&found.extent, &found.lost);
            let _slots = self.slots.acquire(extent, lost).await;
            let mut repaired = RepairStats::default();
            repair_blocks(self.repairer, found.file, extent, lost, &mut repaired).await;
            *self.stats.borrow_mut() += repaired;
            self.count_if_done(found.is_done);
        });
        futures::join!(search(sender), repair);
    }

    async fn search_shard(
        &self,
        shard: ShardId,
        disk_id: DiskId,
        margins: MarginRange,
        found: &mpsc::Sender<LostExtent>,
    ) {
        let mut pages = InodeList::FilesOn(disk_id).pages(shard, LIST_ENTRIES_MAX);
        while pages.has_more && !self.is_over() {
            let page = match self.read_own_files(&mut pages).await {
                Ok(page) => page,
                Err(error) => return self.record_failure(&error),
            };
            // A large file is on few disks, so several files take turns.
            stream::iter(page.into_iter().take_while(|_| !self.is_over()))
                .for_each_concurrent(FILES_PARALLEL, |file| {
                    self.search_file(file, RepairScope::First(disk_id, margins), found)
                })
                .await;
        }
    }

    async fn search_file(
        &self,
        file: InodeId,
        scope: RepairScope,
        found: &mpsc::Sender<LostExtent>,
    ) {
        let is_done = Rc::new(Cell::new(false));
        let largest = self.search_extents(file, scope, &is_done, found).await;
        if let RepairScope::First(_, MarginRange(least, most)) = scope {
            is_done.set((least..=most).contains(&largest));
        }
        self.count_if_done(is_done);
    }

    fn count_if_done(&self, is_done: Rc<Cell<bool>>) {
        if Rc::into_inner(is_done).is_some_and(Cell::into_inner) {
            self.files_left.update(|left| left.saturating_sub(1));
            // Only the end of the pass knows whether any file is stuck.
            self.repairer.note_files_left(self.files_left.get().max(1));
        }
    }

    /// Returns the largest margin of the file. The sweep for that one is its last.
    async fn search_extents(
        &self,
        file: InodeId,
        scope: RepairScope,
        is_done: &Rc<Cell<bool>>,
        found: &mpsc::Sender<LostExtent>,
    ) -> u8 {
        let (mut pages, mut largest) = (ExtentPages::of_file(file), 0);
        while pages.has_more() && !self.is_over() {
            let page = match pages.read_next(self.repairer).await {
                Ok(page) => page,
                Err(error) => {
                    self.record_failure(&error);
                    break;
                }
            };
            for extent in page {
                let lost = self.lost.blocks_of(&extent);
                let margin = self.lost.margin(&self.repairer.map(), &extent);
                largest = largest.max(margin.unwrap_or(0));
                if let (RepairScope::First(_, MarginRange(_, most)), Some(margin)) = (scope, margin)
                    && margin > most
                {
                    self.next_margin
                        .update(|next| Some(next.unwrap_or(margin).min(margin)));
                } else if self.is_due(&extent, &lost, scope) {
                    let extent = LostExtent {
                        file,
                        extent,
                        lost,
                        is_done: is_done.clone(),
                    };
                    let _open_until_the_end = found.send(extent).await;
                }
            }
        }
        largest
    }

    fn is_due(&self, extent: &Extent, lost: &[u8], scope: RepairScope) -> bool {
        let is_endangered = self.lost.is_on_several(extent, lost);
        match scope {
            RepairScope::Endangered => is_endangered,
            RepairScope::First(disk_id, MarginRange(least, _)) => {
                let is_known = is_endangered && self.knows_all_endangered.get();
                let was_tried = self
                    .lost
                    .margin(&self.repairer.map(), extent)
                    .is_some_and(|margin| margin < least);
                !is_known && !was_tried && self.lost.most_urgent(extent, lost) == Some(disk_id)
            }
        }
    }
}

/// Repairs one batch of an extent's blocks. The next pass repairs the rest.
pub(crate) async fn repair_blocks(
    repairer: &impl RepairCluster,
    file: InodeId,
    extent: &Extent,
    lost: &[u8],
    stats: &mut RepairStats,
) {
    let mut wanted = None;
    if let Some(cause) = reform_cause(&repairer.map(), extent, lost) {
        match repairer.reform_extent(file, extent, lost, cause).await {
            Ok(Reform::Done { bytes }) => {
                stats.blocks += lost.len() as u64;
                stats.bytes += bytes;
                return;
            }
            Ok(Reform::Obstructed(plan)) => wanted = Some(plan),
            Ok(Reform::Pointless) => {}
            // Repair may still help, and it reports what stands in the way.
            Err(error) => tracing::debug!(%file, %error, "cannot give an extent another form"),
        }
    }
    let indexes = next_batch(&repairer.map(), extent, lost);
    let count = |indexes: &[u8]| indexes.len() as u64;
    let no_room = || explain_no_room(&repairer.map(), extent, lost, wanted);
    if indexes.is_empty() {
        stats.record_wait(count(lost), no_room());
        return;
    }
    match repairer.repair_extent(file, extent, &indexes).await {
        Ok(repaired) => {
            stats.blocks += repaired.blocks;
            stats.bytes += repaired.bytes;
            stats.waiting += count(lost).saturating_sub(repaired.blocks);
        }
        Err(ClientError::Refused(refusal)) => match refusal {
            // The file was deleted or changed, or another collector repaired it.
            Refusal::Changed | Refusal::NotFound => {}
            Refusal::NoSpace { .. } => stats.record_wait(count(lost), no_room()),
            other => stats.record_failure(other),
        },
        Err(_) if is_outdated(repairer, file, extent).await => {}
        Err(ClientError::TooFewBlocks { .. }) => {
            stats.record_wait(count(lost), RepairWait::NoSources)
        }
        Err(error @ ClientError::Damaged { .. }) => {
            stats.beyond += 1;
            stats.record_failure(error);
        }
        Err(error) => stats.record_failure(error),
    }
}
