//! What the mount knows of Linux: its data types, `/dev/fuse`, and the processes behind requests.

pub(crate) mod access;
pub(crate) mod attr;
pub(crate) mod caller;
pub(crate) mod device;
pub(crate) mod errno;
pub(crate) mod interrupts;
pub(crate) mod link;
pub(crate) mod outside_call;
pub(crate) mod pause;
pub(crate) mod pidfd;
pub(crate) mod process;
pub(crate) mod xattrs;
