//! One module per kind of request.

mod attributes;
pub(crate) mod cluster;
mod delegated;
mod directories;
mod edit_policy;
mod gateway;
pub(crate) mod listing;
mod locks;
mod lookup;
mod names;
mod open;
mod read;
mod release;
mod write;
mod xattrs;

pub use attributes::SetattrRequest;
pub use open::OpenedFile;
pub use read::ReadPath;
pub(crate) use write::CopyRequest;
pub(crate) use write::REQUEST_BYTES_MAX;
pub use write::WRITE_BYTES_MAX;
pub use write::WriteRequest;
