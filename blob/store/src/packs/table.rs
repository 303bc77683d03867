//! The format of packs: a table of 256 entries, then the data of their blocks in whole pages.
//!
//! ```text
//!  0  8  block id
//!  8  4  first page of the data in the pack
//! 12  4  number of pages
//! 16  8  XXH64 (seed 0) over bytes 0..16
//! 24     page checksums and footer, as in a block file; then zeros
//! ```
//!
//! An entry of zeros is unused. No entry crosses a sector, so a power cut tears none.

use eggs_proto::{BlockId, PAGE_BYTES};
use xxhash_rust::xxh64::xxh64;

use crate::format::{file_bytes, le_u64};

/// Largest block in a pack, in bytes.
pub(crate) const PACKED_BYTES_MAX: u64 = 64 << 10;
pub(super) const ENTRIES: usize = 256;
/// Length of an entry in bytes.
pub(super) const ENTRY_BYTES: usize = 256;
/// Length of the table in bytes.
pub(super) const TABLE_BYTES: usize = ENTRIES * ENTRY_BYTES;
pub(super) const FIRST_PAGE: u16 = (TABLE_BYTES / PAGE_BYTES) as u16;
const HEADER_BYTES: usize = 24;
const PAGES_MAX: u64 = PACKED_BYTES_MAX / PAGE_BYTES as u64;
const END_PAGE_MAX: u64 = FIRST_PAGE as u64 + ENTRIES as u64 * PAGES_MAX;

const _: () = {
    let trailer = (file_bytes(PACKED_BYTES_MAX) - PACKED_BYTES_MAX) as usize;
    assert!(HEADER_BYTES + trailer <= ENTRY_BYTES);
    assert!(END_PAGE_MAX <= u16::MAX as u64 && ENTRIES - 1 <= u8::MAX as usize);
};

/// Where a packed block lies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PackPlace {
    pub pack: u32,
    /// The position of its entry in the table.
    pub entry: u8,
    /// The first page of its data.
    pub page: u16,
    pub pages: u8,
}

impl PackPlace {
    pub const fn data_offset(self) -> u64 {
        self.page as u64 * PAGE_BYTES as u64
    }

    /// Bytes of data.
    pub const fn size(self) -> u64 {
        self.pages as u64 * PAGE_BYTES as u64
    }

    pub const fn entry_offset(self) -> u64 {
        self.entry as u64 * ENTRY_BYTES as u64
    }

    /// Offset of the page checksums in the pack.
    pub const fn trailer_offset(self) -> u64 {
        self.entry_offset() + HEADER_BYTES as u64
    }

    pub(super) fn encode(self, block: BlockId, trailer: &[u8]) -> [u8; ENTRY_BYTES] {
        let mut out = [0; ENTRY_BYTES];
        out[0..8].copy_from_slice(&block.0.to_le_bytes());
        out[8..12].copy_from_slice(&u32::from(self.page).to_le_bytes());
        out[12..16].copy_from_slice(&u32::from(self.pages).to_le_bytes());
        let own = xxh64(&out[..16], 0);
        out[16..HEADER_BYTES].copy_from_slice(&own.to_le_bytes());
        out[HEADER_BYTES..][..trailer.len()].copy_from_slice(trailer);
        out
    }
}

/// The used entries of a table, or of its beginning; `None` for a damaged one.
pub(super) fn parse_entries(
    pack: u32,
    table: &[u8],
) -> impl Iterator<Item = Option<(BlockId, PackPlace)>> {
    let numbered = (0..=u8::MAX).zip(table.as_chunks::<ENTRY_BYTES>().0);
    let used = numbered.filter(|(_, bytes)| bytes[..HEADER_BYTES] != [0; HEADER_BYTES]);
    used.map(move |(entry, bytes)| {
        let (page, pages) = (le_u64(&bytes[8..12], 0), le_u64(&bytes[12..16], 0));
        let is_valid = le_u64(bytes, 16) == xxh64(&bytes[..16], 0)
            && (1..=PAGES_MAX).contains(&pages)
            && page >= FIRST_PAGE.into()
            && page + pages <= END_PAGE_MAX;
        let place = PackPlace {
            pack,
            entry,
            page: page as u16,
            pages: pages as u8,
        };
        is_valid.then_some((BlockId(le_u64(bytes, 0)), place))
    })
}
