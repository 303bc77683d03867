//! Makes one tree equal to another. `put`, `get`, `cp`, restores, clones and mirrors all use this
//! crate (ADR 111).
//!
//! A source is a [`TreeNode`] on a local disk, in a cluster or in a bucket. A target is on a local
//! disk or in a cluster. Read `directories.rs` first, which walks the trees. `files.rs` decides
//! what to do with each file.
//!
//! **Invariant:** a copy keeps what `rsync -aAHXS` keeps, or reports what it could not keep.
//!
//! **Invariant:** a file appears whole or not at all, and no content is changed in place.
//!
//! **Invariant:** a copy removes an entry from the target only after it has listed the source
//! directory without an error.
//!
//! **Invariant:** a copy takes permissions away from a directory before it changes anything below
//! it, and grants new permissions last (ADR 124).

mod batches;
mod changes;
mod directories;
mod error;
mod extra;
mod files;
mod filter;
mod node;
mod options;
mod originals;
mod owners;
mod restore;
mod room;
mod single_file;
mod source;
mod target;
mod top;

pub use changes::{EntryPair, FormerContent, FormerEntry, list_changes};
pub use error::{SyncCause, SyncError, SyncSide};
pub use filter::{BadPattern, ExcludePattern};
pub use node::{
    DirectoryListing, FileLinks, NodeFacts, NodePlace, NodeRef, StoredContent, TreeNode, join_name,
};
pub use options::{
    BaseTree, ContentCheck, ContentReuse, EntryAction, ExtraEntries, OwnerRule, PART_BYTES,
    SyncCounts, SyncEvent, Synchronizer,
};
pub use single_file::CopiedFile;
pub use source::{ContentChunk, ContentReader, has_same_content};
pub use target::is_temporary;
pub use top::{SyncTarget, check_nesting};
