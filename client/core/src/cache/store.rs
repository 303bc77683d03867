//! Blocking reads and writes of slots. [`read_cache`](super::read_cache) calls them on other
//! threads.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use eggs_proto::PAGE_BYTES;

use super::format::{
    ChunkName, HEAD_BYTES, LABEL_BYTES, LABELS_AT, SLOT_BYTES, SLOT_PAGES, SlotLabel,
    encode_header, file_bytes, slots_at,
};
use super::key::ContentKey;

/// Number of labels to read at once.
const LABELS_PER_READ: usize = 4096;

/// The cache file.
#[derive(Debug)]
pub(super) struct SlotStore {
    file: File,
    slots: u32,
}

/// Consecutive pages of a chunk.
#[derive(Clone, Copy, Debug)]
pub(super) struct ChunkPages {
    pub first: usize,
    pub count: usize,
}

impl ChunkPages {
    /// Returns the bit mask of these pages.
    pub const fn bit_mask(self) -> u16 {
        let all = (1u32 << self.count) - 1;
        (all << self.first) as u16
    }
}

impl SlotStore {
    /// Opens the file. Resets it if its header does not match this number of slots.
    pub fn open(file: File, slots: u32) -> io::Result<Self> {
        let (expected, mut found) = (encode_header(slots), [0; HEAD_BYTES]);
        let bytes = file_bytes(slots);
        let is_ours = file.metadata()?.len() == bytes
            && file.read_exact_at(&mut found, 0).is_ok()
            && found == expected;
        if !is_ours {
            file.set_len(0)?;
            file.set_len(bytes)?; // creates a sparse file
            file.write_all_at(&expected, 0)?;
        }
        Ok(Self { file, slots })
    }

    /// Calls `found` with the label of each slot in use.
    pub fn scan_labels(&self, mut found: impl FnMut(u32, &SlotLabel)) -> io::Result<()> {
        let mut buffer = vec![0; LABELS_PER_READ * LABEL_BYTES];
        for first in (0..self.slots).step_by(LABELS_PER_READ) {
            let count = (self.slots - first).min(LABELS_PER_READ as u32);
            let bytes = &mut buffer[..count as usize * LABEL_BYTES];
            self.file.read_exact_at(bytes, label_at(first))?;
            let labels = bytes.chunks(LABEL_BYTES).filter_map(<[u8]>::first_chunk);
            for (slot, label) in (first..).zip(labels) {
                if let Some(label) = SlotLabel::decode(label) {
                    found(slot, &label);
                }
            }
        }
        Ok(())
    }

    /// Reads pages of a chunk into `out`. Returns false if the slot does not have them or a
    /// checksum is wrong.
    pub fn read_pages(
        &self,
        slot: u32,
        name: &ChunkName,
        pages: ChunkPages,
        out: &mut [u8],
    ) -> io::Result<bool> {
        let mut label = [0; LABEL_BYTES];
        self.file.read_exact_at(&mut label, label_at(slot))?;
        let wanted = pages.bit_mask();
        let Some(label) = SlotLabel::decode(&label)
            .filter(|label| label.name == *name && label.present & wanted == wanted)
        else {
            return Ok(false);
        };
        let at = self.slot_at(slot) + (pages.first * PAGE_BYTES) as u64;
        self.file.read_exact_at(out, at)?;
        let sums = label.sums.iter().skip(pages.first);
        let mut parts = out.chunks_exact(PAGE_BYTES).zip(sums).zip(pages.first..);
        Ok(parts.all(|((bytes, sum), page)| sum_of(name, page, bytes) == *sum))
    }

    /// Writes pages of a chunk and returns the new bit mask. `present` is the old one.
    pub fn write_pages(
        &self,
        slot: u32,
        name: &ChunkName,
        present: u16,
        first: usize,
        bytes: &[u8],
    ) -> io::Result<u16> {
        let mut label = SlotLabel {
            name: *name,
            present: 0,
            sums: [0; SLOT_PAGES],
        };
        if present != 0 {
            let mut known = [0; LABEL_BYTES];
            self.file.read_exact_at(&mut known, label_at(slot))?;
            let known = SlotLabel::decode(&known).filter(|known| known.name == *name);
            label = known.unwrap_or(label);
        }
        self.file
            .write_all_at(bytes, self.slot_at(slot) + (first * PAGE_BYTES) as u64)?;
        for (page, bytes) in (first..).zip(bytes.chunks_exact(PAGE_BYTES)) {
            if let Some(sum) = label.sums.get_mut(page) {
                *sum = sum_of(name, page, bytes);
                label.present |= 1 << page;
            }
        }
        self.file.write_all_at(&label.encode(), label_at(slot))?;
        Ok(label.present)
    }

    fn slot_at(&self, slot: u32) -> u64 {
        slots_at(self.slots) + u64::from(slot) * SLOT_BYTES as u64
    }
}

fn label_at(slot: u32) -> u64 {
    LABELS_AT + u64::from(slot) * LABEL_BYTES as u64
}

fn sum_of(name: &ChunkName, page: usize, bytes: &[u8]) -> u64 {
    let page = u64::from(name.chunk) * SLOT_PAGES as u64 + page as u64;
    ContentKey(name.key).page_sum(page, bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: ChunkName = ChunkName { key: 77, chunk: 3 };

    fn store() -> SlotStore {
        SlotStore::open(tempfile::tempfile().unwrap(), 8).unwrap()
    }

    fn read(store: &SlotStore, name: &ChunkName, pages: ChunkPages) -> Option<Vec<u8>> {
        let mut out = vec![0; pages.count * PAGE_BYTES];
        store
            .read_pages(2, name, pages, &mut out)
            .unwrap()
            .then_some(out)
    }

    #[test]
    fn pages_round_trip_and_accumulate_in_a_slot() {
        let store = store();
        let (one, two) = (vec![1; PAGE_BYTES], vec![2; 2 * PAGE_BYTES]);
        let present = store.write_pages(2, &NAME, 0, 4, &one).unwrap();
        assert_eq!(present, 1 << 4);
        let present = store.write_pages(2, &NAME, present, 5, &two).unwrap();
        assert_eq!(present, 0b111 << 4);
        let all = ChunkPages { first: 4, count: 3 };
        assert_eq!(read(&store, &NAME, all), Some([one, two].concat()));
        assert_eq!(read(&store, &NAME, ChunkPages { first: 3, count: 2 }), None);
        let other = ChunkName { chunk: 4, ..NAME };
        assert_eq!(read(&store, &other, all), None);
    }

    #[test]
    fn any_damage_to_a_slot_is_a_miss() {
        let store = store();
        let bytes = vec![9; SLOT_BYTES];
        let pages = ChunkPages {
            first: 0,
            count: SLOT_PAGES,
        };
        for at in [
            label_at(2) + 30 + 5,
            label_at(2),
            store.slot_at(2),
            store.slot_at(2) + SLOT_BYTES as u64 - 1,
        ] {
            store.write_pages(2, &NAME, 0, 0, &bytes).unwrap();
            assert!(read(&store, &NAME, pages).is_some());
            store.file.write_all_at(b"x", at).unwrap();
            assert_eq!(read(&store, &NAME, pages), None, "byte {at}");
        }
        // After a crash, a label may belong to the bytes of another chunk.
        let other = ChunkName { chunk: 4, ..NAME };
        store.write_pages(2, &other, 0, 0, &bytes).unwrap();
        let label = SlotLabel {
            name: NAME,
            present: u16::MAX,
            sums: std::array::from_fn(|page| sum_of(&other, page, &bytes[..PAGE_BYTES])),
        };
        store
            .file
            .write_all_at(&label.encode(), label_at(2))
            .unwrap();
        assert_eq!(read(&store, &NAME, pages), None);
    }

    #[test]
    fn file_of_another_size_or_format_is_reset() {
        let file = tempfile::tempfile().unwrap();
        let store = |slots| SlotStore::open(file.try_clone().unwrap(), slots).unwrap();
        let labels = |store: &SlotStore| {
            let mut found = Vec::new();
            store.scan_labels(|slot, _| found.push(slot)).unwrap();
            found
        };
        let first = store(8);
        first.write_pages(2, &NAME, 0, 0, &[1; PAGE_BYTES]).unwrap();
        assert_eq!(labels(&store(8)), [2]);
        assert_eq!(labels(&store(9)), [0; 0]);
        store(9)
            .write_pages(7, &NAME, 0, 0, &[1; PAGE_BYTES])
            .unwrap();
        file.set_len(file_bytes(9) - 1).unwrap();
        assert_eq!(labels(&store(9)), [0; 0]);
        file.write_all_at(b"garbage", 3).unwrap();
        assert_eq!(labels(&store(9)), [0; 0]);
        assert_eq!(file.metadata().unwrap().len(), file_bytes(9));
    }
}
