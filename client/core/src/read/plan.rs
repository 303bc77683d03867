//! Which pages of which blocks to fetch for a range of bytes.
//!
//! Pure. Instead of an unavailable block, the plan reads the same pages of `D` others.

use std::collections::BTreeMap;

use eggs_proto::ExtentLayout;

use super::page_range::PageRange;

/// A range of pages for each block, by its index in the extent.
pub(super) type PagesByBlock = BTreeMap<u8, PageRange>;

/// How good a source a block is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SourceQuality {
    /// Its disk should answer quickly.
    Good,
    /// Its disk is slow, suspected or being drained.
    LastResort,
    /// It cannot be read.
    Gone,
}

/// Fewer than `D` blocks are readable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TooFewSources {
    pub(super) usable: usize,
}

/// Returns the pages of data blocks that contain bytes `from..to` of the extent.
///
/// Consecutive cells of a block are adjacent in it, so one range per block is enough.
pub(super) fn wanted_pages(layout: &ExtentLayout, from: u64, to: u64) -> PagesByBlock {
    let mut pages = PagesByBlock::new();
    let mut at = from;
    while at < to {
        let place = layout.locate(at);
        let len = u64::from(place.cell_remaining).min(to - at);
        let range = PageRange::of_bytes(place.block_offset, place.block_offset + len);
        pages
            .entry(place.block)
            .and_modify(|known| *known = known.hull(range))
            .or_insert(range);
        at += len;
    }
    pages
}

/// Returns the pages to fetch, so that all wanted pages are available or decodable. Uses sources of
/// last resort only if necessary.
pub(super) fn plan_reads(
    layout: &ExtentLayout,
    wants: &PagesByBlock,
    source_quality: &[SourceQuality],
) -> Result<PagesByBlock, TooFewSources> {
    let data = usize::from(layout.scheme.data);
    plan_with(data, wants, source_quality, |source_quality| {
        source_quality == SourceQuality::Good
    })
    .or_else(|_| {
        plan_with(data, wants, source_quality, |source_quality| {
            source_quality != SourceQuality::Gone
        })
    })
}

fn plan_with(
    data: usize,
    wants: &PagesByBlock,
    source_quality: &[SourceQuality],
    usable: impl Fn(SourceQuality) -> bool,
) -> Result<PagesByBlock, TooFewSources> {
    let is_usable = |block: u8| {
        let source_quality = source_quality.get(usize::from(block)).copied();
        usable(source_quality.unwrap_or(SourceQuality::Gone))
    };
    let mut fetch = PagesByBlock::new();
    let mut lost: Option<PageRange> = None;
    for (block, range) in wants {
        if is_usable(*block) {
            fetch.insert(*block, *range);
        } else {
            lost = Some(lost.map_or(*range, |known| known.hull(*range)));
        }
    }
    let Some(lost) = lost else {
        return Ok(fetch);
    };
    // Prefer blocks that the plan reads anyway.
    let wanted: Vec<u8> = fetch.keys().copied().collect();
    let others = (0..=u8::MAX)
        .take(source_quality.len())
        .filter(|block| is_usable(*block) && !wanted.contains(block));
    let sources: Vec<u8> = wanted.iter().copied().chain(others).take(data).collect();
    if sources.len() < data {
        let usable = sources.len();
        return Err(TooFewSources { usable });
    }
    for block in sources {
        fetch
            .entry(block)
            .and_modify(|range| *range = range.hull(lost))
            .or_insert(lost);
    }
    Ok(fetch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::{PAGE_BYTES, Scheme};
    use proptest::prelude::*;

    fn layouts() -> impl Strategy<Value = ExtentLayout> {
        (1u8..12, 0u8..5, 1u32..6, 1u32..5).prop_map(|(data, parity, stripes, pages)| {
            ExtentLayout {
                scheme: Scheme { data, parity },
                stripes,
                cell_bytes: pages * PAGE_BYTES as u32,
            }
        })
    }

    fn standings(blocks: usize) -> impl Strategy<Value = Vec<SourceQuality>> {
        let one = prop_oneof![
            4 => Just(SourceQuality::Good),
            1 => Just(SourceQuality::LastResort),
            1 => Just(SourceQuality::Gone),
        ];
        proptest::collection::vec(one, blocks)
    }

    /// Returns true if the plan provides page `page` of block `block`.
    fn gives(layout: &ExtentLayout, fetch: &PagesByBlock, block: u8, page: u32) -> bool {
        let has = |range: &PageRange| (range.first..range.end).contains(&page);
        let sources = fetch.values().filter(|range| has(range)).count();
        fetch.get(&block).is_some_and(has) || sources >= usize::from(layout.scheme.data)
    }

    proptest! {
        #[test]
        fn wanted_pages_cover_the_range_tightly(
            layout in layouts(), a in 0u64..1_000_000, b in 0u64..1_000_000,
        ) {
            let capacity = layout.capacity();
            let (a, b) = (a % capacity, b % capacity);
            let (from, to) = (a.min(b), a.max(b) + 1);
            let wants = wanted_pages(&layout, from, to);
            for at in (from..to).step_by(997).chain([to - 1]) {
                let place = layout.locate(at);
                let page = (place.block_offset / PAGE_BYTES as u64) as u32;
                let range = wants[&place.block];
                prop_assert!((range.first..range.end).contains(&page));
            }
            let pages: u64 = wants.values().map(|r| u64::from(r.len())).sum();
            let cells = (to - from) / u64::from(layout.cell_bytes) + 2;
            prop_assert!(pages * PAGE_BYTES as u64 <= to - from + 2 * cells * PAGE_BYTES as u64);
        }

        #[test]
        fn plan_covers_all_wanted_pages_from_usable_blocks(
            (layout, source_quality) in layouts().prop_flat_map(|layout| {
                (Just(layout), standings(layout.scheme.blocks()))
            }),
            a in 0u64..1_000_000, b in 0u64..1_000_000,
        ) {
            let capacity = layout.capacity();
            let (a, b) = (a % capacity, b % capacity);
            let wants = wanted_pages(&layout, a.min(b), a.max(b) + 1);
            let data = usize::from(layout.scheme.data);
            let left = source_quality.iter().filter(|s| **s != SourceQuality::Gone).count();
            let good = source_quality.iter().filter(|s| **s == SourceQuality::Good).count();
            match plan_reads(&layout, &wants, &source_quality) {
                Ok(fetch) => {
                    for block in fetch.keys() {
                        let source_quality = source_quality[usize::from(*block)];
                        prop_assert_ne!(source_quality, SourceQuality::Gone);
                        prop_assert!(source_quality == SourceQuality::Good || good < data);
                    }
                    for (block, range) in &wants {
                        for page in range.pages() {
                            prop_assert!(gives(&layout, &fetch, *block, page));
                        }
                    }
                }
                Err(TooFewSources { usable }) => {
                    prop_assert!(left < data);
                    prop_assert_eq!(usable, left);
                }
            }
        }
    }

    #[test]
    fn a_healthy_read_touches_only_the_pages_asked_for() {
        let layout = ExtentLayout {
            scheme: Scheme { data: 4, parity: 2 },
            stripes: 3,
            cell_bytes: 8192,
        };
        let wants = wanted_pages(&layout, 8192 + 100, 8192 + 200);
        let only = PageRange { first: 0, end: 1 };
        assert_eq!(wants, PagesByBlock::from([(1, only)]));
        let fetch = plan_reads(&layout, &wants, &[SourceQuality::Good; 6]).unwrap();
        assert_eq!(fetch, wants);
    }
}
