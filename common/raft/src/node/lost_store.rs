//! Detects and sets aside a store that is lost or damaged.
//!
//! The process renames a damaged store to `raft.lost` and rebuilds its replicas from their groups.
//! An operator can inspect the old store until then, unless the new one needs its space.
//! A file beside the store records that the store once existed. So an unmounted disk is not
//! mistaken for a new process.
//!
//! **Invariant:** a process writes that file before it answers its first request.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use eggs_durable::{ignore_missing, sync_directory};
use rustix::fs::statvfs;

use crate::StartError;
use crate::storage::blocking::spawn_blocking;

/// Directory of the store, below the directory of its process.
pub const STORE: &str = "raft";
/// New name of a lost store.
const AWAY: &str = "raft.lost";
/// This file exists if the process ever had a store.
const BEGUN: &str = "raft.begun";
/// The file of a store that holds the number of its last synced batch.
pub const LOG_MARK: &str = "log.mark";
/// Files that every store has from its first start on.
const FIRST_FILES: [&str; 2] = ["log", LOG_MARK];

/// Records durably that this process has a store. Call it before the process answers requests.
pub async fn mark_store_created(dir: &Path) -> Result<(), StartError> {
    let place = dir.to_path_buf();
    let noted = spawn_blocking(move || write_marker(&place)).await;
    let noted = noted.unwrap_or_else(|panicked| Err(io::Error::other(panicked)));
    noted.map_err(|source| StartError::Io {
        action: format!("record that there is a store in {}", dir.display()),
        source,
    })
}

fn write_marker(dir: &Path) -> io::Result<()> {
    let note = dir.join(BEGUN);
    if note.exists() {
        return Ok(());
    }
    File::create(&note)?.sync_all()?;
    sync_directory(dir)
}

/// True if the process had a store and its log is missing: the disk is lost or not mounted.
pub fn is_gone(dir: &Path) -> bool {
    let store = dir.join(STORE);
    dir.join(BEGUN).exists() && !FIRST_FILES.iter().any(|file| store.join(file).exists())
}

/// Renames the store to `raft.lost` and removes an older `raft.lost`.
pub fn move_aside(dir: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_file(dir.join(BEGUN)))?;
    let (store, away) = (dir.join(STORE), dir.join(AWAY));
    let mut entries = match fs::read_dir(&store) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        // An unreadable directory may hold a store. A process with a new name must not open it.
        Err(error) => return Err(error),
    };
    if entries.next().is_none() {
        return Ok(()); // may be a mount point, which cannot be renamed
    }
    remove_lost(dir)?;
    fs::rename(&store, &away)?;
    sync_directory(dir)?;
    if !has_room_to_keep(&away, dir) {
        tracing::warn!(dir = %away.display(), "removing the old damaged store, because the new one needs its space");
        remove_lost(dir)?;
    }
    Ok(())
}

/// Removes `raft.lost`, if it exists.
pub fn remove_lost(dir: &Path) -> io::Result<()> {
    ignore_missing(fs::remove_dir_all(dir.join(AWAY)))
}

/// True if the free space is at least twice the size of the old store, because stores need extra
/// space during compaction. If the size is unknown, the new store has priority.
fn has_room_to_keep(away: &Path, dir: &Path) -> bool {
    let (Ok(held), Ok(disk)) = (bytes_below(away), statvfs(dir)) else {
        return false;
    };
    disk.f_bavail.saturating_mul(disk.f_frsize) / 2 > held
}

/// Size of all files below a directory, in bytes.
fn bytes_below(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    let mut left = vec![dir.to_path_buf()];
    while let Some(dir) = left.pop() {
        for entry in fs::read_dir(dir)? {
            let entry = entry?;
            let found = entry.metadata()?;
            if found.is_dir() {
                left.push(entry.path());
            } else {
                bytes += found.len();
            }
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_store_is_distinguished_from_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let (dir, store) = (dir.path(), dir.path().join(STORE));
        assert!(!is_gone(dir), "new");
        fs::create_dir_all(store.join("log")).unwrap();
        write_marker(dir).unwrap();
        write_marker(dir).unwrap();
        assert!(!is_gone(dir), "as it should be");
        fs::rename(&store, dir.join("elsewhere")).unwrap();
        assert!(is_gone(dir), "no directory");
        fs::create_dir(&store).unwrap();
        assert!(is_gone(dir), "another disk");
        fs::write(store.join("log.mark"), []).unwrap();
        assert!(!is_gone(dir), "the mark says what is missing");
        fs::remove_file(store.join("log.mark")).unwrap();
        move_aside(dir).unwrap();
        assert!(!is_gone(dir) && store.exists() && !dir.join(AWAY).exists());
        fs::create_dir(store.join("state")).unwrap();
        move_aside(dir).unwrap();
        assert!(!store.exists() && dir.join(AWAY).join("state").exists());
        move_aside(dir).unwrap();
        fs::write(&store, []).unwrap();
        assert!(move_aside(dir).is_err(), "it cannot be looked at");
    }
}
