//! A cache of open block files, which saves directory lookups.
//!
//! Blocks never change, so an open file stays valid until its block is erased.
//!
//! **Invariant:** at most twice [`GENERATION_MAX`] files are open.
//!
//! **Invariant:** a lookup ([`OpenBlocks::with_file`]) never closes a file. Closing an erased file
//! frees its space, which takes time.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_proto::BlockId;
use parking_lot::Mutex;

use crate::access::BlockFile;

/// Most files in the young generation.
const GENERATION_MAX: usize = 128;

/// The open files of one disk, in two generations by their last use.
#[derive(Debug, Default)]
pub(crate) struct OpenBlocks(Mutex<FileGenerations>);

#[derive(Debug, Default)]
struct FileGenerations {
    young: HashMap<BlockId, Arc<BlockFile>>,
    old: HashMap<BlockId, Arc<BlockFile>>,
}

impl OpenBlocks {
    /// The file of a block, if it is open.
    pub fn get(&self, block: BlockId) -> Option<Arc<BlockFile>> {
        let mut generations = self.0.lock();
        generations.find_file(block).cloned()
    }

    /// Calls `look` with the open file of a block. Other threads wait meanwhile.
    pub fn with_file<T>(&self, block: BlockId, look: impl FnOnce(&BlockFile) -> T) -> Option<T> {
        let mut generations = self.0.lock();
        generations.find_file(block).map(|file| look(file))
    }

    /// Keeps a file open.
    pub fn keep_open(&self, block: BlockId, file: Arc<BlockFile>) {
        let mut generations = self.0.lock();
        let closed = generations.add_file(block, file);
        drop(generations);
        drop(closed);
    }

    /// Removes the file of an erased block.
    pub fn forget_block(&self, block: BlockId) {
        let mut generations = self.0.lock();
        let closed = (
            generations.young.remove(&block),
            generations.old.remove(&block),
        );
        drop(generations);
        drop(closed);
    }
}

impl FileGenerations {
    fn find_file(&mut self, block: BlockId) -> Option<&Arc<BlockFile>> {
        // A used file moves to the young generation if there is room. Otherwise it stays in the old
        // one, so that no file is closed here.
        if self.young.len() < GENERATION_MAX
            && let Some(file) = self.old.remove(&block)
        {
            self.young.insert(block, file);
        }
        self.young.get(&block).or_else(|| self.old.get(&block))
    }

    /// Adds a file and returns the files to close.
    fn add_file(
        &mut self,
        block: BlockId,
        file: Arc<BlockFile>,
    ) -> HashMap<BlockId, Arc<BlockFile>> {
        let mut closed = HashMap::new();
        if self.young.len() >= GENERATION_MAX {
            closed = std::mem::replace(&mut self.old, std::mem::take(&mut self.young));
        }
        let known = [self.old.remove(&block), self.young.insert(block, file)];
        closed.extend(known.into_iter().flatten().map(|file| (block, file)));
        closed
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
        for block in 1..10 * GENERATION_MAX as u64 {
            open.keep_open(BlockId(block), file());
            assert!(open.get(BlockId(0)).is_some(), "closed at {block}");
            let generations = open.0.lock();
            assert!(generations.young.len() <= GENERATION_MAX);
            assert!(generations.old.len() <= GENERATION_MAX);
        }
        assert!(open.get(BlockId(1)).is_none());
        open.forget_block(BlockId(0));
        assert!(open.with_file(BlockId(0), |file| file.size).is_none());
    }
}
