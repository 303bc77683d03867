//! A cache of file content on a local disk, which the processes of one user share (ADR 115).
//!
//! Content never changes, so the cache needs no invalidation: a [`key`] follows from the content.
//! Each [`piece`] is a file. [`store`] adds and evicts them, and counts them in the [`ledger`].
//! [`history`] decides what may displace what. [`read_cache`] keeps all that away from readers.
//!
//! **Invariant:** the cache verifies the checksum of every page, seeded with its key. A torn,
//! corrupt, truncated or foreign file causes misses, never wrong bytes. So the cache never syncs.
//!
//! **Invariant:** the cache never fails a read, and no read takes a lock. It drops what it cannot
//! write, and leaves slow reads to the cluster.
//!
//! **Invariant:** space, memory and queued writes are bounded.

mod control;
mod history;
mod key;
mod ledger;
mod piece;
mod read_cache;
mod statistics;
mod store;

pub use control::{CacheAction, CacheCoverage, CacheReply, CacheRequest};
pub(crate) use key::ContentKey;
pub use read_cache::{CacheError, ReadCache};
pub use statistics::CacheStatistics;
