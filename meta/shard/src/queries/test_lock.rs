//! Finds a lock of another client that conflicts with a wanted one.

use eggs_proto::shard::{LockRange, ShardReply};
use eggs_proto::{InodeId, Time};

use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(
    read: StateReader<'_>,
    file: InodeId,
    client: u64,
    wanted: LockRange,
    now: Time,
) -> OpReply {
    read.check_shard(file)?;
    let conflict = read.lock_conflict(file, client, &[wanted], now)?;
    Ok(ShardReply::LockConflict(conflict))
}
