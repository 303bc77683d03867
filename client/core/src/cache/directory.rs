//! The directory of a cache: exclusive use, and removal of other format versions.

use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::format::{FILE_NAME, FILE_PREFIX};

/// Why a directory cannot serve as a cache.
#[derive(Debug, thiserror::Error)]
pub enum CacheError {
    /// Another process uses the directory. The program may continue without a cache.
    #[error("the cache {path} is in use by another process")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The size is out of range.
    #[error("the cache size of {bytes} bytes is out of range: choose 16 MiB to 16 TiB")]
    Size {
        /// The requested size, in bytes.
        bytes: u64,
    },
    /// A system call failed.
    #[error("{action} {path}: {source}")]
    Io {
        /// The attempted operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
}

pub(super) fn io_error(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> CacheError {
    let path = path.to_owned();
    move |source| CacheError::Io {
        action,
        path,
        source,
    }
}

/// An exclusively locked directory. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct CacheDirectory {
    /// The cache file of the current format version.
    pub file: File,
    pub lock: File,
}

impl CacheDirectory {
    /// Creates the directory if necessary, locks it, and removes files of other format versions.
    ///
    /// Only its owner may read a new directory, because it contains file content regardless of
    /// modes.
    pub fn lock(path: &Path) -> Result<Self, CacheError> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(io_error("create directory", path))?;
        let lock_path = path.join("lock");
        let lock = open_private(&lock_path).map_err(io_error("open", &lock_path))?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => {
                let path = path.to_owned();
                return Err(CacheError::InUse { path });
            }
            Err(error) => return Err(io_error("lock", &lock_path)(error.into())),
        }
        remove_other_versions(path)?;
        let file_path = path.join(FILE_NAME);
        let file = open_private(&file_path).map_err(io_error("open", &file_path))?;
        Ok(Self { file, lock })
    }
}

fn open_private(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true).create(true).truncate(false);
    options.mode(0o600).open(path)
}

/// Removes only cache files. Other files in the directory belong to the user.
fn remove_other_versions(path: &Path) -> Result<(), CacheError> {
    for entry in std::fs::read_dir(path).map_err(io_error("list directory", path))? {
        let entry = entry.map_err(io_error("list directory", path))?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let version = name.strip_prefix(FILE_PREFIX).unwrap_or_default();
        let is_version = !version.is_empty() && version.bytes().all(|byte| byte.is_ascii_digit());
        if is_version && name != FILE_NAME {
            let path = entry.path();
            std::fs::remove_file(&path).map_err(io_error("remove", &path))?;
            tracing::info!(path = %path.display(), "removed a read cache of another format version");
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn a_directory_has_one_user_at_a_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a/b");
        let first = CacheDirectory::lock(&path).unwrap();
        assert!(matches!(
            CacheDirectory::lock(&path),
            Err(CacheError::InUse { .. })
        ));
        drop(first);
        CacheDirectory::lock(&path).unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&path), 0o700);
        assert_eq!(mode(&path.join(FILE_NAME)), 0o600);
    }

    #[test]
    fn open_removes_only_cache_files_of_other_versions() {
        let dir = tempfile::tempdir().unwrap();
        let names = [
            "cache-0",
            "cache-12",
            "cache-1",
            "cache-",
            "cache-1.bak",
            "notes",
        ];
        for name in names {
            std::fs::write(dir.path().join(name), name).unwrap();
        }
        CacheDirectory::lock(dir.path()).unwrap();
        let there: Vec<bool> = names.iter().map(|n| dir.path().join(n).exists()).collect();
        assert_eq!(there, [false, false, true, true, true, true]);
    }

    #[test]
    fn error_names_a_path_that_is_no_directory() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = CacheDirectory::lock(file.path()).unwrap_err().to_string();
        assert!(
            error.contains(&file.path().display().to_string()),
            "{error}"
        );
    }
}
