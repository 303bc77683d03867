//! The capabilities and limits that the mount negotiates in FUSE_INIT.

use std::io;
use std::sync::{Arc, OnceLock};

use fuser::{Filesystem, InitFlags, KernelConfig, Request};

use crate::file_system::FileSystem;
use crate::ledger::KernelOffer;
use crate::ops::REQUEST_BYTES_MAX;

/// Requests that the kernel sends without waiting: readahead and RELEASE. If RELEASE had to queue
/// for a place, a later request could overtake it.
const BACKGROUND_MAX: u16 = 4096;
/// Beyond this many the kernel holds readahead back.
const CONGESTION: u16 = 64;

/// The capabilities that the mount keeps of those that `fuser` asks for by itself. It does without
/// these two:
///
/// - With `FUSE_ASYNC_DIO`, the kernel sends all parts of a large direct write at once. Their tasks
///   could pass each other, and with `O_APPEND` the file would get the parts in that order.
/// - `FUSE_SETXATTR_EXT` changes the layout of a request. Daemons of different versions serve one
///   mount in turn, and version 0.3.0 knows only the old layout.
const KEPT_DEFAULTS: InitFlags = InitFlags::FUSE_ASYNC_READ
    .union(InitFlags::FUSE_BIG_WRITES)
    .union(InitFlags::FUSE_MAX_PAGES);

/// Answers the kernel's FUSE_INIT, and notes what it offers. Each daemon then reads a copy of it.
pub(crate) struct KernelHandshake {
    pub(crate) fs: Arc<FileSystem>,
    pub(crate) offer: Arc<OnceLock<KernelOffer>>,
}

impl Filesystem for KernelHandshake {
    fn init(&mut self, _req: &Request, config: &mut KernelConfig) -> io::Result<()> {
        let missing = negotiate_capabilities(config, &self.fs);
        if !missing.is_empty() {
            tracing::warn!(?missing, "this kernel's FUSE lacks a capability");
        }
        self.offer.get_or_init(|| KernelOffer {
            capabilities: config.capabilities().bits(),
            minor_version: config.kernel_abi().1,
        });
        Ok(())
    }
}

/// Asks the kernel for all capabilities that the mount uses. Returns those that it lacks.
pub(super) fn negotiate_capabilities(config: &mut KernelConfig, fs: &FileSystem) -> InitFlags {
    config.remove_capabilities(KEPT_DEFAULTS.complement());
    let wanted = [
        InitFlags::FUSE_ATOMIC_O_TRUNC,
        InitFlags::FUSE_PARALLEL_DIROPS,
        InitFlags::FUSE_CACHE_SYMLINKS,
        InitFlags::FUSE_EXPORT_SUPPORT,
        InitFlags::FUSE_FLOCK_LOCKS,
        InitFlags::FUSE_POSIX_LOCKS,
        InitFlags::FUSE_POSIX_ACL,
        InitFlags::FUSE_DONT_MASK,
        // Linux 6.6; without it, a shared mapping of a file being written fails with ENODEV.
        InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP,
    ];
    let refused = wanted.map(|flag| config.add_capabilities(flag).err());
    // Linux 6.12, on a mount for all users. The kernel then names a user only as an owner.
    // The mount cannot ask for the user of a process in another container, such as an NFS server.
    let has_own_container = std::process::id() == 1;
    if !fs.mount.settings.gateway && !has_own_container {
        let _ = config.add_capabilities(InitFlags::FUSE_ALLOW_IDMAP);
    }
    // Linux 5.11. With this flag itself, the kernel would clear set-id bits in fewer cases.
    let is_recent = config
        .capabilities()
        .contains(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
    // An entry of a listing has one number for programs and for the kernel.
    if is_recent && !fs.mount.settings.inode32 && !fs.mount.settings.gateway {
        let _ = config
            .add_capabilities(InitFlags::FUSE_DO_READDIRPLUS | InitFlags::FUSE_READDIRPLUS_AUTO);
    }
    // A setter that refuses a value returns the nearest one that the kernel allows.
    let _ = config.set_max_write(REQUEST_BYTES_MAX);
    if let Err(largest) = config.set_max_readahead(u32::MAX) {
        let _ = config.set_max_readahead(largest);
    }
    let _ = config.set_max_background(BACKGROUND_MAX);
    let _ = config.set_congestion_threshold(CONGESTION);
    refused.into_iter().flatten().collect()
}
