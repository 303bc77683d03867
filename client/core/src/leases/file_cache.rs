//! Cache of the files that leases of directories cover.
//!
//! Pure. An entry counts only while the lease of its directory lasts, and while no other client
//! could have changed that directory since. The directory cache checks both.
//!
//! **Invariant:** an entry comes from the reply to a request for a lease, and this client has not
//! changed the file since it sent that request. Or it is the result of a change by this client that
//! overlapped no other.
//!
//! **Invariant:** a file is either packed or in use. Each change of its entry unpacks it first.

use crate::memory_cache::bounded_cache;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use eggs_collections::PackedMap;
use eggs_proto::shard::LeasedFile;
use eggs_proto::{Attributes, Extent, ExtentBody, InodeId, NameHash};
use quick_cache::Weighter;
use quick_cache::unsync::Cache;
use serde::{Deserialize, Serialize};

/// The memory of the entries in use, and again of the packed ones, in bytes.
const BYTES_MAX: usize = 128 << 20;
/// Approximate memory of an entry, and of each of its extents, without inline content.
const ENTRY_BYTES: usize = 256;

#[derive(Debug)]
pub(super) struct FileCache {
    files: Cache<InodeId, CachedFile, FileWeighter>,
    packed: PackedMap<PackedFile>,
    /// The unfinished changes of this client, by file.
    changing: HashMap<InodeId, UnfinishedChanges>,
    /// The requests for leases that are under way, by their directory.
    requests: HashMap<InodeId, OpenRequests>,
}

#[derive(Debug, Default)]
struct OpenRequests {
    count: u32,
    /// The files whose changes have ended since the first of them was sent.
    spoiled: HashSet<InodeId>,
}

/// The changes of one name or file that this client has sent.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct UnfinishedChanges {
    pub(super) count: u32,
    /// True if changes overlapped, so that their order is unknown.
    pub(super) overlap: bool,
}

/// The lease that an entry comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileOrigin {
    pub(super) dir: InodeId,
    /// The logical time at which its first reply has arrived.
    pub(super) listing: u64,
}

#[derive(Debug)]
pub(super) struct CachedFile {
    pub(super) origin: FileOrigin,
    pub(super) attributes: Attributes,
    /// The hash of its name.
    pub(super) hash: NameHash,
    /// They stay until a reader misses a block. Repair moves blocks without waiting for leases.
    pub(super) extents: Option<Arc<[Extent]>>,
    /// True if no lease tells its extents, because they are too many.
    pub(super) is_large: bool,
    /// The next file of the listing whose content is in blocks.
    pub(super) next: Option<InodeId>,
}

/// A [`CachedFile`] with the fields of varying length at its end.
#[derive(Debug, Serialize, Deserialize)]
struct PackedFile {
    /// Without its sizes.
    attributes: Attributes,
    is_large: bool,
    origin: FileOrigin,
    hash: NameHash,
    next: Option<InodeId>,
    size: u64,
    physical_bytes: u64,
    extents: Option<Vec<Extent>>,
}

impl From<CachedFile> for PackedFile {
    fn from(mut file: CachedFile) -> Self {
        Self {
            size: std::mem::take(&mut file.attributes.size),
            physical_bytes: std::mem::take(&mut file.attributes.physical_bytes),
            attributes: file.attributes,
            is_large: file.is_large,
            origin: file.origin,
            hash: file.hash,
            next: file.next,
            extents: file.extents.as_deref().map(Vec::from),
        }
    }
}

impl From<PackedFile> for CachedFile {
    fn from(file: PackedFile) -> Self {
        Self {
            origin: file.origin,
            attributes: Attributes {
                size: file.size,
                physical_bytes: file.physical_bytes,
                ..file.attributes
            },
            hash: file.hash,
            extents: file.extents.map(Arc::from),
            is_large: file.is_large,
            next: file.next,
        }
    }
}

fn new_table() -> Cache<InodeId, CachedFile, FileWeighter> {
    bounded_cache(BYTES_MAX / ENTRY_BYTES, BYTES_MAX, FileWeighter)
}

impl Default for FileCache {
    fn default() -> Self {
        Self {
            files: new_table(),
            packed: PackedMap::default(),
            changing: HashMap::new(),
            requests: HashMap::new(),
        }
    }
}

struct FileWeighter;

impl Weighter<InodeId, CachedFile> for FileWeighter {
    fn weight(&self, _: &InodeId, file: &CachedFile) -> u64 {
        let of_extent = |extent: &Extent| match &extent.body {
            ExtentBody::Inline(content) => ENTRY_BYTES + content.len(),
            ExtentBody::Hole | ExtentBody::Blocks { .. } => ENTRY_BYTES,
        };
        let extents = file.extents.as_deref().unwrap_or_default();
        (ENTRY_BYTES + extents.iter().map(of_extent).sum::<usize>()) as u64
    }
}

impl FileCache {
    /// Returns a file unless it is packed.
    pub(super) fn get(&self, file: InodeId) -> Option<&CachedFile> {
        self.files.get(&file)
    }

    /// Returns a file, also if it is packed.
    pub(super) fn unpack_file(&mut self, file: InodeId) -> Option<&CachedFile> {
        if !file.is_directory() && !self.files.contains_key(&file) {
            self.files.insert(file, self.packed.take(file)?.into());
        }
        self.files.peek(&file)
    }

    pub(super) fn unpacked_count(&self) -> usize {
        self.files.len()
    }

    pub(super) fn unpacked_files(&self) -> impl Iterator<Item = InodeId> {
        self.files.iter().map(|(file, _)| *file)
    }

    pub(super) const fn packed_bytes(&self) -> usize {
        self.packed.bytes()
    }

    pub(super) fn pack_files(&mut self, files: &[InodeId]) {
        let files = files.iter().filter_map(|file| self.files.remove(file));
        (self.packed).insert_all(files.map(|(inode, file)| (inode, file.into())));
        while self.packed.pop_beyond(BYTES_MAX).is_some() {}
    }

    /// Replaces the table, which never shrinks by itself.
    pub(super) fn shrink_table(&mut self) {
        for (inode, file) in std::mem::replace(&mut self.files, new_table()).drain() {
            self.files.insert(inode, file);
        }
    }

    /// Drops a file whose name this client changes.
    pub(super) fn forget_file(&mut self, file: InodeId) {
        if let Some(changes) = self.changing.get_mut(&file) {
            changes.overlap = true;
        }
        if self.files.remove(&file).is_none() {
            self.packed.take(file);
        }
    }

    /// Registers a change of this client. [`FileCache::end_change`] must follow.
    pub(super) fn begin_change(&mut self, file: InodeId) {
        self.forget_file(file);
        self.changing.entry(file).or_default().count += 1;
    }

    /// Ends a change. `result` is what it has made of the file, if a lease covers that.
    pub(super) fn end_change(&mut self, file: InodeId, result: Option<CachedFile>) {
        match self.changing.get_mut(&file) {
            Some(changes) if changes.count > 1 => changes.count -= 1,
            Some(_) | None => {
                let was_alone = self.changing.remove(&file).is_some_and(|it| !it.overlap);
                if let Some(result) = result.filter(|_| was_alone) {
                    self.insert_file(result);
                }
            }
        }
        for (dir, requests) in &mut self.requests {
            if dir.shard() == file.shard() {
                requests.spoiled.insert(file);
            }
        }
    }

    /// Registers a request for a lease. [`FileCache::end_request`] must follow.
    pub(super) fn begin_request(&mut self, dir: InodeId) {
        self.requests.entry(dir).or_default().count += 1;
    }

    /// Caches the files of a reply, which are in the order of the listing, each after the hash of
    /// its name. `has_all_extents` says that files without extents are large.
    pub(super) fn end_request(
        &mut self,
        origin: FileOrigin,
        files: Vec<(NameHash, LeasedFile)>,
        has_all_extents: bool,
    ) {
        let Some(mut open) = self.requests.remove(&origin.dir) else {
            return;
        };
        let mut next = None;
        for (hash, told) in files.into_iter().rev() {
            let inode = told.attributes.inode;
            if open.spoiled.contains(&inode) || self.changing.contains_key(&inode) {
                continue;
            }
            let known = self.unpack_file(inode).filter(|it| it.origin == origin);
            let file = CachedFile {
                origin,
                attributes: told.attributes,
                hash,
                is_large: known.is_some_and(|it| it.is_large)
                    || (has_all_extents && told.extents.is_none()),
                extents: (told.extents.map(Arc::from)).or_else(|| known?.extents.clone()),
                next,
            };
            if file.attributes.physical_bytes > 0 {
                next = Some(inode);
            }
            self.files.insert(inode, file);
        }
        open.count -= 1;
        if open.count > 0 {
            self.requests.insert(origin.dir, open);
        }
    }

    /// Drops the extents of a file, because its blocks may have moved.
    pub(super) fn forget_extents(&mut self, file: InodeId) {
        self.unpack_file(file);
        if let Some(mut cached) = self.files.get_mut(&file) {
            cached.extents = None;
        }
    }

    fn insert_file(&mut self, file: CachedFile) {
        self.forget_file(file.attributes.inode);
        self.files.insert(file.attributes.inode, file);
    }
}
