//! Tables that several parts of the mount use: names, listings, closes under way, and lock leases.

pub(crate) mod listings;
pub(crate) mod lock_leases;
pub(crate) mod names;
pub(crate) mod publish_barrier;
