//! One module per kind of request.

mod attributes;
mod behind;
mod directories;
mod directory_changes;
mod flock;
mod guards;
mod held_names;
mod lookup;
mod names;
mod open;
mod release;
mod unnamed;
mod write;
mod xattrs;

pub use attributes::SetattrRequest;
pub use lookup::SeenAttributes;
pub(crate) use open::like;
pub use open::{OpenedAs, OpenedFile};
pub use release::ReleaseWork;
pub use write::{CopyRequest, IoOrigin, WriteRequest};
