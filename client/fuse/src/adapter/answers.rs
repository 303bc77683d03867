//! Translates between FUSE's types and ours: numbers, attributes and errors.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime};

use eggs_proto::cdc::EntryName;
use eggs_proto::{AclKind, Attributes, InodeId, InodeKind, Name};
use fuser::{
    FileAttr, FileHandle, FileType, Generation, INodeNo, ReplyAttr, ReplyCreate,
    ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyXattr,
};

use crate::file_system::FileSystem;
use crate::kernel::attr::{SeenAttributes, file_attr, file_type, to_inode, to_node};
use crate::kernel::errno::{Errno, FsResult};
use crate::ops::OpenedFile;
use crate::ops::listing::ListedEntry;

/// Block size of `statfs`, in bytes.
pub(crate) const STATFS_BYTES: u32 = 4096;

/// Inode numbers are never used again.
pub(crate) const GENERATION: Generation = Generation(0);
/// The kernel rounds a time-out up to its next tick, and needs a moment to take an answer.
const LEASE_MARGIN: Duration = Duration::from_millis(12);

impl FileSystem {
    /// The node that the kernel means by a number. FUSE has a fixed number for the root.
    pub(super) fn own_node(&self, number: INodeNo) -> INodeNo {
        match number {
            INodeNo::ROOT => to_node(self.root),
            other => other,
        }
    }

    /// The reverse of [`FileSystem::own_node`].
    pub(crate) fn kernel_node(&self, id: INodeNo) -> INodeNo {
        let is_root = id == to_node(self.root);
        if is_root { INodeNo::ROOT } else { id }
    }

    /// The inode number that programs see. With 32 bits, files that one shard made one after the
    /// other still have different ones.
    pub(crate) fn shown_number(&self, inode: InodeId) -> INodeNo {
        let long = self.kernel_node(to_node(inode)).0;
        let short = (long as u32 ^ (long >> 32) as u32).max(1).into();
        INodeNo(if self.mount.settings.inode32 {
            short
        } else {
            long
        })
    }

    /// Checks a name that came from the kernel.
    pub(super) fn entry_name(&self, dir: INodeNo, name: &OsStr) -> FsResult<EntryName> {
        let (dir, name) = (to_inode(self.own_node(dir))?, Name::new(name.as_bytes())?);
        Ok(EntryName { dir, name })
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
        cache_ttl(fs.mount.client.attributes_ttl(&seen.attributes))
    }
}

impl From<Errno> for fuser::Errno {
    fn from(errno: Errno) -> Self {
        Self::from_i32(errno.0)
    }
}

/// Answers a request that has no result.
pub(crate) fn answer_empty(reply: ReplyEmpty, outcome: FsResult<()>) {
    take!(outcome, reply);
    reply.ok();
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
    let name_time_out = |inode| cache_ttl(fs.mount.client.name_ttl(place.dir, &place.name, inode));
    match outcome {
        Ok(seen) => {
            let inode = seen.attributes.inode;
            let (mut name, mut kept) = (name_time_out(Some(inode)), attributes_ttl(fs, &seen));
            if inode.kind() == InodeKind::File {
                name = name.min(kept);
            }
            if fs.mount.settings.inode32 {
                kept = Duration::ZERO; // an entry cannot have the short number
            }
            let entry = show_attributes(fs, seen.node, &seen.attributes);
            reply.entry_with_ttls(&kept, &name, &entry, GENERATION);
        }
        Err(Errno::NOENT) => match name_time_out(None) {
            Duration::ZERO => reply.error(Errno::NOENT.into()),
            kept => reply.entry(&kept, &MISSING, GENERATION),
        },
        Err(errno) => reply.error(errno.into()),
    }
}

/// An NFS server checks only modes, and must not give a group the rights of an ACL's mask.
fn show_attributes(fs: &FileSystem, ino: INodeNo, attributes: &Attributes) -> FileAttr {
    let mut shown = file_attr(ino, attributes);
    if fs.mount.settings.gateway && AclKind::Access.is_in(attributes.mode) {
        shown.perm &= !0o077;
    }
    shown
}

/// Answers with attributes. The kernel keeps them for as long as a lease covers them.
pub(crate) fn answer_attributes(fs: &FileSystem, reply: ReplyAttr, seen: FsResult<SeenAttributes>) {
    let seen = take!(seen, reply);
    let shown = show_attributes(fs, fs.shown_number(seen.attributes.inode), &seen.attributes);
    reply.attr(&attributes_ttl(fs, &seen), &shown);
}

/// Answers with an entry that the kernel must not cache.
pub(crate) fn answer_made(fs: &FileSystem, reply: ReplyEntry, made: FsResult<SeenAttributes>) {
    let made = take!(made, reply);
    let entry = show_attributes(fs, fs.kernel_node(made.node), &made.attributes);
    reply.entry(&Duration::ZERO, &entry, GENERATION);
}

/// Answers with a file that was made and opened.
pub(crate) fn answer_created(
    reply: ReplyCreate,
    outcome: FsResult<(SeenAttributes, OpenedFile)>,
    kept: Duration,
) {
    let (made, opened) = take!(outcome, reply);
    let entry = file_attr(made.node, &made.attributes);
    let (handle, flags) = (FileHandle(opened.handle), opened.flags);
    reply.created_with_ttls(&kept, &Duration::ZERO, &entry, GENERATION, handle, flags);
}

/// How long the kernel may keep the attributes of a file that was just created. While its name is
/// free in the cluster, only the kernel's own requests change them.
pub(crate) fn hidden_file_ttl(fs: &FileSystem, place: &EntryName) -> Duration {
    match fs.mount.settings.inode32 {
        true => Duration::ZERO,
        false => cache_ttl(fs.mount.client.name_ttl(place.dir, &place.name, None)),
    }
}

/// Adds an entry to a listing, as the answer to a lookup if leases cover it. Returns false if the
/// reply is full.
pub(crate) fn add_entry(
    fs: &FileSystem,
    reply: &mut ReplyDirectoryPlus,
    dir: InodeId,
    entry: ListedEntry<'_>,
) -> bool {
    let (inode, ino) = (entry.inode, fs.shown_number(entry.inode));
    let name = OsStr::from_bytes(entry.name);
    let leased = Name::new(entry.name).ok().and_then(|name| {
        let place = EntryName { dir, name };
        Some((fs.leased_entry(&place, inode)?, place))
    });
    let Some((seen, place)) = leased else {
        let kind = file_type(inode.kind(), entry.mode);
        return !reply.add_without_attr(ino, entry.next, kind, name);
    };
    let name_time_out = cache_ttl(fs.mount.client.name_ttl(dir, &place.name, Some(inode)));
    let kept = name_time_out.min(attributes_ttl(fs, &seen));
    let shown = show_attributes(fs, ino, &seen.attributes);
    let fits = !reply.add(entry.next, name, &kept, &shown, GENERATION);
    if fits {
        fs.mount.names.lock().record_lookup(place, &seen);
    }
    fits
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
