//! Format of the cache file.
//!
//! ```text
//! 0       header: magic "EGGSRCH\n", version (u32), zero (u32), number of slots (u64),
//!         XXH64 of bytes 0..24
//! 4096    one label per slot, 192 bytes:
//!    0   4  magic "EGSL"
//!    4   4  number of the chunk in the content
//!    8  16  key of the content
//!   24   2  bit mask of the pages present
//!   32 128  XXH64 of each page, seeded with key and page number
//!  184   8  XXH64 of bytes 0..184
//! …       slots of 64 KiB each, starting at a multiple of 64 KiB
//! ```
//!
//! All numbers are little-endian. A label with a wrong checksum marks an empty slot.

use eggs_proto::PAGE_BYTES;
use xxhash_rust::xxh64::xxh64;

/// File name, which contains the format version.
pub(super) const FILE_NAME: &str = "cache-1";
/// Common prefix of the files of all format versions.
pub(super) const FILE_PREFIX: &str = "cache-";
const VERSION: u32 = 1;
/// Size of a slot and of the chunk in it, in bytes.
pub(super) const SLOT_BYTES: usize = 64 << 10;
/// Number of pages per slot.
pub(super) const SLOT_PAGES: usize = SLOT_BYTES / PAGE_BYTES;
/// Size of a label, in bytes.
pub(super) const LABEL_BYTES: usize = 192;
/// Position of the first label.
pub(super) const LABELS_AT: u64 = 4096;
/// Size of the header, in bytes.
pub(super) const HEAD_BYTES: usize = 32;
const MAGIC: [u8; 8] = *b"EGGSRCH\n";
const LABEL_MAGIC: [u8; 4] = *b"EGSL";
const LABEL_SUM_AT: usize = LABEL_BYTES - 8;
const SUMS_AT: usize = 32;
const _: () = assert!(SUMS_AT + 8 * SLOT_PAGES <= LABEL_SUM_AT);
const _: () = assert!(SLOT_PAGES <= u16::BITS as usize);

/// Identifies a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ChunkName {
    /// Key of the content.
    pub key: u128,
    /// Position in the content, in units of 64 KiB.
    pub chunk: u32,
}

/// The label of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SlotLabel {
    pub name: ChunkName,
    /// Bit mask of the pages present.
    pub present: u16,
    /// Checksum of each page.
    pub sums: [u64; SLOT_PAGES],
}

impl SlotLabel {
    pub fn encode(&self) -> [u8; LABEL_BYTES] {
        let mut out = [0; LABEL_BYTES];
        out[..4].copy_from_slice(&LABEL_MAGIC);
        out[4..8].copy_from_slice(&self.name.chunk.to_le_bytes());
        out[8..24].copy_from_slice(&self.name.key.to_le_bytes());
        out[24..26].copy_from_slice(&self.present.to_le_bytes());
        for (place, sum) in out[SUMS_AT..].chunks_exact_mut(8).zip(self.sums) {
            place.copy_from_slice(&sum.to_le_bytes());
        }
        let own = xxh64(&out[..LABEL_SUM_AT], 0);
        out[LABEL_SUM_AT..].copy_from_slice(&own.to_le_bytes());
        out
    }

    /// Returns `None` if the magic or the checksum is wrong.
    pub fn decode(bytes: &[u8; LABEL_BYTES]) -> Option<Self> {
        if bytes[..4] != LABEL_MAGIC
            || read_u64(bytes, LABEL_SUM_AT) != xxh64(&bytes[..LABEL_SUM_AT], 0)
        {
            return None;
        }
        let key = u128::from(read_u64(bytes, 8)) | u128::from(read_u64(bytes, 16)) << 64;
        let chunk = (read_u64(bytes, 0) >> 32) as u32;
        Some(Self {
            name: ChunkName { key, chunk },
            present: read_u64(bytes, 24) as u16,
            sums: std::array::from_fn(|page| read_u64(bytes, SUMS_AT + 8 * page)),
        })
    }
}

/// Returns the header of a file with this number of slots.
pub(super) fn encode_header(slots: u32) -> [u8; HEAD_BYTES] {
    let mut out = [0; HEAD_BYTES];
    out[..8].copy_from_slice(&MAGIC);
    out[8..12].copy_from_slice(&VERSION.to_le_bytes());
    out[16..24].copy_from_slice(&u64::from(slots).to_le_bytes());
    let own = xxh64(&out[..24], 0);
    out[24..].copy_from_slice(&own.to_le_bytes());
    out
}

/// Returns the position of the first slot.
pub(super) fn slots_at(slots: u32) -> u64 {
    let labels = LABELS_AT + u64::from(slots) * LABEL_BYTES as u64;
    labels.next_multiple_of(SLOT_BYTES as u64)
}

/// Returns the size of a file with this number of slots, in bytes.
pub(super) fn file_bytes(slots: u32) -> u64 {
    slots_at(slots) + u64::from(slots) * SLOT_BYTES as u64
}

/// Returns the largest number of slots that fit into `bytes`.
pub(super) fn slots_in(bytes: u64) -> u32 {
    let most = bytes / (SLOT_BYTES + LABEL_BYTES) as u64;
    let most = u32::try_from(most).unwrap_or(u32::MAX);
    let fits = |slots: &u32| file_bytes(*slots) <= bytes;
    // Rounding costs two slots at most.
    (most.saturating_sub(2)..=most)
        .rev()
        .find(fits)
        .unwrap_or(0)
}

fn read_u64(bytes: &[u8], at: usize) -> u64 {
    let mut word = [0; 8];
    for (to, from) in word.iter_mut().zip(bytes.iter().skip(at)) {
        *to = *from;
    }
    u64::from_le_bytes(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn label() -> SlotLabel {
        SlotLabel {
            name: ChunkName {
                key: 0x0123_4567_89ab_cdef_1122_3344_5566_7788,
                chunk: 77,
            },
            present: 0b1010_0000_0000_0001,
            sums: std::array::from_fn(|page| page as u64 * 3),
        }
    }

    #[test]
    fn label_round_trips_and_detects_every_flipped_bit() {
        let bytes = label().encode();
        assert_eq!(SlotLabel::decode(&bytes), Some(label()));
        for bit in 0..LABEL_BYTES * 8 {
            let mut bytes = bytes;
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(SlotLabel::decode(&bytes), None, "bit {bit}");
        }
        assert_eq!(SlotLabel::decode(&[0; LABEL_BYTES]), None);
    }

    #[test]
    fn the_bytes_are_pinned() {
        let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
        assert_eq!(
            hex(&label().encode()[..40]),
            "4547534c4d0000008877665544332211efcdab896745230101a00000000000000000000000000000"
        );
        assert_eq!(
            hex(&encode_header(5)[..24]),
            "454747535243480a01000000000000000500000000000000"
        );
    }

    #[test]
    fn cache_file_fits_its_limit_with_little_waste() {
        for bytes in [0, 4096, 70_000, 1 << 20, (1 << 20) + 5, 10 << 30, 4 << 40] {
            let slots = slots_in(bytes);
            assert!(slots == 0 || file_bytes(slots) <= bytes, "{bytes}");
            assert!(
                bytes < (2 << 20) || file_bytes(slots) + (200 << 10) > bytes,
                "{bytes}"
            );
        }
        assert_eq!(slots_in(0), 0);
    }
}
