//! Values for unit tests.

use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, FileTime, InodeId, InodeKind, Name, ShardId};

pub(crate) fn place(name: &str) -> EntryName {
    let (dir, name) = (InodeId::ROOT, Name::new(name).unwrap());
    EntryName { dir, name }
}

/// The attributes of a file. All other fields differ, and have their longest encoding.
pub(crate) const fn attributes(counter: u64, links: u32) -> Attributes {
    let inode = InodeId::new(InodeKind::File, ShardId(255), counter);
    Attributes {
        inode,
        version: inode,
        size: u64::MAX,
        physical_bytes: u64::MAX - 1,
        links,
        mode: u32::MAX - 1,
        uid: u32::MAX - 2,
        gid: u32::MAX - 3,
        mtime: FileTime(i64::MIN),
        ctime: FileTime(i64::MIN + 1),
        atime: FileTime(i64::MIN + 2),
        created: FileTime(i64::MIN + 3),
        generation: !0,
    }
}
