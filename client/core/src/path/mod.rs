//! Path resolution: `/`-separated names, starting at the root.

mod descend;
mod former;
mod resolve;
mod resolve_old;
mod start;
mod walk;

pub use former::{PathVersions, WayDirectory};
pub use resolve::{FollowLast, NewEntry, Resolved};
pub use resolve_old::Versions;
pub(crate) use start::PathStart;
