//! Finds mounts, and removes those without a daemon.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};
use eggs_obs::mount_table::MountTable;
use rustix::mount::{UnmountFlags, unmount};

/// Whether the kernel has a mount at `path`.
pub fn is_mounted(path: &Path) -> bool {
    MountTable::read_own().is_ok_and(|table| table.find_top(path).is_some())
}

/// Unmounts at once, even with open files or without a daemon.
pub fn detach(path: &Path) {
    if is_mounted(path)
        && let Err(error) = unmount(path, UnmountFlags::DETACH)
        && !detach_as_user(path)
    {
        let path = path.display();
        eprintln!("eggsrun: cannot unmount {path}: {error}: try 'fusermount3 -u -z {path}'");
    }
}

/// Unmounts all mounts in this canonical directory. Fails if one stays.
pub fn detach_all_in(dir: &Path) -> Result<()> {
    let list_points = || {
        let table = MountTable::read_own().context("list the mounts")?;
        let points = table.0.into_iter().map(|row| row.point);
        anyhow::Ok(points.filter(|it| it.starts_with(dir)).collect::<Vec<_>>())
    };
    for point in list_points()?.iter().rev() {
        detach(point);
    }
    match list_points()?.first() {
        Some(point) => bail!("{} is still mounted", point.display()),
        None => Ok(()),
    }
}

/// A user other than root can unmount only through this program. Returns true if it succeeds.
fn detach_as_user(path: &Path) -> bool {
    let ended = Command::new("fusermount3")
        .args(["-u", "-z"])
        .arg(path)
        .output();
    ended.is_ok_and(|ended| ended.status.success())
}
