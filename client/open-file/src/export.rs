//! A file that an NFS server has open for its clients (ADR 98).
//!
//! The NFS server opens and closes files when it likes, so these calls say nothing about its
//! clients. It calls `fsync` through any handle, and it does not pass the errors of `close` on to
//! the clients. Apart from that, the mount treats it like any program under the policy `edit on`.

use crate::open_file::OpenFile;

impl OpenFile {
    /// The shell calls this before each [`OpenFile::on_open`] by an NFS server.
    pub fn export(&mut self) {
        self.is_exported = true;
    }

    /// Returns true if the last handle is closed, and the changes could not be stored. The shell
    /// then keeps the file and tries again, because an NFS client may still send an `fsync` for
    /// them.
    pub fn has_stranded_changes(&self) -> bool {
        self.is_exported && self.handles.is_empty() && self.unsaved.is_some()
    }
}
