//! A descriptor of `/dev/fuse`, for the messages that go around the session of `fuser`. See
//! fuse(4).

#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use fuser::INodeNo;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::ioctl::{Opcode, Setter, ioctl, opcode};

pub(crate) const DEVICE: &str = "/dev/fuse";
const FUSE_DEV_IOC_CLONE: Opcode = opcode::read::<u32>(229, 0);
const FUSE_NOTIFY_INVAL_INODE: u32 = 2;

/// One end of a connection to the kernel. The connection lasts until its last end is closed.
///
/// A request that was read belongs to that end. When it is closed, the request fails.
pub(crate) struct FuseDevice(pub(crate) OwnedFd);

impl AsFd for FuseDevice {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

pub(crate) fn open_device() -> io::Result<File> {
    File::options().read(true).write(true).open(DEVICE)
}

impl FuseDevice {
    /// Opens another end of the same connection.
    pub(crate) fn clone_connection(&self) -> io::Result<Self> {
        let (clone, number) = (open_device()?, self.0.as_raw_fd().cast_unsigned());
        // SAFETY: this request of the FUSE device reads one `u32`.
        unsafe { ioctl(&clone, Setter::<FUSE_DEV_IOC_CLONE, u32>::new(number)) }?;
        Ok(Self(clone.into()))
    }

    /// Returns false if the file system was unmounted, or its connection aborted.
    pub(crate) fn is_connected(&self) -> bool {
        let mut asked = [PollFd::new(&self.0, PollFlags::empty())];
        let polled = poll(&mut asked, Some(&Timespec::default()));
        polled.is_err() || !asked[0].revents().contains(PollFlags::ERR)
    }

    /// Sends an answer or a notification.
    pub(crate) fn send(&self, message: &[u8]) -> io::Result<()> {
        Ok(rustix::io::write(&self.0, message).map(drop)?)
    }
}

/// The notification that drops the attributes of a node, and with an offset of 0 or more its pages.
pub(crate) fn invalidation(node: INodeNo, offset: i64, len: i64) -> Vec<u8> {
    // `fuse_out_header` with the length of the message, then `fuse_notify_inval_inode_out`.
    let header = [40, FUSE_NOTIFY_INVAL_INODE, 0, 0].map(u32::to_ne_bytes);
    let body = [
        node.0.to_ne_bytes(),
        offset.to_ne_bytes(),
        len.to_ne_bytes(),
    ];
    [header.as_flattened(), body.as_flattened()].concat()
}
