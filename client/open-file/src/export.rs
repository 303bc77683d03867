//! A file that an NFS server has open for its clients (ADR 98).
//!
//! The server opens and closes files when it likes, so these calls say nothing about the clients.
//! It calls `fsync` through any handle, and it does not pass the errors of `close` on.
//! Otherwise it is a program like any other under the policy `edit on`.

use crate::open_file::OpenFile;

impl OpenFile {
    /// Comes before each [`OpenFile::on_open`] by an NFS server.
    pub fn export(&mut self) {
        self.is_exported = true;
    }

    /// Returns true if the last handle is gone, and its changes could not be stored. The shell
    /// keeps the file and tries again: a client may yet ask for them with an `fsync`.
    pub fn has_stranded_changes(&self) -> bool {
        self.is_exported && self.handles.is_empty() && self.unsaved.is_some()
    }
}
