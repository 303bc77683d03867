//! Moves the extent of a grant into the file whose content a client has written there (ADR 86).
//!
//! **Invariant:** the extent gets only sizes and checksums that the block services have proved.

use eggs_proto::shard::GrantedExtent;
use eggs_proto::{Checksum, Extent, ExtentBody, ExtentProblem, GRANTED_BLOCK_BYTES_MAX};

use super::certify_extent::{certify_extent, verify_blocks};
use crate::CheckedProof;
use crate::prepare::PrepareContext;
use crate::result::OpResult;
use crate::state::{OpenTransient, ShardState, StateReader};

/// The leader's part: checks the proofs. Returns none if [`adopt_granted`] refuses the request
/// anyway.
pub(super) fn verify_granted(
    read: StateReader<'_>,
    context: &PrepareContext<'_>,
    granted: &GrantedExtent,
) -> OpResult<Vec<CheckedProof>> {
    let record = read.extent(granted.grant, 0)?;
    match record.map(|record| with_content(record.extent, granted)) {
        Some(Ok(extent)) => verify_blocks(context, extent.body, &granted.proofs),
        Some(Err(_)) | None => Ok(Vec::new()),
    }
}

/// Makes the extent the only one of an empty file, and removes the grant.
pub(super) fn adopt_granted(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    granted: &GrantedExtent,
    proofs: &[CheckedProof],
) -> OpResult<()> {
    let mut grant = OpenTransient::open(state, granted.grant, granted.cookie)?;
    let record = state.read().extent(grant.id, 0)?;
    let is_whole = |extent: &Extent| extent.size == grant.size;
    let mut record = (record.filter(|it| is_whole(&it.extent))).ok_or(ExtentProblem::State)?;
    record.extent = with_content(record.extent, granted)?;
    state.free_reserved(grant.id, &mut grant.transient)?;
    state.remove_extent(grant.id, 0)?;
    state.remove_inode(grant.id)?;
    let mtime = file.attributes.mtime;
    file.append_record(state, &record)?;
    file.attributes.mtime = mtime;
    certify_extent(state, file, 0, proofs)
}

/// Returns the extent of a grant with the shape and the checksums of its content.
fn with_content(mut extent: Extent, granted: &GrantedExtent) -> Result<Extent, ExtentProblem> {
    let is_pending = !extent.is_certified();
    let ExtentBody::Blocks { layout, blocks, .. } = &mut extent.body else {
        return Err(ExtentProblem::State);
    };
    if !is_pending || blocks.iter().any(|it| it.checksum != Checksum::OF_GRANT) {
        return Err(ExtentProblem::State);
    }
    if granted.layout.scheme != layout.scheme
        || !granted.layout.fits_size(granted.size)
        || granted.layout.block_bytes() > GRANTED_BLOCK_BYTES_MAX
        || granted.checksums.len() != blocks.len()
    {
        return Err(ExtentProblem::Sizes);
    }
    *layout = granted.layout;
    for (block, checksum) in blocks.iter_mut().zip(&granted.checksums) {
        block.checksum = *checksum;
    }
    extent.size = granted.size;
    Ok(extent)
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{LastContent, NewTransient, PublishTarget, Replace};
    use eggs_proto::{Cookie, InodeId, Refusal};

    use super::*;
    use crate::testing::{Bench, EXTENT_SIZE, ROOT, name, proofs};

    fn publish(bench: &mut Bench, granted: GrantedExtent) -> Result<InodeId, Refusal> {
        let target = PublishTarget::Name {
            dir: ROOT,
            name: name("f"),
            replace: Replace::Files,
        };
        let file = bench.create_transient();
        bench.publish_as(file, LastContent::Granted(granted), target)
    }

    #[test]
    fn publishing_moves_the_granted_extent_into_the_file_once() {
        let mut bench = Bench::new();
        let granted = bench.granted_extent();
        let file = publish(&mut bench, granted.clone()).unwrap();
        let stat = bench.stat(file).unwrap();
        assert_eq!((stat.size, stat.physical_bytes), (EXTENT_SIZE, 6 * 28672));
        let ExtentBody::Blocks { blocks, .. } = &bench.extents(file)[0].body else {
            panic!("no blocks");
        };
        assert!(blocks.iter().map(|it| &it.checksum).eq(&granted.checksums));
        assert_eq!(bench.usage().transients, 0);
        assert_eq!(publish(&mut bench, granted), Err(Refusal::NotFound));
    }

    #[test]
    fn publishing_refuses_facts_that_no_service_has_proved() {
        let mut bench = Bench::new();
        let good = bench.granted_extent();
        let mut bad = [(); 6].map(|()| good.clone());
        bad[0].checksums[2].0 += 1;
        bad[1].layout.cell_bytes += 4096;
        bad[1].size += 4 * 4096;
        bad[2].layout.scheme.data += 1;
        bad[2].layout.scheme.parity -= 1;
        bad[3].checksums.pop();
        bad[4].cookie = Cookie(good.cookie.0 ^ 1);
        bad[5].proofs[1..].fill(None);
        for granted in bad {
            assert!(publish(&mut bench, granted.clone()).is_err(), "{granted:?}");
        }
        assert!(publish(&mut bench, good).is_ok());
    }

    #[test]
    fn publishing_refuses_an_ordinary_extent_as_a_grant() {
        let mut bench = Bench::new();
        let NewTransient {
            file: grant,
            cookie,
        } = bench.create_transient();
        let placed = bench
            .add_extent(
                NewTransient {
                    file: grant,
                    cookie,
                },
                0,
            )
            .unwrap();
        let granted = GrantedExtent {
            grant,
            cookie,
            proofs: proofs(&placed, 6),
            ..bench.granted_extent()
        };
        let refused = publish(&mut bench, granted);
        assert_eq!(refused, Err(Refusal::BadExtent(ExtentProblem::State)));
    }
}
