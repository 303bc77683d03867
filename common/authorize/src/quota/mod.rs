//! Quotas of directories: which ones limit a directory, and whether they have room.
//!
//! The cluster map lists all quotas. The shard of each directory with a quota knows its use: the
//! totals of the tree below it. A process that has to know asks for the parents of a directory and
//! for the use of the quotas above it, and remembers the answers for about a second (ADR 55).
//!
//! Without quotas in the map, nothing of this happens.

mod check;
#[cfg(test)]
mod tests;
mod view;
mod watch;

pub use check::{QuotaCheck, QuotaDemand, QuotaVerdict};
pub use view::QuotaView;
pub use watch::QuotaWatch;
