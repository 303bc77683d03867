//! Writing a new file. A client creates a transient file, appends extents, proves that their blocks
//! are stored, and publishes the file.

use serde::{Deserialize, Serialize};

use super::{
    ChangeFootprint, ChangeInput, ChangeRequest, NewDentry, NewTransient, PlacedBlock, Replace,
    SharedExtents, StartedFile,
};
use crate::redundancy::Placement;
use crate::{
    Checksum, ContentStamp, Cookie, DiskId, ExtentLayout, Feature, FileTime, InodeId, MacTag, Name,
    NewAttributes, QuotaRule, Scheme,
};

/// Starts a transient file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateTransient {
    /// The directory whose policies it follows. It is on another shard if the content is meant for
    /// a file that has moved there.
    pub dir: InodeId,
    pub attributes: NewAttributes,
    /// Its intended name, shown to operators; at most 255 bytes are kept.
    pub note: String,
}

impl ChangeRequest for CreateTransient {
    type Reply = NewTransient;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Starts a transient file together with its first extent, which is in blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateWithExtent {
    /// The directory whose policies it follows. It is on another shard if the content is meant for
    /// a file that has moved there.
    pub dir: InodeId,
    pub attributes: NewAttributes,
    /// Its intended name, shown to operators; at most 255 bytes are kept.
    pub note: String,
    /// The extent, from byte 0 on.
    pub extent: NewExtent,
}

impl ChangeRequest for CreateWithExtent {
    type Reply = StartedFile;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        self.extent.feature()
    }
}

/// Starts several empty transient files at once, for a mount that has to know the inode of a file
/// before it knows what will become of it. Their attributes are chosen when they are published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReserveFiles {
    /// A directory, as in [`CreateTransient`].
    pub dir: InodeId,
    /// How many, 1 to `RESERVE_FILES_MAX`.
    pub count: u8,
}

impl ChangeRequest for ReserveFiles {
    type Reply = Vec<(InodeId, Cookie)>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Starts several preallocations (ADR 86) whose blocks are on the same disks. So one request to a
/// disk can write the blocks of many files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreallocateExtents {
    /// A directory, as in [`CreateTransient`].
    pub dir: InodeId,
    /// The extent of each: see [`NewExtent::for_preallocation`].
    pub extent: NewExtent,
    /// How many, 1 to `PREALLOCATION_EXTENTS_MAX`.
    pub count: u8,
}

impl ChangeRequest for PreallocateExtents {
    type Reply = Vec<StartedFile>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        self.extent.feature()
    }
}

/// Reserves a free name for a file that is being written: until it is published, given up or
/// destroyed, no other file or directory is made with this name. Readers do not see it. A new
/// reservation replaces the file's previous one. Refused with `Exists` if the name is taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReserveName {
    pub file: InodeId,
    pub cookie: Cookie,
    /// A directory of the same shard.
    pub dir: InodeId,
    /// The name. The request succeeds if this file has already reserved it.
    pub name: Name,
}

impl ChangeRequest for ReserveName {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint {
            input: ChangeInput::Entry(self.dir, &self.name),
            ..ChangeFootprint::NONE
        }
    }
}

/// Appends bytes kept in the metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddInline {
    pub file: InodeId,
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// 1 to `INLINE_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
}

impl ChangeRequest for AddInline {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Appends a hole: zeros that take no space.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddHole {
    pub file: InodeId,
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    /// At least 1.
    pub size: u64,
}

impl ChangeRequest for AddHole {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Appends an extent in blocks. The reply says where to write each block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AddExtent {
    pub file: InodeId,
    pub cookie: Cookie,
    /// Must be the end of the file so far.
    pub offset: u64,
    pub extent: NewExtent,
    /// Certify the extent before this one at the same time: its offset and proofs.
    pub certify: Option<(u64, Vec<Option<MacTag>>)>,
}

impl ChangeRequest for AddExtent {
    type Reply = Vec<PlacedBlock>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        self.extent.feature()
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewExtent {
    /// Bytes of the file in it.
    pub size: u64,
    pub placement: Placement,
    /// The erasure scheme and the size of stripes.
    pub layout: ExtentLayout,
    /// One for each of the `D+P` blocks.
    pub checksums: Vec<Checksum>,
    /// Disks that placement must avoid.
    pub exclude: Vec<DiskId>,
}

impl NewExtent {
    /// The feature that a change with this extent needs.
    fn feature(&self) -> Option<&'static Feature> {
        let is_ruled = matches!(self.placement, Placement::Ruled(_) | Placement::Repair(_));
        is_ruled.then_some(&crate::SHARED_DOMAINS)
    }
}

impl NewExtent {
    /// An extent whose content is not known yet. The capabilities of its blocks permit any content.
    pub fn for_preallocation(placement: Placement, scheme: Scheme, exclude: Vec<DiskId>) -> Self {
        Self {
            size: 1,
            placement,
            layout: ExtentLayout::for_size(1, scheme, 1),
            checksums: vec![Checksum::OF_PREALLOCATION; scheme.blocks()],
            exclude,
        }
    }
}

/// Appends extents of another file without copying them: both files share the blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareExtents {
    pub file: InodeId,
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

impl ChangeRequest for ShareExtents {
    type Reply = SharedExtents;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::names_file(self.from)
    }
}

/// Allocates replacements for blocks that could not be written. The reply has just these blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplaceBlocks {
    pub file: InodeId,
    pub cookie: Cookie,
    /// The extent.
    pub offset: u64,
    /// Positions of the blocks in the extent; they must be pending.
    pub indexes: Vec<u8>,
    /// Disks that placement must avoid, besides those of the blocks. If it is empty, the blocks may
    /// stay on their disks: the writer needs only new capabilities.
    pub exclude: Vec<DiskId>,
}

impl ChangeRequest for ReplaceBlocks {
    type Reply = Vec<PlacedBlock>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Gives an extent that is not certified yet another encoding of the same bytes. Its blocks go to
/// the garbage. The reply says where to write each new block. It needs
/// [`SHARED_DOMAINS`](crate::SHARED_DOMAINS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartExtent {
    pub file: InodeId,
    pub cookie: Cookie,
    /// The first byte of the extent.
    pub offset: u64,
    /// It must have the size of the old one.
    pub extent: NewExtent,
}

impl ChangeRequest for RestartExtent {
    type Reply = Vec<PlacedBlock>;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }

    fn feature(&self) -> Option<&'static Feature> {
        Some(&crate::SHARED_DOMAINS)
    }
}

/// Proves that the blocks of an extent are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertifyExtent {
    pub file: InodeId,
    pub cookie: Cookie,
    /// The extent.
    pub offset: u64,
    /// One for each block in order; `None` where no disk could be found. At least
    /// `Scheme::blocks_min` must be there.
    pub proofs: Vec<Option<MacTag>>,
}

impl ChangeRequest for CertifyExtent {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Proves that the blocks of one extent are stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentProofs {
    /// The extent.
    pub offset: u64,
    /// One for each block in order; `None` where no disk could be found.
    pub proofs: Vec<Option<MacTag>>,
}

/// Extends the deadline of a transient file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeepAlive {
    pub file: InodeId,
    pub cookie: Cookie,
}

impl ChangeRequest for KeepAlive {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Aborts a transient file: it expires at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbortTransient {
    pub file: InodeId,
    pub cookie: Cookie,
}

impl ChangeRequest for AbortTransient {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::NONE
    }
}

/// Makes a transient file visible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publish {
    pub file: InodeId,
    pub cookie: Cookie,
    /// The part of its content that the client has not sent or certified yet.
    pub content: LastContent,
    /// The name that it gets.
    pub target: PublishTarget,
    /// All attributes it is going to have.
    pub attributes: NewAttributes,
    /// When content or attributes were last changed; `None` for the time of this change.
    pub ctime: Option<FileTime>,
    /// How quotas judge the file.
    pub quota: QuotaRule,
}

impl ChangeRequest for Publish {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        let (PublishTarget::Name { dir, name, .. } | PublishTarget::Version { dir, name, .. }) =
            &self.target;
        ChangeFootprint::edits_name(*dir, name)
    }
}

/// Where a transient file is published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PublishTarget {
    /// Under a name, which may be free or in use.
    Name {
        /// A directory of the same shard.
        dir: InodeId,
        name: Name,
        /// What to do if the name is taken. What is replaced becomes an old version.
        replace: Replace,
    },
    /// In place of one particular file: refused with `Changed` unless the name refers to `of`,
    /// which becomes an old version.
    Version {
        /// A directory of the same shard.
        dir: InodeId,
        name: Name,
        /// The file that this one replaces.
        of: InodeId,
        /// Also refuse with `Changed` unless that file has this content. Only its own shard knows
        /// the content, so a file of another shard is not compared.
        content: Option<ContentStamp>,
    },
}

/// The last part of a file's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LastContent {
    /// All bytes of a file to which nothing was added yet: at most `INLINE_BYTES_MAX`, possibly
    /// none.
    Inline(#[serde(with = "serde_bytes")] Vec<u8>),
    /// Proofs of the last extents, at most `CERTIFY_EXTENTS_MAX`. The extents may already be
    /// certified by the same proofs.
    Proofs(Vec<ExtentProofs>),
    /// All bytes of a file to which nothing was added yet, in blocks that were preallocated ahead.
    Preallocated(PreallocatedExtent),
}

/// An extent that a client has written into preallocated blocks (ADR 86).
///
/// A preallocation is a transient file whose only extent is [`NewExtent::for_preallocation`]. The
/// request moves that extent into its own file, and removes the preallocation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreallocatedExtent {
    /// The preallocation, on the same shard.
    pub preallocation: InodeId,
    pub cookie: Cookie,
    /// Bytes of the file in the extent.
    pub size: u64,
    /// Its layout. The scheme is that of the preallocation, and a block has at most
    /// [`PREALLOCATED_BLOCK_BYTES_MAX`](crate::PREALLOCATED_BLOCK_BYTES_MAX).
    pub layout: ExtentLayout,
    /// One for each of the `D+P` blocks.
    pub checksums: Vec<Checksum>,
    /// One for each block; `None` where no disk could be found.
    pub proofs: Vec<Option<MacTag>>,
}

/// Creates and publishes a file with inline content in one step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreateFile {
    pub dir: InodeId,
    pub name: Name,
    /// What to do if the name is taken.
    pub replace: Replace,
    pub attributes: NewAttributes,
    /// Up to `INLINE_BYTES_MAX` bytes, possibly none.
    #[serde(with = "serde_bytes")]
    pub content: Vec<u8>,
}

impl ChangeRequest for CreateFile {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}
