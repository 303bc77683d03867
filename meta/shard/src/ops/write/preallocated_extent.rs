//! Moves the extent of a preallocation into the file whose content a client has written there (ADR
//! 86).
//!
//! **Invariant:** the extent gets only sizes and checksums that the disks have proved.

use eggs_proto::shard::PreallocatedExtent;
use eggs_proto::{Checksum, Extent, ExtentBody, ExtentProblem, PREALLOCATED_BLOCK_BYTES_MAX};

use super::certify_extent::{certify_extent, verify_blocks};
use crate::CheckedProof;
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

/// The leader's part: checks the proofs. Returns none if [`adopt_preallocated`] refuses the request
/// anyway.
pub(super) fn verify_preallocated(
    read: StateReader<'_>,
    context: &PrepareContext<'_>,
    preallocated: &PreallocatedExtent,
) -> OpResult<Vec<CheckedProof>> {
    let record = read.extent(preallocated.preallocation, 0)?;
    match record.map(|record| with_content(record.extent, preallocated)) {
        Some(Ok(extent)) => verify_blocks(context, extent.body, &preallocated.proofs),
        Some(Err(_)) | None => Ok(Vec::new()),
    }
}

/// Makes the extent the only one of an empty file, and removes the preallocation.
pub(super) fn adopt_preallocated(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    preallocated: &PreallocatedExtent,
    proofs: &[CheckedProof],
) -> OpResult<()> {
    let mut preallocation =
        OpenTransient::open(state, preallocated.preallocation, preallocated.cookie)?;
    let record = state.read().extent(preallocation.id, 0)?;
    let is_whole = |extent: &Extent| extent.size == preallocation.size;
    let mut record = (record.filter(|it| is_whole(&it.extent))).ok_or(ExtentProblem::State)?;
    record.extent = with_content(record.extent, preallocated)?;
    state.free_reserved(preallocation.id, &mut preallocation.transient)?;
    state.remove_extent(preallocation.id, 0)?;
    state.remove_inode(preallocation.id)?;
    let mtime = file.attributes.mtime;
    file.append_record(state, &record)?;
    file.attributes.mtime = mtime;
    certify_extent(state, file, 0, proofs)
}

/// Returns the extent of a preallocation with the shape and the checksums of its content.
fn with_content(
    mut extent: Extent,
    preallocated: &PreallocatedExtent,
) -> Result<Extent, ExtentProblem> {
    let is_pending = !extent.is_certified();
    let ExtentBody::Blocks { layout, blocks, .. } = &mut extent.body else {
        return Err(ExtentProblem::State);
    };
    if !is_pending
        || blocks
            .iter()
            .any(|it| it.checksum != Checksum::OF_PREALLOCATION)
    {
        return Err(ExtentProblem::State);
    }
    if preallocated.layout.scheme != layout.scheme
        || !preallocated.layout.fits_size(preallocated.size)
        || preallocated.layout.block_bytes() > PREALLOCATED_BLOCK_BYTES_MAX
        || preallocated.checksums.len() != blocks.len()
    {
        return Err(ExtentProblem::Sizes);
    }
    *layout = preallocated.layout;
    for (block, checksum) in blocks.iter_mut().zip(&preallocated.checksums) {
        block.checksum = *checksum;
    }
    extent.size = preallocated.size;
    Ok(extent)
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{LastContent, NewTransient, PublishTarget, Replace};
    use eggs_proto::{Cookie, InodeId, Refusal};

    use super::*;
    use crate::testing::{Bench, EXTENT_SIZE, ROOT, name, proofs};

    fn publish(bench: &mut Bench, preallocated: PreallocatedExtent) -> Result<InodeId, Refusal> {
        let target = PublishTarget::Name {
            dir: ROOT,
            name: name("f"),
            replace: Replace::Files,
        };
        let file = bench.create_transient();
        bench.publish_as(file, LastContent::Preallocated(preallocated), target)
    }

    #[test]
    fn publishing_moves_the_preallocated_extent_into_the_file_once() {
        let mut bench = Bench::new();
        let preallocated = bench.preallocated_extent();
        let file = publish(&mut bench, preallocated.clone()).unwrap();
        let stat = bench.stat(file).unwrap();
        assert_eq!((stat.size, stat.physical_bytes), (EXTENT_SIZE, 6 * 28672));
        let ExtentBody::Blocks { blocks, .. } = &bench.extents(file)[0].body else {
            panic!("no blocks");
        };
        assert!(
            blocks
                .iter()
                .map(|it| &it.checksum)
                .eq(&preallocated.checksums)
        );
        assert_eq!(bench.usage().transients, 0);
        assert_eq!(publish(&mut bench, preallocated), Err(Refusal::NotFound));
    }

    #[test]
    fn publishing_refuses_facts_that_no_disk_has_proved() {
        let mut bench = Bench::new();
        let good = bench.preallocated_extent();
        let mut bad = [(); 6].map(|()| good.clone());
        bad[0].checksums[2].0 += 1;
        bad[1].layout.cell_bytes += 4096;
        bad[1].size += 4 * 4096;
        bad[2].layout.scheme.data += 1;
        bad[2].layout.scheme.parity -= 1;
        bad[3].checksums.pop();
        bad[4].cookie = Cookie(good.cookie.0 ^ 1);
        bad[5].proofs[1..].fill(None);
        for preallocated in bad {
            assert!(
                publish(&mut bench, preallocated.clone()).is_err(),
                "{preallocated:?}"
            );
        }
        assert!(publish(&mut bench, good).is_ok());
    }

    #[test]
    fn publishing_refuses_an_ordinary_extent_as_a_preallocation() {
        let mut bench = Bench::new();
        let NewTransient {
            file: preallocation,
            cookie,
        } = bench.create_transient();
        let placed = bench
            .add_extent(
                NewTransient {
                    file: preallocation,
                    cookie,
                },
                0,
            )
            .unwrap();
        let preallocated = PreallocatedExtent {
            preallocation,
            cookie,
            proofs: proofs(&placed, 6),
            ..bench.preallocated_extent()
        };
        let refused = publish(&mut bench, preallocated);
        assert_eq!(refused, Err(Refusal::BadExtent(ExtentProblem::State)));
    }
}
