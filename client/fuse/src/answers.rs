//! Translates between FUSE's types and ours: attributes, errors, callers.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime};

use eggs_proto::{Attributes, InodeId, InodeKind, Name};
use fuser::{
    FileAttr, FileHandle, FopenFlags, Generation, INodeNo, ReplyCreate, ReplyEmpty, ReplyEntry,
    ReplyXattr, Request,
};

use crate::attr::{file_attr, file_type, inode, node, short_number};
use crate::directory::{DirectoryItem, ItemTaken};
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::ops::{OpenedAs, OpenedFile, SeenAttributes};
use eggs_proto::cdc::EntryName;

/// Block size of `statfs`, in bytes.
pub(crate) const STATFS_BYTES: u32 = 4096;
/// The kernel's number for users and groups that have none.
const OVERFLOW_ID: u32 = 65534;
/// Inode numbers are never used again.
pub(crate) const GENERATION: Generation = Generation(0);

/// The number that programs see.
pub(crate) fn shown_number(fs: &FileSystem, inode: InodeId) -> INodeNo {
    if fs.settings.inode32 {
        short_number(node(inode))
    } else {
        node(inode)
    }
}

/// Attributes for `stat`, where the kernel passes the inode number on to programs.
pub(crate) fn shown_attr(fs: &FileSystem, seen: &SeenAttributes) -> FileAttr {
    FileAttr {
        ino: shown_number(fs, seen.number),
        ..file_attr(&seen.attributes)
    }
}

/// How long the kernel may use attributes. The mount has to see each lookup of a hard link, because
/// an open does not say which name it changes.
pub(crate) fn ttl(seen: &SeenAttributes, cache: Duration) -> Duration {
    let is_link = seen.attributes.links > 1 && !seen.attributes.inode.is_directory();
    if seen.pending || is_link {
        Duration::ZERO
    } else {
        cache
    }
}

/// Attributes of a listed entry, and how long the kernel may use them.
pub(crate) fn listed(fs: &FileSystem, attributes: Attributes) -> (fuser::FileAttr, Duration) {
    let seen = SeenAttributes {
        pending: fs.files.get(attributes.inode).is_some(),
        ..SeenAttributes::published(fs.backlog.shown(attributes))
    };
    (file_attr(&seen.attributes), ttl(&seen, fs.settings.cache))
}

impl From<Errno> for fuser::Errno {
    fn from(errno: Errno) -> Self {
        Self::from_i32(errno.0)
    }
}

impl Caller {
    pub(crate) fn of(request: &Request) -> Self {
        Self {
            pid: request.pid(),
            // The kernel leaves them out only on id-mapped mounts, which this file system does not
            // ask for.
            uid: request.uid().unwrap_or(OVERFLOW_ID),
            gid: request.gid().unwrap_or(OVERFLOW_ID),
        }
    }
}

/// Checks a name that came from the kernel.
pub(crate) fn entry_name(dir: INodeNo, name: &OsStr) -> FsResult<EntryName> {
    Ok(EntryName {
        dir: inode(dir)?,
        name: Name::new(name.as_bytes())?,
    })
}

/// Answers a request that has no result.
pub(crate) fn answer_empty(reply: ReplyEmpty, outcome: FsResult<()>) {
    match outcome {
        Ok(()) => reply.ok(),
        Err(errno) => reply.error(errno.into()),
    }
}

/// `size` is that of the caller's buffer; 0 asks how large it has to be.
pub(crate) fn answer_xattr(reply: ReplyXattr, size: u32, outcome: FsResult<Vec<u8>>) {
    match outcome {
        // Both are at most 64 KiB.
        Ok(bytes) if size == 0 => reply.size(bytes.len() as u32),
        Ok(bytes) if bytes.len() > size as usize => reply.error(Errno::RANGE.into()),
        Ok(bytes) => reply.data(&bytes),
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with what was made.
pub(crate) fn answer_made(reply: ReplyEntry, outcome: FsResult<Attributes>) {
    match outcome {
        Ok(made) => reply.entry(&Duration::ZERO, &file_attr(&made), GENERATION),
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with a file that was made and opened.
pub(crate) fn answer_created(reply: ReplyCreate, outcome: FsResult<(Attributes, OpenedFile)>) {
    match outcome {
        Ok((made, opened)) => reply.created(
            &Duration::ZERO,
            &file_attr(&made),
            GENERATION,
            FileHandle(opened.handle),
            open_flags(opened.kind),
        ),
        Err(errno) => reply.error(errno.into()),
    }
}

/// How the kernel treats an open file.
pub(crate) const fn open_flags(kind: OpenedAs) -> FopenFlags {
    match kind {
        OpenedAs::Immutable => FopenFlags::FOPEN_KEEP_CACHE.union(FopenFlags::FOPEN_NOFLUSH),
        OpenedAs::Uncached => FopenFlags::FOPEN_NOFLUSH,
        OpenedAs::Direct => FopenFlags::FOPEN_DIRECT_IO,
    }
}

/// The inode and name of an entry.
pub(crate) fn named<'a>(item: &DirectoryItem<'a>) -> (InodeId, &'a OsStr) {
    match item {
        DirectoryItem::Dot(dir) => (*dir, OsStr::new(".")),
        DirectoryItem::Dots(parent) => (*parent, OsStr::new("..")),
        DirectoryItem::Entry(entry) => {
            (entry.dentry.inode, OsStr::from_bytes(entry.name.as_bytes()))
        }
    }
}

/// The mode of an entry; 0 if it is not known, as of files that were moved to another directory.
pub(crate) fn mode_of(item: &DirectoryItem<'_>) -> u32 {
    match item {
        DirectoryItem::Dot(_) | DirectoryItem::Dots(_) => 0,
        DirectoryItem::Entry(entry) => entry.dentry.attributes.map_or(0, |known| known.mode),
    }
}

/// Whether the reply had room for an entry.
pub(crate) const fn taken(full: bool) -> ItemTaken {
    if full { ItemTaken::No } else { ItemTaken::Yes }
}

/// Attributes that the kernel does not look at, or asks for again at once.
pub(crate) fn nothing_known(inode: InodeId) -> FileAttr {
    let time = SystemTime::UNIX_EPOCH;
    let kind = inode.kind();
    FileAttr {
        ino: node(inode),
        size: 0,
        blocks: 0,
        atime: time,
        mtime: time,
        ctime: time,
        crtime: time,
        kind: file_type(kind, 0),
        perm: if kind == InodeKind::Directory {
            0o755
        } else {
            0o644
        },
        nlink: 1,
        uid: 0,
        gid: 0,
        rdev: 0,
        blksize: STATFS_BYTES,
        flags: 0,
    }
}
