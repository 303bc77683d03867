//! Reading files. The client fetches only the needed pages, from all disks concurrently,
//! and verifies every page.
//!
//! If a page is missing, corrupt or late, the client decodes it from the same page of `D` other
//! blocks. Pure modules make the decisions: [`plan`] chooses pages and blocks, [`hedged_read`]
//! tracks one read, and [`readahead`] chooses how far to read ahead. `fetch` and `reader` execute
//! them.
//!
//! The client receives bytes directly into the reader's memory ([`slots`]), which it reuses
//! ([`buffers`]). [`page_store`] verifies everything that comes from a disk.

mod assemble;
mod buffers;
mod cached;
mod decode;
mod fetch;
mod hedged_read;
mod layout;
mod page_range;
mod page_store;
mod plan;
mod readahead;
mod reader;
mod reassemble;
mod rebuild;
mod seek;
mod segments;
mod slots;
mod stream;

pub(crate) use buffers::BufferPool;
pub use reader::FileReader;
pub(crate) use rebuild::RebuildSource;
pub use rebuild::RebuiltBlock;
pub use seek::SeekTarget;
