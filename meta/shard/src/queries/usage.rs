//! Returns the counters of the shard. Bytes include transient files.

use crate::query::{Query, QueryContext};
use eggs_machine::LogClock;
use eggs_proto::FileTime;
use eggs_proto::shard::{GetUsage, Usage};

use crate::result::OpResult;
use crate::state::StateReader;

impl Query for GetUsage {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let counters = read.counters()?;
        let logged = LogClock::read(read.store)?.steady;
        let small = |bytes: u128| u64::try_from(bytes).unwrap_or(u64::MAX);
        Ok(Usage {
            files: counters.files,
            directories: counters.directories,
            transients: counters.transients,
            bytes: small(counters.bytes),
            physical_bytes: small(counters.physical_bytes),
            garbage_blocks: counters.garbage_blocks,
            now: context.now.max(logged),
            logged,
            changed: FileTime::from(counters.now),
            counts: read.journal_head()?.counts,
        })
    }
}
