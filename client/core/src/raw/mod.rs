//! Single requests to servers, for programs that need more than file system operations.

pub(crate) mod block;
mod cdc;
mod lock_wait;
mod meta;
mod registry;
pub(crate) mod shard;

use std::time::Duration;

/// Time-out of one attempt of a query.
pub(crate) const QUERY_ATTEMPT: Duration = Duration::from_secs(1);
/// The same for a page of fsck. A busy shard needs seconds for it, and each retry starts anew.
const FSCK_ATTEMPT: Duration = Duration::from_secs(12);
/// Time-out of one attempt of a change.
pub(crate) const CHANGE_ATTEMPT: Duration = Duration::from_secs(3);
/// Time-out of a request about replicas.
pub(crate) const META_ATTEMPT: Duration = Duration::from_secs(5);
/// Time-out of one attempt of a transaction, which waits for several groups.
pub(crate) const TRANSACTION_ATTEMPT: Duration = Duration::from_secs(6);
/// A request for a block fails after this time without progress.
pub(crate) const BLOCK_ATTEMPT: Duration = Duration::from_secs(5);
