//! Attributes as FUSE sees them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use eggs_proto::{
    AttributeChange, Attributes, FileTime, INLINE_BYTES_MAX, InodeId, InodeKind, MODE_MASK,
    NewAttributes, NewTime, SpecialKind,
};
use fuser::{FileAttr, FileType, INodeNo, TimeOrNow};

use crate::kernel::errno::{Errno, FsResult};

/// What `stat` recommends for one read or write: more than the default of most programs, little
/// enough for a buffer per open file.
const IO_BYTES: u32 = 128 << 10;

/// An inode number has this many bits. Those above tell the nodes of one file apart, so a file
/// handle needs no table.
const INODE_BITS: u32 = 53;
pub const NODES_MAX: u64 = 1 << (u64::BITS - INODE_BITS);

/// Attributes, and the node that they belong to.
#[derive(Clone, Copy, Debug)]
pub struct SeenAttributes {
    /// The inode is the number that programs see.
    pub attributes: Attributes,
    /// The number by which the kernel knows the file.
    pub node: INodeNo,
    /// Whether the kernel must ask again each time: the file is written, or has a further node.
    pub is_volatile: bool,
}

impl SeenAttributes {
    /// Of an inode that no program here writes.
    pub(crate) fn closed(attributes: Attributes) -> Self {
        Self {
            attributes,
            node: to_node(attributes.inode),
            is_volatile: false,
        }
    }

    pub(crate) const fn open(node: INodeNo, attributes: Attributes) -> Self {
        Self {
            attributes,
            node,
            is_volatile: true,
        }
    }
}

pub const fn to_node(inode: InodeId) -> INodeNo {
    INodeNo(inode.get())
}

/// A node of an inode. The first one is [`to_node`].
pub fn further_node(inode: InodeId, number: u64) -> INodeNo {
    INodeNo(to_node(inode).0 | number << INODE_BITS)
}

pub fn to_inode(node: INodeNo) -> FsResult<InodeId> {
    InodeId::try_from(node.0 % (1 << INODE_BITS)).map_err(|_| Errno::STALE)
}

/// What the kernel calls this kind. `mode` tells special files from symlinks.
pub const fn file_type(kind: InodeKind, mode: u32) -> FileType {
    match (kind, SpecialKind::of_mode(mode)) {
        (InodeKind::Directory, _) => FileType::Directory,
        (InodeKind::File, _) => FileType::RegularFile,
        (InodeKind::Symlink, None) => FileType::Symlink,
        (InodeKind::Symlink, Some(SpecialKind::Fifo)) => FileType::NamedPipe,
        (InodeKind::Symlink, Some(SpecialKind::Socket)) => FileType::Socket,
        (InodeKind::Symlink, Some(SpecialKind::CharacterDevice)) => FileType::CharDevice,
        (InodeKind::Symlink, Some(SpecialKind::BlockDevice)) => FileType::BlockDevice,
    }
}

/// The bits of a mode that tell the kind of a special file. `None` for all other files.
pub(crate) const fn special_bits(kind: FileType) -> Option<u32> {
    match kind {
        FileType::NamedPipe => Some(libc::S_IFIFO),
        FileType::Socket => Some(libc::S_IFSOCK),
        FileType::CharDevice => Some(libc::S_IFCHR),
        FileType::BlockDevice => Some(libc::S_IFBLK),
        FileType::RegularFile | FileType::Directory | FileType::Symlink => None,
    }
}

pub fn file_attr(ino: INodeNo, attributes: &Attributes) -> FileAttr {
    let kind = attributes.inode.kind();
    let (size, device) = match SpecialKind::of_mode(attributes.mode) {
        Some(_) => (0, attributes.size),
        None => (attributes.size, 0),
    };
    // For tools that look for sparse files. Parity does not count, and inline content does.
    let inline = size.min(INLINE_BYTES_MAX as u64);
    let data_bytes = attributes.physical_bytes.clamp(inline, size);
    FileAttr {
        ino,
        size,
        blocks: data_bytes.div_ceil(512),
        atime: system_time(attributes.atime),
        mtime: system_time(attributes.mtime),
        ctime: system_time(attributes.ctime),
        crtime: system_time(attributes.created),
        kind: file_type(kind, attributes.mode),
        perm: (attributes.mode & MODE_MASK) as u16,
        nlink: attributes.links,
        uid: attributes.uid,
        gid: attributes.gid,
        rdev: device as u32, // `mknod` passed it as u32
        blksize: IO_BYTES,
        flags: 0,
    }
}

/// The attributes of a new inode, computed without a request. The kernel does not cache them.
pub(crate) fn created_attributes(inode: InodeId, size: u64, new: NewAttributes) -> Attributes {
    Attributes {
        size,
        ..Attributes::of_new(inode, new, now())
    }
}

/// The change that only sets the time of the content.
pub(crate) fn mtime_change(time: NewTime) -> AttributeChange {
    AttributeChange {
        mtime: Some(time),
        ..AttributeChange::default()
    }
}

pub fn system_time(time: FileTime) -> SystemTime {
    let distance = Duration::from_nanos(time.0.unsigned_abs());
    if time.0 >= 0 {
        UNIX_EPOCH + distance
    } else {
        UNIX_EPOCH - distance
    }
}

/// A time from the kernel; times that are out of range saturate.
pub fn file_time(time: SystemTime) -> FileTime {
    let nanos = |distance: Duration| i64::try_from(distance.as_nanos()).unwrap_or(i64::MAX);
    FileTime(match time.duration_since(UNIX_EPOCH) {
        Ok(after) => nanos(after),
        Err(before) => -nanos(before.duration()),
    })
}

/// The time that the kernel wants set.
pub fn new_time(time: TimeOrNow) -> NewTime {
    match time {
        TimeOrNow::SpecificTime(time) => NewTime::At(file_time(time)),
        TimeOrNow::Now => NewTime::Now,
    }
}

/// The clock of this machine, for files that are being written here.
pub fn now() -> FileTime {
    file_time(SystemTime::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_before_and_after_the_epoch_round_trip() {
        for nanos in [0, 1, -1, 1_700_000_000_123_456_789, -5_000_000_000] {
            assert_eq!(file_time(system_time(FileTime(nanos))), FileTime(nanos));
        }
    }

    #[test]
    fn each_node_names_its_inode() {
        let file = InodeId::new(InodeKind::File, eggs_proto::ShardId(7), 42);
        assert_eq!(to_inode(further_node(file, NODES_MAX - 1)), Ok(file));
        assert_eq!(to_inode(INodeNo(2)), Err(Errno::STALE));
    }
}
