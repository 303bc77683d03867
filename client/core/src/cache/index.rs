//! The index of slots, and the eviction policy.
//!
//! Eviction uses the CLOCK algorithm (<https://en.wikipedia.org/wiki/Page_replacement_algorithm>).
//! A new chunk starts without its reference bit, so one long sequential read does not evict popular
//! content.
//!
//! Pure.

use std::collections::HashMap;

use super::format::ChunkName;

/// Content of a slot.
#[derive(Clone, Copy, Debug)]
struct SlotEntry {
    name: ChunkName,
    /// Bit mask of the pages present.
    present: u16,
    /// Reference bit: the slot was read since the clock hand passed.
    used: bool,
}

/// A slot for a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PlacedChunk {
    pub slot: u32,
    /// Bit mask of the pages of the chunk that are present already.
    pub present: u16,
    /// True if another chunk was evicted.
    pub evicted: bool,
}

/// The index of slots.
#[derive(Debug)]
pub(super) struct SlotIndex {
    slots: Vec<Option<SlotEntry>>,
    by_name: HashMap<ChunkName, u32>,
    hand: u32,
}

impl SlotIndex {
    /// Creates an index of empty slots.
    pub fn new(slots: u32) -> Self {
        Self {
            slots: vec![None; slots as usize],
            by_name: HashMap::new(),
            hand: 0,
        }
    }

    /// Returns the number of slots in use.
    pub fn used_slots(&self) -> usize {
        self.by_name.len()
    }

    /// Returns the slot of a chunk if it has all these pages. Sets its reference bit.
    pub fn find_slot(&mut self, name: &ChunkName, pages: u16) -> Option<u32> {
        let slot = *self.by_name.get(name)?;
        let entry = self.entry_mut(slot)?;
        if entry.present & pages != pages {
            return None;
        }
        entry.used = true;
        Some(slot)
    }

    /// Returns the slot of a chunk, or assigns one. `None` if the cache has no slots.
    pub fn assign_slot(&mut self, name: &ChunkName) -> Option<PlacedChunk> {
        if let Some(slot) = self.by_name.get(name).copied() {
            let present = self.entry_mut(slot)?.present;
            return Some(PlacedChunk {
                slot,
                present,
                evicted: false,
            });
        }
        let slot = self.advance_hand()?;
        let given_up = self.set_slot(slot, None);
        self.set_slot(slot, Some((*name, 0)));
        Some(PlacedChunk {
            slot,
            present: 0,
            evicted: given_up,
        })
    }

    /// Sets or clears the content of a slot. Returns true if it held another chunk.
    pub fn set_slot(&mut self, slot: u32, what: Option<(ChunkName, u16)>) -> bool {
        let Some(place) = self.slots.get_mut(slot as usize) else {
            return false;
        };
        let known = place.take();
        if let Some(known) = known {
            self.by_name.remove(&known.name);
        }
        let Some((name, present)) = what else {
            return known.is_some();
        };
        let used = known.is_some_and(|known| known.used && known.name == name);
        *place = Some(SlotEntry {
            name,
            present,
            used,
        });
        // Damage can leave two slots for one chunk. The later one counts.
        if let Some(twin) = self.by_name.insert(name, slot) {
            if let Some(place) = self.slots.get_mut(twin as usize) {
                *place = None;
            }
        }
        known.is_some_and(|known| known.name != name)
    }

    /// Clears a slot that failed verification, unless it holds another chunk by now.
    pub fn clear_slot(&mut self, slot: u32, name: &ChunkName) {
        if self.by_name.get(name) == Some(&slot) {
            self.set_slot(slot, None);
        }
    }

    fn entry_mut(&mut self, slot: u32) -> Option<&mut SlotEntry> {
        self.slots.get_mut(slot as usize)?.as_mut()
    }

    /// Moves the clock hand to the next slot that is empty or has no reference bit.
    fn advance_hand(&mut self) -> Option<u32> {
        let count = u32::try_from(self.slots.len()).ok()?;
        for _ in 0..=2 * u64::from(count) {
            let slot = self.hand;
            self.hand = if slot + 1 < count { slot + 1 } else { 0 };
            match self.slots.get_mut(slot as usize)? {
                Some(entry) if entry.used => entry.used = false,
                Some(_) | None => return Some(slot),
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(number: u32) -> ChunkName {
        ChunkName {
            key: u128::from(number),
            chunk: number,
        }
    }

    /// Caches a whole chunk.
    fn put(index: &mut SlotIndex, number: u32) -> PlacedChunk {
        let placed = index.assign_slot(&name(number)).unwrap();
        index.set_slot(placed.slot, Some((name(number), u16::MAX)));
        placed
    }

    #[test]
    fn lookup_finds_only_inserted_pages() {
        let mut index = SlotIndex::new(4);
        assert_eq!(index.find_slot(&name(1), 1), None);
        let placed = index.assign_slot(&name(1)).unwrap();
        assert_eq!(
            index.find_slot(&name(1), 1),
            None,
            "not before it is written"
        );
        index.set_slot(placed.slot, Some((name(1), 0b0110)));
        assert_eq!(index.find_slot(&name(1), 0b0100), Some(placed.slot));
        assert_eq!(index.find_slot(&name(1), 0b0101), None);
        assert_eq!(index.assign_slot(&name(1)).unwrap().present, 0b0110);
        index.clear_slot(placed.slot, &name(2));
        assert!(index.find_slot(&name(1), 2).is_some());
        index.clear_slot(placed.slot, &name(1));
        assert_eq!(
            (index.find_slot(&name(1), 2), index.used_slots()),
            (None, 0)
        );
    }

    #[test]
    fn reread_chunks_survive_a_long_sequential_scan() {
        let mut index = SlotIndex::new(8);
        for number in 0..4 {
            put(&mut index, number);
        }
        for number in 100..200 {
            let evicted = put(&mut index, number).evicted;
            assert_eq!(evicted, number >= 104);
            for often in 0..4 {
                assert!(
                    index.find_slot(&name(often), 1).is_some(),
                    "{often} at {number}"
                );
            }
            assert!(index.used_slots() <= 8);
        }
        // Chunks that are no longer read are evicted.
        for number in 200..220 {
            put(&mut index, number);
        }
        assert!((0..4).all(|old| index.find_slot(&name(old), 1).is_none()));
    }

    #[test]
    fn duplicate_chunk_keeps_only_the_later_slot() {
        let mut index = SlotIndex::new(4);
        index.set_slot(0, Some((name(1), 1)));
        index.set_slot(2, Some((name(1), 3)));
        assert_eq!(index.find_slot(&name(1), 3), Some(2));
        assert_eq!(index.used_slots(), 1);
        index.set_slot(2, None);
        assert_eq!(index.find_slot(&name(1), 1), None);
        assert_eq!(SlotIndex::new(0).assign_slot(&name(1)), None);
        assert!(!index.set_slot(9, None), "there is no such slot");
    }
}
