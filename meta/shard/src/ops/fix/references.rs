//! Makes the references to a cross-linked file equal to the names on other shards that have one.
//! Only fsck can know these names. The file never expires by this.

use eggs_machine::{Fault, from_bytes};
use eggs_proto::fsck::ForeignName;
use eggs_proto::{InodeId, InvalidArgument, LINKS_MAX, ReferenceId, Refusal};

use crate::keys;
use crate::records::{FileLifecycle, ReferenceRecord};
use crate::result::OpResult;
use crate::state::{KeyRange, References, ShardState};

pub(super) fn set_references(
    state: &mut ShardState<'_>,
    id: InodeId,
    known: u32,
    foreign: &[ForeignName],
) -> OpResult<()> {
    let mut file = state.read().file(id)?;
    let FileLifecycle::CrossLinked {
        owners,
        away,
        mut names,
    } = file.lifecycle
    else {
        return Err(Refusal::Changed.into());
    };
    if away != known {
        return Err(Refusal::Changed.into());
    }
    let is_sorted = foreign.is_sorted_by(|a, b| a.reference < b.reference);
    let away = u32::try_from(foreign.len()).ok();
    let away = away.filter(|away| is_sorted && *away <= LINKS_MAX);
    let away = away.ok_or(InvalidArgument::List)?;
    for (reference, record) in stored_references(state, id)? {
        names = names.saturating_sub(u32::from(record.named));
        state.remove_reference(id, reference);
    }
    for name in foreign {
        state.restore_reference(id, name);
        names = names.saturating_add(u32::from(name.is_current));
    }
    if (owners, away) == (0, 0) {
        // A name without a reference may own it. If none does, the next fsck adopts it.
        file.lifecycle = FileLifecycle::Published {
            owners: 0,
            links: 1,
        };
        return Ok(state.put_file(id, file)?);
    }
    let left = References {
        owners,
        away,
        names,
    };
    state.leave_references(id, file, left, "")
}

/// All references to a file. There are at most [`LINKS_MAX`].
fn stored_references(
    state: &ShardState<'_>,
    id: InodeId,
) -> Result<Vec<(ReferenceId, ReferenceRecord)>, Fault> {
    let range = KeyRange::under(keys::REFERENCES, &keys::inode(id));
    range.read_rows(state.read().store, usize::MAX, |key, value| {
        Ok((keys::parse_reference(key)?.1, from_bytes(value)?))
    })
}
