//! Translates between FUSE's types and ours: attributes, errors, callers.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime};

use eggs_proto::{Attributes, InodeId, InodeKind, Name};
use fuser::{
    FileAttr, FileHandle, FopenFlags, Generation, INodeNo, ReplyAttr, ReplyCreate, ReplyEmpty,
    ReplyEntry, ReplyXattr, Request,
};

use crate::attr::{file_attr, file_type, inode, node, short_number};
use crate::directory::{DirectoryItem, ItemTaken};
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::ops::{LeaseEnd, OpenedAs, OpenedFile, SeenAttributes};
use eggs_proto::cdc::EntryName;

/// Block size of `statfs`, in bytes.
pub(crate) const STATFS_BYTES: u32 = 4096;
/// The kernel's number for users and groups that have none.
pub(crate) const OVERFLOW_ID: u32 = 65534;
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
        ino: shown_number(fs, seen.attributes.inode),
        ..file_attr(&seen.attributes)
    }
}

/// Attributes for an entry, where the kernel takes the number for that of the node.
pub(crate) fn entry_attr(seen: &SeenAttributes) -> FileAttr {
    FileAttr {
        ino: seen.node,
        ..file_attr(&seen.attributes)
    }
}

/// How long the kernel may use attributes by `--cache-ms`.
pub(crate) const fn ttl(seen: &SeenAttributes, cache: Duration) -> Duration {
    if seen.is_volatile {
        Duration::ZERO
    } else {
        cache
    }
}

/// Attributes of a listed entry. An open node keeps its own, and the next lookup chooses one.
pub(crate) fn listed(fs: &FileSystem, attributes: Attributes) -> SeenAttributes {
    let seen = SeenAttributes::closed(attributes);
    let own = fs
        .files
        .get(seen.node)
        .and_then(|open| open.view.lock().attributes);
    match own {
        None if fs.files.nodes_of(attributes.inode).is_empty() => seen,
        own => SeenAttributes::open(seen.node, own.unwrap_or(attributes)),
    }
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

/// Answers a lookup. The kernel keeps a name for as long as the lease of its directory lasts, also
/// a missing one. It asks each time for that of a file, whose node depends on its version.
pub(crate) fn answer_lookup(
    fs: &FileSystem,
    reply: ReplyEntry,
    outcome: FsResult<SeenAttributes>,
    lease: LeaseEnd,
) {
    match outcome {
        Ok(seen) => {
            let kept = ttl(&seen, fs.settings.cache);
            let name = match seen.attributes.inode.kind() {
                InodeKind::File => kept,
                InodeKind::Directory | InodeKind::Symlink => kept.max(lease.left()),
            };
            reply.entry_with_ttls(&kept, &name, &entry_attr(&seen), GENERATION);
        }
        Err(Errno::NOENT) if !lease.left().is_zero() => {
            let missing = FileAttr {
                ino: INodeNo(0),
                ..nothing_known(InodeId::ROOT)
            };
            reply.entry(&lease.left(), &missing, GENERATION);
        }
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with attributes. The kernel keeps those of a directory for as long as its lease lasts.
pub(crate) fn answer_attributes(
    fs: &FileSystem,
    reply: ReplyAttr,
    outcome: FsResult<SeenAttributes>,
    lease: LeaseEnd,
) {
    match outcome {
        Ok(seen) => {
            let kept = ttl(&seen, fs.settings.cache).max(lease.left());
            reply.attr(&kept, &shown_attr(fs, &seen));
        }
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with what was made.
pub(crate) fn answer_made(reply: ReplyEntry, outcome: FsResult<SeenAttributes>) {
    match outcome {
        Ok(made) => reply.entry(&Duration::ZERO, &entry_attr(&made), GENERATION),
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with a file that was made and opened.
pub(crate) fn answer_created(reply: ReplyCreate, outcome: FsResult<(SeenAttributes, OpenedFile)>) {
    match outcome {
        Ok((made, opened)) => reply.created(
            &Duration::ZERO,
            &entry_attr(&made),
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
        OpenedAs::Cached => FopenFlags::FOPEN_KEEP_CACHE.union(FopenFlags::FOPEN_NOFLUSH),
        OpenedAs::CachedWithLocks => FopenFlags::FOPEN_KEEP_CACHE,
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
