//! The logs of all groups in one RocksDB, with one writer thread. Changes that wait together share
//! one fsync: group commit (ADR 29).
//!
//! **Invariant:** the log acknowledges an append or a vote only after an fsync that covers it. It
//! never retries a failed fsync.
//! **Invariant:** the hash of each record covers the record and the hash before it. A log with a
//! wrong hash or a gap does not start.
//! **Invariant:** every synced batch has a number, and a file outside of RocksDB holds the last
//! one. A store that ends before it has lost acknowledged entries, and does not start.

mod batch;
mod completions;
mod db;
mod durable_mark;
mod keys;
#[cfg(not(feature = "sim"))]
mod mark_file;
mod marks;
mod recover;
mod rejoin;
mod store;
mod tail;
#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests;
mod writer;

#[cfg(feature = "sim")]
pub(crate) use batch::{LogChange, WriteJob};
pub(crate) use db::LogDb;
#[cfg(feature = "sim")]
pub(crate) use durable_mark::slot_number;
#[cfg(feature = "sim")]
pub(crate) use keys::BATCH_KEY;
pub(crate) use recover::RecoveredLog;
pub(crate) use store::GroupLog;
