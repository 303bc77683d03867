//! The directory of a backup.
//!
//! ```text
//! pieces/HH/NAME     rows, named by their SHA-256
//! images/NUMBER      images; the newest has the largest number
//! known              the pieces of the last run, for the next one
//! lock               held by the writer
//! readers            held by readers, and by a run that removes images
//! ```

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use eggs_proto::image::PieceId;
use rustix::fs::{FlockOperation, flock, syncfs};
use rustix::io::Errno;

use super::image::BackupImage;
use super::known::KnownGroups;
use crate::error::{AdminError, AdminResult, reject};

/// File extension of incomplete pieces.
pub(super) const UNFINISHED: &str = "new";

/// Version of the file `known`. A file of another version is ignored.
const KNOWN_FORMAT: u32 = 1;

/// The file that readers lock.
const READERS: &str = "readers";

pub(super) struct BackupStore {
    dir: PathBuf,
    /// The lock for reading or writing. A read-only copy may have none.
    _lock: Option<File>,
}

impl BackupStore {
    pub(super) fn open(dir: &Path) -> AdminResult<Self> {
        let images = dir.join("images");
        match fs::metadata(&images) {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Err(no_backup(dir)),
            Err(error) if error.kind() == ErrorKind::NotFound => return Err(no_backup(dir)),
            Err(error) => return Err(AdminError::for_file("read", &images, error)),
        }
        let lock = File::open(dir.join(READERS)).ok();
        if let Some(lock) = &lock {
            // Continues without the lock, because a run that removes images ends soon.
            flock(lock, FlockOperation::LockShared).ok();
        }
        Ok(Self {
            dir: dir.to_owned(),
            _lock: lock,
        })
    }

    /// Opens or makes a backup for writing. It contains keys of disks, so only its owner may read
    /// it.
    pub(super) fn create(dir: &Path) -> AdminResult<Self> {
        let failed = |error| AdminError::for_file("write to", dir, error);
        let shown = dir.display();
        if fs::read_dir(dir).is_ok_and(|mut entries| entries.next().is_some())
            && !dir.join("images").is_dir()
        {
            reject!("{shown} is neither empty nor a backup; choose another directory");
        }
        for part in ["images", "pieces"] {
            create_private_dir(&dir.join(part)).map_err(failed)?;
        }
        private_options().open(dir.join(READERS)).map_err(failed)?;
        let lock = private_options().open(dir.join("lock")).map_err(failed)?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            reject!("another backup into {shown} is running; wait until it has ended");
        }
        Ok(Self {
            dir: dir.to_owned(),
            _lock: Some(lock),
        })
    }

    /// Locks readers out until the result is dropped. `None` if there are readers.
    pub(super) fn lock_out_readers(&self) -> AdminResult<Option<File>> {
        let path = self.dir.join(READERS);
        let failed = |error| AdminError::for_file("lock", &path, error);
        let lock = private_options().open(&path).map_err(failed)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Some(lock)),
            Err(Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(failed(error.into())),
        }
    }

    pub(super) fn pieces_dir(&self) -> PathBuf {
        self.dir.join("pieces")
    }

    fn piece_path(&self, id: PieceId) -> PathBuf {
        let name = id.to_string();
        self.pieces_dir().join(&name[..2]).join(name)
    }

    /// Reads and verifies a piece. The error names it.
    pub(super) fn read_piece(&self, id: PieceId) -> Result<Vec<u8>, String> {
        let path = self.piece_path(id);
        let bytes = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        if PieceId::of_bytes(&bytes) != id {
            return Err(format!("{} is damaged", path.display()));
        }
        Ok(bytes)
    }

    /// Stores a piece. It becomes durable with the next image.
    pub(super) fn write_piece(&self, id: PieceId, bytes: &[u8]) -> AdminResult<()> {
        let path = self.piece_path(id);
        let failed = |error| AdminError::for_file("write", &path, error);
        let dir = path.parent().expect("it is below pieces");
        create_private_dir(dir).map_err(failed)?;
        let unfinished = path.with_extension(UNFINISHED);
        let mut file = private_options()
            .truncate(true)
            .open(&unfinished)
            .map_err(failed)?;
        file.write_all(bytes).map_err(failed)?;
        fs::rename(&unfinished, &path).map_err(failed)
    }

    /// The length of a piece's file, if it has one.
    pub(super) fn piece_bytes(&self, id: PieceId) -> Option<u64> {
        Some(fs::metadata(self.piece_path(id)).ok()?.len())
    }

    /// What the last run has saved; nothing if that is missing or damaged.
    pub(super) fn read_known(&self) -> KnownGroups {
        let bytes = fs::read(self.dir.join("known")).unwrap_or_default();
        let checked = bytes
            .split_first_chunk()
            .filter(|(sum, body)| PieceId::of_bytes(body).0 == **sum);
        match checked.map(|(_, body)| eggs_proto::decode(body)) {
            Some(Ok((KNOWN_FORMAT, known))) => known,
            Some(_) | None => KnownGroups::new(),
        }
    }

    pub(super) fn write_known(&self, known: &KnownGroups) -> AdminResult<()> {
        let body = eggs_proto::encode(&(KNOWN_FORMAT, known));
        let bytes = [&PieceId::of_bytes(&body).0[..], &body].concat();
        self.publish_file(&self.dir.join("known"), &bytes)
    }

    pub(super) fn publish_image(&self, image: &BackupImage) -> AdminResult<()> {
        self.publish_file(&self.image_path(image.number), image.encode().as_bytes())
    }

    /// Makes all pieces durable, then writes a file that names them, atomically.
    fn publish_file(&self, path: &Path, bytes: &[u8]) -> AdminResult<()> {
        let failed = |error| AdminError::for_file("write", path, error);
        let dir = File::open(path.parent().expect("it is in the backup")).map_err(failed)?;
        syncfs(&dir).map_err(|error| failed(error.into()))?;
        let unfinished = path.with_file_name("unfinished");
        let mut file = private_options()
            .truncate(true)
            .open(&unfinished)
            .map_err(failed)?;
        file.write_all(bytes).map_err(failed)?;
        file.sync_all().map_err(failed)?;
        fs::rename(&unfinished, path).map_err(failed)?;
        dir.sync_all().map_err(failed)
    }

    fn image_path(&self, number: u64) -> PathBuf {
        self.dir.join("images").join(format!("{number:06}"))
    }

    /// Removes images, durably.
    pub(super) fn remove_images(&self, numbers: &[u64]) -> AdminResult<()> {
        for number in numbers {
            let path = self.image_path(*number);
            fs::remove_file(&path).map_err(|error| AdminError::for_file("remove", &path, error))?;
        }
        let images = self.dir.join("images");
        let synced = File::open(&images).and_then(|dir| dir.sync_all());
        synced.map_err(|error| AdminError::for_file("sync", &images, error))
    }

    /// The numbers of all images, in order.
    pub(super) fn image_numbers(&self) -> AdminResult<Vec<u64>> {
        let images = self.dir.join("images");
        let failed = |error| AdminError::for_file("read", &images, error);
        let mut numbers = Vec::new();
        for entry in fs::read_dir(&images).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name();
            numbers.extend(name.to_str().and_then(|name| name.parse::<u64>().ok()));
        }
        numbers.sort_unstable();
        Ok(numbers)
    }

    pub(super) fn newest_image(&self) -> AdminResult<Option<u64>> {
        Ok(self.image_numbers()?.last().copied())
    }

    /// An image by its number, or the newest.
    pub(super) fn read_image(&self, number: Option<u64>) -> AdminResult<BackupImage> {
        let number = match number {
            Some(number) => number,
            None => self.newest_image()?.ok_or_else(|| no_backup(&self.dir))?,
        };
        let path = self.image_path(number);
        let text = fs::read_to_string(&path)
            .map_err(|error| AdminError::for_file("read", &path, error))?;
        BackupImage::decode(&text).map_err(|why| {
            AdminError::Rejected(format!(
                "the image {} cannot be used: {why}",
                path.display()
            ))
        })
    }
}

fn create_private_dir(dir: &Path) -> std::io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

fn private_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(false).mode(0o600);
    options
}

fn no_backup(dir: &Path) -> AdminError {
    AdminError::Rejected(format!(
        "there is no backup in {}; `eggscli meta backup` makes one",
        dir.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_round_trip_and_damaged_ones_are_named() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("backup");
        assert!(BackupStore::open(&dir).is_err());
        let store = BackupStore::create(&dir).unwrap();
        assert!(BackupStore::create(&dir).is_err(), "it is locked");
        let id = PieceId::of_bytes(b"rows");
        assert!(store.read_piece(id).is_err());
        store.write_piece(id, b"rows").unwrap();
        assert_eq!(store.read_piece(id).unwrap(), b"rows");
        fs::write(store.piece_path(id), b"rose").unwrap();
        let why = store.read_piece(id).unwrap_err();
        assert!(
            why.contains(&id.to_string()) && why.contains("damaged"),
            "{why}"
        );
        store.write_piece(id, b"rows").unwrap();
        assert_eq!(store.read_piece(id).unwrap(), b"rows");
        assert_eq!(store.newest_image().unwrap(), None);
    }

    #[test]
    fn foreign_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("thesis.tex"), "x").unwrap();
        assert!(BackupStore::create(dir.path()).is_err());
    }
}
