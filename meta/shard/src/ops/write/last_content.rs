//! Completes a transient file with the last part of its content. Several operations do that.

use eggs_proto::shard::{LastContent, NewContent};
use eggs_proto::{
    CERTIFY_EXTENTS_MAX, Extent, ExtentBody, ExtentProblem, InodeId, InvalidArgument, Refusal, Time,
};

use super::add_inline::check_size;
use super::certify_extent::{certify_extent, verify_proofs};
use super::preallocated_extent;
use crate::CheckedProof;
use crate::operation::Growth;
use crate::prepare::PrepareContext;
use crate::records::{FileContent, WHOLE_BYTES_MAX};
use crate::result::OpResult;
use crate::state::{ArrivingContent, OpenTransient, ShardState, StateReader};

/// One list per extent with proofs, in the order of the request; `None` for inline content.
pub(crate) type LastProofs = Option<Vec<Vec<CheckedProof>>>;

/// Proofs complete blocks that are written already.
pub(crate) const fn growth_of(last: &LastContent) -> Growth {
    match last {
        LastContent::Inline(_) => Growth::Grows,
        LastContent::Proofs(_) | LastContent::Preallocated(_) => Growth::Finishes,
    }
}

/// The leader's part: checks the proofs.
pub(crate) fn verify_last(
    read: StateReader<'_>,
    context: &PrepareContext<'_>,
    file: InodeId,
    last: &LastContent,
) -> OpResult<LastProofs> {
    let extents = match last {
        LastContent::Inline(_) => return Ok(None),
        LastContent::Preallocated(preallocated) => {
            return Ok(Some(vec![preallocated_extent::verify_preallocated(
                read,
                context,
                preallocated,
            )?]));
        }
        LastContent::Proofs(extents) => extents,
    };
    if extents.len() > CERTIFY_EXTENTS_MAX {
        return Err(InvalidArgument::List.into());
    }
    let each = extents
        .iter()
        .map(|extent| verify_proofs(read, context, file, extent.offset, &extent.proofs));
    Ok(Some(each.collect::<OpResult<_>>()?))
}

/// Returns the whole content of the file. Refuses it unless all extents are certified.
pub(crate) fn complete_content(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    last: LastContent,
    proved: LastProofs,
) -> OpResult<FileContent> {
    let content = add_last(state, file, last, &proved.unwrap_or_default())?;
    // Each extent was appended at the end, so the extents are contiguous.
    if file.transient.pending_extents > 0 {
        return Err(Refusal::NotCertified.into());
    }
    Ok(content)
}

/// Completes content that is about to move into another file. The caller removes its inode.
pub(crate) fn take_content(
    state: &mut ShardState<'_>,
    new: NewContent,
    proved: LastProofs,
) -> OpResult<ArrivingContent> {
    let mut file = OpenTransient::open(state, new.file, new.cookie)?;
    let content = complete_content(state, &mut file, new.last, proved)?;
    state.free_reserved(file.id, &mut file.transient)?;
    Ok(ArrivingContent {
        from: file.id,
        content,
    })
}

/// Adds the last content: an inline extent, a preallocated one, or proofs.
fn add_last(
    state: &mut ShardState<'_>,
    file: &mut OpenTransient,
    content: LastContent,
    proved: &[Vec<CheckedProof>],
) -> OpResult<FileContent> {
    match content {
        LastContent::Proofs(extents) => {
            if extents.len() > CERTIFY_EXTENTS_MAX {
                return Err(InvalidArgument::List.into());
            }
            if extents.len() != proved.len() {
                return Err(InvalidArgument::Encoding.into());
            }
            for (extent, proofs) in extents.iter().zip(proved) {
                certify_extent(state, file, extent.offset, proofs)?;
            }
            Ok(file.extents())
        }
        LastContent::Inline(_) | LastContent::Preallocated(_) if file.size > 0 => {
            Err(ExtentProblem::NotAtEnd.into())
        }
        LastContent::Preallocated(preallocated) => {
            let [proofs] = proved else {
                return Err(InvalidArgument::Encoding.into());
            };
            preallocated_extent::adopt_preallocated(state, file, &preallocated, proofs)?;
            Ok(file.extents())
        }
        LastContent::Inline(bytes) if bytes.len() <= WHOLE_BYTES_MAX => {
            Ok(FileContent::Whole(bytes))
        }
        LastContent::Inline(bytes) => {
            check_size(bytes.len())?;
            let extent = Extent::whole(0, bytes.len() as u64, ExtentBody::Inline(bytes));
            let mtime = file.attributes.mtime;
            file.append_extent(state, extent, Time(0))?;
            file.attributes.mtime = mtime;
            Ok(file.extents())
        }
    }
}
