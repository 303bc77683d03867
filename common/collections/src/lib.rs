//! Collections that hold many records in little memory (`docs/design/performance.md`).
//!
//! [`MergeSort`] sorts records in temporary files, which the caller provides. [`PackedMap`] holds
//! the entries of a table that are not in use. It saves memory by delta encoding: it stores only
//! how each entry differs from the one before.

mod merge_sort;
mod packed_list;
mod packed_map;

pub use merge_sort::{MergeSort, MergedRuns, RunFile, ScratchSpace, SortRecord};
pub use packed_list::PackedList;
pub use packed_map::PackedMap;
