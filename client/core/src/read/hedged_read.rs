//! State machine of one hedged read of an extent
//! (<https://research.google/pubs/the-tail-at-scale/>).
//!
//! Pure: it decides what to fetch next and when enough pages have arrived.

use std::collections::BTreeSet;

use eggs_proto::{BlockId, Checksum, ExtentLayout};

use super::page_range::PageRange;
use super::page_store::{PageBuffers, PageStore, PageVerdict};
use super::plan::{PagesByBlock, SourceQuality, TooFewSources, plan_reads};

/// A request for pages of one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PageFetch {
    pub(super) index: u8,
    pub(super) range: PageRange,
}

pub(super) struct HedgedRead {
    pub(super) layout: ExtentLayout,
    pub(super) wants: PagesByBlock,
    pub(super) store: PageStore,
    source_quality: Vec<SourceQuality>,
    in_flight: Vec<PageFetch>,
    late: BTreeSet<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadProgress {
    /// Every wanted page is available or decodable.
    Enough,
    Waiting,
    /// No request is in flight, and too few pages are available.
    Lost {
        usable: usize,
    },
}

impl HedgedRead {
    /// Starts a read. `source_quality` has one entry per block of the extent.
    pub(super) fn new(
        layout: ExtentLayout,
        wants: PagesByBlock,
        source_quality: Vec<SourceQuality>,
    ) -> Self {
        Self {
            layout,
            wants,
            store: PageStore::default(),
            source_quality,
            in_flight: Vec::new(),
            late: BTreeSet::new(),
        }
    }

    /// Returns the requests to send now. They count as in flight from here on.
    pub(super) fn next_fetches(&mut self) -> Vec<PageFetch> {
        let Ok(pages) = self.plan_fetches() else {
            return Vec::new();
        };
        let mut new = Vec::new();
        for (index, range) in pages {
            let Some(range) = self.store.missing_range(index, range) else {
                continue;
            };
            let on_its_way = |known: &PageFetch| known.index == index && known.range.covers(range);
            if !self.in_flight.iter().any(on_its_way) {
                new.push(PageFetch { index, range });
            }
        }
        self.in_flight.extend(&new);
        new
    }

    /// Adds a reply. A corrupt one excludes the block from this read.
    pub(super) fn record_reply(
        &mut self,
        fetch: PageFetch,
        block: BlockId,
        pages: PageBuffers,
        checksums: &[Checksum],
    ) -> PageVerdict {
        self.remove_in_flight(fetch);
        let PageFetch { index, range } = fetch;
        let verdict = self
            .store
            .add_verified(index, block, range, pages, checksums);
        if verdict == PageVerdict::Corrupt {
            self.set_quality(index, SourceQuality::Gone);
        }
        verdict
    }

    /// Records a failed request, which excludes the block from this read.
    pub(super) fn record_failure(&mut self, fetch: PageFetch) {
        self.remove_in_flight(fetch);
        self.set_quality(fetch.index, SourceQuality::Gone);
    }

    /// Forgets a request, so that the next plan repeats it.
    pub(super) fn withdraw(&mut self, fetch: PageFetch) {
        self.remove_in_flight(fetch);
    }

    /// Marks the requests for a block as late, so that the next plan hedges them.
    pub(super) fn mark_late(&mut self, index: u8) {
        self.late.insert(index);
    }

    pub(super) fn is_late(&self, index: u8) -> bool {
        self.late.contains(&index)
    }

    /// Returns the blocks whose late requests are still in flight.
    pub(super) fn late_blocks(&self) -> impl Iterator<Item = u8> {
        let late = |fetch: &&PageFetch| self.late.contains(&fetch.index);
        self.in_flight.iter().filter(late).map(|fetch| fetch.index)
    }

    /// Returns true if a wanted block was not a good source. It may have moved since.
    pub(super) fn may_have_moved(&self) -> bool {
        let source_quality = |index: &u8| self.source_quality.get(usize::from(*index));
        let mut wanted = self.wants.keys().map(source_quality);
        wanted.any(|source_quality| source_quality != Some(&SourceQuality::Good))
    }

    pub(super) fn progress(&self) -> ReadProgress {
        if self.is_enough() {
            return ReadProgress::Enough;
        }
        if !self.in_flight.is_empty() {
            return ReadProgress::Waiting;
        }
        let usable = match self.plan_fetches() {
            Err(TooFewSources { usable }) => usable,
            Ok(_) => self
                .source_quality
                .iter()
                .filter(|s| **s != SourceQuality::Gone)
                .count(),
        };
        ReadProgress::Lost { usable }
    }

    fn is_enough(&self) -> bool {
        let data = usize::from(self.layout.scheme.data);
        self.wants.iter().all(|(index, range)| {
            let Some(missing) = self.store.missing_range(*index, *range) else {
                return true;
            };
            missing.pages().all(|page| {
                self.store.page(*index, page).is_some()
                    || self.store.sources_of(page).count() >= data
            })
        })
    }

    fn plan_fetches(&self) -> Result<PagesByBlock, TooFewSources> {
        let source_quality: Vec<SourceQuality> = (0..=u8::MAX)
            .zip(&self.source_quality)
            .map(|(index, source_quality)| match source_quality {
                SourceQuality::Good if self.late.contains(&index) => SourceQuality::LastResort,
                SourceQuality::Good | SourceQuality::LastResort | SourceQuality::Gone => {
                    *source_quality
                }
            })
            .collect();
        plan_reads(&self.layout, &self.wants, &source_quality)
    }

    fn remove_in_flight(&mut self, fetch: PageFetch) {
        if let Some(at) = self.in_flight.iter().position(|known| *known == fetch) {
            self.in_flight.swap_remove(at);
        }
    }

    fn set_quality(&mut self, index: u8, source_quality: SourceQuality) {
        if let Some(known) = self.source_quality.get_mut(usize::from(index)) {
            *known = source_quality;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::wanted_pages;
    use super::*;
    use eggs_proto::{PAGE_BYTES, Scheme};

    const LAYOUT: ExtentLayout = ExtentLayout {
        scheme: Scheme { data: 3, parity: 2 },
        stripes: 1,
        cell_bytes: PAGE_BYTES as u32,
    };

    fn hedged_read(source_quality: [SourceQuality; 5]) -> HedgedRead {
        let all = wanted_pages(&LAYOUT, 0, LAYOUT.capacity());
        HedgedRead::new(LAYOUT, all, source_quality.to_vec())
    }

    fn good(hedged_read: &mut HedgedRead, fetch: PageFetch) {
        let block = BlockId(u64::from(fetch.index));
        let bytes = [fetch.index; PAGE_BYTES];
        let sum = Checksum::of_page(block, 0, &bytes);
        let verdict = hedged_read.record_reply(fetch, block, pages(&bytes), &[sum]);
        assert_eq!(verdict, PageVerdict::Whole);
    }

    fn pages(bytes: &[u8]) -> PageBuffers {
        let mut pages = PageBuffers::allocate(1);
        pages.head.as_mut().unwrap().extend_from_slice(bytes);
        pages
    }

    fn indexes(fetches: &[PageFetch]) -> Vec<u8> {
        fetches.iter().map(|fetch| fetch.index).collect()
    }

    #[test]
    fn a_failure_is_replaced_by_parity() {
        let mut hedged_read = hedged_read([SourceQuality::Good; 5]);
        let first = hedged_read.next_fetches();
        assert_eq!(indexes(&first), [0, 1, 2]);
        good(&mut hedged_read, first[0]);
        hedged_read.record_failure(first[1]);
        let more = hedged_read.next_fetches();
        assert_eq!(indexes(&more), [3]);
        good(&mut hedged_read, first[2]);
        assert_eq!(hedged_read.progress(), ReadProgress::Waiting);
        good(&mut hedged_read, more[0]);
        assert_eq!(hedged_read.progress(), ReadProgress::Enough);
    }

    #[test]
    fn a_late_block_races_parity_and_may_still_win() {
        let mut hedged_read = hedged_read([SourceQuality::Good; 5]);
        let first = hedged_read.next_fetches();
        good(&mut hedged_read, first[0]);
        good(&mut hedged_read, first[1]);
        hedged_read.mark_late(2);
        assert_eq!(indexes(&hedged_read.next_fetches()), [3]);
        assert_eq!(hedged_read.next_fetches(), []);
        assert_eq!(hedged_read.late_blocks().collect::<Vec<_>>(), [2, 3][..1]);
        good(&mut hedged_read, first[2]);
        assert_eq!(hedged_read.progress(), ReadProgress::Enough);
    }

    #[test]
    fn corrupt_page_counts_as_missing_and_too_many_losses_fail_the_read() {
        let mut hedged_read = hedged_read([
            SourceQuality::Good,
            SourceQuality::Good,
            SourceQuality::Good,
            SourceQuality::Gone,
            SourceQuality::LastResort,
        ]);
        let first = hedged_read.next_fetches();
        good(&mut hedged_read, first[0]);
        good(&mut hedged_read, first[1]);
        let pages = pages(&[9; PAGE_BYTES]);
        let verdict = hedged_read.record_reply(first[2], BlockId(2), pages, &[Checksum(0)]);
        assert_eq!(verdict, PageVerdict::Corrupt);
        let more = hedged_read.next_fetches();
        assert_eq!(indexes(&more), [4], "the last resort");
        hedged_read.record_failure(more[0]);
        assert_eq!(hedged_read.next_fetches(), []);
        assert_eq!(hedged_read.progress(), ReadProgress::Lost { usable: 2 });
    }
}
