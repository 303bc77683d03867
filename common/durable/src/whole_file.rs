//! Atomic replacement of a small file.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use crate::sync_directory;

/// A small file that is replaced atomically.
///
/// **Invariant:** `path` always has the complete content of one earlier write. After a successful
/// write it has the new content, even after a power cut.
#[derive(Clone, Copy, Debug)]
pub struct WholeFile<'a> {
    pub path: &'a Path,
    /// Temporary name on the same file system. An existing file of this name is removed.
    pub unfinished: &'a Path,
    pub mode: u32,
}

impl WholeFile<'_> {
    pub fn write(&self, bytes: &[u8]) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.unfinished))?;
        // A new file has exactly these permissions, and no other process has it open.
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(self.mode)
            .open(self.unfinished)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(self.unfinished, self.path)?;
        match self.path.parent() {
            Some(dir) if !dir.as_os_str().is_empty() => sync_directory(dir),
            Some(_) | None => sync_directory(Path::new(".")),
        }
    }
}

/// Replaces a file that only its owner may read. `NAME.new` beside it is the temporary name.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let file = WholeFile {
        path,
        unfinished: &path.with_extension("new"),
        mode: 0o600,
    };
    file.write(bytes)
}

/// Turns the removal of a missing file or directory into a success.
pub fn ignore_missing(removal: io::Result<()>) -> io::Result<()> {
    match removal {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}
