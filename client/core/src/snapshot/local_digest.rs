//! The digest of a tree on a local file system.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::{ControlFlow, Range};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eggs_collections::{MergeSort, MergedRuns};
use eggs_proto::snapshot::MerkleDigest;
use rustix::fs::{Mode, OFlags};
use tokio::task::spawn_blocking;

use super::{
    CHUNK_BYTES, ContentHasher, DigestDetail, DirectoryHasher, SnapshotProgress, hash_bytes,
};
use crate::tree::{PathContext as _, PathError, TREE_SCRATCH, fold_in_batches};

/// Most entries of one directory that are hashed together, and in the memory of its sort.
const BATCH_ENTRIES: usize = if cfg!(test) { 2 } else { 4096 };

struct LocalEntry {
    path: PathBuf,
    metadata: Metadata,
}

/// A directory whose entries are hashed in batches.
struct OpenDirectory {
    hasher: DirectoryHasher,
    /// The names that no batch has had yet. That of a directory ends with `/`.
    rest: MergedRuns<Vec<u8>, ()>,
}

/// Computes the digest of a local directory or file, as a snapshot of it would have it. Follows no
/// symlink except `path` itself. Listing directories blocks the calling thread. The names of a
/// large directory are sorted in `$TMPDIR`.
///
/// # Errors
/// The first entry that cannot be read.
pub async fn digest_local(
    path: &Path,
    progress: &Arc<SnapshotProgress>,
) -> Result<MerkleDigest, PathError> {
    let metadata = path.metadata().with_path("read", path)?;
    let path = match metadata.is_dir() {
        true => path.to_owned(),
        false => path.canonicalize().with_path("read", path)?,
    };
    let enter = |entry: LocalEntry| async {
        let mut open = entry
            .metadata
            .is_dir()
            .then(|| entry.open_directory())
            .transpose()?;
        let below = open.as_mut().map(|open| entry.read_batch(open));
        let below = below.transpose()?.unwrap_or_default();
        Ok(((entry, open), below))
    };
    let leave = |(entry, open): (LocalEntry, Option<Box<OpenDirectory>>),
                 below: Vec<(LocalEntry, MerkleDigest)>| async {
        if let Some(mut open) = open {
            for (child, digest) in below {
                (open.hasher).add_entry(child.name(), child.metadata.mode(), digest);
            }
            let next = entry.read_batch(&mut open)?;
            return Ok(match next.is_empty() {
                true => ControlFlow::Break((entry, open.hasher.finish())),
                false => ControlFlow::Continue(((entry, Some(open)), next)),
            });
        }
        let (path, shared) = (entry.path.clone(), progress.clone());
        let hashing = spawn_blocking(move || entry.hash_leaf(&shared).map(|it| (entry, it)));
        let hashed = hashing.await.unwrap_or_else(|lost| Err(lost.into()));
        progress.hashed_files.fetch_add(1, Ordering::Relaxed);
        hashed.map(ControlFlow::Break).with_path("read", path)
    };
    let top = LocalEntry { path, metadata };
    Ok(fold_in_batches(top, enter, leave).await?.1)
}

impl LocalEntry {
    fn name(&self) -> &[u8] {
        self.path.file_name().unwrap_or_default().as_bytes()
    }

    /// Lists this directory in the order of the digest.
    fn open_directory(&self) -> Result<Box<OpenDirectory>, PathError> {
        let mut sort = MergeSort::new(TREE_SCRATCH, BATCH_ENTRIES);
        for entry in fs::read_dir(&self.path).with_path("list", &self.path)? {
            let entry = entry.with_path("list", &self.path)?;
            let mut key = entry.file_name().into_encoded_bytes();
            if entry.file_type().with_path("read", entry.path())?.is_dir() {
                key.push(b'/');
            }
            sort.push(key, ()).with_path("sort", &self.path)?;
        }
        Ok(Box::new(OpenDirectory {
            hasher: DirectoryHasher::new(),
            rest: sort.finish_in_one_run().with_path("sort", &self.path)?,
        }))
    }

    fn read_batch(&self, open: &mut OpenDirectory) -> Result<Vec<Self>, PathError> {
        let describe = |record: io::Result<(Vec<u8>, ())>| {
            let (key, ()) = record.with_path("sort", &self.path)?;
            let dir_name = key.strip_suffix(b"/");
            let path = self.path.join(OsStr::from_bytes(dir_name.unwrap_or(&key)));
            let metadata = path.symlink_metadata().with_path("read", &path)?;
            if metadata.is_dir() != dir_name.is_some() {
                return Err(replaced_meanwhile()).with_path("read", path);
            }
            Ok(Self { path, metadata })
        };
        open.rest
            .by_ref()
            .take(BATCH_ENTRIES)
            .map(describe)
            .collect()
    }

    fn hash_leaf(&self, progress: &SnapshotProgress) -> io::Result<MerkleDigest> {
        if self.metadata.is_symlink() {
            let target = fs::read_link(&self.path)?;
            return Ok(hash_bytes(target.as_os_str().as_bytes()));
        }
        if !self.metadata.is_file() {
            return Ok(hash_bytes(self.metadata.rdev().to_string().as_bytes()));
        }
        // A symlink or a pipe may have taken the name since the listing.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(&self.path, flags, Mode::empty())?);
        if !file.metadata()?.is_file() {
            return Err(replaced_meanwhile());
        }
        let size = file.metadata()?.len();
        let mut buffer = vec![0; size.min(CHUNK_BYTES) as usize];
        let (mut hasher, mut at) = (ContentHasher::new(size, DigestDetail::None), 0);
        while let Some(data) = find_local_data(&file, at..size) {
            let offset = data - data % CHUNK_BYTES;
            at = size.min(offset + CHUNK_BYTES);
            let chunk = &mut buffer[..(at - offset) as usize];
            file.read_exact_at(chunk, offset)?;
            hasher.add_chunk(offset, ContentHasher::hash_chunk(chunk));
            (progress.hashed_bytes).fetch_add(at - offset, Ordering::Relaxed);
        }
        Ok(hasher.finish().0)
    }
}

fn replaced_meanwhile() -> io::Error {
    io::Error::other("another program has replaced it; try again")
}

/// Returns the first position in a range of a local file that may not be in a hole.
pub fn find_local_data(file: &File, range: Range<u64>) -> Option<u64> {
    let found = match rustix::fs::seek(file, rustix::fs::SeekFrom::Data(range.start)) {
        Ok(found) => found.max(range.start),
        Err(rustix::io::Errno::NXIO) => range.end,
        Err(_) => range.start, // the file system cannot tell
    };
    (found < range.end).then_some(found)
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[tokio::test]
    async fn digest_covers_each_kind_of_entry_in_the_order_of_sort_keys() {
        let top = tempfile::tempdir().unwrap();
        let script = r"umask 022; mkdir -p a/empty; printf text >a.txt; ln -s a a0; mkfifo pipe
                       : >$(printf '\377')";
        let mut shell = Command::new("sh");
        shell.args(["-ec", script]).current_dir(&top);
        assert!(shell.status().unwrap().success());

        let (mut inner, mut outer) = (DirectoryHasher::new(), DirectoryHasher::new());
        inner.add_entry(b"empty", 0o040_755, DirectoryHasher::new().finish());
        outer.add_entry(b"a.txt", 0o100_644, hash_bytes(b"text"));
        outer.add_entry(b"a", 0o040_755, inner.finish());
        outer.add_entry(b"a0", 0o120_777, hash_bytes(b"a"));
        outer.add_entry(b"pipe", 0o010_644, hash_bytes(b"0"));
        outer.add_entry(b"\xff", 0o100_644, hash_bytes(b""));
        let digest = async |name| digest_local(&top.path().join(name), &Arc::default()).await;
        assert_eq!(digest("").await.unwrap(), outer.finish());
        assert_eq!(digest("a.txt").await.unwrap(), hash_bytes(b"text"));
        let (path, metadata) = (top.path().to_owned(), top.path().metadata().unwrap());
        let dir = LocalEntry { path, metadata };
        let batch = dir.read_batch(&mut dir.open_directory().unwrap()).unwrap();
        assert_eq!(batch.len(), BATCH_ENTRIES);
        let missing = digest("missing").await.unwrap_err().to_string();
        assert!(missing.contains("missing: No such file"), "{missing}");
    }
}
