//! The place of a mount in the directory tree: what is there, and how it is removed.

use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use rustix::io::Errno;
use rustix::mount::{UnmountFlags, unmount};

use crate::mount::MountError;

/// How long a mount point may take to answer.
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// Maximum number of stale mounts that the process removes from its mount point.
const DEAD_MAX: usize = 16;
/// How much the kernel reads ahead, in KiB; its own limit for FUSE is 128. A random fault in a
/// mapping fetches this much, too. The client reads further ahead when a program reads in order.
const READ_AHEAD_KIB: u32 = 512;

/// Makes sure that the mount point is an empty directory without a working mount.
pub(crate) fn prepare_mount_point(point: &Path) -> Result<(), MountError> {
    for _ in 0..DEAD_MAX {
        let path = point.to_owned();
        match run_with_timeout(move || std::fs::metadata(path)) {
            None => return Err(MountError::Hung(point.to_owned())),
            Some(Err(error)) if error.raw_os_error() == Some(libc::ENOTCONN) => {
                tracing::info!(point = %point.display(), "removing the dead mount of an earlier process");
                unmount(point, UnmountFlags::DETACH).map_err(|errno| MountError::Refused {
                    point: point.to_owned(),
                    source: errno.into(),
                })?;
            }
            Some(_) => break,
        }
    }
    if mounted_at(point).is_some_and(|found| found.kind == "fuse.eggsfs") {
        return Err(MountError::AlreadyMounted(point.to_owned()));
    }
    let unusable = |source| MountError::Unusable {
        point: point.to_owned(),
        source,
    };
    let mut entries = std::fs::read_dir(point).map_err(unusable)?;
    match entries.next() {
        None => Ok(()),
        Some(_) => Err(MountError::NotEmpty(point.to_owned())),
    }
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
    let is_there = mounted_at(point).is_some_and(|found| found.kind == "fuse.eggsfs");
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

/// Runs a call that may hang on a dead mount. After the time-out, abandons its thread.
fn run_with_timeout<T: Send + 'static>(ask: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || drop(sender.send(ask())));
    receiver.recv_timeout(ANSWER_MAX).ok()
}

/// Lets the kernel read ahead further than it does for FUSE; only root may, and reading works
/// without.
pub(crate) fn raise_read_ahead(device: &str) {
    let file = format!("/sys/class/bdi/{device}/read_ahead_kb");
    if let Err(error) = std::fs::write(&file, READ_AHEAD_KIB.to_string()) {
        tracing::debug!(%error, file, "readahead stays as it is");
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MountEntry {
    pub(crate) device: String,
    kind: String,
}

/// What is mounted at a place, topmost.
pub(crate) fn mounted_at(point: &Path) -> Option<MountEntry> {
    let table = std::fs::read("/proc/self/mountinfo").ok()?;
    let canonical = point.canonicalize().unwrap_or_else(|_| point.to_owned());
    find_mount(&table, &canonical)
}

/// See proc_pid_mountinfo(5).
fn find_mount(table: &[u8], point: &Path) -> Option<MountEntry> {
    let text = |field: &[u8]| String::from_utf8_lossy(field).into_owned();
    let lines = table.split(|byte| *byte == b'\n');
    let mut matching = lines.filter_map(|line| {
        let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
        let dash = fields.iter().position(|field| *field == b"-")?;
        let at = unescape_octal(fields.get(4)?);
        (Path::new(&at) == point).then_some(MountEntry {
            device: text(fields.get(2)?),
            kind: text(fields.get(dash + 1)?),
        })
    });
    matching.next_back()
}

/// Space, tab, newline and backslash are written as `\ooo`.
fn unescape_octal(field: &[u8]) -> OsString {
    let mut bytes = Vec::with_capacity(field.len());
    let mut rest = field;
    while let [first, tail @ ..] = rest {
        let octal = tail.get(..3).filter(|_| *first == b'\\');
        let value = octal
            .and_then(|digits| std::str::from_utf8(digits).ok())
            .and_then(|digits| u8::from_str_radix(digits, 8).ok());
        match value {
            Some(value) => {
                bytes.push(value);
                rest = &tail[3..];
            }
            None => {
                bytes.push(*first);
                rest = tail;
            }
        }
    }
    OsString::from_vec(bytes)
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStrExt;

    use super::*;

    #[test]
    fn the_topmost_mount_counts_and_names_are_unescaped() {
        let table = b"29 1 254:0 / / rw - ext4 /dev/vda rw\n\
            50 29 0:44 / /mnt/a\\040b rw,nosuid shared:7 - tmpfs none rw\n\
            51 50 0:45 / /mnt/a\\040b rw,nosuid - fuse.eggsfs eggsfs rw,user_id=0\n";
        let found = find_mount(table, Path::new("/mnt/a b")).unwrap();
        assert_eq!((&*found.device, &*found.kind), ("0:45", "fuse.eggsfs"));
        assert_eq!(find_mount(table, Path::new("/mnt")), None);
        assert_eq!(unescape_octal(b"a\\134b\\").as_bytes(), b"a\\b\\");
    }

    #[test]
    fn a_mount_point_must_be_an_empty_directory() {
        let dir = tempfile::tempdir().unwrap();
        assert!(prepare_mount_point(dir.path()).is_ok());
        std::fs::write(dir.path().join("x"), "x").unwrap();
        assert!(matches!(
            prepare_mount_point(dir.path()),
            Err(MountError::NotEmpty(_))
        ));
        let inside = dir.path().join("x");
        assert!(matches!(
            prepare_mount_point(&inside),
            Err(MountError::Unusable { .. })
        ));
        let missing = dir.path().join("y");
        assert!(matches!(
            prepare_mount_point(&missing),
            Err(MountError::Unusable { .. })
        ));
    }
}
