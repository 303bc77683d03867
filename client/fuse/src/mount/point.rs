//! The place of a mount in the directory tree: what is there, and how it is removed.

use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use anyhow::{Context, bail};
use eggs_obs::mount_table::{MountRow, MountTable};
use rustix::fs::{major, minor};
use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};

/// How long a mount point may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Maximum number of stale mounts that the process removes from its mount point.
const DEAD_MAX: usize = 16;
/// How much the kernel reads ahead, in KiB; its own limit for FUSE is 128. A random fault in a
/// mapping fetches this much, too. The client reads further ahead when a program reads in order.
/// `docs/design/performance.md` has the measurement.
const READ_AHEAD_KIB: u32 = 256;

/// Makes sure that the mount point is an empty directory without a working mount.
pub(crate) fn prepare_mount_point(point: &Path) -> anyhow::Result<()> {
    let at = point.display();
    for _ in 0..DEAD_MAX {
        // The call may hang on a dead mount. Its thread is abandoned then.
        let (path, (sender, answer)) = (point.to_owned(), mpsc::channel());
        thread::spawn(move || drop(sender.send(std::fs::metadata(path))));
        let Ok(answer) = answer.recv_timeout(ANSWER_MAX) else {
            bail!(
                "the file system mounted at {at} does not respond: remove it with `umount -l {at}`"
            );
        };
        if !answer.is_err_and(|error| error.raw_os_error() == Some(libc::ENOTCONN)) {
            break;
        }
        tracing::info!(point = %at, "removing the dead mount of an earlier process");
        unmount(point, UnmountFlags::DETACH).context(format!("cannot mount at {at}"))?;
    }
    if is_mounted(point) {
        bail!("an EggsFS is mounted at {at} already: unmount it with `umount {at}`");
    }
    let entries = std::fs::read_dir(point).context(format!("the mount point {at} cannot be used"));
    if entries?.next().is_some() {
        bail!("the mount point {at} is not an empty directory");
    }
    Ok(())
}

/// Unmounts, lazily if the mount is in use. Returns true if the connection ends at once.
pub(crate) fn remove_mount(point: &Path) -> bool {
    let error = match unmount(point, UnmountFlags::empty()) {
        Ok(()) => return true,
        Err(Errno::PERM) => return unmount_as_user(point),
        Err(error) => error,
    };
    tracing::warn!(point = %point.display(), %error, "the mount is in use, unmounting lazily");
    if let Err(error) = unmount(point, UnmountFlags::DETACH) {
        tracing::warn!(point = %point.display(), %error, "cannot unmount; run `umount -l` on the mount point");
    }
    false
}

/// Ends a mount that has no daemon. The calls that wait for it fail.
pub(crate) fn abort_mount(point: &Path) {
    let is_there = is_mounted(point);
    if is_there && unmount(point, UnmountFlags::FORCE | UnmountFlags::DETACH) == Err(Errno::PERM) {
        unmount_as_user(point);
    }
}

fn unmount_as_user(point: &Path) -> bool {
    let is_done = ["fusermount3", "fusermount"].into_iter().any(|program| {
        let status = Command::new(program)
            .args(["-uz", "--"])
            .arg(point)
            .status();
        status.is_ok_and(|status| status.success())
    });
    if !is_done {
        tracing::warn!(point = %point.display(), "cannot unmount; run `fusermount3 -uz` on the mount point");
    }
    is_done
}

/// Lets the kernel read ahead further than it does for FUSE; only root may, and reading works
/// without.
pub(crate) fn raise_read_ahead(device: &str) {
    let file = format!("/sys/class/bdi/{device}/read_ahead_kb");
    if let Err(error) = std::fs::write(&file, READ_AHEAD_KIB.to_string()) {
        tracing::debug!(%error, file, "readahead stays as it is");
    }
}

fn is_mounted(point: &Path) -> bool {
    find_mount(point).is_some_and(|row| row.is_volume)
}

/// The `major:minor` of the topmost mount at a place.
pub(crate) fn mounted_at(point: &Path) -> Option<String> {
    find_mount(point).map(|row| format!("{}:{}", major(row.device), minor(row.device)))
}

fn find_mount(point: &Path) -> Option<MountRow> {
    let canonical = point.canonicalize().unwrap_or_else(|_| point.to_owned());
    MountTable::read_own().ok()?.find_top(&canonical).cloned()
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn a_mount_point_must_be_an_empty_directory() {
        let dir = tempfile::tempdir().unwrap();
        assert!(prepare_mount_point(dir.path()).is_ok());
        std::fs::write(dir.path().join("x"), "x").unwrap();
        for (name, reason) in [("", "not an empty"), ("x", "be used"), ("y", "be used")] {
            let error = prepare_mount_point(&dir.path().join(name)).unwrap_err();
            assert!(error.to_string().contains(reason), "{error}");
        }
    }
}
