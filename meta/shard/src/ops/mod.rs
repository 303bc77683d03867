//! The operations of a shard: one folder per subject, one file per operation.
//! `eggs_proto::shard_changes` lists them.

mod attributes;
mod collect;
mod edit;
mod exclusion;
mod fix;
mod local;
mod names;
mod repair;
mod snapshot;
mod totals;
mod transaction;
mod write;
