//! Checks one page of the shard.

use eggs_proto::fsck::FsckCursor;
use eggs_proto::shard::ShardReply;

use crate::invariants;
use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(read: StateReader<'_>, after: Option<&FsckCursor>, limit: u32) -> OpReply {
    Ok(ShardReply::Fsck(invariants::check_page(
        read, after, limit,
    )??))
}
