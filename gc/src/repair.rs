//! Repairs lost blocks in passes over all shards of this collector. Lost blocks are missing or on
//! abandoned disks.
//!
//! A pass makes one *sweep* for each [`RepairRank`] that occurs. The first one takes the files that
//! shards list under several lost disks, without reading any other extent. A pass may take days. It
//! stops now and then for a *review*, and ends early only if other disks are lost by then.
//!
//! **Invariant:** a sweep reads each extent once at most, whatever the number of lost disks.
//!
//! **Invariant:** [`planning`](crate::planning) decides which blocks to repair, and how many at
//! once. The repair of an extent may stop after any request.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::ops::RangeBounds as _;
use std::rc::Rc;
use std::time::Duration;

use eggs_client::ClientError;
use eggs_proto::trouble::RepairWait;
use eggs_proto::{DiskId, Extent, InodeId, Refusal, ShardId};
use futures::{StreamExt, stream};
use tokio::sync::mpsc;

use crate::planning::{
    LostDisks, RepairRank, ShardAssignment, are_too_many_silent, explain_no_room, next_batch,
    reform_cause,
};
use crate::quiet::QuietAnswers;
use crate::repair_limits::RepairSlots;
use crate::repairer::{Reform, RepairCluster};
use crate::shard_reader::{ExtentPages, FilesOnDisks, extent_at, is_outdated};
use crate::stats::RepairStats;

/// Shards that are searched for lost blocks at the same time.
const SHARDS_PARALLEL: usize = 4;
/// Files whose extents are read at the same time.
const FILES_PARALLEL: usize = 32;
/// Extents that are repaired at the same time, if their disks are not busy.
const EXTENTS_PARALLEL: usize = 32;
/// Most files in memory: of those on several lost disks, and of those that a sweep has read.
const FILES_MAX: usize = 1 << 20;
/// A sweep stops for a review after so many extents.
const REVIEW_EXTENTS: usize = if cfg!(test) { 64 } else { 2048 };
/// Most unfinished extents in memory. A review finds the others by searching their shards again.
const RETRIES_MAX: usize = REVIEW_EXTENTS / 8;

/// What the last pass has learned. It holds while the lost disks and the assignment stay the same.
#[derive(Default)]
pub struct RepairMemory {
    scope: Option<(LostDisks, ShardAssignment)>,
    without_losses: QuietAnswers<()>,
}

/// Repairs lost blocks of this collector's files. A disk is lost after it was silent for `grace`.
/// A long pass calls `report` now and then, with its statistics so far.
pub async fn run_pass(
    repairer: &impl RepairCluster,
    grace: Duration,
    memory: &mut RepairMemory,
    report: &dyn Fn(&RepairStats),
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
        grace,
        report,
        lost: LostDisks::from_map(&map, grace),
        assignment: repairer.shard_assignment(),
        slots: RepairSlots::default(),
        stats: RefCell::new(stats),
        files_left: Cell::new(0),
        next_rank: Cell::new(None),
        file_ranks: RefCell::default(),
        retries: RefCell::default(),
        skipped: RefCell::default(),
        read_credit: Cell::new(0),
    };
    let scope = memory.scope.take();
    if scope.is_none_or(|(lost, assignment)| lost != pass.lost || assignment != pass.assignment) {
        *memory = RepairMemory::default();
    }
    pass.run(&mut memory.without_losses).await;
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
enum SweptFiles<'a> {
    These(&'a [(Reverse<usize>, InodeId)]),
    On(&'a [ShardId], &'a BTreeSet<DiskId>),
}

/// Whether the pass has counted the failures of an extent before.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RepairAttempt {
    First,
    /// A review makes it.
    Repeated,
}

#[derive(Clone, Copy)]
struct RepairSweep<'a> {
    files: SweptFiles<'a>,
    /// It repairs the extents from this rank up to `rank`.
    from: Bound<RepairRank>,
    rank: RepairRank,
    attempt: RepairAttempt,
}

/// One pass over all shards.
struct RepairPass<'a, H> {
    repairer: &'a H,
    grace: Duration,
    report: &'a dyn Fn(&RepairStats),
    lost: LostDisks,
    assignment: ShardAssignment,
    slots: RepairSlots,
    stats: RefCell<RepairStats>,
    /// Files on lost disks that the pass is not done with.
    files_left: Cell<u64>,
    /// The first rank that the current sweep has left to a later one.
    next_rank: Cell<Option<RepairRank>>,
    /// The same for each file that a sweep has read, so that the sweeps in between skip it.
    file_ranks: RefCell<BTreeMap<InodeId, Option<RepairRank>>>,
    /// The files and offsets of the first extents whose repair is not complete.
    retries: RefCell<Vec<(InodeId, u64)>>,
    /// The shards in which a sweep may have left out other extents, because a request has failed.
    skipped: RefCell<VecDeque<ShardId>>,
    /// The queries for extents of the sweeps, less those of the reviews.
    read_credit: Cell<i64>,
}

/// What the shards list under lost disks.
#[derive(Default)]
struct LostFiles {
    shards: Vec<ShardId>,
    /// The shards that have not answered. Only reviews search them.
    silent: Vec<ShardId>,
    /// The disks that are gone and have files.
    disks: BTreeSet<DiskId>,
    /// Files on several lost disks, after their number. The most endangered ones come first.
    endangered: Vec<(Reverse<usize>, InodeId)>,
    /// Whether some of these did not fit into memory.
    is_truncated: bool,
}

impl<H: RepairCluster> RepairPass<'_, H> {
    async fn run(&self, without_losses: &mut QuietAnswers<()>) {
        let found = self.find_lost_files(without_losses).await;
        let listed = self.files_left.get();
        self.repairer.note_files_left(listed);
        let mut sweep = RepairSweep {
            files: SweptFiles::These(&found.endangered),
            from: Unbounded,
            rank: RepairRank::Endangered,
            attempt: RepairAttempt::First,
        };
        let run_sweep = async |sweep| {
            found.silent.iter().for_each(|it| self.note_skipped(*it));
            self.run_sweep(sweep).await;
        };
        run_sweep(sweep).await;
        if !found.is_truncated {
            sweep.from = Excluded(sweep.rank);
        }
        sweep.files = SweptFiles::On(&found.shards, &found.disks);
        sweep.rank = RepairRank::Margin(0);
        while sweep.rank < RepairRank::Leaving {
            self.next_rank.set(None);
            run_sweep(sweep).await;
            sweep.from = Excluded(sweep.rank);
            sweep.rank = self.next_rank.get().unwrap_or(RepairRank::Leaving);
        }
        sweep.files = SweptFiles::On(&found.shards, &self.lost.leaving);
        sweep.from = Included(sweep.rank);
        run_sweep(sweep).await;
        let stats = self.stats.borrow();
        let stuck = stats.waiting + stats.failures;
        self.repairer
            .note_files_left(listed.min(self.files_left.get() + stuck));
    }

    fn is_over(&self) -> bool {
        self.stats.borrow().unfinished
    }

    fn record_failure(&self, error: &ClientError) {
        self.stats.borrow_mut().record_failure(error);
    }

    fn note_skipped(&self, shard: ShardId) {
        let mut skipped = self.skipped.borrow_mut();
        if !skipped.contains(&shard) {
            skipped.push_back(shard);
        }
    }

    /// Asks all shards which files are on lost disks.
    async fn find_lost_files(&self, without_losses: &mut QuietAnswers<()>) -> LostFiles {
        let all = RefCell::<LostFiles>::default();
        without_losses.begin_round(self.repairer.quiet_shards().await);
        let mut shards = Vec::from_iter(self.assignment.shards());
        shards.retain(|shard| without_losses.kept_answer(*shard).is_none());
        let mut answers = stream::iter(shards)
            .map(async |shard| (shard, self.find_in_shard(shard, &all).await))
            .buffer_unordered(SHARDS_PARALLEL);
        while let Some((shard, answer)) = answers.next().await {
            match answer {
                Ok(0) if self.lost.leaving.is_empty() => without_losses.keep_answer(shard, ()),
                Ok(_) => all.borrow_mut().shards.push(shard),
                Err(error) => {
                    self.record_failure(&error);
                    all.borrow_mut().silent.push(shard);
                }
            }
        }
        let mut all = all.take();
        all.endangered.sort_unstable();
        all
    }

    /// Returns the number of the shard's files on lost disks.
    async fn find_in_shard(
        &self,
        shard: ShardId,
        all: &RefCell<LostFiles>,
    ) -> Result<u64, ClientError> {
        let mut lists = FilesOnDisks::new(shard, self.lost.gone.union(&self.lost.leaving), None);
        let mut count = 0;
        while lists.has_more() {
            let page = self.read_own_files(&mut lists).await?;
            let mut all = all.borrow_mut();
            count += page.len() as u64;
            self.files_left.update(|left| left + page.len() as u64);
            for (file, mut disks) in page {
                disks.retain(|disk| self.lost.gone.contains(disk));
                self.stats.borrow_mut().files += u64::from(!disks.is_empty());
                all.endangered
                    .extend((disks.len() > 1).then_some((Reverse(disks.len()), file)));
                all.disks.extend(disks);
            }
            if all.endangered.len() > FILES_MAX {
                all.endangered.sort_unstable();
                all.endangered.truncate(FILES_MAX / 2);
                all.is_truncated = true;
            }
        }
        Ok(count)
    }

    /// Returns the files of this collector in the next page of the lists.
    async fn read_own_files(
        &self,
        lists: &mut FilesOnDisks,
    ) -> Result<BTreeMap<InodeId, Vec<DiskId>>, ClientError> {
        let mut page = lists.read_next(self.repairer).await?;
        page.retain(|file, _| self.assignment.contains(*file));
        Ok(page)
    }

    /// Repairs extents while the search finds them. The search waits during a review.
    async fn run_sweep(&self, sweep: RepairSweep<'_>) {
        let (sender, mut receiver) = mpsc::channel(EXTENTS_PARALLEL);
        let search = async move {
            match sweep.files {
                SweptFiles::These(files) => {
                    self.search_files(files.iter().map(|it| it.1), sweep, &sender)
                        .await;
                }
                SweptFiles::On(shards, disks) => {
                    let search = |shard| self.search_shard(shard, disks, sweep, &sender);
                    stream::iter(shards.iter().copied())
                        .for_each_concurrent(SHARDS_PARALLEL, search)
                        .await;
                }
            }
        };
        let repair = async move {
            while !self.is_over() {
                let found = stream::poll_fn(|context| receiver.poll_recv(context));
                let repairs = found
                    .take(REVIEW_EXTENTS)
                    .map(|it| self.repair(it, sweep.attempt));
                if repairs.buffer_unordered(EXTENTS_PARALLEL).count().await < REVIEW_EXTENTS {
                    break;
                }
                Box::pin(self.review(sweep)).await;
            }
        };
        futures::join!(search, repair);
    }

    async fn repair(&self, found: LostExtent, attempt: RepairAttempt) {
        let (file, extent, lost) = (found.file, &found.extent, &found.lost);
        let _slots = self.slots.acquire(extent, lost).await;
        let mut repaired = RepairStats::default();
        repair_blocks(self.repairer, file, extent, lost, &mut repaired).await;
        let (mut retries, mut stats) = (self.retries.borrow_mut(), self.stats.borrow_mut());
        let is_left = repaired.waiting + repaired.failures > repaired.beyond;
        if is_left && !retries.contains(&(file, extent.offset)) {
            match retries.len() < RETRIES_MAX {
                true => retries.push((file, extent.offset)),
                false => self.note_skipped(file.shard()),
            }
        }
        match attempt {
            RepairAttempt::First => *stats += repaired,
            RepairAttempt::Repeated => {
                stats.blocks += repaired.blocks;
                stats.bytes += repaired.bytes;
            }
        }
        self.count_if_done(found.is_done);
    }

    /// Ends the pass if other disks are lost by now. Otherwise it does what is at least as urgent
    /// as the sweep: repairs that have failed, and blocks that writers have left out meanwhile.
    async fn review(&self, sweep: RepairSweep<'_>) {
        (self.report)(&self.stats.borrow());
        let map = self.repairer.current_map().await;
        let lost = LostDisks::from_map(&map.unwrap_or_else(|_| self.repairer.map()), self.grace);
        if lost != self.lost || self.repairer.shard_assignment() != self.assignment {
            self.stats.borrow_mut().unfinished = true;
        }
        if self.is_over() || sweep.attempt == RepairAttempt::Repeated {
            return;
        }
        stream::iter(self.retries.take())
            .for_each_concurrent(EXTENTS_PARALLEL, |(file, offset)| self.retry(file, offset))
            .await;
        let search_again = async |shards: &[ShardId], disks: &BTreeSet<DiskId>| {
            let again = RepairSweep {
                files: SweptFiles::On(shards, disks),
                from: Unbounded,
                rank: sweep.rank,
                attempt: RepairAttempt::Repeated,
            };
            self.run_sweep(again).await;
        };
        let missing = BTreeSet::from([DiskId::NOWHERE]);
        let is_swept = matches!(sweep.files, SweptFiles::On(_, disks) if *disks == missing);
        if self.read_credit.get() > 0 && !is_swept {
            search_again(&Vec::from_iter(self.assignment.shards()), &missing).await;
        }
        let skipped = self.skipped.borrow().len();
        for _ in (0..skipped).take_while(|_| self.read_credit.get() > 0) {
            let shard = self.skipped.borrow_mut().pop_front();
            search_again(shard.as_slice(), &self.lost.gone).await;
        }
    }

    async fn retry(&self, file: InodeId, offset: u64) {
        let extent = extent_at(self.repairer, file, offset).await;
        let Some(extent) = extent
            .inspect_err(|_| self.note_skipped(file.shard()))
            .ok()
            .flatten()
        else {
            return;
        };
        let (lost, is_done) = (self.lost.blocks_of(&extent), Rc::default());
        if !lost.is_empty() {
            let found = LostExtent {
                file,
                extent,
                lost,
                is_done,
            };
            self.repair(found, RepairAttempt::Repeated).await;
        }
    }

    async fn search_shard(
        &self,
        shard: ShardId,
        disks: &BTreeSet<DiskId>,
        sweep: RepairSweep<'_>,
        found: &mpsc::Sender<LostExtent>,
    ) {
        let mut lists = FilesOnDisks::new(shard, disks, None);
        while lists.has_more() && !self.is_over() {
            match self.read_own_files(&mut lists).await {
                Ok(page) => self.search_files(page.into_keys(), sweep, found).await,
                Err(error) => {
                    self.record_failure(&error);
                    return self.note_skipped(shard);
                }
            }
        }
    }

    /// A part of a large file is on few disks, so several files take turns.
    async fn search_files(
        &self,
        files: impl Iterator<Item = InodeId>,
        sweep: RepairSweep<'_>,
        found: &mpsc::Sender<LostExtent>,
    ) {
        stream::iter(files.take_while(|_| !self.is_over()))
            .for_each_concurrent(FILES_PARALLEL, |file| self.search_file(file, sweep, found))
            .await;
    }

    async fn search_file(
        &self,
        file: InodeId,
        sweep: RepairSweep<'_>,
        found: &mpsc::Sender<LostExtent>,
    ) {
        let is_done = Rc::new(Cell::new(false));
        let is_first = sweep.attempt == RepairAttempt::First;
        let known = self.file_ranks.borrow().get(&file).copied();
        let next = match known {
            Some(next) if is_first && next.is_none_or(|next| next > sweep.rank) => next,
            Some(_) | None => {
                let next = self.search_extents(file, sweep, &is_done, found).await;
                is_done.set(is_first && next.is_none());
                self.count_if_done(is_done);
                next
            }
        };
        self.next_rank
            .update(|first| first.into_iter().chain(next).min());
        let mut ranks = self.file_ranks.borrow_mut();
        // Only a first attempt counts a file as done, so a review must not hide a file from it.
        let is_new = is_first && ranks.len() < FILES_MAX;
        if is_new || (known.is_some() && (is_first || next.is_some())) {
            ranks.insert(file, next);
        }
    }

    fn count_if_done(&self, is_done: Rc<Cell<bool>>) {
        if Rc::into_inner(is_done).is_some_and(Cell::into_inner) {
            self.files_left.update(|left| left.saturating_sub(1));
            // Only the end of the pass knows whether any file is stuck.
            self.repairer.note_files_left(self.files_left.get().max(1));
        }
    }

    /// Returns the first rank of the file that is left to a later sweep.
    async fn search_extents(
        &self,
        file: InodeId,
        sweep: RepairSweep<'_>,
        is_done: &Rc<Cell<bool>>,
        found: &mpsc::Sender<LostExtent>,
    ) -> Option<RepairRank> {
        let (mut pages, mut next) = (ExtentPages::of_file(file), None);
        while pages.has_more() && !self.is_over() {
            self.read_credit.update(|credit| match sweep.attempt {
                RepairAttempt::First => credit + 1,
                RepairAttempt::Repeated => credit - 1,
            });
            let page = match pages.read_next(self.repairer).await {
                Ok(page) => page,
                Err(error) => {
                    self.record_failure(&error);
                    self.note_skipped(file.shard());
                    break;
                }
            };
            for extent in page {
                let lost = self.lost.blocks_of(&extent);
                let rank = self.lost.rank(&self.repairer.map(), &extent, &lost);
                if rank.is_some_and(|rank| (sweep.from, Included(sweep.rank)).contains(&rank)) {
                    let is_done = is_done.clone();
                    let extent = LostExtent {
                        file,
                        extent,
                        lost,
                        is_done,
                    };
                    let _closed_if_the_pass_is_over = found.send(extent).await;
                } else {
                    next = next
                        .into_iter()
                        .chain(rank.filter(|it| *it > sweep.rank))
                        .min();
                }
            }
        }
        next
    }
}

/// Repairs one batch of an extent's blocks. A later attempt repairs the rest.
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
