//! Checks one page of the shard.

use eggs_proto::audit::AuditCursor;
use eggs_proto::shard::ShardReply;

use crate::invariants;
use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(read: StateReader<'_>, after: Option<&AuditCursor>, limit: u32) -> OpReply {
    Ok(ShardReply::Audit(invariants::check_page(
        read, after, limit,
    )??))
}
