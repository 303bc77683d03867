//! Checks one page of the shard.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::CheckRecords;

use crate::invariants;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for CheckRecords {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let (after, limit) = (self.after.as_ref(), self.limit);
        Ok(invariants::check_page(read, after, limit)??)
    }
}
