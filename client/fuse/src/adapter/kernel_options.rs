//! The capabilities and limits that the mount negotiates in FUSE_INIT.

use fuser::{InitFlags, KernelConfig};

use crate::ops::WRITE_BYTES_MAX;

/// Requests that the kernel sends without waiting: readahead and RELEASE. If RELEASE had to queue
/// for a place, a later request could overtake it.
const BACKGROUND_MAX: u16 = 4096;
/// Beyond this many the kernel holds readahead back.
const CONGESTION: u16 = 64;

/// Asks the kernel for all capabilities that the mount uses.
pub(super) fn negotiate_capabilities(config: &mut KernelConfig) {
    let wanted = [
        InitFlags::FUSE_ATOMIC_O_TRUNC,
        InitFlags::FUSE_PARALLEL_DIROPS,
        InitFlags::FUSE_CACHE_SYMLINKS,
        InitFlags::FUSE_EXPORT_SUPPORT,
        InitFlags::FUSE_FLOCK_LOCKS,
        InitFlags::FUSE_POSIX_LOCKS,
        // Linux 6.6; without it, a shared mapping of a file being written fails with ENODEV.
        InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP,
    ];
    for flag in wanted {
        if let Err(missing) = config.add_capabilities(flag) {
            tracing::warn!(?missing, "this kernel's FUSE lacks a capability");
        }
    }
    // A setter that refuses a value returns the nearest one that the kernel allows.
    let _ = config.set_max_write(WRITE_BYTES_MAX);
    if let Err(largest) = config.set_max_readahead(u32::MAX) {
        let _ = config.set_max_readahead(largest);
    }
    let _ = config.set_max_background(BACKGROUND_MAX);
    let _ = config.set_congestion_threshold(CONGESTION);
}
