//! Simulated disks that crash on command, for `tests/crash` (ADR 16).
//!
//! A crash keeps all synced data and a random prefix of the rest. For a log this prefix consists of
//! whole batches, as in RocksDB's write-ahead log. For a state it is any later version. For the
//! mark it is any part of the last write. A crash can occur before and after each write and each
//! sync. After it, the process cannot write, even if its tasks still run.

mod disk;
pub(crate) mod mark_file;
mod promise;
pub(crate) mod store;

use parking_lot::Mutex;

pub use crate::storage::kv::Bug;
pub use disk::{Disk, DiskImage, Rot};
pub(crate) use promise::{check_promises, forget_promises, record_promises};

static PLANTED: Mutex<Option<Bug>> = Mutex::new(None);

/// Plants a bug, or removes it.
pub fn plant(bug: Option<Bug>) {
    *PLANTED.lock() = bug;
}

pub(crate) fn planted(bug: Bug) -> bool {
    *PLANTED.lock() == Some(bug)
}
