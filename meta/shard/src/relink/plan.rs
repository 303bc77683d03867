//! Decides where each incomplete extent gets its content from.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use eggs_proto::forward::{
    ContentPiece, ExtentFingerprint, ExtentForward, ForwardCause, ForwardTarget,
};
use eggs_proto::shard::{FoundContent, RelinkExtent};
use eggs_proto::{
    BlockFacts, BlockId, BlockState, Checksum, DiskId, Extent, ExtentBlock, ExtentBody, InodeId,
    StorageClass,
};

use super::forward_index::FOLLOWED_MAX;
use super::pool::{BlockPool, FoundBlock, count_found};
use super::survey::{BlockOwner, ExtentUser, IncompleteExtent};
use super::{ForwardIndex, KnownDisks, RecordedChecksums, ShardSurvey};

/// What reconciles one shard with the disks.
#[derive(Debug, Default)]
pub struct RelinkPlan {
    /// The steps, in order.
    pub steps: Vec<RelinkStep>,
    /// Files that have an unreadable extent after the steps.
    pub incomplete: BTreeSet<InodeId>,
    /// Blocks that no file names or lacks. Erasing needs no checksum, so it is 0.
    pub unnamed: Vec<BlockFacts>,
    /// The number of further unnamed blocks that must stay: a file lacks them, or the shard has not
    /// issued their numbers.
    pub spared: u64,
    /// See [`eggs_proto::shard::DiscardUnnamed::relinks`].
    pub relinks: u64,
}

/// One change of an extent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RelinkStep {
    /// The extent adopts blocks, or learns that they are gone.
    Adopt(RelinkExtent),
    /// The extent gets new blocks, with a copy of its bytes.
    Copy {
        file: InodeId,
        extent: Extent,
        /// Its bytes, in order.
        pieces: Vec<ContentPiece>,
    },
}

impl ShardSurvey {
    /// Makes the plan. `checksums` has the answers to [`Self::blocks_to_checksum`].
    pub fn plan_relink(
        &self,
        disks: &KnownDisks,
        forwards: &ForwardIndex,
        checksums: &RecordedChecksums,
    ) -> RelinkPlan {
        let mut all = BlockPool::default();
        for (facts, owner) in self.free_blocks(checksums) {
            all.add_block(facts, owner);
        }
        let mut planner = RelinkPlanner {
            disks,
            forwards,
            unclaimed: all.clone(),
            all,
            plan: RelinkPlan::default(),
        };
        for extent in self.incomplete.values() {
            planner.plan_extent(extent, &present_blocks(extent, checksums));
        }
        let (mut plan, wanted) = (planner.plan, self.wanted_blocks(forwards));
        plan.relinks = self.relinks;
        let sizes: BTreeSet<u64> = wanted.keys().map(|(size, _)| *size).collect();
        for (&(disk_id, block), &(size, owner)) in &self.listed {
            let is_wanted = match checksums.get(&(disk_id, block)) {
                Some(checksum) => wanted.contains_key(&(size, *checksum)),
                None => sizes.contains(&size),
            };
            match owner {
                BlockOwner::Unnamed if is_wanted || !self.has_issued(block) => plan.spared += 1,
                BlockOwner::Unnamed => plan.unnamed.push(BlockFacts {
                    disk_id,
                    block,
                    size,
                    checksum: Checksum(0),
                }),
                BlockOwner::Garbage | BlockOwner::Transient(_) | BlockOwner::File => {}
            }
        }
        plan
    }
}

/// The blocks of an extent that are where the extent says.
fn present_blocks(
    extent: &IncompleteExtent,
    checksums: &RecordedChecksums,
) -> Vec<Option<FoundBlock>> {
    let blocks = extent.blocks.iter().zip(&extent.is_present);
    let found = blocks.map(|(old, is_listed)| {
        let ExtentBlock { block, disk_id, .. } = *old;
        let is_there = *is_listed || checksums.get(&(disk_id, block)) == Some(&old.checksum);
        is_there.then_some(FoundBlock {
            owner: BlockOwner::File,
            block,
            disk_id,
        })
    });
    found.collect()
}

struct RelinkPlanner<'a> {
    disks: &'a KnownDisks,
    forwards: &'a ForwardIndex,
    /// For adoption.
    unclaimed: BlockPool,
    /// For copies. Two equal files may find only the blocks of one.
    all: BlockPool,
    plan: RelinkPlan,
}

/// A range of an extent, and the numbers by which forwards may know its file.
struct WantedRange<'a> {
    names: BTreeSet<InodeId>,
    extent: &'a ExtentFingerprint,
    start: u64,
    end: u64,
}

impl RelinkPlanner<'_> {
    fn plan_extent(&mut self, extent: &IncompleteExtent, present: &[Option<FoundBlock>]) {
        let own = &extent.fingerprint;
        let moved = self.unclaimed.locate_blocks(own, present, self.disks);
        let mut users: Vec<&ExtentUser> = extent.users.iter().collect();
        if !is_readable(own, &moved) {
            // A new encoding also goes to all sharers that use no more of it.
            users.sort_by_key(|user| Reverse(user.extent.stored_bytes()));
            let converted = users
                .iter()
                .find(|user| self.adopt_conversion(extent, user));
            let covered = converted.map_or(0, |user| user.extent.stored_bytes());
            users.retain(|user| {
                user.extent.stored_bytes() > covered && !self.plan_copy(own, present, user)
            });
            self.plan
                .incomplete
                .extend(users.iter().map(|user| user.file));
        }
        let blocks = self.with_unfound(&extent.blocks, &moved);
        if let Some(user) = users.first()
            && let ExtentBody::Blocks { class, .. } = user.extent.body
            && blocks != extent.blocks
        {
            self.adopt_blocks(extent, user, class, own, &moved, blocks);
        }
    }

    /// Returns false unless a conversion has left enough blocks.
    fn adopt_conversion(&mut self, old: &IncompleteExtent, user: &ExtentUser) -> bool {
        let size = user.extent.stored_bytes();
        let is_whole = |forward: &ExtentForward| {
            let keeps_start = matches!(forward.to, ForwardTarget::Blocks { start: 0, .. });
            let covers = forward.start == 0 && forward.size >= size;
            forward.cause == ForwardCause::Conversion && keeps_start && covers
        };
        let forwards = self.forwards;
        for (class, new) in forwards.successors(user.names.clone(), &old.fingerprint, is_whole) {
            let found = self.unclaimed.locate_blocks(new, &[], self.disks);
            if count_found(&found) >= new.layout.scheme.blocks_min() {
                self.adopt_blocks(old, user, class, new, &found, blocks_of(new, &found));
                return true;
            }
        }
        false
    }

    fn adopt_blocks(
        &mut self,
        old: &IncompleteExtent,
        user: &ExtentUser,
        class: StorageClass,
        new: &ExtentFingerprint,
        found: &[Option<FoundBlock>],
        blocks: Vec<ExtentBlock>,
    ) {
        self.unclaimed.claim_blocks(new, found);
        let owners = found
            .iter()
            .flatten()
            .filter_map(|found| match found.owner {
                BlockOwner::Transient(holder) => Some(holder),
                BlockOwner::Unnamed | BlockOwner::Garbage | BlockOwner::File => None,
            });
        // The policy `hdd` has changed the class if it has moved a block.
        let is_on_hdd = |found: &FoundBlock| {
            let disk = self.disks.get(&found.disk_id);
            disk.is_some_and(|disk| disk.class == StorageClass::Hdd)
        };
        let has_aged = count_found(found) > 0 && found.iter().flatten().all(is_on_hdd);
        self.plan.steps.push(RelinkStep::Adopt(RelinkExtent {
            file: user.file,
            offset: user.extent.offset,
            seen: old.blocks.iter().map(|block| block.block).collect(),
            content: FoundContent::Blocks {
                class: if has_aged { StorageClass::Hdd } else { class },
                layout: new.layout,
                blocks,
                owners: owners.collect(),
            },
        }));
    }

    /// The found blocks, and the old ones in the other positions. Those count as damaged unless
    /// their disk is silent, so that the collector rebuilds them and health counts them.
    fn with_unfound(&self, old: &[ExtentBlock], found: &[Option<FoundBlock>]) -> Vec<ExtentBlock> {
        let pairs = || old.iter().zip(found);
        let taken: BTreeSet<_> = found.iter().flatten().map(|found| found.disk_id).collect();
        // Each block needs a disk of its own, even one that is gone. Moved blocks have left some.
        let left =
            pairs().filter(|(old, found)| found.is_some() && old.state != BlockState::Missing);
        let mut left = left
            .map(|(old, _)| old.disk_id)
            .filter(|disk| !taken.contains(disk));
        let blocks = pairs().map(|(old, found)| {
            let is_silent = self
                .disks
                .get(&old.disk_id)
                .is_some_and(|disk| !disk.is_listed);
            let (disk_id, state) = match found {
                Some(found) => return stored_block(*found, old.checksum),
                None if old.state == BlockState::Missing || is_silent => return *old,
                None if !taken.contains(&old.disk_id) => (old.disk_id, BlockState::Damaged),
                None => match left.next() {
                    Some(disk_id) => (disk_id, BlockState::Damaged),
                    None => (DiskId(0), BlockState::Missing),
                },
            };
            ExtentBlock {
                disk_id,
                state,
                ..*old
            }
        });
        blocks.collect()
    }

    /// Returns false unless all bytes of the extent can be read somewhere.
    fn plan_copy(
        &mut self,
        extent: &ExtentFingerprint,
        present: &[Option<FoundBlock>],
        user: &ExtentUser,
    ) -> bool {
        let range = WantedRange {
            names: user.names.clone(),
            extent,
            start: user.extent.skipped_bytes(),
            end: user.extent.skipped_bytes() + user.extent.size,
        };
        let mut budget = FOLLOWED_MAX;
        let pieces = self.find_pieces(&range, present, &mut Vec::new(), &mut budget);
        let step = pieces.map(|pieces| RelinkStep::Copy {
            file: user.file,
            extent: user.extent.clone(),
            pieces,
        });
        step.map(|step| self.plan.steps.push(step)).is_some()
    }

    /// Finds a range in its extent, or else behind forwards. `path` has the extents that have led
    /// here: a conversion back to an earlier scheme makes a cycle.
    fn find_pieces(
        &self,
        range: &WantedRange<'_>,
        present: &[Option<FoundBlock>],
        path: &mut Vec<ExtentFingerprint>,
        budget: &mut usize,
    ) -> Option<Vec<ContentPiece>> {
        if path.contains(range.extent) {
            return None;
        }
        *budget = budget.checked_sub(1)?;
        let found = self.all.locate_blocks(range.extent, present, self.disks);
        if is_readable(range.extent, &found) {
            let body = ExtentBody::Blocks {
                class: StorageClass::Hdd, // readers ignore it
                layout: range.extent.layout,
                blocks: blocks_of(range.extent, &found),
            };
            let (start, size) = (range.start, range.end - range.start);
            return Some(vec![ContentPiece { body, start, size }]);
        }
        let forwards = self.forwards.for_extent(&range.names, range.extent);
        let (mut pieces, mut at) = (Vec::new(), range.start);
        path.push(range.extent.clone());
        while at < range.end {
            let follow =
                |forward: &&ExtentForward| self.follow_forward(forward, range, at, path, budget);
            let Some(more) = forwards.iter().find_map(follow) else {
                break;
            };
            at += more.iter().map(|piece| piece.size).sum::<u64>();
            pieces.extend(more);
        }
        path.pop();
        (at == range.end).then_some(pieces)
    }

    /// The bytes of a range from `at` on, as far as one forward covers them.
    fn follow_forward(
        &self,
        forward: &ExtentForward,
        range: &WantedRange<'_>,
        at: u64,
        path: &mut Vec<ExtentFingerprint>,
        budget: &mut usize,
    ) -> Option<Vec<ContentPiece>> {
        let start = at.checked_sub(forward.start)?;
        let size = forward.size.checked_sub(start).filter(|size| *size > 0)?;
        let size = size.min(range.end - at);
        let body = match &forward.to {
            ForwardTarget::Inline(bytes) => ExtentBody::Inline(bytes.clone()),
            ForwardTarget::Hole => ExtentBody::Hole,
            ForwardTarget::Blocks {
                extent,
                start: first,
                ..
            } => {
                let start = start.checked_add(*first)?;
                let next = WantedRange {
                    names: range.names.iter().chain(&forward.files).copied().collect(),
                    extent,
                    start,
                    end: start.checked_add(size)?,
                };
                return self.find_pieces(&next, &[], path, budget);
            }
        };
        Some(vec![ContentPiece { body, start, size }])
    }
}

fn is_readable(extent: &ExtentFingerprint, found: &[Option<FoundBlock>]) -> bool {
    count_found(found) >= usize::from(extent.layout.scheme.data)
}

const fn stored_block(found: FoundBlock, checksum: Checksum) -> ExtentBlock {
    ExtentBlock {
        block: found.block,
        disk_id: found.disk_id,
        checksum,
        state: BlockState::Stored,
    }
}

/// The found blocks, and missing ones in the other positions.
fn blocks_of(extent: &ExtentFingerprint, found: &[Option<FoundBlock>]) -> Vec<ExtentBlock> {
    let block = |(checksum, found): (&Checksum, &Option<FoundBlock>)| match found {
        Some(found) => stored_block(*found, *checksum),
        None => ExtentBlock {
            block: BlockId(0),
            disk_id: DiskId(0),
            checksum: *checksum,
            state: BlockState::Missing,
        },
    };
    extent.checksums.iter().zip(found).map(block).collect()
}
