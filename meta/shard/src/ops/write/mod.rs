//! Writing a new file.
//!
//! A client creates a transient file, appends extents, proves that their blocks are stored, and
//! publishes the file under a name. Until then only the holder of the cookie can use the file. If
//! the client dies, the file expires and the collector destroys it.

pub(crate) mod add_extent;
mod add_hole;
mod add_inline;
pub(crate) mod certify_extent;
mod create_file;
pub(crate) mod create_transient;
mod create_with_extent;
mod granted_extent;
mod keep_alive;
pub(crate) mod last_content;
mod publish;
mod replace_blocks;
mod reserve;
mod reserve_name;
mod scrap;
mod share_extents;
