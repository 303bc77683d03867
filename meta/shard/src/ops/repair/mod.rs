//! Rebuilding, moving and re-encoding the blocks of published files. Their content stays the same.
//!
//! New blocks belong to a transient file until one change swaps them in. So a crash of the sender
//! leaves only garbage behind.

mod assign_to_hdd;
mod begin_repair;
mod convert_extent;
mod discard_unnamed;
mod fill_flash_queues;
mod finish_repair;
mod mark_blocks;
mod relink_extent;
mod settle_flash_queues;
