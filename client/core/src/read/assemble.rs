//! Assembles the result of a read: most pages are in place, the others are decoded.

use std::collections::BTreeMap;

use bytes::BytesMut;
use eggs_proto::PAGE_BYTES;

use super::decode::decode_missing;
use super::fetch::ReadFailure;
use super::hedged_read::HedgedRead;
use super::page_range::PageRange;
use super::page_store::PageStore;
use super::reassemble::BlockAssembly;
use super::slots::ReadSlots;

/// Decoded pages by block and page, for blocks whose slots are mostly good.
type DecodedPages = BTreeMap<(u8, u32), Vec<u8>>;

/// Returns the bytes of a finished read.
pub(super) fn assemble_bytes(
    hedged_read: HedgedRead,
    mut slots: ReadSlots,
) -> Result<BytesMut, ReadFailure> {
    let HedgedRead {
        layout,
        wants,
        mut store,
        ..
    } = hedged_read;
    // Blocks without a reply in their slots. A late request may still own these slots.
    let mut assemblies: BTreeMap<u8, BlockAssembly> = wants
        .iter()
        .filter(|(index, _)| !store.has_slots(**index))
        .map(|(index, range)| {
            let empty = slots.take_slots(*index);
            let pieces = empty.unwrap_or_else(|| slots.replace_slots(*index));
            (*index, BlockAssembly::new(*index, *range, pieces))
        })
        .collect();
    let mut decoded = DecodedPages::new();
    decode_missing(
        &layout,
        &wants,
        &store,
        |index, first, bytes| match assemblies.get_mut(&index) {
            Some(reassemble) => reassemble.put_decoded(&store, first, bytes),
            None => decoded.extend(split_pages(index, first, bytes)),
        },
    )?;
    let mut full: BTreeMap<u8, Vec<BytesMut>> = assemblies
        .into_iter()
        .map(|(index, reassemble)| (index, reassemble.finish(&store)))
        .collect();
    for (index, range) in &wants {
        if let Some((mut pieces, bad)) = store.take_slots(*index) {
            let find = |page| find_page(*index, page, &store, &decoded);
            replace_bad_pages(&mut pieces, *range, &bad, find);
            full.insert(*index, pieces);
        }
    }
    Ok(slots.join_slots(full))
}

fn split_pages(index: u8, first: u32, bytes: &[u8]) -> impl Iterator<Item = ((u8, u32), Vec<u8>)> {
    let numbered = (first..).zip(bytes.chunks(PAGE_BYTES));
    numbered.map(move |(page, bytes)| ((index, page), bytes.to_vec()))
}

fn replace_bad_pages<'a>(
    pieces: &mut [BytesMut],
    range: PageRange,
    bad: &[u32],
    find: impl Fn(u32) -> &'a [u8],
) {
    let places = pieces
        .iter_mut()
        .flat_map(|piece| piece.as_chunks_mut::<PAGE_BYTES>().0);
    for (page, place) in range.pages().zip(places) {
        if bad.contains(&page) {
            place.copy_from_slice(find(page));
        }
    }
}

fn find_page<'a>(
    index: u8,
    page: u32,
    store: &'a PageStore,
    decoded: &'a DecodedPages,
) -> &'a [u8] {
    let read = store.page(index, page);
    read.or_else(|| decoded.get(&(index, page)).map(Vec::as_slice))
        .expect("a read ends when every wanted page is available or decodable")
}
