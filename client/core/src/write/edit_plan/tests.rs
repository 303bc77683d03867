use eggs_proto::{
    BlockId, BlockState, Checksum, DiskId, ExtentBlock, ExtentLayout, InodeId, InodeKind, ShardId,
};
use rand::{RngExt as _, SeedableRng as _};

use super::*;

const MIB: u64 = 1 << 20;

/// The extents of a file, changed as the shard changes them.
struct ModelFile {
    extents: BTreeMap<u64, Extent>,
    stamp: ContentStamp,
    next_block: u64,
    /// Bytes that all edits have written to disks.
    written: u64,
}

impl ModelFile {
    fn with_size(size: u64) -> Self {
        let version = InodeId::new(InodeKind::File, ShardId(0), 1);
        let mut file = Self {
            extents: BTreeMap::new(),
            stamp: ContentStamp { version, size },
            next_block: 0,
            written: 0,
        };
        file.store_range(0..size);
        file.written = 0;
        file
    }

    fn within(&self, range: &Range<u64>) -> Vec<Extent> {
        let before = self.extents.range(..range.end).rev().map(|(_, it)| it);
        let found = before.take_while(|it| it.end() > range.start);
        found.cloned().collect()
    }

    fn clear_range(&mut self, range: &Range<u64>) {
        for old in self.within(range) {
            self.extents.remove(&old.offset);
            let rests = [0..range.start, range.end..u64::MAX];
            let parts = rests.iter().filter_map(|rest| old.part_within(rest));
            self.extents.extend(parts.map(|part| (part.offset, part)));
        }
    }

    fn store_range(&mut self, range: Range<u64>) {
        self.clear_range(&range);
        for offset in range.clone().step_by(20 * MIB as usize) {
            let size = (range.end - offset).min(20 * MIB);
            let plan = PolicySet::default().plan_extent(size);
            self.next_block += 1;
            let block = ExtentBlock {
                block: BlockId(self.next_block),
                disk_id: DiskId(1),
                checksum: Checksum(0),
                state: BlockState::Stored,
            };
            let body = ExtentBody::Blocks {
                class: plan.class(),
                layout: ExtentLayout::for_size(size, plan.scheme, plan.stripe_bytes),
                blocks: vec![block],
            };
            let extent = Extent::whole(offset, size, body);
            self.written += extent.physical_bytes();
            self.extents.insert(offset, extent);
        }
    }

    fn apply_edit(&mut self, changed: &ChangedRanges) -> EditPlan {
        let policies = PolicySet::default();
        let mut plan = EditPlan::new(self.stamp, changed, &policies);
        for region in plan.regions_to_examine() {
            let old = self.within(&(region.start..region.end.min(plan.kept)));
            plan.consider_merge(&region, &old, &policies);
        }
        self.clear_range(&(plan.kept..u64::MAX));
        for range in plan.pages.iter() {
            self.store_range(range.clone());
        }
        let version = InodeId::new(
            InodeKind::File,
            ShardId(0),
            self.stamp.version.counter() + 1,
        );
        let size = plan.size;
        self.stamp = ContentStamp { version, size };
        plan
    }

    fn overwrite(&mut self, written: impl IntoIterator<Item = Range<u64>>) -> EditPlan {
        self.apply_edit(&ChangedRanges {
            kept: self.stamp.size,
            size: self.stamp.size,
            written: written.into_iter().collect(),
        })
    }

    /// The bytes that the blocks of the file store, used or not.
    fn stored_bytes(&self) -> u64 {
        let mut distinct = DistinctBlocks::default();
        let firsts = self.extents.values().filter(|it| distinct.is_first(it));
        firsts.map(Extent::stored_bytes).sum()
    }
}

/// The cluster test has 1,000 edits. This one goes on until each region was merged several times.
#[test]
fn random_edits_write_little_for_ever() {
    for (size, edits) in [(MIB, 2_000), (64 * MIB, 4_000), (4096 * MIB, 150_000)] {
        let (mut file, mut random) = (
            ModelFile::with_size(size),
            rand::rngs::StdRng::seed_from_u64(size),
        );
        for _ in 0..edits {
            let start = random.random_range(0..size / PAGE) * PAGE;
            file.overwrite(std::iter::once(start..start + PAGE));
            assert!(file.extents.len() as u64 <= FRAGMENTS_MAX);
        }
        let each = file.written / edits;
        assert!(
            (24 << 10..160 << 10).contains(&each),
            "{each} bytes in {size}"
        );
    }
}

#[test]
fn edit_stores_whole_pages_and_the_page_at_the_old_end() {
    let pages_of = |kept, size, written: &[Range<u64>]| {
        let written = written.to_vec();
        let plan = ModelFile::with_size(3 * PAGE + 10).apply_edit(&ChangedRanges {
            kept,
            size,
            written,
        });
        let pages = plan.pages.iter().map(|range| (range.start, range.end));
        (plan.kept, pages.collect::<Vec<_>>())
    };
    let end = 3 * PAGE + 10;
    let inside = [5..6, 3 * PAGE..3 * PAGE + 1];
    assert_eq!(
        pages_of(end, end, &inside),
        (end, vec![(0, PAGE), (3 * PAGE, end)])
    );
    assert_eq!(
        pages_of(end, MIB, &[]),
        (3 * PAGE, vec![(3 * PAGE, 4 * PAGE)])
    );
    assert_eq!(
        pages_of(PAGE + 1, PAGE + 1, &[]),
        (PAGE, vec![(PAGE, PAGE + 1)])
    );
    assert_eq!(pages_of(PAGE, PAGE, &[]), (PAGE, vec![]));
}

#[test]
fn few_pages_do_not_keep_large_blocks() {
    let mut file = ModelFile::with_size(20 * MIB);
    for number in 1..100 {
        file.overwrite(std::iter::once(number * PAGE..8 * MIB));
        assert!(file.stored_bytes() <= 40 * MIB);
    }
    let (kept, size, written) = (PAGE, PAGE, Vec::new());
    file.apply_edit(&ChangedRanges {
        kept,
        size,
        written,
    });
    assert_eq!(file.stored_bytes(), PAGE);
}

#[test]
fn scattered_edit_fits_into_one_request() {
    let mut file = ModelFile::with_size(1024 * MIB);
    let starts = (0..1024 * MIB).step_by(40 * PAGE as usize);
    let plan = file.overwrite(starts.map(|start| start..start + 1));
    assert!(plan.pages.len() <= EDIT_RANGES_MAX);
    assert!(file.written < 1024 * MIB, "not all regions are merged");
}

#[test]
fn merge_keeps_large_holes() {
    let mut file = ModelFile::with_size(20 * MIB);
    file.clear_range(&(MIB..19 * MIB));
    let hole = Extent::whole(MIB, 18 * MIB, ExtentBody::Hole);
    file.extents.insert(MIB, hole.clone());
    file.overwrite(
        (0..MIB)
            .step_by(2 * PAGE as usize)
            .map(|start| start..start + 1),
    );
    assert_eq!(
        (file.extents.len(), file.extents.get(&MIB)),
        (3, Some(&hole))
    );
}
