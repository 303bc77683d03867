//! Packs idle directories and files, so that a later use finds them as they were
//! (`docs/design/performance.md`).
//!
//! Dropping them would cost the next epoch of a training job a query for each sample that no page
//! of names covers.
//!
//! **Invariant:** a directory is either packed or in use. A packed one has no lease that a leader
//! could recall, and each change of it unpacks it first.

use std::time::Duration;

use eggs_proto::InodeId;

use super::{CachedDirectory, DirectoryCache, DirectoryUse, NameState};

/// The memory of all packed directories, in bytes. Beyond that, the oldest ones are dropped.
const PACKED_BYTES_MAX: usize = 64 << 20;
/// A directory is packed after this time without a use. The time doubles with each unpacking,
/// because a single lookup pays for all names.
const IDLE_MIN: Duration = Duration::from_secs(if cfg!(test) { 0 } else { 2 });
const DOUBLINGS_MAX: u8 = 9;

impl CachedDirectory {
    fn is_packable(&self, now: Duration, dir: InodeId) -> bool {
        self.is_idle(now, dir)
            && self.delegated_until.is_zero()
            && self.needed.0 + IDLE_MIN * (1 << self.unpackings) <= now
    }
}

impl DirectoryCache {
    /// The number of directories, names and files that are not packed.
    pub(crate) fn unpacked_count(&self) -> usize {
        self.directories.len() + self.names + self.files.unpacked_count()
    }

    /// The files that are not packed, and the directories that are idle.
    pub(crate) fn list_packable(&self, now: Duration) -> Vec<InodeId> {
        let directories = self.directories.iter();
        let idle = directories.filter(|(dir, it)| it.is_packable(now, **dir));
        let idle = idle.map(|(dir, _)| *dir);
        idle.chain(self.files.unpacked_files()).collect()
    }

    /// Packs these files, and those of these directories that are still idle.
    pub(crate) fn pack_inodes(&mut self, now: Duration, inodes: &[InodeId]) {
        self.files.pack_files(inodes);
        self.packed.insert_all(inodes.iter().filter_map(|&dir| {
            self.directories
                .get(&dir)?
                .is_packable(now, dir)
                .then_some(())?;
            let directory = self.directories.remove(&dir)?;
            self.names -= directory.names.weight();
            Some((dir, directory))
        }));
        while self.packed.pop_beyond(PACKED_BYTES_MAX).is_some() {}
    }

    /// Frees the room of the entries that were packed.
    pub(crate) fn shrink_tables(&mut self) {
        self.directories.shrink_to_fit();
        self.files.shrink_table();
    }

    #[cfg(test)]
    pub(crate) const fn packed_bytes(&self) -> usize {
        self.packed.bytes() + self.files.packed_bytes()
    }

    /// Makes a file and its directory visible to the methods that only read.
    pub(crate) fn unpack_file(&mut self, file: InodeId) {
        if let Some(dir) = self.files.unpack_file(file).map(|it| it.origin.dir) {
            self.unpack_directory(dir);
        }
    }

    pub(crate) fn unpack_directory(&mut self, dir: InodeId) {
        if !self.directories.contains_key(&dir)
            && let Some(mut directory) = self.packed.take(dir)
        {
            directory.unpackings = DOUBLINGS_MAX.min(directory.unpackings + 1);
            self.names += directory.names.weight();
            self.directories.insert(dir, directory);
        }
    }

    /// Unpacks a directory, and the file that a lookup in it leads to.
    pub(crate) fn unpack_for_use(&mut self, dir: InodeId, used: DirectoryUse<'_>) {
        self.unpack_directory(dir);
        if let DirectoryUse::Lookup(name) = used
            && self.files.packed_bytes() > 0
            && let Some(directory) = self.directories.get(&dir)
            && let NameState::Inode(inode, _) = directory.name_state(dir, name)
        {
            self.files.unpack_file(inode);
        }
    }

    /// Returns the entry of a directory, which may be new.
    pub(super) fn provide_directory(&mut self, dir: InodeId) -> &mut CachedDirectory {
        self.unpack_directory(dir);
        self.directories.entry(dir).or_default()
    }
}
