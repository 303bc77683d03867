//! Operations on whole directory trees: walk, remove and undelete.
//!
//! None of them is atomic. Each makes many requests, and the time-out applies to each request.
//! After an interruption, the same call finishes the remaining work.

mod error;
mod fold;
mod remove;
mod scratch;
mod streams;
mod undelete;
mod undelete_path;
mod undelete_plan;
mod walk;

pub use error::{OptionalResult, PathCause, PathContext, PathError};
pub use fold::{fold_in_batches, fold_tree};
pub use remove::{EntryPath, RemovalCounts};
pub use scratch::TREE_SCRATCH;
pub(crate) use streams::join_pages;
pub use undelete::{RunMode, TreeOptions, Undeleted, push_if_newest};
pub(crate) use walk::WalkPosition;
pub use walk::{TreeEntry, TreeWalk};
