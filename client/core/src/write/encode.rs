//! Encoding: turns the bytes of an extent into blocks.
//!
//! Data blocks refer to the buffered chunks without a copy. Only parity needs new memory.

use std::sync::Arc;

use bytes::Bytes;
use eggs_erasure::{Codec, CodingError};
use eggs_proto::shard::NewExtent;
use eggs_proto::{BadPolicy, BlockSum, Checksum, DiskId, ExtentLayout, ExtentPlan, Refusal};
use eggs_rpc::Payload;

use super::chunk_pool::{CHUNK_BYTES, Chunk, ChunkPool};
use super::rope::ChunkRope;
use crate::error::ClientError;

/// Bytes of each cell to process at once, so that coding and checksums find them in the CPU cache.
const STEP_BYTES: usize = 32 << 10;
/// Larger extents are encoded on a blocking thread, in bytes.
const ENCODE_ELSEWHERE: usize = 256 << 10;
/// Padding of the last stripe.
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// An encoded extent, ready to be stored.
#[derive(Clone, Debug)]
pub(super) struct EncodedExtent {
    pub(super) size: u64,
    pub(super) plan: ExtentPlan,
    pub(super) layout: ExtentLayout,
    /// `D` data blocks, then `P` parity blocks.
    pub(super) blocks: Vec<Payload>,
    pub(super) checksums: Vec<Checksum>,
}

impl EncodedExtent {
    /// The request to place its blocks outside of `exclude`.
    pub(super) fn to_request(&self, exclude: Vec<DiskId>) -> NewExtent {
        NewExtent {
            size: self.size,
            placement: self.plan.placement,
            layout: self.layout,
            checksums: self.checksums.clone(),
            exclude,
        }
    }
}

/// Like [`encode`], on a blocking thread unless the extent is small.
pub(super) async fn encode_aside(
    bytes: ChunkRope,
    plan: ExtentPlan,
    chunks: &Arc<ChunkPool>,
) -> Result<EncodedExtent, ClientError> {
    let encoded = if bytes.len() < ENCODE_ELSEWHERE {
        encode(&bytes, plan, chunks)
    } else {
        let chunks = chunks.clone();
        let work = tokio::task::spawn_blocking(move || encode(&bytes, plan, &chunks));
        work.await.map_err(|_| ClientError::shutting_down())?
    };
    encoded.map_err(|_| Refusal::BadPolicy(BadPolicy::Scheme).into())
}

/// Lays out the bytes as the plan says, and adds parity.
pub(super) fn encode(
    bytes: &ChunkRope,
    plan: ExtentPlan,
    chunks: &Arc<ChunkPool>,
) -> Result<EncodedExtent, CodingError> {
    let size = bytes.len() as u64;
    let layout = ExtentLayout::for_size(size, plan.scheme, plan.stripe_bytes);
    let (blocks, checksums) = if plan.scheme.data == 1 {
        replicate_block(bytes, &layout)
    } else {
        StripeCoder { bytes, layout }.encode_stripes(chunks)?
    };
    Ok(EncodedExtent {
        size,
        plan,
        layout,
        blocks,
        checksums,
    })
}

/// Returns references to the same block for each copy.
fn replicate_block(bytes: &ChunkRope, layout: &ExtentLayout) -> (Vec<Payload>, Vec<Checksum>) {
    let padding = layout.block_bytes() as usize - bytes.len();
    let parts: Vec<Bytes> = bytes.parts(0..bytes.len()).chain(zeros(padding)).collect();
    let mut sum = BlockSum::default();
    parts.iter().for_each(|part| sum.update(part));
    let count = layout.scheme.blocks();
    (vec![Payload::from(parts); count], vec![sum.finish(); count])
}

/// Encodes an extent with several data blocks.
struct StripeCoder<'a> {
    bytes: &'a ChunkRope,
    layout: ExtentLayout,
}

impl StripeCoder<'_> {
    fn cell_bytes(&self) -> usize {
        self.layout.cell_bytes as usize
    }

    fn data_blocks(&self) -> usize {
        usize::from(self.layout.scheme.data)
    }

    /// Returns the position of a cell in the extent.
    fn cell_offset(&self, stripe: usize, block: usize) -> usize {
        (stripe * self.data_blocks() + block) * self.cell_bytes()
    }

    fn encode_stripes(
        &self,
        chunks: &Arc<ChunkPool>,
    ) -> Result<(Vec<Payload>, Vec<Checksum>), CodingError> {
        let scheme = self.layout.scheme;
        let mut parity: Vec<Vec<Chunk>> = (0..scheme.parity)
            .map(|_| self.allocate_parity(chunks))
            .collect();
        let mut sums = vec![BlockSum::default(); scheme.blocks()];
        let codec = Codec::shared(scheme)?;
        let mut in_block = 0;
        while in_block < self.layout.stripes as usize * self.cell_bytes() {
            in_block += self.encode_run(&codec, in_block, &mut parity, &mut sums)?;
        }
        let data = (0..self.data_blocks()).map(|block| self.data_payload(block));
        let parity = parity.into_iter().map(|block| {
            let parts: Vec<Bytes> = block.into_iter().map(Chunk::freeze).collect();
            Payload::from(parts)
        });
        let sums = sums.into_iter().map(BlockSum::finish);
        Ok((data.chain(parity).collect(), sums.collect()))
    }

    /// Allocates memory for a parity block.
    fn allocate_parity(&self, chunks: &Arc<ChunkPool>) -> Vec<Chunk> {
        let len = self.layout.block_bytes() as usize;
        let starts = (0..len).step_by(CHUNK_BYTES);
        starts
            .map(|start| chunks.filled_chunk(CHUNK_BYTES.min(len - start)))
            .collect()
    }

    /// Encodes the next bytes of each cell, as far as they are contiguous. Returns their number.
    fn encode_run(
        &self,
        codec: &Codec,
        in_block: usize,
        parity: &mut [Vec<Chunk>],
        sums: &mut [BlockSum],
    ) -> Result<usize, CodingError> {
        let (stripe, at) = (in_block / self.cell_bytes(), in_block % self.cell_bytes());
        let (number, from) = (in_block / CHUNK_BYTES, in_block % CHUNK_BYTES);
        let mut step = STEP_BYTES
            .min(self.cell_bytes() - at)
            .min(CHUNK_BYTES - from);
        let mut data: Vec<&[u8]> = Vec::with_capacity(self.data_blocks());
        for block in 0..self.data_blocks() {
            let run = match self.bytes.slice_at(self.cell_offset(stripe, block) + at) {
                [] => &ZEROS[..],
                run => run,
            };
            step = step.min(run.len());
            data.push(run);
        }
        data.iter_mut().for_each(|run| *run = &run[..step]);
        let of_block = |block| -> &mut [u8] {
            let chunks: &mut Vec<Chunk> = block;
            &mut chunks[number].bytes_mut()[from..from + step]
        };
        let mut parity: Vec<&mut [u8]> = parity.iter_mut().map(of_block).collect();
        codec.encode_into(&data, &mut parity)?;
        let coded = parity.iter().map(|run| &**run);
        for (sum, run) in sums.iter_mut().zip(data.iter().copied().chain(coded)) {
            sum.update(run);
        }
        Ok(step)
    }

    /// Returns the cells of a data block, without a copy.
    fn data_payload(&self, block: usize) -> Payload {
        let mut parts = Vec::new();
        for stripe in 0..self.layout.stripes as usize {
            let start = self.cell_offset(stripe, block);
            let end = start + self.cell_bytes();
            let there = self.bytes.len().clamp(start, end);
            parts.extend(self.bytes.parts(start..there));
            parts.extend(zeros(end - there));
        }
        parts.into()
    }
}

fn zeros(mut count: usize) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        let now = count.min(ZEROS.len());
        count -= now;
        (now > 0).then(|| Bytes::from_static(&ZEROS[..now]))
    })
}

#[cfg(test)]
mod tests {
    use eggs_proto::{PolicySet, Scheme};

    use super::*;

    fn noise(len: usize) -> Vec<u8> {
        (0..len as u32)
            .map(|i| (i.wrapping_mul(2_654_435_761) >> 24) as u8)
            .collect()
    }

    fn joined(payload: &Payload) -> Vec<u8> {
        payload.parts().concat()
    }

    /// Encodes with simple copies, as a reference.
    fn expected(bytes: &[u8], layout: &ExtentLayout) -> Vec<Vec<u8>> {
        let len = layout.block_bytes() as usize;
        let data = usize::from(layout.scheme.data);
        let mut blocks = vec![vec![0; len]; data];
        for (offset, byte) in bytes.iter().enumerate() {
            let at = layout.locate(offset as u64);
            blocks[usize::from(at.block)][at.block_offset as usize] = *byte;
        }
        let cells: Vec<&[u8]> = blocks.iter().map(|block| &block[..]).collect();
        let parity = Codec::shared(layout.scheme)
            .unwrap()
            .encode(&cells)
            .unwrap();
        blocks.extend(parity);
        blocks
    }

    #[test]
    fn encoding_matches_layout_parity_and_checksums() {
        let chunks = ChunkPool::new(0);
        for size in [1, 70_000, CHUNK_BYTES, 1_000_003, 3 * CHUNK_BYTES + 4096] {
            let bytes = noise(size);
            for (data, parity, stripe) in [
                (3, 2, 64 << 10),
                (10, 4, 1 << 20),
                (4, 0, 4096),
                (2, 3, 100_000),
            ] {
                let scheme = Scheme { data, parity };
                let layout = ExtentLayout::for_size(size as u64, scheme, stripe);
                let rope = ChunkRope::from(bytes.clone());
                // Reused chunks contain old bytes, which must not matter.
                drop(
                    (0..64)
                        .map(|_| chunks.filled_chunk(CHUNK_BYTES))
                        .map(|mut c| c.bytes_mut().fill(0xa5))
                        .collect::<Vec<_>>(),
                );
                let coder = StripeCoder {
                    bytes: &rope,
                    layout,
                };
                let (blocks, sums) = coder.encode_stripes(&chunks).unwrap();
                let expected = expected(&bytes, &layout);
                assert_eq!((blocks.len(), sums.len()), (expected.len(), expected.len()));
                for ((block, sum), expected) in blocks.iter().zip(sums).zip(expected) {
                    assert!(
                        joined(block) == expected,
                        "{size} bytes, {scheme}, {stripe}"
                    );
                    assert_eq!(sum, Checksum::of_block(&expected));
                }
            }
        }
    }

    #[test]
    fn copies_of_one_block_share_their_memory_and_data_is_not_copied() {
        let chunks = ChunkPool::new(0);
        let rope = ChunkRope::from(noise(10_000));
        let encoded = encode(&rope, PolicySet::default().plan_extent(10_000), &chunks).unwrap();
        assert_eq!(encoded.blocks.len(), 5);
        let mut padded = noise(10_000);
        padded.resize(12_288, 0);
        let first = |payload: &Payload| payload.parts()[0].as_ptr();
        for (block, sum) in encoded.blocks.iter().zip(&encoded.checksums) {
            assert!(joined(block) == padded);
            assert_eq!(*sum, Checksum::of_block(&padded));
            assert_eq!(first(block), rope.chunks()[0].as_ptr());
        }
        let large = ChunkRope::from(noise(3 << 20));
        let encoded = encode(&large, PolicySet::default().plan_extent(3 << 20), &chunks).unwrap();
        assert_eq!(first(&encoded.blocks[0]), large.chunks()[0].as_ptr());
    }
}
