//! Blocks on the disks of a test cluster, found as `docs/design/formats.md` describes them.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const ENTRY_BYTES: usize = 256;
const TABLE_BYTES: usize = 256 * ENTRY_BYTES;
const PAGE_BYTES: u64 = 4096;

/// A block in a file of its own, or in a pack.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredBlock {
    pub path: PathBuf,
    /// Where its data begins in the file.
    offset: u64,
}

impl StoredBlock {
    /// The blocks in a file; none if the file is gone.
    pub(crate) fn all_in(path: &Path) -> Vec<Self> {
        let at = |offset| Self {
            path: path.to_owned(),
            offset,
        };
        let Ok(file) = File::open(path) else {
            return Vec::new();
        };
        if !path.parent().is_some_and(|dir| dir.ends_with("packs")) {
            return vec![at(0)];
        }
        let mut table = vec![0; TABLE_BYTES];
        file.read_exact_at(&mut table, 0).ok(); // a new pack is empty
        let first_page = |entry: &[u8]| u16::from_le_bytes([entry[8], entry[9]]);
        let pages = table.chunks(ENTRY_BYTES).map(first_page);
        let used = pages.filter(|page| *page > 0);
        used.map(|page| at(u64::from(page) * PAGE_BYTES)).collect()
    }

    /// Returns false once the block is erased.
    pub fn exists(&self) -> bool {
        Self::all_in(&self.path).contains(self)
    }

    /// Returns true if the block begins with the beginning of a page of `content`. Parity does not.
    pub fn begins_with_part_of(&self, content: &[u8]) -> bool {
        let mut beginning = [0; 32];
        let read = |file: File| file.read_exact_at(&mut beginning, self.offset);
        let mut pages = content.chunks(PAGE_BYTES as usize);
        File::open(&self.path).and_then(read).is_ok()
            && pages.any(|page| page.starts_with(&beginning))
    }

    /// Flips a bit of its first page.
    pub fn rot(&self) -> Result<()> {
        let (at, mut byte) = (self.offset + 2345, [0]);
        let file = OpenOptions::new().read(true).write(true).open(&self.path);
        file.and_then(|file| {
            file.read_exact_at(&mut byte, at)?;
            file.write_all_at(&[byte[0] ^ 0x08], at)
        })
        .with_context(|| format!("damage {}", self.path.display()))
    }
}
