//! Changes that record, describe and release snapshots (ADR 93).

mod begin;
mod freeze_inodes;
mod record_entries;
mod release;
mod schedule;
mod store_digests;
#[cfg(test)]
mod tests;
mod update;
