//! Removes older images, and pieces that no remaining image needs.
//!
//! **Invariant:** a piece is removed only after all remaining images were read and none of them
//! lists it. Images are removed first, and durably. An interrupted run leaves unused pieces, which
//! the next run removes.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};

use eggs_proto::image::PieceId;

use super::store::{BackupStore, UNFINISHED};
use crate::error::{AdminError, AdminResult};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub(super) struct PrunedFiles {
    pub(super) images: u64,
    pub(super) pieces: u64,
    pub(super) bytes: u64,
}

/// Keeps the newest images. Returns `None` without removing any if a reader uses the backup.
pub(super) fn prune_images(
    store: &BackupStore,
    keep: NonZeroU64,
) -> AdminResult<Option<PrunedFiles>> {
    let Some(_alone) = store.lock_out_readers()? else {
        return Ok(None);
    };
    let numbers = store.image_numbers()?;
    let keep = usize::try_from(keep.get()).unwrap_or(usize::MAX);
    let (old, left) = numbers.split_at(numbers.len().saturating_sub(keep));
    let mut named = BTreeSet::new();
    for number in left {
        let image = store.read_image(Some(*number))?;
        let invalid = |cause| AdminError::Rejected(format!("image {number}: {cause}"));
        for piece in image.groups.iter().flat_map(|group| &group.pieces) {
            named.insert(piece.piece_id().map_err(invalid)?);
        }
    }
    store.remove_images(old)?;
    let mut pruned = PrunedFiles {
        images: old.len() as u64,
        ..PrunedFiles::default()
    };
    for path in files_below(&store.pieces_dir())? {
        if is_needed(&path, &named) {
            continue;
        }
        let failed = |error| AdminError::for_file("remove", &path, error);
        let bytes = fs::metadata(&path).map_err(failed)?.len();
        fs::remove_file(&path).map_err(failed)?;
        pruned.pieces += 1;
        pruned.bytes += bytes;
    }
    Ok(Some(pruned))
}

/// Whether a file is a listed piece, or not part of the backup.
fn is_needed(path: &Path, named: &BTreeSet<PieceId>) -> bool {
    let stem = path.file_stem().and_then(OsStr::to_str);
    let Some(id) = stem.and_then(|stem| stem.parse::<PieceId>().ok()) else {
        return true;
    };
    match path.extension() {
        None => named.contains(&id),
        Some(extension) => extension != UNFINISHED,
    }
}

fn files_below(dir: &Path) -> AdminResult<Vec<PathBuf>> {
    let mut files = Vec::new();
    for part in list_directory(dir)? {
        if part.is_dir() {
            files.extend(list_directory(&part)?);
        }
    }
    files.retain(|path| path.is_file());
    Ok(files)
}

fn list_directory(dir: &Path) -> AdminResult<Vec<PathBuf>> {
    let failed = |error| AdminError::for_file("read", dir, error);
    let entries = fs::read_dir(dir).map_err(failed)?;
    let paths = entries.map(|entry| entry.map(|entry| entry.path()));
    paths.collect::<Result<_, _>>().map_err(failed)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::super::image::{BackupImage, FORMAT, GroupImage};
    use super::*;

    /// A backup with one image per list of pieces.
    fn backup(images: &[&[&[u8]]]) -> (TempDir, BackupStore) {
        let dir = tempfile::tempdir().unwrap();
        let store = BackupStore::create(&dir.path().join("backup")).unwrap();
        for (at, pieces) in images.iter().enumerate() {
            let group = |rows: &&[u8]| {
                let id = PieceId::of_bytes(rows);
                store.write_piece(id, rows).unwrap();
                GroupImage::of_piece(id.to_string(), rows.len() as u64)
            };
            let image = BackupImage {
                format: FORMAT,
                number: 1 + at as u64,
                cluster: String::new(),
                time_ms: 0,
                groups: pieces.iter().map(group).collect(),
                disks: vec![],
                quotas: vec![],
                tracked_trees: vec![],
                identities: vec![],
                retention_locks: vec![],
                level: Default::default(),
            };
            store.publish_image(&image).unwrap();
        }
        (dir, store)
    }

    fn keep(store: &BackupStore, images: u64) -> Option<PrunedFiles> {
        prune_images(store, NonZeroU64::new(images).unwrap()).unwrap()
    }

    fn has(store: &BackupStore, rows: &[u8]) -> bool {
        store.read_piece(PieceId::of_bytes(rows)).is_ok()
    }

    const IMAGES: [&[&[u8]]; 3] = [&[b"old", b"all"], &[b"middle", b"all"], &[b"new", b"all"]];

    #[test]
    fn prune_keeps_pieces_of_remaining_images() {
        let (_dir, store) = backup(&IMAGES);
        assert_eq!(keep(&store, 9), Some(PrunedFiles::default()));
        let one = |bytes| {
            Some(PrunedFiles {
                images: 1,
                pieces: 1,
                bytes,
            })
        };
        assert_eq!(keep(&store, 2), one(3));
        assert_eq!(store.image_numbers().unwrap(), [2, 3]);
        assert!(!has(&store, b"old") && has(&store, b"middle") && has(&store, b"all"));
        assert_eq!(keep(&store, 1), one(6));
        assert!(!has(&store, b"middle") && has(&store, b"new") && has(&store, b"all"));
        assert_eq!(keep(&store, 1), Some(PrunedFiles::default()));
    }

    #[test]
    fn prune_removes_only_leftovers_of_interrupted_runs() {
        let (_dir, store) = backup(&IMAGES);
        store.remove_images(&[1]).unwrap();
        let id = PieceId::of_bytes(b"half").to_string();
        let place = store.pieces_dir().join("00");
        fs::create_dir_all(&place).unwrap();
        fs::write(place.join(format!("{id}.{UNFINISHED}")), b"ha").unwrap();
        for other in ["thesis.tex", &format!("{id}.tex")] {
            fs::write(place.join(other), b"x").unwrap();
        }
        let pruned = keep(&store, 2).unwrap();
        assert_eq!((pruned.images, pruned.pieces, pruned.bytes), (0, 2, 5));
        assert_eq!(list_directory(&place).unwrap().len(), 2);
    }

    #[test]
    fn prune_aborts_on_an_unreadable_image_or_an_active_reader() {
        let (dir, store) = backup(&IMAGES);
        let dir = dir.path().join("backup");
        let reader = BackupStore::open(&dir).unwrap();
        assert_eq!(keep(&store, 1), None);
        drop(reader);
        fs::write(dir.join("images/000002"), "?").unwrap();
        assert!(prune_images(&store, NonZeroU64::new(2).unwrap()).is_err());
        assert_eq!(store.image_numbers().unwrap(), [1, 2, 3]);
        assert!(has(&store, b"old"));
        // Images that will be removed need not be readable.
        assert_eq!(keep(&store, 1).map(|pruned| pruned.images), Some(2));
    }
}
