//! Keys of cached content.
//!
//! The key is a hash of all metadata that determine the bytes of an extent: file, offset, size,
//! layout, and the checksums of its data blocks. Repair, draining and slicing change none. Ids
//! alone would not do, because a restored or another cluster assigns them again. Checksums alone
//! would not do either, because a writer can choose them. A frozen file counts as the file that it
//! is a copy of.

use eggs_proto::{Extent, ExtentBody, InodeId};
use xxhash_rust::xxh64::xxh64;

/// The key of an extent's content. It does not depend on where the blocks are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ContentKey {
    pub(super) hash: u128,
    pub(super) size: u64,
}

impl ContentKey {
    /// Returns the key of an extent; `None` if its content is not in blocks.
    pub(crate) fn for_extent(file: InodeId, extent: &Extent) -> Option<Self> {
        let ExtentBody::Blocks { layout, blocks, .. } = &extent.body else {
            return None;
        };
        let data = usize::from(layout.scheme.data);
        let facts = [
            file.get(),
            extent.offset.wrapping_sub(extent.skipped_bytes()),
            extent.stored_bytes(),
            u64::from(layout.scheme.data),
            u64::from(layout.stripes),
            u64::from(layout.cell_bytes),
        ];
        let sums = blocks.get(..data)?.iter().map(|block| block.checksum.0);
        let words: Vec<u8> = facts
            .into_iter()
            .chain(sums)
            .flat_map(u64::to_le_bytes)
            .collect();
        // Volumes of different tenants share a cache, so none may be able to choose a key.
        Some(Self {
            hash: u128::from_le_bytes(*blake3::hash(&words).as_bytes().first_chunk()?),
            size: extent.stored_bytes(),
        })
    }

    /// Returns the checksum of a page, seeded with its key and position.
    pub(super) fn page_sum(self, page: u64, bytes: &[u8]) -> u64 {
        let seed = (self.hash as u64) ^ ((self.hash >> 64) as u64).rotate_left(17) ^ page;
        xxh64(bytes, seed)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{
        BlockId, BlockState, Checksum, DiskId, ExtentBlock, ExtentLayout, Scheme, StorageClass,
    };

    use super::*;

    fn extent() -> Extent {
        let block = |number: u64| ExtentBlock {
            block: BlockId(number),
            disk_id: DiskId(number),
            checksum: Checksum(number * 31),
            state: BlockState::Stored,
        };
        let scheme = Scheme { data: 2, parity: 1 };
        Extent::whole(
            4096,
            9000,
            ExtentBody::Blocks {
                class: StorageClass::Flash,
                layout: ExtentLayout::for_size(9000, scheme, 1 << 20),
                blocks: (1..=3).map(block).collect(),
            },
        )
    }

    fn blocks(extent: &mut Extent) -> &mut Vec<ExtentBlock> {
        match &mut extent.body {
            ExtentBody::Blocks { blocks, .. } => blocks,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn key_depends_on_content_and_not_on_block_placement() {
        let file = InodeId::ROOT;
        let name = |extent: &Extent| ContentKey::for_extent(file, extent).unwrap();
        let first = name(&extent());
        let mut repaired = extent();
        for block in blocks(&mut repaired) {
            block.block = BlockId(99);
            block.disk_id = DiskId(98);
        }
        assert_eq!(name(&repaired), first);
        let mut other = extent();
        blocks(&mut other)[1].checksum.0 ^= 1;
        let mut longer = extent();
        longer.size += 1;
        let mut elsewhere = extent();
        elsewhere.offset = 0;
        for different in [other, longer, elsewhere] {
            assert_ne!(name(&different), first);
        }
        let inline = Extent {
            body: ExtentBody::Inline(vec![1]),
            ..extent()
        };
        assert_eq!(ContentKey::for_extent(file, &inline), None);
    }

    #[test]
    fn a_page_fits_only_its_own_place() {
        let [a, b] = [5, 6].map(|low| ContentKey {
            hash: 1 << 70 | low,
            size: 0,
        });
        let sums = [
            a.page_sum(0, b"bytes"),
            a.page_sum(1, b"bytes"),
            b.page_sum(0, b"bytes"),
            a.page_sum(0, b"Bytes"),
        ];
        let different: std::collections::BTreeSet<_> = sums.iter().collect();
        assert_eq!(different.len(), sums.len());
    }
}
