//! Single requests to servers, for programs that need more than file system operations.

mod block;
mod cdc;
mod meta;
mod registry;
mod shard;

use std::time::Duration;

/// Time-out of a request about replicas.
pub(crate) const META_ATTEMPT: Duration = Duration::from_secs(5);
/// Time-out of one attempt of a transaction, which waits for several groups.
pub(crate) const TRANSACTION_ATTEMPT: Duration = Duration::from_secs(6);
/// A request for a block fails after this time without progress.
pub(crate) const BLOCK_ATTEMPT: Duration = Duration::from_secs(5);
