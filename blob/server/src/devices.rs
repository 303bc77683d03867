//! Finds the drive under a directory, so that an operator knows which one to pull.
//!
//! The sources are those of `lsblk`: [sysfs](https://docs.kernel.org/admin-guide/sysfs-rules.html)
//! and the database of udev. A container or a network file system may have neither.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use eggs_proto::activity::{DiskDevice, to_label};

/// Most layers between a file system and its drives, as in LUKS on LVM on RAID.
const LAYERS_MAX: u32 = 8;

/// Describes the hardware under a directory, as far as this host knows it.
pub(crate) fn find_device(directory: &Path) -> DiskDevice {
    let directory = fs::canonicalize(directory).unwrap_or_else(|_| directory.to_owned());
    let number = fs::metadata(&directory).map(|found| found.dev());
    let number = number.map(|dev| format!("{}:{}", libc::major(dev), libc::minor(dev)));
    let found = number.ok().and_then(|number| {
        let root = Path::new("/");
        describe_device(root, &number).or_else(|| mounted_device(root, &directory))
    });
    DiskDevice {
        directory: to_label(&directory.to_string_lossy()),
        ..found.unwrap_or_default()
    }
}

/// Describes the block device `MAJOR:MINOR`. `root` holds `sys` and `run`.
fn describe_device(root: &Path, number: &str) -> Option<DiskDevice> {
    let device = fs::canonicalize(root.join("sys/dev/block").join(number)).ok()?;
    let path = match read_attribute(&device, "dm/name") {
        Some(name) => format!("/dev/mapper/{name}"),
        None => format!("/dev/{}", device.file_name()?.to_string_lossy()),
    };
    let drives = drives_under(&device, LAYERS_MAX);
    let of_all = |of: fn(&Path, &Path) -> Option<String>| {
        let found: BTreeSet<String> = drives.iter().filter_map(|at| of(root, at)).collect();
        to_label(&Vec::from_iter(found).join(", "))
    };
    Some(DiskDevice {
        directory: String::new(),
        device: to_label(&path),
        model: of_all(read_model),
        serial: of_all(read_serial),
    })
}

/// Btrfs gives its files a device number of its own. The mount table names the real device.
fn mounted_device(root: &Path, directory: &Path) -> Option<DiskDevice> {
    let table = fs::read_to_string(root.join("proc/self/mounts")).ok()?;
    let mounts = table.lines().filter_map(|line| {
        let mut fields = line.split(' ');
        Some((fields.next()?, fields.next()?))
    });
    let above = mounts.filter(|(_, point)| directory.starts_with(point));
    let (source, _) = above.max_by_key(|(_, point)| point.len())?;
    let node = fs::canonicalize(root.join("dev").join(source.strip_prefix("/dev/")?)).ok()?;
    let class = root.join("sys/class/block").join(node.file_name()?);
    describe_device(root, &read_attribute(&class, "dev")?)
}

/// The whole drives that hold a partition or a volume.
fn drives_under(device: &Path, layers: u32) -> Vec<PathBuf> {
    let whole = match device.parent() {
        Some(parent) if device.join("partition").exists() => parent,
        Some(_) | None => device,
    };
    let below = fs::read_dir(whole.join("slaves")).into_iter().flatten();
    let below = below.filter_map(|entry| fs::canonicalize(entry.ok()?.path()).ok());
    let below: Vec<PathBuf> = below.collect();
    if below.is_empty() || layers == 0 {
        return vec![whole.to_owned()];
    }
    let drives = below.iter().map(|part| drives_under(part, layers - 1));
    drives.flatten().collect()
}

/// udev knows the number on the label of most drives. Without it, NVMe and virtio have a file, and
/// SCSI and SATA have the page "unit serial number" with a header of four bytes.
fn read_serial(root: &Path, drive: &Path) -> Option<String> {
    let scsi = || {
        let page = fs::read(drive.join("device/vpd_pg80")).ok()?;
        non_empty(&String::from_utf8_lossy(page.get(4..)?))
    };
    udev_property(root, drive, "ID_SCSI_SERIAL")
        .or_else(|| udev_property(root, drive, "ID_SERIAL_SHORT"))
        .or_else(|| read_attribute(drive, "device/serial"))
        .or_else(|| read_attribute(drive, "serial"))
        .or_else(scsi)
}

/// udev comes first, because sysfs cuts the model of a SATA drive to 16 characters.
fn read_model(root: &Path, drive: &Path) -> Option<String> {
    let whole = udev_property(root, drive, "ID_MODEL").map(|model| model.replace('_', " "));
    whole.or_else(|| read_attribute(drive, "device/model"))
}

fn udev_property(root: &Path, drive: &Path, name: &str) -> Option<String> {
    let file = format!("run/udev/data/b{}", read_attribute(drive, "dev")?);
    let (properties, prefix) = (
        fs::read_to_string(root.join(file)).ok()?,
        format!("E:{name}="),
    );
    let mut lines = properties.lines();
    lines.find_map(|line| non_empty(line.strip_prefix(&prefix)?))
}

fn read_attribute(device: &Path, name: &str) -> Option<String> {
    non_empty(&fs::read_to_string(device.join(name)).ok()?)
}

fn non_empty(text: &str) -> Option<String> {
    Some(to_label(text)).filter(|label| !label.is_empty())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    /// A host with a SATA drive that udev knows, one that it does not, an NVMe drive, and a volume.
    fn host() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            path
        };
        for (path, content) in [
            ("sys/devices/sda/dev", "8:0\n"),
            ("sys/devices/sda/device/model", "WDC  WUH722020BL\n"),
            ("sys/devices/sda/sda1/partition", "1\n"),
            (
                "run/udev/data/b8:0",
                "E:ID_MODEL=WDC_20T\nE:ID_SERIAL_SHORT=8LG1\n",
            ),
            ("sys/devices/sdb/device/vpd_pg80", "\0\x01\0\x08    ZL2A"),
            ("sys/devices/nvme0n1/dev", "259:0\n"),
            ("sys/devices/nvme0n1/device/serial", "S64H   \n"),
            ("sys/devices/nvme0n1/device/model", "PM9A3\n"),
            ("sys/devices/dm-0/dm/name", "vault\n"),
            ("dev/nvme0n1", ""),
            (
                "proc/self/mounts",
                "/dev/sda1 / ext4\n/dev/nvme0n1 /srv/a btrfs\n",
            ),
        ] {
            fs::write(at(path), content).unwrap();
        }
        for (link, device) in [
            ("sys/dev/block/8:1", "sda/sda1"),
            ("sys/dev/block/259:0", "nvme0n1"),
            ("sys/dev/block/253:0", "dm-0"),
            ("sys/class/block/nvme0n1", "nvme0n1"),
            ("sys/devices/dm-0/slaves/sda1", "sda/sda1"),
            ("sys/devices/dm-0/slaves/sdb", "sdb"),
        ] {
            symlink(root.path().join("sys/devices").join(device), at(link)).unwrap();
        }
        root
    }

    fn shown(found: Option<DiskDevice>) -> String {
        let found = found.unwrap_or_default();
        format!("{}|{}|{}", found.device, found.model, found.serial)
    }

    #[test]
    fn partitions_and_volumes_lead_to_their_drives() {
        let host = host();
        let of = |number| shown(describe_device(host.path(), number));
        assert_eq!(of("8:1"), "/dev/sda1|WDC 20T|8LG1");
        assert_eq!(of("259:0"), "/dev/nvme0n1|PM9A3|S64H");
        assert_eq!(of("253:0"), "/dev/mapper/vault|WDC 20T|8LG1, ZL2A");
        assert_eq!(of("0:42"), "||");
    }

    #[test]
    fn the_mount_table_names_the_device_of_btrfs() {
        let found = mounted_device(host().path(), Path::new("/srv/a/blocks"));
        assert_eq!(shown(found), "/dev/nvme0n1|PM9A3|S64H");
    }
}
