//! Finds extents that are not stored as the policies of their directory say (ADR 75).
//!
//! [`target`] decides how an extent should be stored. [`walk`] applies that to a tree, for the
//! preview of an operator and for the collectors. [`Maintenance::convert_extent`] stores
//! an extent anew.

mod reform;
mod target;
mod walk;

pub use reform::ReformCause;
pub use target::{OutdatedExtent, StoredForm};
pub use walk::{ConversionBatch, ConversionWalk, OutdatedFile};
