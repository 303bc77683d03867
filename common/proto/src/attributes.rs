//! Attributes: what `stat` shows and `chmod`, `chown` and `utimensat` set.

use serde::{Deserialize, Serialize};

use crate::{FileTime, InodeId};

/// Mode bits that are stored: permissions, set-id and sticky.
pub const MODE_MASK: u32 = 0o7777;

/// Mode bits for the kind of a special file, as in `stat(2)`. 0 for all other inodes.
pub const SPECIAL_MASK: u32 = 0o170_000;

/// Kind of a special file. It is stored like a symlink, whose target is the device number in
/// decimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpecialKind {
    Fifo,
    Socket,
    /// A device that is read and written byte by byte.
    CharacterDevice,
    BlockDevice,
}

impl SpecialKind {
    /// The kind in a mode. `None` for files, directories and symlinks.
    pub const fn of_mode(mode: u32) -> Option<Self> {
        match mode & SPECIAL_MASK {
            0o010_000 => Some(Self::Fifo),
            0o140_000 => Some(Self::Socket),
            0o020_000 => Some(Self::CharacterDevice),
            0o060_000 => Some(Self::BlockDevice),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    pub inode: InodeId,
    /// Size of a file in bytes; length of a symlink's target; number of entries of a directory;
    /// number of a device.
    pub size: u64,
    /// Bytes on disks, parity included.
    pub physical_bytes: u64,
    /// Names of a file in its directory; 1 for a directory.
    pub links: u32,
    /// Permission bits ([`MODE_MASK`]), kind of a special file ([`SPECIAL_MASK`]), and which ACLs
    /// the inode has ([`ACL_MASK`](crate::ACL_MASK)).
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// Last change of content.
    pub mtime: FileTime,
    /// Last change of attributes or content.
    pub ctime: FileTime,
    /// Last access. Reading does not always update it, see `docs/use/mount.md`.
    pub atime: FileTime,
    /// When the inode was made.
    pub created: FileTime,
    /// The version of the content. It is the inode itself until the content is first replaced.
    pub version: InodeId,
    /// How often a hidden file has replaced the content. An open reader follows all other changes.
    /// It also follows if the old content was a log that had grown, or either one was empty.
    pub generation: u32,
}

/// Identifies the bytes of a file. A version only grows, so equal stamps mean equal bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ContentStamp {
    pub version: InodeId,
    /// Its size in bytes.
    pub size: u64,
}

impl Attributes {
    /// The mode for a copy without the ACL. Its group must not get the rights of the mask.
    pub const fn mode_without_acl(&self) -> u32 {
        let mask = if crate::AclKind::Access.is_in(self.mode) {
            0o070
        } else {
            0
        };
        self.mode & !(crate::ACL_MASK | mask)
    }

    /// Identifies the bytes of the file.
    pub const fn content(&self) -> ContentStamp {
        ContentStamp {
            version: self.version,
            size: self.size,
        }
    }
}

/// The file that a conditional change is meant for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpectedFile {
    pub inode: InodeId,
    /// Its bytes, if they matter. The shard of a name can check them only if it has the inode.
    pub content: Option<ContentStamp>,
}

impl From<InodeId> for ExpectedFile {
    fn from(inode: InodeId) -> Self {
        Self {
            inode,
            content: None,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewAttributes {
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// Time of the content. `None` means the time of the change.
    pub mtime: Option<FileTime>,
    /// Time of the last access. `None` means the time of the change.
    pub atime: Option<FileTime>,
    /// With this, the inode inherits from its directory as in open(2): the default ACL, or else the
    /// umask, limits the mode, and a setgid directory gives its group. With `None`, all is exact.
    pub umask: Option<u32>,
}

impl NewAttributes {
    /// Exactly this mode and these owners, with the time of the creation.
    pub const fn new(mode: u32, uid: u32, gid: u32) -> Self {
        Self {
            mode,
            uid,
            gid,
            mtime: None,
            atime: None,
            umask: None,
        }
    }

    /// The mode, the owners and the times of another inode.
    pub const fn copy_of(old: &Attributes) -> Self {
        Self {
            mtime: Some(old.mtime),
            atime: Some(old.atime),
            ..Self::new(old.mode, old.uid, old.gid)
        }
    }
}

/// Attributes to change. `None` keeps the old value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttributeChange {
    pub mode: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    pub mtime: Option<NewTime>,
    pub atime: Option<NewTime>,
}

/// A time to be set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NewTime {
    /// The time of the change.
    Now,
    At(FileTime),
}

impl Attributes {
    /// The attributes of an empty inode that is made at this time.
    pub fn of_new(inode: InodeId, new: NewAttributes, time: FileTime) -> Self {
        Self {
            inode,
            size: 0,
            physical_bytes: 0,
            links: 1,
            mode: new.mode,
            uid: new.uid,
            gid: new.gid,
            mtime: new.mtime.unwrap_or(time),
            ctime: time,
            atime: new.atime.unwrap_or(time),
            created: time,
            version: inode,
            generation: 0,
        }
    }

    /// The attributes after a change at this time.
    #[must_use]
    pub fn with_change(self, change: AttributeChange, now: FileTime) -> Self {
        let known = |time: Option<NewTime>, old| match time {
            Some(NewTime::At(time)) => time,
            Some(NewTime::Now) => now,
            None => old,
        };
        Self {
            mode: change
                .mode
                .map_or(self.mode, |it| it & MODE_MASK | self.mode & !MODE_MASK),
            uid: change.uid.unwrap_or(self.uid),
            gid: change.gid.unwrap_or(self.gid),
            mtime: known(change.mtime, self.mtime),
            atime: known(change.atime, self.atime),
            ctime: now,
            ..self
        }
    }
}
