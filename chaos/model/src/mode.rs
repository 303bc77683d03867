//! Permissions and owners.

/// Permission bits and owners of an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mode {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
}
