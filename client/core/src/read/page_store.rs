//! Received pages with a valid checksum.
//!
//! **Invariant:** the store returns only pages whose checksum matched.

use std::collections::BTreeMap;

use bytes::BytesMut;
use eggs_proto::{BlockId, Checksum, PAGE_BYTES};

use super::buffers::allocate_buffer;
use super::page_range::PageRange;

/// One reply of a disk.
#[derive(Debug)]
struct PageRun {
    range: PageRange,
    /// The received bytes, in buffers of whole pages.
    pages: PageBuffers,
    /// Pages with a wrong checksum.
    bad: Vec<u32>,
}

/// Buffers for consecutive pages of a block.
#[derive(Debug, Default)]
pub(super) struct PageBuffers {
    /// Pages before and after the slots, needed only for decoding.
    pub(super) head: Option<BytesMut>,
    /// Pages at their final place in the reader's memory.
    pub(super) slots: Vec<BytesMut>,
    pub(super) tail: Option<BytesMut>,
}

/// Verified pages of each block.
#[derive(Debug, Default)]
pub(super) struct PageStore(BTreeMap<u8, Vec<PageRun>>);

/// Whether a reply is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageVerdict {
    Whole,
    /// Some pages, or the length of the reply, are wrong.
    Corrupt,
}

impl PageBuffers {
    pub(super) fn allocate(pages: u32) -> Self {
        Self {
            head: allocate_pages(pages),
            ..Self::default()
        }
    }

    /// Uses slots, and allocates buffers for the pages before and after them.
    pub(super) fn around_slots(slots: Vec<BytesMut>, before: u32, after: u32) -> Self {
        Self {
            head: allocate_pages(before),
            slots,
            tail: allocate_pages(after),
        }
    }

    /// Returns the buffers as a list, and how to restore the structure.
    pub(super) fn into_parts(self) -> (Vec<BytesMut>, BufferShape) {
        let outline = BufferShape {
            head: self.head.is_some(),
            tail: self.tail.is_some(),
        };
        let parts = self.head.into_iter().chain(self.slots).chain(self.tail);
        (parts.collect(), outline)
    }

    fn iter(&self) -> impl Iterator<Item = &BytesMut> {
        self.head.iter().chain(&self.slots).chain(&self.tail)
    }

    fn len(&self) -> usize {
        self.iter().map(|part| part.len()).sum()
    }

    /// Returns the contiguous bytes from page number `page` on.
    fn bytes_from(&self, page: usize) -> &[u8] {
        let mut at = page * PAGE_BYTES;
        for part in self.iter() {
            if at < part.len() {
                return &part[at..];
            }
            at -= part.len();
        }
        &[]
    }
}

/// Which buffers are not slots.
#[derive(Clone, Copy, Debug)]
pub(super) struct BufferShape {
    head: bool,
    tail: bool,
}

impl BufferShape {
    /// Restores the structure from a list of buffers.
    pub(super) fn restore_buffers(self, mut parts: Vec<BytesMut>) -> PageBuffers {
        let tail = if self.tail { parts.pop() } else { None };
        let head = self.head && !parts.is_empty();
        PageBuffers {
            head: head.then(|| parts.remove(0)),
            slots: parts,
            tail,
        }
    }
}

fn allocate_pages(pages: u32) -> Option<BytesMut> {
    (pages > 0).then(|| allocate_buffer(pages as usize * PAGE_BYTES))
}

impl PageStore {
    /// Verifies a reply and stores it. Every page from a disk comes through here.
    pub(super) fn add_verified(
        &mut self,
        index: u8,
        block: BlockId,
        range: PageRange,
        pages: PageBuffers,
        checksums: &[Checksum],
    ) -> PageVerdict {
        let count = range.len() as usize;
        // The checksum loop would skip a partial page at the end of a buffer.
        let whole = |part: &BytesMut| part.len().is_multiple_of(PAGE_BYTES);
        if pages.len() != count * PAGE_BYTES || checksums.len() != count || !pages.iter().all(whole)
        {
            return PageVerdict::Corrupt;
        }
        let mut first = range.first;
        let found = pages.iter().flat_map(|part| {
            let sums = Checksum::of_pages(block, first, part);
            first += (part.len() / PAGE_BYTES) as u32;
            sums
        });
        let bad: Vec<u32> = range
            .pages()
            .zip(found)
            .zip(checksums)
            .filter(|((_, found), sum)| found != *sum)
            .map(|((page, _), _)| page)
            .collect();
        #[cfg(feature = "bugs")]
        let bad = if crate::bugs::believes_every_page() {
            Vec::new()
        } else {
            bad
        };
        let verdict = if bad.is_empty() {
            PageVerdict::Whole
        } else {
            PageVerdict::Corrupt
        };
        self.0
            .entry(index)
            .or_default()
            .push(PageRun { range, pages, bad });
        verdict
    }

    pub(super) fn page(&self, index: u8, page: u32) -> Option<&[u8]> {
        let run = self.0.get(&index)?.iter().find(|run| run.has_page(page))?;
        let bytes = run.pages.bytes_from((page - run.range.first) as usize);
        bytes.get(..PAGE_BYTES)
    }

    /// Returns the longest contiguous run of good pages from `page` on; empty if that page is not
    /// good.
    pub(super) fn contiguous_from(&self, index: u8, page: u32) -> &[u8] {
        let mut runs = self.0.get(&index).into_iter().flatten();
        let Some(run) = runs.find(|run| run.has_page(page)) else {
            return &[];
        };
        let bytes = run.pages.bytes_from((page - run.range.first) as usize);
        let bad = run.bad.iter().find(|bad| **bad > page);
        let good = bad.map_or(bytes.len(), |bad| (bad - page) as usize * PAGE_BYTES);
        &bytes[..good.min(bytes.len())]
    }

    /// Returns true if a reply filled the slots of this block.
    pub(super) fn has_slots(&self, index: u8) -> bool {
        let mut runs = self.0.get(&index).into_iter().flatten();
        runs.any(|run| !run.pages.slots.is_empty())
    }

    /// Removes and returns the filled slots of a block, and which of their pages are bad.
    pub(super) fn take_slots(&mut self, index: u8) -> Option<(Vec<BytesMut>, Vec<u32>)> {
        let runs = self.0.get_mut(&index)?;
        let at = runs.iter().position(|run| !run.pages.slots.is_empty())?;
        let run = runs.remove(at);
        Some((run.pages.slots, run.bad))
    }

    /// Returns the smallest range that covers all unavailable pages of `range`.
    pub(super) fn missing_range(&self, index: u8, range: PageRange) -> Option<PageRange> {
        let runs = self.0.get(&index);
        if runs.is_some_and(|runs| runs.iter().any(|run| run.has_all(range))) {
            return None;
        }
        let absent = |page: &u32| self.page(index, *page).is_none();
        let first = range.pages().find(absent)?;
        let last = (range.first..range.end).rev().find(absent)?;
        Some(PageRange {
            first,
            end: last + 1,
        })
    }

    /// Returns the blocks of which this page is available.
    pub(super) fn sources_of(&self, page: u32) -> impl Iterator<Item = u8> {
        self.0
            .iter()
            .filter(move |(_, runs)| runs.iter().any(|run| run.has_page(page)))
            .map(|(index, _)| *index)
    }
}

impl PageRun {
    fn has_page(&self, page: u32) -> bool {
        (self.range.first..self.range.end).contains(&page) && !self.bad.contains(&page)
    }

    fn has_all(&self, range: PageRange) -> bool {
        self.range.covers(range)
            && self
                .bad
                .iter()
                .all(|bad| !(range.first..range.end).contains(bad))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Puts one page before the slots and the rest into one slot.
    fn pieces(bytes: &[u8]) -> PageBuffers {
        let (head, rest) = bytes.split_at(PAGE_BYTES);
        let slots = vec![BytesMut::from(rest)];
        let mut pieces = PageBuffers::around_slots(slots, 1, 0);
        pieces.head.as_mut().unwrap().extend_from_slice(head);
        let (parts, outline) = pieces.into_parts();
        outline.restore_buffers(parts)
    }

    #[test]
    fn bad_page_is_dropped_and_its_neighbours_are_kept() {
        let block = BlockId(77);
        let range = PageRange { first: 2, end: 5 };
        let mut bytes = vec![1u8; 3 * PAGE_BYTES];
        let sums: Vec<Checksum> = range
            .pages()
            .map(|page| Checksum::of_page(block, page, &bytes[..PAGE_BYTES]))
            .collect();
        bytes[PAGE_BYTES + 5] ^= 1;
        let mut store = PageStore::default();
        let verdict = store.add_verified(0, block, range, pieces(&bytes), &sums);
        assert_eq!(verdict, PageVerdict::Corrupt);
        assert!(store.page(0, 2).is_some() && store.page(0, 4).is_some());
        assert!(store.page(0, 3).is_none() && store.page(0, 5).is_none());
        let missing = store.missing_range(0, range).unwrap();
        assert_eq!(missing, PageRange { first: 3, end: 4 });
        let lengths = [2, 3, 4].map(|page| store.contiguous_from(0, page).len());
        assert_eq!(lengths, [PAGE_BYTES, 0, PAGE_BYTES]);
    }

    #[test]
    fn no_page_goes_unverified_because_a_part_ends_within_one() {
        let range = PageRange { first: 0, end: 2 };
        let parts = [PAGE_BYTES / 2, PAGE_BYTES + PAGE_BYTES / 2];
        let slots = parts.map(BytesMut::zeroed).to_vec();
        let pages = PageBuffers {
            slots,
            ..PageBuffers::default()
        };
        let mut store = PageStore::default();
        let verdict = store.add_verified(0, BlockId(1), range, pages, &[Checksum(7); 2]);
        assert_eq!(verdict, PageVerdict::Corrupt);
        assert!(store.page(0, 0).is_none() && store.page(0, 1).is_none());
    }

    #[test]
    fn an_answer_of_the_wrong_size_is_not_kept() {
        let mut store = PageStore::default();
        let range = PageRange { first: 0, end: 2 };
        let short = pieces(&[0; PAGE_BYTES]);
        let verdict = store.add_verified(0, BlockId(1), range, short, &[Checksum(0); 2]);
        assert_eq!(verdict, PageVerdict::Corrupt);
        assert_eq!(store.missing_range(0, range), Some(range));
    }
}
