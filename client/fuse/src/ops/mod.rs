//! One module per kind of request.

mod attributes;
pub(crate) mod cluster;
mod delegated;
mod directories;
mod edit_policy;
mod follow;
mod gateway;
mod locks;
mod lookup;
mod names;
mod open;
mod ownership;
mod read;
mod release;
mod write;
mod xattrs;

pub use attributes::SetattrRequest;
pub(crate) use follow::FileWatch;
pub use open::OpenedFile;
pub use write::WriteRequest;
pub(crate) use write::{CopyRequest, WRITE_BYTES_MAX};
