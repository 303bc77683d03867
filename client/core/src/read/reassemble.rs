//! Assembles a block that could not be received in place, from decoded and received pages.

use bytes::BytesMut;

use super::page_range::PageRange;
use super::page_store::PageStore;

/// A partly filled range of one block.
pub(super) struct BlockAssembly {
    index: u8,
    range: PageRange,
    /// First missing page.
    next: u32,
    /// Buffers with exactly enough capacity for the range.
    pieces: Vec<BytesMut>,
    /// Index of the buffer to fill next.
    at: usize,
}

impl BlockAssembly {
    /// Starts with empty buffers, which hold whole pages and have exactly enough capacity for
    /// `range`.
    pub(super) fn new(index: u8, range: PageRange, pieces: Vec<BytesMut>) -> Self {
        Self {
            index,
            range,
            next: range.first,
            pieces,
            at: 0,
        }
    }

    /// Appends decoded pages, after the received pages before them.
    pub(super) fn put_decoded(&mut self, store: &PageStore, first: u32, bytes: &[u8]) {
        self.fill_until(store, first);
        self.push_bytes(bytes);
        self.next = first + (bytes.len() / eggs_proto::PAGE_BYTES) as u32;
    }

    /// Appends the remaining received pages and returns the full buffers.
    pub(super) fn finish(mut self, store: &PageStore) -> Vec<BytesMut> {
        self.fill_until(store, self.range.end);
        self.pieces
    }

    fn fill_until(&mut self, store: &PageStore, end: u32) {
        for page in self.next..end {
            let bytes = store.page(self.index, page);
            self.push_bytes(
                bytes.expect("a read ends when every wanted page is available or decodable"),
            );
        }
        self.next = self.next.max(end);
    }

    fn push_bytes(&mut self, mut bytes: &[u8]) {
        while let Some(piece) = self.pieces.get_mut(self.at).filter(|_| !bytes.is_empty()) {
            let (now, later) = bytes.split_at(bytes.len().min(piece.capacity() - piece.len()));
            piece.extend_from_slice(now);
            bytes = later;
            self.at += usize::from(piece.len() == piece.capacity());
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{BlockId, Checksum, PAGE_BYTES};

    use super::super::buffers::allocate_buffer;
    use super::super::page_store::PageBuffers;
    use super::*;

    #[test]
    fn decoded_and_received_pages_assemble_in_order() {
        let range = PageRange { first: 3, end: 7 };
        let content = |page: u32| vec![page as u8; PAGE_BYTES];
        // The first and the third page were received; the others are decoded.
        let mut store = PageStore::default();
        for page in [3, 5] {
            let mut pages = PageBuffers::allocate(1);
            pages
                .head
                .as_mut()
                .unwrap()
                .extend_from_slice(&content(page));
            let block = BlockId(9);
            let sum = Checksum::of_page(block, page, &content(page));
            let one = PageRange {
                first: page,
                end: page + 1,
            };
            store.add_verified(2, block, one, pages, &[sum]);
        }
        let pieces = vec![allocate_buffer(PAGE_BYTES), allocate_buffer(3 * PAGE_BYTES)];
        let mut reassemble = BlockAssembly::new(2, range, pieces);
        reassemble.put_decoded(&store, 4, &content(4));
        reassemble.put_decoded(&store, 6, &content(6));
        let full = reassemble.finish(&store);
        let expected: Vec<u8> = range.pages().flat_map(content).collect();
        assert_eq!(full.concat(), expected);
        assert!(full.iter().all(|piece| piece.len() == piece.capacity()));
    }
}
