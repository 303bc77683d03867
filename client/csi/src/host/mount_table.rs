//! The mounts of this process. Unlike `stat`, the table answers while a volume has no daemon.

use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Dev, makedev};

use crate::capability::MountFlags;

const VOLUME_TYPE: &str = "fuse.eggsfs";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MountRow {
    pub(crate) point: PathBuf,
    /// A staging path and all its targets have the same device.
    pub(crate) device: Dev,
    pub(crate) flags: MountFlags,
    pub(crate) is_volume: bool,
}

pub(crate) struct MountTable(pub(crate) Vec<MountRow>);

impl MountTable {
    pub(crate) fn read_own() -> io::Result<Self> {
        let table = std::fs::read("/proc/self/mountinfo")?;
        let table = String::from_utf8_lossy(&table);
        Ok(Self(table.lines().filter_map(parse_row).collect()))
    }

    /// Returns the mount that programs see at this path.
    pub(crate) fn find_top(&self, point: &Path) -> Option<&MountRow> {
        self.0.iter().rfind(|row| row.point == point)
    }

    /// Like [`Self::find_top`], if that mount is an EggsFS.
    pub(crate) fn find_volume(&self, point: &Path) -> Option<&MountRow> {
        self.find_top(point).filter(|row| row.is_volume)
    }
}

/// See proc_pid_mountinfo(5).
fn parse_row(line: &str) -> Option<MountRow> {
    let (mount, file_system) = line.split_once(" - ")?;
    let fields: Vec<&str> = mount.split(' ').collect();
    let (major, minor) = fields.get(2)?.split_once(':')?;
    let options: Vec<&str> = fields.get(5)?.split(',').collect();
    let escapes = [
        ("\\040", " "),
        ("\\011", "\t"),
        ("\\012", "\n"),
        ("\\134", "\\"),
    ];
    let unescape = |path: String, (code, text): (&str, &str)| path.replace(code, text);
    let point = escapes.into_iter().fold(fields[4].to_owned(), unescape);
    Some(MountRow {
        point: point.into(),
        device: makedev(major.parse().ok()?, minor.parse().ok()?),
        flags: MountFlags {
            is_read_only: options.contains(&"ro"),
            is_noexec: options.contains(&"noexec"),
        },
        is_volume: file_system.split(' ').next() == Some(VOLUME_TYPE),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_have_unescaped_paths_and_the_flags_of_the_mount() {
        let line = r"51 50 0:45 / /a\040-\040\134040 ro,nosuid shared:7 - fuse.eggsfs eggsfs rw";
        let row = parse_row(line).unwrap();
        assert_eq!(row.point, Path::new(r"/a - \040"));
        assert!(row.is_volume && row.flags.is_read_only && !row.flags.is_noexec);
        assert_eq!(row.device, makedev(0, 45));
    }
}
