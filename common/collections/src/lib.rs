//! Collections that hold many records in little memory (ADR 134).
//!
//! [`MergeSort`] sorts in temporary files, which the caller provides. [`PackedMap`] keeps the idle
//! entries of a table as differences between neighbours.

mod merge_sort;
mod packed_list;
mod packed_map;

pub use merge_sort::{MergeSort, MergedRuns, RunFile, ScratchSpace, SortRecord};
pub use packed_list::PackedList;
pub use packed_map::PackedMap;
