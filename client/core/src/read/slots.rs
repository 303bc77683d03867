//! The reader's memory, divided among blocks so that each reply arrives at its final place.
//!
//! Consecutive cells of a file come from different blocks. So the memory is split at cell
//! boundaries, and the slots of one block hold consecutive pages of it. Joining full slots copies
//! nothing.

use std::collections::BTreeMap;

use bytes::BytesMut;
use eggs_proto::ExtentLayout;

use super::buffers::allocate_buffer;

/// The free slots of each data block, in order.
#[derive(Debug)]
pub(super) struct ReadSlots {
    layout: ExtentLayout,
    from: u64,
    to: u64,
    by_block: BTreeMap<u8, Vec<BytesMut>>,
}

impl ReadSlots {
    /// Splits memory for bytes `from..to` of an extent. Both are page boundaries.
    pub(super) fn split_memory(layout: ExtentLayout, from: u64, to: u64, memory: BytesMut) -> Self {
        let mut by_block: BTreeMap<u8, Vec<BytesMut>> = BTreeMap::new();
        let mut left = memory;
        for (block, len) in cells_in(layout, from, to) {
            let rest = if left.capacity() > len {
                left.split_off(len)
            } else {
                BytesMut::new()
            };
            by_block.entry(block).or_default().push(left);
            left = rest;
        }
        Self {
            layout,
            from,
            to,
            by_block,
        }
    }

    /// Returns no slots, for a caller that wants whole blocks.
    pub(super) fn none(layout: ExtentLayout) -> Self {
        Self::split_memory(layout, 0, 0, BytesMut::new())
    }

    pub(super) fn take_slots(&mut self, block: u8) -> Option<Vec<BytesMut>> {
        self.by_block.remove(&block)
    }

    /// Allocates new slots for a block whose own are still in use. The join must copy them.
    pub(super) fn replace_slots(&self, block: u8) -> Vec<BytesMut> {
        cells_in(self.layout, self.from, self.to)
            .filter(|(of, _)| *of == block)
            .map(|(_, len)| allocate_buffer(len))
            .collect()
    }

    pub(super) fn join_slots(self, full: BTreeMap<u8, Vec<BytesMut>>) -> BytesMut {
        let mut full: BTreeMap<u8, _> = full
            .into_iter()
            .map(|(block, pieces)| (block, pieces.into_iter()))
            .collect();
        let mut whole = BytesMut::new();
        for (block, _) in cells_in(self.layout, self.from, self.to) {
            let piece = full.get_mut(&block).and_then(Iterator::next);
            whole.unsplit(piece.expect("there is a piece for each cell"));
        }
        whole
    }
}

/// Returns block and length of each cell or part of one, in file order.
fn cells_in(layout: ExtentLayout, from: u64, to: u64) -> impl Iterator<Item = (u8, usize)> {
    let mut at = from;
    std::iter::from_fn(move || {
        let left = to.checked_sub(at).filter(|left| *left > 0)?;
        let place = layout.locate(at);
        let len = u64::from(place.cell_remaining).min(left);
        at += len;
        Some((place.block, len as usize))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use eggs_proto::{PAGE_BYTES, Scheme};

    const PAGE: usize = PAGE_BYTES;

    #[test]
    fn slots_follow_the_layout_and_join_without_a_copy() {
        let layout = ExtentLayout {
            scheme: Scheme { data: 3, parity: 2 },
            stripes: 4,
            cell_bytes: 2 * PAGE as u32,
        };
        for (from, to) in [(0, 24), (1, 23), (3, 4), (5, 14)] {
            let (from, to) = (from * PAGE as u64, to * PAGE as u64);
            let memory = BytesMut::with_capacity((to - from) as usize);
            let start = memory.as_ptr();
            let mut slots = ReadSlots::split_memory(layout, from, to, memory);
            let mut full = BTreeMap::new();
            for block in 0..3 {
                let Some(mut pieces) = slots.take_slots(block) else {
                    continue;
                };
                let rooms: Vec<usize> = pieces.iter().map(BytesMut::capacity).collect();
                let fresh = slots.replace_slots(block);
                assert_eq!(
                    rooms,
                    fresh.iter().map(BytesMut::capacity).collect::<Vec<_>>()
                );
                pieces
                    .iter_mut()
                    .for_each(|piece| piece.resize(piece.capacity(), block));
                full.insert(block, pieces);
                assert!(slots.take_slots(block).is_none());
            }
            let whole = slots.join_slots(full);
            assert_eq!((whole.as_ptr(), whole.len()), (start, (to - from) as usize));
            for (at, byte) in (from..to).zip(&whole) {
                assert_eq!(*byte, layout.locate(at).block, "{at}");
            }
        }
    }
}
