//! The digest of a tree on a local file system.

use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use eggs_proto::snapshot::MerkleDigest;
use rustix::fs::{Mode, OFlags};
use tokio::task::spawn_blocking;

use super::{
    CHUNK_BYTES, ContentHasher, DigestDetail, DirectoryHasher, SnapshotProgress, hash_bytes,
};
use crate::fold_tree;
use crate::tree::{PathContext as _, PathError};

struct LocalEntry {
    path: PathBuf,
    metadata: Metadata,
}

/// Computes the digest of a local directory or file, as a snapshot of it would have it. Follows no
/// symlink except `path` itself. Listing directories blocks the calling thread.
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
        let below = entry.metadata.is_dir().then(|| entry.list_sorted());
        Ok((entry, below.transpose()?.unwrap_or_default()))
    };
    let leave = |entry: LocalEntry, below: Vec<(LocalEntry, MerkleDigest)>| async {
        if entry.metadata.is_dir() {
            let mut hasher = DirectoryHasher::new();
            for (child, digest) in below {
                hasher.add_entry(child.name(), child.metadata.mode(), digest);
            }
            return Ok((entry, hasher.finish()));
        }
        let (path, shared) = (entry.path.clone(), progress.clone());
        let hashing = spawn_blocking(move || entry.hash_leaf(&shared).map(|it| (entry, it)));
        let hashed = hashing.await.unwrap_or_else(|lost| Err(lost.into()));
        progress.hashed_files.fetch_add(1, Ordering::Relaxed);
        hashed.with_path("read", path)
    };
    let top = LocalEntry { path, metadata };
    Ok(fold_tree(top, enter, leave).await?.1)
}

impl LocalEntry {
    fn name(&self) -> &[u8] {
        self.path.file_name().unwrap_or_default().as_bytes()
    }

    /// Lists this directory in the order of the digest.
    fn list_sorted(&self) -> Result<Vec<Self>, PathError> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(&self.path).with_path("list", &self.path)? {
            let entry = entry.with_path("list", &self.path)?;
            let path = entry.path();
            let metadata = entry.metadata().with_path("read", &path)?;
            entries.push(Self { path, metadata });
        }
        entries.sort_by_cached_key(|entry| {
            let suffix: &[u8] = if entry.metadata.is_dir() { b"/" } else { b"" };
            [entry.name(), suffix].concat()
        });
        Ok(entries)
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
            return Err(io::Error::other(
                "another program has replaced it; try again",
            ));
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
        let missing = digest("missing").await.unwrap_err().to_string();
        assert!(missing.contains("missing: No such file"), "{missing}");
    }
}
