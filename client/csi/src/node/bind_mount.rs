//! Binds a staged volume to the path of a pod.
//!
//! The mount gets its flags before it is attached. A later `remount` would change only the copy in
//! the driver's own mount namespace, and leave the one that pods get writable.

use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags, makedev, statx};
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};

use crate::capability::MountFlags;
use crate::host::MountRow;

/// Needs no answer from the daemon of the volume.
pub(super) fn bind_volume(staged: &MountRow, target: &Path, flags: MountFlags) -> io::Result<()> {
    let how = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let tree = open_tree(CWD, &staged.point, how)?;
    let cached = AtFlags::EMPTY_PATH | AtFlags::STATX_DONT_SYNC;
    let found = statx(&tree, "", cached, StatxFlags::empty())?;
    if makedev(found.stx_dev_major, found.stx_dev_minor) != staged.device {
        // Otherwise the pod would write to the disk of the node.
        return Err(io::Error::other("the volume was unmounted meanwhile"));
    }
    let mut attributes = libc::MOUNT_ATTR_NOSUID | libc::MOUNT_ATTR_NODEV;
    if flags.is_read_only {
        attributes |= libc::MOUNT_ATTR_RDONLY;
    }
    if flags.is_noexec {
        attributes |= libc::MOUNT_ATTR_NOEXEC;
    }
    set_attributes(&tree, attributes).map_err(|error| {
        io::Error::other(format!(
            "mount_setattr, which needs Linux 5.12, says: {error}"
        ))
    })?;
    let from_tree = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH;
    Ok(move_mount(&tree, "", CWD, target, from_tree)?)
}

#[allow(unsafe_code)]
fn set_attributes(tree: &OwnedFd, attributes: u64) -> io::Result<()> {
    let change = libc::mount_attr {
        attr_set: attributes,
        attr_clr: 0,
        propagation: 0,
        userns_fd: 0,
    };
    // SAFETY: the descriptor is open, the path ends with NUL, and the kernel only reads `change`,
    // whose size it gets.
    let result = unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            tree.as_raw_fd(),
            c"".as_ptr(),
            libc::AT_EMPTY_PATH,
            &raw const change,
            size_of_val(&change),
        )
    };
    match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
