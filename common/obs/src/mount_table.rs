//! The mounts of this process. Unlike `stat`, the table answers while a mount has no daemon.
//!
//! `procfs` leaves paths escaped, and fails on a mount point that is not UTF-8.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use procfs::process::MountInfo;
use rustix::fs::{Dev, makedev};

/// A line of `/proc/self/mountinfo`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MountRow {
    pub point: PathBuf,
    /// A mount and all its bind mounts have the same device.
    pub device: Dev,
    pub flags: MountFlags,
    /// True for a FUSE mount of EggsFS.
    pub is_volume: bool,
}

/// The restrictions in which the bind mounts of one file system may differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MountFlags {
    pub is_read_only: bool,
    pub is_noexec: bool,
}

/// All mounts, each after those that it hides.
pub struct MountTable(pub Vec<MountRow>);

impl MountTable {
    /// Fails if `/proc` is not mounted.
    pub fn read_own() -> io::Result<Self> {
        Ok(Self::parse_table(&std::fs::read("/proc/self/mountinfo")?))
    }

    fn parse_table(table: &[u8]) -> Self {
        Self(
            table
                .split(|it| *it == b'\n')
                .filter_map(parse_row)
                .collect(),
        )
    }

    /// Returns the mount that programs see at this path.
    pub fn find_top(&self, point: &Path) -> Option<&MountRow> {
        self.0.iter().rfind(|row| row.point == point)
    }

    /// Like [`Self::find_top`], if that mount is an EggsFS.
    pub fn find_volume(&self, point: &Path) -> Option<&MountRow> {
        self.find_top(point).filter(|row| row.is_volume)
    }
}

/// See proc_pid_mountinfo(5).
fn parse_row(line: &[u8]) -> Option<MountRow> {
    let info = MountInfo::from_line(&line.escape_ascii().to_string()).ok()?;
    let mut parts = line
        .split(|it| *it == b' ')
        .nth(4)?
        .split(|it| *it == b'\\');
    let mut point = parts.next()?.to_vec();
    for part in parts {
        let (digits, rest) = part.split_at_checked(3)?;
        point.push(u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok()?);
        point.extend(rest);
    }
    let (major, minor) = info.majmin.split_once(':')?;
    Some(MountRow {
        point: OsString::from_vec(point).into(),
        device: makedev(major.parse().ok()?, minor.parse().ok()?),
        flags: MountFlags {
            is_read_only: info.mount_options.contains_key("ro"),
            is_noexec: info.mount_options.contains_key("noexec"),
        },
        is_volume: info.fs_type == "fuse.eggsfs",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topmost_mount_counts_and_paths_are_unescaped() {
        let table = b"50 29 0:44 / /\xff\\040-\\040\\134040 rw - tmpfs none rw\n\
            51 50 0:45 / /\xff\\040-\\040\\134040 ro,nosuid shared:7 - fuse.eggsfs eggsfs rw\n";
        let (table, point) = (MountTable::parse_table(table), b"/\xff - \\040".to_vec());
        let row = table
            .find_volume(OsString::from_vec(point).as_ref())
            .unwrap();
        assert!(row.flags.is_read_only && !row.flags.is_noexec && row.device == makedev(0, 45));
        assert_eq!(table.find_top("/".as_ref()), None);
        assert!(
            MountTable::read_own()
                .unwrap()
                .find_top("/".as_ref())
                .is_some()
        );
    }
}
