//! Writing files. A stream of bytes becomes extents, and a visible file when it is published.
//!
//! The writer buffers up to one extent of the policy. The uploader, a separate task, encodes each
//! extent, asks the shard to place its blocks, and stores as many extents at once as its
//! link needs, at least two.
//!
//! The first placement also creates the file. Each later one carries the proofs of an earlier
//! extent, and publishing carries the last ones. So a file costs one metadata request per extent,
//! and one more.
//!
//! **Invariant:** one task adds the extents of a file, in order.
//!
//! **Invariant:** a transient file is published or aborted. Dropping the writer aborts it.

mod block_queue;
mod chunk_pool;
mod commit;
mod convert;
mod draft;
mod edit;
mod edit_plan;
mod encode;
mod exclusions;
mod inode_pool;
mod interim;
mod piece;
mod preallocations;
mod prefetch_pool;
mod publish;
mod refill;
mod rope;
mod share;
mod spare_domains;
mod store_blocks;
mod stragglers;
mod sync;
mod tail;
mod transient;
mod upload_groups;
mod upload_worker;
mod uploader;
mod write_block;
mod writer;

pub(crate) use block_queue::BlockQueues;
pub(crate) use chunk_pool::ChunkPool;
pub use commit::{CommitTarget, ReplacedContent};
pub use convert::FileInDirectory;
pub use draft::SavedDraft;
pub use edit::FileEditor;
pub use edit_plan::ChangedRanges;
pub(crate) use inode_pool::InodePools;
pub(crate) use preallocations::PreallocationPools;
pub use publish::{Publication, Published};
pub(crate) use write_block::{RENEW_AFTER, write_block};
pub use writer::FileWriter;
