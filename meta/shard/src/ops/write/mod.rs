//! Writing a new file.
//!
//! A client creates a transient file, appends extents, proves that their blocks are stored, and
//! publishes the file under a name. Until then only the holder of the cookie can use the file. If
//! the client dies, the file expires and the collector destroys it.

mod abort;
pub(super) mod add_extent;
mod add_hole;
mod add_inline;
pub(super) mod certify_extent;
mod create_file;
mod create_transient;
mod create_with_extent;
mod keep_alive;
pub(super) mod last_content;
mod preallocate_extents;
mod preallocated_extent;
mod publish;
mod replace_blocks;
mod reserve;
mod reserve_name;
mod restart_extent;
mod share_extents;
