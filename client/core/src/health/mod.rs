//! Failure detection: which disks the client avoids for a while.

mod disks;
mod probe;

pub(crate) use disks::{AvoidedDisks, DiskFault, DiskHealth, DiskStatus};
pub(crate) use probe::{NO_BLOCK, probe_disk};
