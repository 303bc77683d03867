//! Decides which pages an edit stores (ADR 101). Pure.
//!
//! An edit stores the changed pages, and so splits the extents around them. A file consists of
//! *regions* of the size of a full extent. When a region has enough fragments to pay for it, the
//! edit stores all of that region anew.

use std::collections::BTreeMap;
use std::ops::Range;

use eggs_proto::{
    COMMIT_EXTENTS_MAX, ContentStamp, DistinctBlocks, EDIT_RANGES_MAX, Extent, ExtentBody,
    PAGE_BYTES, PolicySet,
};
use rangemap::RangeSet;
use xxhash_rust::xxh64::xxh64;

use super::piece::gather_bytes;

const PAGE: u64 = PAGE_BYTES as u64;
/// A merge may write this many bytes to the disks for each extent that it saves. An edit adds two.
const MERGE_BYTES_PER_EXTENT: u64 = 64 << 10;
/// Fewer extents are never worth a merge.
const SAVED_EXTENTS_MIN: u64 = 32;
/// Most fragments of a file. In a very large file, regions are merged before that pays.
const FRAGMENTS_MAX: u64 = COMMIT_EXTENTS_MAX as u64 / 2;
/// Fewer unused bytes in the blocks of a region are never worth a merge.
const UNUSED_BYTES_MIN: u64 = 1 << 20;
/// A merge stores smaller holes as zeros, in bytes.
const HOLE_BYTES_MIN: u64 = 256 << 10;
/// The client fetches the extents of a region once for about so many changed pages.
const PAGES_PER_LOOK: u64 = 16;

/// How a file differs from the content on which an edit builds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangedRanges {
    /// The number of first bytes that stay, apart from `written`. Zeros follow them.
    pub kept: u64,
    /// The new size, in bytes.
    pub size: u64,
    /// The ranges with new bytes.
    pub written: Vec<Range<u64>>,
}

/// The pages that an edit stores.
#[derive(Debug)]
pub(super) struct EditPlan {
    pub(super) base: ContentStamp,
    /// As in [`eggs_proto::shard::PageEdit`].
    pub(super) kept: u64,
    pub(super) size: u64,
    pub(super) pages: RangeSet<u64>,
    pub(super) region_bytes: u64,
}

impl EditPlan {
    pub(super) fn new(base: ContentStamp, changed: &ChangedRanges, policies: &PolicySet) -> Self {
        let (size, mut kept) = (changed.size, changed.kept);
        // An extent begins at a page boundary, so the page at the old end is stored again.
        if [kept, size] != [base.size; 2] {
            kept = kept / PAGE * PAGE;
        }
        let last_page = kept..changed.kept;
        let pages = (changed.written.iter().chain([&last_page]))
            .filter(|range| !range.is_empty())
            .map(|range| range.start / PAGE * PAGE..size.min(range.end.next_multiple_of(PAGE)));
        Self {
            base,
            kept,
            size,
            pages: pages.filter(|range| !range.is_empty()).collect(),
            region_bytes: gather_bytes(policies) as u64,
        }
    }

    /// The regions whose extents the caller has to pass to [`Self::consider_merge`]. Small edits
    /// take turns at that, by the hash of the version.
    pub(super) fn regions_to_examine(&self) -> Vec<Range<u64>> {
        let turn = xxh64(&self.base.version.get().to_le_bytes(), 0) % PAGES_PER_LOOK;
        let is_urgent =
            self.fragments_max() < 8 * PAGES_PER_LOOK || self.pages.len() > EDIT_RANGES_MAX;
        let mut changes = self.pages_by_region();
        changes.retain(|_, pages| is_urgent || *pages > turn);
        if (1..self.base.size).contains(&self.kept) && self.size < self.base.size {
            changes
                .entry((self.kept - 1) / self.region_bytes)
                .or_default();
        }
        let regions = changes.into_keys().map(|region| {
            let start = region * self.region_bytes;
            start..self.size.min(start + self.region_bytes)
        });
        regions.collect()
    }

    /// Adds a region to the edit if it is due. `extents` are its old ones before the kept end.
    pub(super) fn consider_merge(
        &mut self,
        region: &Range<u64>,
        extents: &[Extent],
        policies: &PolicySet,
    ) {
        let mut runs = RangeSet::from_iter([region.clone()]);
        let new_hole = self.kept.max(region.start)..region.end;
        let old_holes = extents.iter().filter(|it| it.body == ExtentBody::Hole);
        let holes = old_holes.map(|hole| hole.offset..hole.end().min(self.kept));
        for hole in holes.chain([new_hole]) {
            if hole.end.saturating_sub(hole.start) >= HOLE_BYTES_MIN {
                runs.remove(hole);
            }
        }
        let changed = self.pages.overlapping(region).count() as u64;
        let saved = (extents.len() as u64 + 2 * changed).saturating_sub(2 * runs.len() as u64);
        let bytes: u64 = runs.iter().map(|run| run.end - run.start).sum();
        let scheme = policies.plan_extent(bytes.max(1)).scheme;
        let cost = bytes * scheme.blocks() as u64 / u64::from(scheme.data);
        let worth = (cost / MERGE_BYTES_PER_EXTENT).max(SAVED_EXTENTS_MIN);
        let regions = self.size.div_ceil(self.region_bytes);
        let has_too_many =
            self.pages.len() > EDIT_RANGES_MAX && changed * regions > EDIT_RANGES_MAX as u64;
        let is_wasteful = self.unused_bytes(region, extents) > bytes.max(UNUSED_BYTES_MIN);
        if saved >= worth.min(self.fragments_max()) || has_too_many || is_wasteful {
            self.pages.extend(runs);
        }
    }

    fn fragments_max(&self) -> u64 {
        (FRAGMENTS_MAX / self.size.div_ceil(self.region_bytes).max(1)).max(2)
    }

    /// The number of changed pages of each region in which a range begins or ends.
    fn pages_by_region(&self) -> BTreeMap<u64, u64> {
        let mut counts = BTreeMap::new();
        for range in self.pages.iter() {
            let [first, last] = [range.start, range.end - 1].map(|at| at / self.region_bytes);
            for region in std::iter::once(first).chain((last != first).then_some(last)) {
                *counts.entry(region).or_default() += (range.end - range.start).div_ceil(PAGE);
            }
        }
        counts
    }

    /// The bytes that the blocks of a region are going to store for none of its pages.
    fn unused_bytes(&self, region: &Range<u64>, extents: &[Extent]) -> u64 {
        let (mut distinct, mut stored, mut used) = (DistinctBlocks::default(), 0, 0);
        for extent in extents.iter().filter(|it| it.first_block().is_some()) {
            let range =
                extent.offset.max(region.start)..extent.end().min(region.end).min(self.kept);
            let left: u64 = self.pages.gaps(&range).map(|gap| gap.end - gap.start).sum();
            if left > 0 {
                stored += extent.stored_bytes() * u64::from(distinct.is_first(extent));
                used += left;
            }
        }
        stored.saturating_sub(used)
    }
}

#[cfg(test)]
mod tests;
