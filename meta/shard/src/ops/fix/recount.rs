//! Recounts a shard, a directory or a file while it is in use, with a limited number of records per
//! request ([`crate::state`]).
//!
//! Only one recount runs at a time. Starting another one drops it, and the client that continues
//! the old one gets a refusal. Starting again or continuing after the end does no harm.

use eggs_proto::fsck::RecountFrom;
use eggs_proto::shard::{JobProgress, ShardReply};
use eggs_proto::{DiskId, InodeId, Refusal};

use crate::result::OpReply;
use crate::state::ShardState;

/// The largest number of records per request. Tests use few, so that each recount takes several
/// requests.
const RECORDS_MAX: usize = if cfg!(test) { 6 } else { 4096 };

pub(super) fn count_shard(state: &mut ShardState<'_>, from: RecountFrom) -> OpReply {
    match from {
        RecountFrom::Beginning => state.begin_recount()?,
        RecountFrom::Here => return continue_recount(state, None),
    }
    count_batch(state)
}

pub(super) fn count_directory(state: &mut ShardState<'_>, dir: InodeId) -> OpReply {
    state.read().directory(dir)?;
    state.begin_recount_of_directory(dir);
    count_batch(state)
}

pub(super) fn count_file(state: &mut ShardState<'_>, file: InodeId) -> OpReply {
    state.read().file(file)?;
    state.begin_recount_of_file(file, None);
    count_batch(state)
}

/// Recounts the index entry of a disk. The file need not exist.
pub(super) fn count_disk(state: &mut ShardState<'_>, file: InodeId, disk_id: DiskId) -> OpReply {
    if file.is_directory() {
        return Err(Refusal::IsDirectory.into());
    }
    state.begin_recount_of_file(file, Some(disk_id));
    count_batch(state)
}

pub(super) fn continue_recount(state: &mut ShardState<'_>, inode: Option<InodeId>) -> OpReply {
    if state.is_recounting_other(inode) {
        return Err(Refusal::Changed.into());
    }
    count_batch(state)
}

fn count_batch(state: &mut ShardState<'_>) -> OpReply {
    let finished = state.continue_recount(RECORDS_MAX)?;
    Ok(ShardReply::Progress(JobProgress { finished }))
}
