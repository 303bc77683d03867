//! Packs: files that hold many small blocks (ADR 63).
//!
//! A file of its own costs a block an inode, a name and two fsyncs. In a pack it costs one fsync,
//! which concurrent writes share. An index in memory finds the block, as in
//! [Haystack](https://www.usenix.org/legacy/event/osdi10/tech/full_papers/Beaver.pdf). Erasing
//! punches a hole, so packs need no compaction.
//!
//! **Invariant:** a place in a pack only ever has one block. A late reader of an erased block
//! finds zeros, and never another block.
//!
//! **Invariant:** a crash can damage only a block that was not acknowledged.
//!
//! **Invariant:** the entry of a block is cleared durably before its data is freed. So data without
//! an entry shows an interrupted change, which the next start completes.

mod change;
mod index;
mod list;
mod recover;
mod table;

pub(crate) use index::PackIndex;
pub(crate) use table::{PACKED_BYTES_MAX, PackPlace};
