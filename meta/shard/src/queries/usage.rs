//! Returns the counters of the shard. Bytes include transient files.

use eggs_machine::LogClock;
use eggs_proto::shard::{ShardReply, Usage};
use eggs_proto::{FileTime, Time};

use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(read: StateReader<'_>, now: Time) -> OpReply {
    let counters = read.counters()?;
    let logged = LogClock::read(read.store)?.steady;
    let small = |bytes: u128| u64::try_from(bytes).unwrap_or(u64::MAX);
    Ok(ShardReply::Usage(Usage {
        files: counters.files,
        directories: counters.directories,
        transients: counters.transients,
        bytes: small(counters.bytes),
        physical_bytes: small(counters.physical_bytes),
        garbage_blocks: counters.garbage_blocks,
        now: now.max(logged),
        logged,
        changed: FileTime::from(counters.now),
        counts: read.journal_head()?.counts,
    }))
}
