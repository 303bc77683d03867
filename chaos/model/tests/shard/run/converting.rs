//! Gives an extent another encoding. Files of the same directory that share it follow.

use super::{COPIES, NEW, Outcome, Run};
use crate::cluster::proof_of;
use crate::compare::{extents, stat};
use eggs_model::File;
use eggs_proto::shard::{
    AbortTransient, CertifyExtent, ConvertExtent, CreateWithExtent, NewExtent, NewTransient,
    StartedFile,
};
use eggs_proto::{Attributes, Checksum, Extent, ExtentLayout, InodeId, Refusal, StorageClass};

impl Run {
    /// One conversion in four lacks a block, and one has read other blocks.
    pub(super) fn convert(&mut self, index: usize, which: u8) -> (Outcome, Outcome) {
        let Some((file, offset, blocks)) = self.some_extent(index) else {
            return (Err(Refusal::NotFound), Err(Refusal::NotFound));
        };
        let mut all = extents(&self.cluster, file).into_iter();
        let old = all.find(|extent| extent.offset == offset).unwrap();
        let sharers = self.sharers_of(&old);
        let checksums = vec![Checksum(u64::from(which)); COPIES.blocks()];
        let NewTransient {
            file: scratch,
            cookie,
        } = self.encode_anew(old.stored_bytes(), &checksums, which.is_multiple_of(4));
        let dir = self.model.holders(file).pop_first().unwrap();
        let before = stat(&self.cluster, file).unwrap();
        let seen = blocks.iter().map(|block| block.block);
        let real = self.change(ConvertExtent {
            file,
            offset,
            seen: seen.skip(usize::from(which % 4 == 1)).collect(),
            dir,
            scratch,
            cookie,
        });
        let expected = match which % 4 {
            0 => Err(Refusal::NotCertified),
            1 => Err(Refusal::Changed),
            _ => {
                let covered = sharers
                    .iter()
                    .filter(|(_, extent)| extent.stored_bytes() <= old.stored_bytes());
                let places: Vec<_> = covered.map(|(id, extent)| (*id, extent.offset)).collect();
                self.model.convert(dir, file, &places, &checksums);
                Ok(())
            }
        };
        if real.is_err() {
            let file = scratch;
            assert_eq!(self.change(AbortTransient { file, cookie }), Ok(()));
            self.destroy(scratch);
        }
        let after = Attributes {
            physical_bytes: before.physical_bytes,
            ..stat(&self.cluster, file).unwrap()
        };
        assert_eq!(after, before, "version and times of {file}");
        (real, expected)
    }

    /// All extents of published files with the same blocks.
    fn sharers_of(&self, wanted: &Extent) -> Vec<(InodeId, Extent)> {
        let published = self.model.files.iter();
        let published = published.filter(|(_, file)| matches!(file, File::Published(_)));
        published
            .flat_map(|(id, _)| {
                extents(&self.cluster, *id)
                    .into_iter()
                    .map(|one| (*id, one))
            })
            .filter(|(_, extent)| extent.body == wanted.body)
            .collect()
    }

    pub(super) fn encode_anew(
        &mut self,
        size: u64,
        checksums: &[Checksum],
        lacks_block: bool,
    ) -> NewTransient {
        let started = self.cluster.change(CreateWithExtent {
            dir: InodeId::ROOT,
            attributes: NEW,
            note: String::new(),
            extent: NewExtent {
                size,
                placement: StorageClass::Hdd.into(),
                layout: ExtentLayout::for_size(size, COPIES, 4096),
                checksums: checksums.to_vec(),
                exclude: Vec::new(),
            },
        });
        let StartedFile {
            file,
            cookie,
            blocks,
        } = started.unwrap().try_into().unwrap();
        self.placed
            .extend(blocks.iter().map(|block| block.facts.block));
        let mut proofs: Vec<_> = blocks.iter().map(|block| Some(proof_of(block))).collect();
        proofs[0].take_if(|_| lacks_block);
        let offset = 0;
        let certify = CertifyExtent {
            file,
            cookie,
            offset,
            proofs,
        };
        assert_eq!(self.change(certify), Ok(()));
        NewTransient { file, cookie }
    }
}
