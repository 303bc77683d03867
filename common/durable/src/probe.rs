//! Tests a disk with a real write.

use std::io::{self, Write as _};
use std::path::Path;

/// Writes and syncs so many bytes in a new file in `dir`. The file has no name, so nothing is left.
///
/// # Errors
/// Those of the file system, such as `ReadOnlyFilesystem`. On a frozen one, the call does not end.
pub fn probe_write(dir: &Path, bytes: usize) -> io::Result<()> {
    let mut file = tempfile::tempfile_in(dir)?;
    file.write_all(&vec![0; bytes])?;
    file.sync_data()
}
