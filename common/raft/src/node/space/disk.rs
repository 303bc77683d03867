//! Reads the free space of the disk, and manages the reserve file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::space_level::{DiskSpace, ReserveAction, SpaceThresholds};

/// Name of the reserve file, in the node's directory.
const RESERVE: &str = "reserve";

fn reserve_path(dir: &Path) -> PathBuf {
    dir.join(RESERVE)
}

/// Reads the free space of the disk that holds a directory.
pub(super) fn measure_space(dir: &Path) -> io::Result<DiskSpace> {
    let found = statvfs(dir)?;
    let reserved = match fs::metadata(reserve_path(dir)) {
        Ok(file) => file.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
        Err(error) => return Err(error),
    };
    Ok(DiskSpace {
        available_bytes: found.f_bavail.saturating_mul(found.f_frsize),
        capacity_bytes: found.f_blocks.saturating_mul(found.f_frsize),
        reserved_bytes: reserved,
    })
}

/// Creates or deletes the reserve file. There is no reserve on file systems without `fallocate`.
pub(super) fn adjust_reserve(dir: &Path, decided: ReserveAction) -> io::Result<()> {
    let path = reserve_path(dir);
    match decided {
        ReserveAction::Keep => Ok(()),
        ReserveAction::GiveBack => fs::remove_file(path),
        ReserveAction::Make(bytes) => {
            let made = File::create(&path)
                .and_then(|file| Ok(fallocate(&file, FallocateFlags::empty(), 0, bytes)?));
            made.inspect_err(|_| {
                // A partial file would count as a full reserve.
                let _ = fs::remove_file(&path);
            })
        }
    }
}

/// Deletes the reserve file if the stores might not open without its space. Call it before they
/// open.
pub(crate) fn make_room(dir: &Path, reserve_bytes: u64) -> io::Result<()> {
    let disk = measure_space(dir)?;
    let thresholds = SpaceThresholds::for_capacity(disk.capacity_bytes, reserve_bytes);
    adjust_reserve(dir, thresholds.reserve_action(&disk_at_start(disk)))
}

/// Opening the stores replays logs into new files, so a start needs more free space.
fn disk_at_start(disk: DiskSpace) -> DiskSpace {
    DiskSpace {
        available_bytes: disk.available_bytes / 4,
        ..disk
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserve_file_takes_and_frees_space() {
        let dir = tempfile::tempdir().unwrap();
        const BYTES: u64 = 8 << 20;
        assert_eq!(measure_space(dir.path()).unwrap().reserved_bytes, 0);
        adjust_reserve(dir.path(), ReserveAction::Make(BYTES)).unwrap();
        let with = measure_space(dir.path()).unwrap();
        assert_eq!(with.reserved_bytes, BYTES);
        let file = fs::metadata(reserve_path(dir.path())).unwrap();
        use std::os::unix::fs::MetadataExt;
        assert!(file.blocks() * 512 >= BYTES, "it holds nothing");
        adjust_reserve(dir.path(), ReserveAction::GiveBack).unwrap();
        assert_eq!(measure_space(dir.path()).unwrap().reserved_bytes, 0);
    }
}
