//! Which changes make the metadata grow: those that are refused while its disks are full.
//!
//! **Invariant:** what gives space back, and what finishes something that has begun, is never
//! refused for want of space.

use crate::cdc::CdcOperation;

/// What a change does to the space that metadata takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Growth {
    /// It begins something new: refused while there is no space.
    Grows,
    /// It deletes, collects, repairs, ends a lock, or finishes what has begun. It may add a little,
    /// out of the reserve.
    Finishes,
}

impl CdcOperation {
    /// See [`Growth`].
    pub const fn growth(&self) -> Growth {
        match self {
            Self::MakeDirectory { .. }
            | Self::Rename { .. }
            | Self::UndeleteDirectory { .. }
            | Self::Link { .. } => Growth::Grows,
            Self::RemoveDirectory { .. } | Self::SetAside { .. } => Growth::Finishes,
        }
    }
}
