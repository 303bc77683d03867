//! A cache of open block files, which saves directory lookups.
//!
//! Blocks never change, so an open file stays valid until its block is erased.
//!
//! **Invariant:** at most [`OPEN_MAX`] files are open.
//!
//! **Invariant:** a lookup ([`OpenBlocks::with_file`]) never closes a file. Closing an erased file
//! frees its space, which takes time.

use std::sync::Arc;

use eggs_proto::BlockId;
use parking_lot::Mutex;
use quick_cache::unsync::Cache;

use crate::access::BlockFile;

const OPEN_MAX: usize = 256;

#[derive(Debug)]
pub(crate) struct OpenBlocks(Mutex<Cache<BlockId, Arc<BlockFile>>>);

impl Default for OpenBlocks {
    fn default() -> Self {
        Self(Cache::new(OPEN_MAX).into())
    }
}

impl OpenBlocks {
    pub fn get(&self, block: BlockId) -> Option<Arc<BlockFile>> {
        self.0.lock().get(&block).cloned()
    }

    /// Calls `look` with the open file of a block. Other threads wait meanwhile.
    pub fn with_file<T>(&self, block: BlockId, look: impl FnOnce(&BlockFile) -> T) -> Option<T> {
        self.0.lock().get(&block).map(|file| look(file))
    }

    pub fn keep_open(&self, block: BlockId, file: Arc<BlockFile>) {
        self.0.lock().insert(block, file);
    }

    /// Removes the file of an erased block.
    pub fn forget_block(&self, block: BlockId) {
        let _closed_after_the_unlock = self.0.lock().remove(&block);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file() -> Arc<BlockFile> {
        Arc::new(BlockFile {
            file: tempfile::tempfile().unwrap(),
            size: 4096,
            packed: None,
        })
    }

    #[test]
    fn file_cache_is_bounded_and_keeps_used_files_open() {
        let open = OpenBlocks::default();
        open.keep_open(BlockId(0), file());
        for block in 1..5 * OPEN_MAX as u64 {
            open.keep_open(BlockId(block), file());
            assert!(open.get(BlockId(0)).is_some(), "closed at {block}");
            assert!(open.0.lock().len() <= OPEN_MAX);
        }
        assert!(open.get(BlockId(500)).is_none());
        open.forget_block(BlockId(0));
        assert!(open.with_file(BlockId(0), |file| file.size).is_none());
    }
}
