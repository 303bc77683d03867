//! Parts of what is asked of a shard.

use serde::{Deserialize, Serialize};

use crate::{
    BlockId, BlockServiceId, Checksum, ContentStamp, Cookie, ExtentLayout, FileTime, InodeId,
    MacTag, Name, NameHash, NewAttributes, Scheme, StorageClass, Time,
};

/// What to do if a name is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replace {
    /// Refuse with `Exists`.
    Never,
    /// A file or symlink in the way becomes a snapshot; a directory is refused with `IsDirectory`.
    Files,
    /// Both names change places (renames only).
    Exchange,
}

/// What a dentry is locked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockPurpose {
    /// It is going to be removed: it must exist.
    Source {
        /// Refuse with `Changed` unless it stands for this inode.
        expected: Option<InodeId>,
    },
    /// It is going to be set: it may exist, as `replace` says.
    Target {
        /// What to do if it exists. With `Files` a directory may replace a directory: the CDC makes
        /// sure that it is empty.
        replace: Replace,
        /// Kind of what is going to be put there: a directory only replaces a directory, and a file
        /// a file.
        kind: crate::InodeKind,
    },
    /// Its file gets another name.
    Link {
        /// Refuse with `Changed` unless it stands for this file.
        expected: Option<InodeId>,
    },
    /// It gets another old version. It may exist or not, and it stays as it is.
    SetAside,
}

/// How a lock ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReleaseAction {
    /// As it was.
    Keep,
    /// The name now stands for this inode; what had it becomes an owned snapshot.
    Set {
        /// The inode.
        inode: InodeId,
    },
    /// The name is gone. It leaves a snapshot that owns nothing, because the inode lives on
    /// elsewhere.
    RemoveMoved,
    /// The name is gone and leaves an owned snapshot.
    RemoveDeleted,
    /// The free name now stands for a file that has other names. `AddReference` has come first.
    SetLink {
        /// The file.
        file: InodeId,
    },
    /// As it was, but the file now has other names.
    KeepLinked,
    /// As it was, but with another old version. The shard of the file has adopted it first.
    SetAside {
        /// The file, of another shard.
        file: InodeId,
    },
}

/// What becomes of a detached directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryOutcome {
    /// As before.
    Attached,
    /// It is a snapshot now.
    Removed,
    /// Attached to another parent. Also sent for a moved directory that was never detached.
    Moved {
        /// The new parent.
        parent: InodeId,
    },
}

/// Asks for an extent in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddExtent {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// The extent.
    pub extent: NewExtent,
    /// Certify the extent before this one at the same time: its offset and proofs.
    pub certify: Option<(u64, Vec<Option<MacTag>>)>,
}

/// Asks for extents of a published file to become part of another one, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareExtents {
    /// The transient file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// A published file or a draft, of the same shard.
    pub from: InodeId,
    /// Refuse with `Changed` unless this is the current version of `from`.
    pub version: InodeId,
    /// The cookie of `from`, if it is a draft.
    pub from_cookie: Option<Cookie>,
    /// Where the first extent begins in `from`.
    pub start: u64,
    /// Where the last one ends in `from`. If that is within an extent in blocks, its beginning is
    /// shared; then it must be a multiple of `PAGE_BYTES`. At most `SHARE_EXTENTS_MAX` extents are
    /// taken.
    pub end: u64,
}

/// A new extent in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewExtent {
    /// Bytes of the file in it.
    pub size: u64,
    /// Class of the disks.
    pub class: StorageClass,
    /// Shape.
    pub layout: ExtentLayout,
    /// One for each of the `D+P` blocks.
    pub checksums: Vec<Checksum>,
    /// Services not to be chosen.
    pub exclude: Vec<BlockServiceId>,
}

/// Makes a transient file visible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    /// The file.
    pub file: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// What was still missing of its content.
    pub content: LastContent,
    /// What it becomes.
    pub target: PublishTarget,
    /// All attributes it is going to have.
    pub attributes: NewAttributes,
    /// When content or attributes were last changed; `None` for the time of this change.
    pub ctime: Option<FileTime>,
}

/// The last part of a file's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LastContent {
    /// All bytes of a file to which nothing was added yet: at most `INLINE_BYTES_MAX`, possibly
    /// none.
    Inline(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Proofs of the last extents, at most `CERTIFY_EXTENTS_MAX`; fine if the extents are certified
    /// by these proofs.
    Proofs(Vec<ExtentProofs>),
    /// All bytes of a file to which nothing was added yet, in blocks that were granted ahead.
    Granted(GrantedExtent),
}

/// An extent that a client has written into granted blocks (ADR 86).
///
/// A grant is a transient file whose only extent is [`NewExtent::grant`]. The request moves that
/// extent into its own file, and removes the grant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GrantedExtent {
    /// The grant, on the same shard.
    pub grant: InodeId,
    /// Its cookie.
    pub cookie: Cookie,
    /// Bytes of the file in the extent.
    pub size: u64,
    /// Its shape. The scheme is that of the grant, and a block has at most
    /// [`GRANTED_BLOCK_BYTES_MAX`](crate::GRANTED_BLOCK_BYTES_MAX).
    pub layout: ExtentLayout,
    /// One for each of the `D+P` blocks.
    pub checksums: Vec<Checksum>,
    /// One for each block; `None` where no service could be found.
    pub proofs: Vec<Option<MacTag>>,
}

impl NewExtent {
    /// An extent whose content is not known yet. The certificates of its blocks permit any content.
    pub fn grant(class: StorageClass, scheme: Scheme, exclude: Vec<BlockServiceId>) -> Self {
        Self {
            size: 1,
            class,
            layout: ExtentLayout::for_size(1, scheme, 1),
            checksums: vec![Checksum::OF_GRANT; scheme.blocks()],
            exclude,
        }
    }
}

/// What a transient file becomes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishTarget {
    /// A file of its own.
    Name {
        /// A directory of the same shard.
        dir: InodeId,
        /// The name.
        name: Name,
        /// What to do if the name is taken. What is replaced becomes a snapshot.
        replace: Replace,
    },
    /// A file of its own in place of another one: refused with `Changed` unless the name stands for
    /// `of`, which becomes a snapshot.
    Version {
        /// A directory of the same shard.
        dir: InodeId,
        /// The name.
        name: Name,
        /// The file that this one replaces.
        of: InodeId,
        /// Also refuse with `Changed` unless that file has this content. Only its own shard can
        /// tell, so a file of another shard is not compared.
        content: Option<ContentStamp>,
    },
}

/// Shows that the blocks of one extent are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentProofs {
    /// The extent.
    pub offset: u64,
    /// One for each block in order; `None` where no service could be found.
    pub proofs: Vec<Option<MacTag>>,
}

/// A block that has been erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErasedBlock {
    /// The block.
    pub block: BlockId,
    /// Evidence.
    pub proof: MacTag,
}

/// Names one old version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SnapshotKey {
    /// Sorts first.
    pub hash: NameHash,
    /// The name it had.
    pub name: Name,
    /// When the name was given.
    pub created: Time,
}

/// Blocks of a linked file that are to be made again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealTarget {
    /// The file.
    pub file: InodeId,
    /// The extent.
    pub offset: u64,
    /// Positions in the extent, 1 to `HEAL_BLOCKS_MAX` different ones.
    pub indexes: Vec<u8>,
    /// All blocks of the extent; the change is refused with `Changed` if they are others by now.
    pub seen: Vec<BlockId>,
}
