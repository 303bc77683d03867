//! Random changes of a shard, and their parts, for tests.
//!
//! The shard's fuzz test and the comparison with the reference file system both send the changes of
//! [`changes`]. The simulation aims its own requests, and shares only [`random`] and [`values`].
//!
//! Read `changes.rs` first.

pub mod changes;
pub mod random;
pub mod values;
