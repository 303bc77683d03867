//! Asks the kernel about a thread by a descriptor of it.

#![allow(unsafe_code)]

use std::os::fd::AsRawFd;

use rustix::process::{Pid, PidfdFlags, pidfd_open};

/// Linux 6.13 tells the user and the group of a thread several times as fast as `/proc` does.
/// See PIDFD_GET_INFO(2const).
pub(crate) fn file_system_ids(thread: u32) -> Option<(u32, u32)> {
    let flags = PidfdFlags::from_bits_retain(libc::PIDFD_THREAD);
    let pidfd = pidfd_open(Pid::from_raw(thread.try_into().ok()?)?, flags).ok()?;
    // SAFETY: `pidfd_info` consists of integers, and the request writes no more than its size.
    let (result, info) = unsafe {
        let mut info: libc::pidfd_info = std::mem::zeroed();
        let result = libc::ioctl(pidfd.as_raw_fd(), libc::PIDFD_GET_INFO, &raw mut info);
        (result, info)
    };
    (result == 0).then_some((info.fsuid, info.fsgid))
}
