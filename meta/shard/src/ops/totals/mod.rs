//! Carrying tree totals and link counts from one shard to another.
//!
//! A leader reports what has changed, and then settles the accepted reports on its own shard. Each
//! report has a version, so a late one has no effect. [`crate::trees`] plans these rounds.

mod report_references;
mod report_trees;
mod settle_references;
mod settle_trees;
mod watch_files;
