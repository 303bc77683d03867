//! Where work on trees sorts the entries of a large directory (`docs/design/performance.md`).

use std::io::Cursor;

use eggs_collections::ScratchSpace;

/// Files without names in `$TMPDIR`. If the process cannot create any there, it sorts in memory.
pub const TREE_SCRATCH: ScratchSpace = ScratchSpace(|| {
    Ok(match tempfile::tempfile() {
        Ok(file) => Box::new(file),
        Err(_) => Box::new(Cursor::new(Vec::new())),
    })
});
