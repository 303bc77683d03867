//! Translates between FUSE's types and ours: attributes, errors, callers.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime};

use eggs_proto::{InodeKind, Name};
use fuser::{
    FileAttr, FileHandle, FileType, FopenFlags, Generation, INodeNo, ReplyAttr, ReplyCreate,
    ReplyEmpty, ReplyEntry, ReplyXattr, Request,
};

use crate::attr::{SeenAttributes, file_attr, to_inode};
use crate::errno::{Errno, FsResult};
use crate::file_system::{Caller, FileSystem};
use crate::ops::{OpenedAs, OpenedFile};
use crate::process;
use eggs_proto::cdc::EntryName;

/// Block size of `statfs`, in bytes.
pub(crate) const STATFS_BYTES: u32 = 4096;
/// The kernel's number for users and groups that have none.
pub(crate) const OVERFLOW_ID: u32 = 65534;
/// Stands for an id that the kernel has left out.
const UNNAMED_ID: u32 = u32::MAX;
/// Inode numbers are never used again.
pub(crate) const GENERATION: Generation = Generation(0);
/// The kernel rounds a time-out up to its next tick, and needs a moment to take an answer.
const LEASE_MARGIN: Duration = Duration::from_millis(12);

/// Attributes for `stat`, where the kernel passes the inode number on to programs.
pub(crate) fn shown_attr(fs: &FileSystem, seen: &SeenAttributes) -> FileAttr {
    FileAttr {
        ino: fs.shown_number(seen.attributes.inode),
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

/// The kernel's cache time-out for the remaining time of a lease. It expires without help, so a
/// paused mount leaves no stale entries.
const fn cache_ttl(guaranteed: Duration) -> Duration {
    guaranteed.saturating_sub(LEASE_MARGIN)
}

/// How long the kernel may use attributes.
fn attributes_ttl(fs: &FileSystem, seen: &SeenAttributes) -> Duration {
    if seen.is_volatile && !seen.attributes.inode.is_frozen() {
        Duration::ZERO
    } else {
        cache_ttl(fs.cluster.attributes_ttl(&seen.attributes))
    }
}

impl From<Errno> for fuser::Errno {
    fn from(errno: Errno) -> Self {
        Self::from_i32(errno.0)
    }
}

impl Caller {
    pub(crate) fn from_request(request: &Request) -> Self {
        Self {
            pid: request.pid(),
            uid: request.uid().unwrap_or(UNNAMED_ID),
            gid: request.gid().unwrap_or(UNNAMED_ID),
        }
    }

    /// The caller with its ids. If the mount can be id-mapped, the kernel sends them only with
    /// requests that create an inode.
    pub(crate) fn identified(self) -> Self {
        if self.uid != UNNAMED_ID {
            return self;
        }
        let (uid, gid) = process::file_system_ids(self.pid).unwrap_or((OVERFLOW_ID, OVERFLOW_ID));
        Self { uid, gid, ..self }
    }
}

/// Checks a name that came from the kernel.
pub(crate) fn entry_name(dir: INodeNo, name: &OsStr) -> FsResult<EntryName> {
    Ok(EntryName {
        dir: to_inode(dir)?,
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
/// a missing one. The node of a file depends on its version, so its name lasts only as long as its
/// attributes.
pub(crate) fn answer_lookup(
    fs: &FileSystem,
    reply: ReplyEntry,
    place: &EntryName,
    outcome: FsResult<SeenAttributes>,
) {
    let name_time_out = |inode| cache_ttl(fs.cluster.name_ttl(place, inode));
    match outcome {
        Ok(seen) => {
            let inode = seen.attributes.inode;
            let (mut name, mut kept) = (name_time_out(Some(inode)), attributes_ttl(fs, &seen));
            if inode.kind() == InodeKind::File {
                name = name.min(kept);
            }
            if fs.settings.inode32 {
                kept = Duration::ZERO; // an entry cannot have the short number
            }
            reply.entry_with_ttls(&kept, &name, &entry_attr(&seen), GENERATION);
        }
        Err(Errno::NOENT) => match name_time_out(None) {
            Duration::ZERO => reply.error(Errno::NOENT.into()),
            kept => reply.entry(&kept, &MISSING, GENERATION),
        },
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with attributes. The kernel keeps them for as long as a lease covers them.
pub(crate) fn answer_attributes(
    fs: &FileSystem,
    reply: ReplyAttr,
    outcome: FsResult<SeenAttributes>,
) {
    match outcome {
        Ok(seen) => reply.attr(&attributes_ttl(fs, &seen), &shown_attr(fs, &seen)),
        Err(errno) => reply.error(errno.into()),
    }
}

/// Answers with a new inode. The kernel must not cache its entry.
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
        OpenedAs::CachedAnew => FopenFlags::empty(),
        OpenedAs::Direct => FopenFlags::FOPEN_DIRECT_IO,
    }
}

/// The entry of a missing name. The kernel looks only at its number.
const MISSING: FileAttr = FileAttr {
    ino: INodeNo(0),
    size: 0,
    blocks: 0,
    atime: SystemTime::UNIX_EPOCH,
    mtime: SystemTime::UNIX_EPOCH,
    ctime: SystemTime::UNIX_EPOCH,
    crtime: SystemTime::UNIX_EPOCH,
    kind: FileType::RegularFile,
    perm: 0,
    nlink: 0,
    uid: 0,
    gid: 0,
    rdev: 0,
    blksize: 0,
    flags: 0,
};
