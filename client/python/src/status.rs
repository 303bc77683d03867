//! Attributes in the order of `os.stat_result`.

use eggs_client::proto::{MODE_MASK, SPECIAL_MASK};
use eggs_client::{Attributes, FileTime, InodeKind};

const DIRECTORY: u32 = 0o040_000;
const REGULAR: u32 = 0o100_000;
const SYMLINK: u32 = 0o120_000;

/// Mode, inode, links, uid, gid, size, then access, content and change time in nanoseconds since
/// 1970, then bytes on disks, and the version of the content.
pub(crate) type Status = (u32, u64, u32, u32, u32, u64, i64, i64, i64, u64, u64);

pub(crate) fn status(attributes: &Attributes) -> Status {
    let kind = match (attributes.mode & SPECIAL_MASK, attributes.inode.kind()) {
        (0, InodeKind::Directory) => DIRECTORY,
        (0, InodeKind::File) => REGULAR,
        (0, InodeKind::Symlink) => SYMLINK,
        (special, _) => special,
    };
    let [FileTime(atime), FileTime(mtime), FileTime(ctime)] =
        [attributes.atime, attributes.mtime, attributes.ctime];
    (
        kind | (attributes.mode & MODE_MASK),
        attributes.inode.into(),
        attributes.links,
        attributes.uid,
        attributes.gid,
        attributes.size,
        atime,
        mtime,
        ctime,
        attributes.physical_bytes,
        attributes.version.into(),
    )
}
