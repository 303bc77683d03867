//! Finds a lock of another client that conflicts with a wanted one.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::TestLock;

use crate::result::OpResult;
use crate::state::StateReader;

impl Query for TestLock {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            file,
            client,
            wanted,
        } = *self;
        read.check_shard(file)?;
        Ok(read.lock_conflict(file, client, &[wanted], context.now)?)
    }
}
