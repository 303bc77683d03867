//! Records: the values that a shard stores under its [`keys`](crate::keys).

use eggs_proto::shard::{DraftTerms, LockRange};
use eggs_proto::{
    ACL_MASK, AttributeChange, Attributes, BlockFacts, BlockId, Cookie, Extent, ExtentBody,
    FileTime, InodeId, InvalidArgument, MODE_MASK, Name, NewAttributes, NewTime, Policy,
    ReferenceId, Refusal, SpecialKind, Time, TransactionId,
};
use serde::{Deserialize, Serialize};

use eggs_machine::Stored;

mod cached_attributes;
mod lineage;
mod parents;
pub(crate) mod snapshot;
mod version;

pub use cached_attributes::CacheOwner;
pub(crate) use cached_attributes::CachedAttributes;
use cached_attributes::{CachedForm, CommonForm};
pub use lineage::{FileLineage, KeptVersion};
pub use parents::{CountingParents, LocalParent};
pub use version::VersionRecord;

/// The largest file whose content is stored in its inode record, in bytes. A file of this size
/// doubles the I/O of reading or changing attributes.
pub(crate) const WHOLE_BYTES_MAX: usize = 256;

/// Attributes that each inode has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "CommonForm", into = "CommonForm")]
pub struct CommonAttributes {
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mtime: FileTime,
    pub(crate) ctime: FileTime,
    pub(crate) atime: FileTime,
    pub(crate) created: FileTime,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum InodeRecord {
    /// A file or symlink.
    File(FileRecord),
    Directory(DirectoryRecord),
}

/// A file or symlink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRecord {
    pub(crate) attributes: CommonAttributes,
    pub(crate) content: FileContent,
    pub(crate) lifecycle: FileLifecycle,
    /// The dentry that caches the attributes of this file, if one does.
    pub(crate) cache_owner: Option<CacheOwner>,
    /// `None` unless the content has changed, or is the replaced content of another file.
    pub(crate) lineage: Option<FileLineage>,
    /// The directories that count the file. Writing the record keeps the stored ones, and a new
    /// inode has none. Only `state::parents` changes them.
    pub(crate) parents: CountingParents,
}

/// The content of a file or symlink.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileContent {
    /// The content is in extents, which have their own table.
    Extents {
        /// Size of the file, in bytes.
        size: u64,
        /// Space that its blocks take on disks, in bytes.
        physical_bytes: u64,
    },
    Target(#[serde(with = "serde_bytes")] Vec<u8>),
    /// All bytes of a small file (ADR 40). This saves a row. Queries show the content as one
    /// extent.
    Whole(#[serde(with = "serde_bytes")] Vec<u8>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileLifecycle {
    /// A client writes the file, or the file waits for its destruction.
    Transient(TransientState),
    Published {
        /// The number of dentries and owned versions on this shard that own the file. It is 0 if
        /// the owner is on another shard. It exceeds `links` by one between two steps of a rename
        /// across directories.
        owners: u32,
        /// The number of names in its directory. It stays 1 after the last name is removed: then an
        /// old version owns the file.
        links: u32,
    },
    /// The file has names in several directories. It expires when all dentries and old versions
    /// that own it are gone.
    CrossLinked {
        /// The number of dentries and old versions on this shard that own the file.
        owners: u32,
        /// The number of references of other shards, in the table `references`.
        away: u32,
        /// The number of names on all shards, as far as this shard knows. It may be 0.
        names: u32,
    },
    /// Only snapshots hold the file. It expires with the last of them.
    Held {
        /// The directory whose snapshots count its space.
        tree: InodeId,
    },
}

impl FileLifecycle {
    /// A file with one name, on the shard of its directory.
    pub(crate) const NAMED: Self = Self::Published {
        owners: 1,
        links: 1,
    };

    /// Returns true if a name, an old version or a snapshot keeps the file.
    pub(crate) const fn is_published(&self) -> bool {
        match self {
            Self::Transient(_) => false,
            Self::Published { .. } | Self::CrossLinked { .. } | Self::Held { .. } => true,
        }
    }

    /// Returns true if only snapshots keep the file.
    pub(crate) const fn is_held(&self) -> bool {
        matches!(self, Self::Held { .. })
    }

    /// Returns true if the file has a name, or an old version that owns it.
    pub(crate) const fn is_owned(&self) -> bool {
        self.is_published() && !self.is_held()
    }
}

/// A name that is reserved for a file that is being written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReservedName {
    pub(crate) dir: InodeId,
    pub(crate) name: Name,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransientState {
    /// The time at which the file expires.
    pub(crate) deadline: Time,
    /// The secret that allows changes of the file. `None` once the file waits for its destruction.
    pub(crate) cookie: Option<Cookie>,
    /// A description for people.
    pub(crate) note: String,
    /// The number of extents that are not yet certified.
    pub(crate) pending_extents: u32,
    /// The name that this file has reserved.
    pub(crate) reserves: Option<ReservedName>,
    /// Set if the file is a draft. A draft without a cookie is *abandoned*: it has no owner, and
    /// waits until the CDC makes it an old version in a directory of another shard.
    pub(crate) draft: Option<Box<DraftTerms>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryRecord {
    pub(crate) attributes: CommonAttributes,
    pub(crate) parent: InodeId,
    /// Overridden policies, in order of their kinds, at most one of each.
    pub(crate) policies: Vec<Policy>,
    /// The number of current dentries.
    pub(crate) entries: u64,
    /// The number of free names that transactions have locked.
    pub(crate) placeholders: u64,
    /// The number of free names that are reserved for transient files.
    pub(crate) reserved: u64,
    pub(crate) versions: u64,
    /// The transaction that created the directory; `None` if the shard has done so by itself.
    pub(crate) made_by: Option<TransactionId>,
    pub(crate) status: DirectoryStatus,
    /// The steady time by which all long leases of the directory have ended.
    pub(crate) long_leases_until: Time,
    /// Whether the coordinator stores its parent. Only the coordinator removes such a directory.
    pub(crate) is_coordinated: bool,
}

/// Whether a directory is part of the tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DirectoryStatus {
    /// The directory is part of the tree.
    Attached,
    /// A transaction is about to remove the directory. It is empty and accepts no entries.
    Detaching(TransactionId),
    /// A transaction has removed the directory. An old version owns it.
    Removed(TransactionId),
}

/// A current dentry, or a free name that is locked or reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "DentryForm", into = "DentryForm")]
pub struct DentryRecord {
    pub(crate) target: DentryTarget,
    pub(crate) created: Time,
    pub(crate) lock: Option<DentryLock>,
    /// Attributes of the file, if this dentry caches them.
    pub(crate) cached: Option<CachedAttributes>,
}

/// What a name refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DentryTarget {
    /// No inode: a transaction has locked the free name.
    Placeholder,
    Inode(InodeId),
    /// No inode: the name is reserved for this transient file. A transaction may have locked it as
    /// well.
    Writer(InodeId),
    /// This file of another shard, which has names in several directories.
    Reference(InodeId, ReferenceId),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct DentryForm {
    target: DentryTarget,
    created: Time,
    lock: Option<DentryLock>,
    cached: Option<CachedForm>,
}

impl From<DentryRecord> for DentryForm {
    fn from(record: DentryRecord) -> Self {
        let DentryRecord {
            target,
            created,
            lock,
            cached,
        } = record;
        Self {
            target,
            created,
            lock,
            cached: cached.map(|cached| CachedForm::new(&cached, created)),
        }
    }
}

impl From<DentryForm> for DentryRecord {
    fn from(form: DentryForm) -> Self {
        let DentryForm {
            target,
            created,
            lock,
            cached,
        } = form;
        Self {
            target,
            created,
            lock,
            cached: cached.map(|cached| cached.to_attributes(created)),
        }
    }
}

/// A lock that a transaction holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DentryLock {
    pub(crate) transaction: TransactionId,
    pub(crate) purpose: LockedFor,
}

/// What happens to the old inode when a transaction sets the locked dentry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LockedFor {
    /// The inode moves away and gets another name.
    Source,
    /// The inode is replaced, and its old version owns it.
    Target,
    /// The inode is exchanged with another one and gets its name.
    Exchange,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtentRecord {
    pub(crate) extent: Extent,
    /// When the last write capability for one of its blocks expires.
    pub(crate) write_expiry: Time,
    /// The group of extents with the same blocks, if other files may share them. Its number is that
    /// of the first block when the extent was first shared.
    pub(crate) group: Option<BlockId>,
}

/// A block that waits for its erasure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GarbageRecord {
    pub(crate) facts: BlockFacts,
    pub(crate) write_expiry: Time,
}

/// Counters of the shard. Sums of bytes have 128 bits, because a hole may be as large as the
/// largest file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardCounters {
    pub(crate) next_inode: u64,
    pub(crate) next_block: u64,
    /// The numbers of frozen directories from here on are free.
    pub(crate) next_frozen_directory: u64,
    /// That counter after the last restore. A lost state may have used the reserved numbers below.
    pub(crate) restored_frozen_directory: u64,
    pub(crate) files: u64,
    pub(crate) directories: u64,
    pub(crate) transients: u64,
    pub(crate) bytes: u128,
    pub(crate) physical_bytes: u128,
    pub(crate) garbage_blocks: u64,
    /// Log time of the last accepted change.
    pub(crate) now: Time,
}

impl ShardCounters {
    /// Replaces all that a walk over the shard can count.
    pub(crate) const fn with_sums(self, sums: Self) -> Self {
        Self {
            next_inode: self.next_inode,
            next_block: self.next_block,
            next_frozen_directory: self.next_frozen_directory,
            restored_frozen_directory: self.restored_frozen_directory,
            now: self.now,
            ..sums
        }
    }
}

/// The number of blocks that a file has on one disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BlockCount(pub(crate) u64);

/// Whether the reference of another shard is a name or an old version. Also the value of a pending
/// report on the other shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReferenceRecord {
    pub(crate) named: bool,
    /// Log time of the other shard when that changed last.
    pub(crate) since: Time,
}

/// The value of an extended attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct XattrRecord(#[serde(with = "serde_bytes")] pub(crate) Vec<u8>);

/// The advisory locks of all files with one remainder of their number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockBucket(pub(crate) Vec<ClientLocks>);

/// The advisory locks that one client has of one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientLocks {
    pub(crate) file: InodeId,
    pub(crate) client: u64,
    /// From this time on, other clients may take the locks.
    pub(crate) deadline: Time,
    pub(crate) ranges: Vec<LockRange>,
}

impl Stored for LockBucket {
    const WHAT: &'static str = "locks";
    const VERSION: u8 = 2;
}
impl Stored for InodeRecord {
    const WHAT: &'static str = "inodes";
    const VERSION: u8 = 3;
}
impl Stored for DentryRecord {
    const WHAT: &'static str = "dentries";
    const VERSION: u8 = 3;
}
impl Stored for VersionRecord {
    const WHAT: &'static str = "versions";
}
impl Stored for ExtentRecord {
    const WHAT: &'static str = "extents";
    const VERSION: u8 = 2;
}
impl Stored for GarbageRecord {
    const WHAT: &'static str = "garbage";
}
impl Stored for ShardCounters {
    const WHAT: &'static str = "counters";
}
impl Stored for BlockCount {
    const WHAT: &'static str = "disk_files";
}
impl Stored for ReferenceRecord {
    const WHAT: &'static str = "references";
}
impl Stored for XattrRecord {
    const WHAT: &'static str = "xattrs";
}

impl CommonAttributes {
    /// Checks and completes the attributes that a client has chosen for a new inode.
    pub(crate) fn new(chosen: &NewAttributes, now: Time) -> Result<Self, Refusal> {
        check_mode(chosen.mode)?;
        let now = FileTime::from(now);
        Ok(Self {
            mode: chosen.mode & MODE_MASK & !(chosen.umask.unwrap_or(0) & 0o777),
            uid: chosen.uid,
            gid: chosen.gid,
            mtime: chosen.mtime.unwrap_or(now),
            ctime: now,
            atime: chosen.atime.unwrap_or(now),
            created: now,
        })
    }

    /// A writer may say when it has last changed its file.
    pub(crate) fn with_ctime(self, ctime: Option<FileTime>) -> Self {
        Self {
            ctime: ctime.unwrap_or(self.ctime),
            ..self
        }
    }

    /// Changes the given attributes and sets ctime.
    pub(crate) fn apply_change(
        &mut self,
        change: &AttributeChange,
        now: Time,
    ) -> Result<(), Refusal> {
        let AttributeChange {
            mode,
            uid,
            gid,
            mtime,
            atime,
        } = *change;
        if let Some(mode) = mode {
            check_mode(mode)?;
        }
        let now = FileTime::from(now);
        let at = |time| match time {
            NewTime::Now => now,
            NewTime::At(time) => time,
        };
        self.mode = mode.map_or(self.mode, |mode| mode & MODE_MASK | self.mode & !MODE_MASK);
        self.uid = uid.unwrap_or(self.uid);
        self.gid = gid.unwrap_or(self.gid);
        self.mtime = mtime.map_or(self.mtime, at);
        self.atime = atime.map_or(self.atime, at);
        self.ctime = now;
        Ok(())
    }

    /// The reply to `stat` for an inode with these attributes.
    fn to_stat(self, inode: InodeId, size_and_links: SizeAndLinks) -> Attributes {
        let SizeAndLinks {
            size,
            physical_bytes,
            links,
            version,
            generation,
        } = size_and_links;
        Attributes {
            inode,
            size,
            physical_bytes,
            links,
            mode: self.mode,
            uid: self.uid,
            gid: self.gid,
            mtime: self.mtime,
            ctime: self.ctime,
            atime: self.atime,
            created: self.created,
            version: version.unwrap_or(inode),
            generation,
        }
    }
}

/// The part of the reply to `stat` that is not in [`CommonAttributes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SizeAndLinks {
    pub(crate) size: u64,
    pub(crate) physical_bytes: u64,
    pub(crate) links: u32,
    /// `None` for the first content.
    pub(crate) version: Option<InodeId>,
    pub(crate) generation: u32,
}

/// Parses the device number of a special file, which is stored like the target of a symlink.
pub(crate) fn device_number(target: &[u8]) -> Option<u64> {
    let number: u32 = std::str::from_utf8(target).ok()?.parse().ok()?;
    Some(number.into())
}

fn check_mode(mode: u32) -> Result<(), Refusal> {
    if mode & !(MODE_MASK | ACL_MASK) == 0 {
        Ok(())
    } else {
        Err(Refusal::Invalid(InvalidArgument::Mode))
    }
}

impl InodeRecord {
    pub(crate) fn common_mut(&mut self) -> &mut CommonAttributes {
        match self {
            Self::File(file) => &mut file.attributes,
            Self::Directory(directory) => &mut directory.attributes,
        }
    }

    /// The reply to `stat`.
    pub(crate) fn attributes(&self, inode: InodeId) -> Attributes {
        match self {
            Self::File(file) => file.to_stat(inode),
            Self::Directory(directory) => {
                let size_and_links = SizeAndLinks {
                    size: directory.entries,
                    physical_bytes: 0,
                    links: 1,
                    version: None,
                    generation: 0,
                };
                directory.attributes.to_stat(inode, size_and_links)
            }
        }
    }
}

impl FileRecord {
    /// The first version of a file that no directory counts or caches.
    pub(crate) fn new(
        attributes: CommonAttributes,
        content: FileContent,
        lifecycle: FileLifecycle,
    ) -> Self {
        Self {
            attributes,
            content,
            lifecycle,
            cache_owner: None,
            lineage: None,
            parents: CountingParents::default(),
        }
    }

    /// The size of the file or target in bytes, or the device number of a special file.
    pub(crate) fn size(&self) -> u64 {
        match &self.content {
            FileContent::Extents { size, .. } => *size,
            FileContent::Target(number) if SpecialKind::of_mode(self.attributes.mode).is_some() => {
                device_number(number).unwrap_or(0) // checked when the file was created
            }
            FileContent::Target(bytes) | FileContent::Whole(bytes) => bytes.len() as u64,
        }
    }

    /// The size of the content in bytes. Symlink targets count as metadata.
    pub(crate) fn content_bytes(&self) -> u128 {
        match &self.content {
            FileContent::Extents { .. } | FileContent::Whole(_) => u128::from(self.size()),
            FileContent::Target(_) => 0,
        }
    }

    /// Space on disks, in bytes.
    pub(crate) fn physical_bytes(&self) -> u64 {
        match &self.content {
            FileContent::Extents { physical_bytes, .. } => *physical_bytes,
            FileContent::Target(_) | FileContent::Whole(_) => 0,
        }
    }

    pub(crate) fn size_and_links(&self) -> SizeAndLinks {
        SizeAndLinks {
            size: self.size(),
            physical_bytes: self.physical_bytes(),
            links: self.links(),
            version: self.lineage.and_then(|lineage| lineage.version),
            generation: self.lineage.map_or(0, |lineage| lineage.generation),
        }
    }

    /// The number of names of the file. It is 1 for a transient file, as after publication.
    pub(crate) const fn links(&self) -> u32 {
        match self.lifecycle {
            FileLifecycle::Transient(_) | FileLifecycle::Held { .. } => 1,
            FileLifecycle::Published { links, .. } => links,
            FileLifecycle::CrossLinked { names: 0, .. } => 1,
            FileLifecycle::CrossLinked { names, .. } => names,
        }
    }

    /// The time at which the file expires, if it is transient.
    pub(crate) fn deadline(&self) -> Option<Time> {
        match &self.lifecycle {
            FileLifecycle::Transient(transient) => Some(transient.deadline),
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Held { .. } => None,
        }
    }

    /// The terms of a draft, abandoned or not.
    pub(crate) fn draft(&self) -> Option<&DraftTerms> {
        match &self.lifecycle {
            FileLifecycle::Transient(transient) => transient.draft.as_deref(),
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Held { .. } => None,
        }
    }

    /// The secret of a transient file that a client may change.
    pub(crate) const fn cookie(&self) -> Option<Cookie> {
        match &self.lifecycle {
            FileLifecycle::Transient(transient) => transient.cookie,
            FileLifecycle::Published { .. }
            | FileLifecycle::CrossLinked { .. }
            | FileLifecycle::Held { .. } => None,
        }
    }

    /// The reply to `stat`.
    pub(crate) fn to_stat(&self, id: InodeId) -> Attributes {
        self.attributes.to_stat(id, self.size_and_links())
    }
}

impl FileContent {
    /// The bytes in the inode record as an extent, if there are any.
    pub(crate) fn to_inline_extent(&self) -> Option<Extent> {
        match self {
            Self::Whole(bytes) if !bytes.is_empty() => Some(Extent::whole(
                0,
                bytes.len() as u64,
                ExtentBody::Inline(bytes.clone()),
            )),
            Self::Whole(_) | Self::Extents { .. } | Self::Target(_) => None,
        }
    }
}

impl ExtentRecord {
    /// The record of an extent without blocks.
    pub(crate) const fn unshared(extent: Extent) -> Self {
        Self {
            extent,
            write_expiry: Time(0),
            group: None,
        }
    }

    /// The record of [`Extent::part_within`]. The slices of an extent are a group.
    pub(crate) fn part_within(&self, range: &std::ops::Range<u64>) -> Option<Self> {
        let extent = self.extent.part_within(range)?;
        let of_slices = extent.slice.and_then(|_| extent.first_block());
        Some(Self {
            extent,
            write_expiry: self.write_expiry,
            group: self.group.or(of_slices),
        })
    }
}

impl TransientState {
    /// The state of a file that waits for its destruction. No client may change it.
    pub(crate) const fn expired(deadline: Time, note: String) -> Self {
        Self {
            deadline,
            cookie: None,
            note,
            pending_extents: 0,
            reserves: None,
            draft: None,
        }
    }
}

impl DirectoryRecord {
    pub(crate) fn new(
        attributes: CommonAttributes,
        parent: InodeId,
        made_by: Option<TransactionId>,
    ) -> Self {
        Self {
            attributes,
            parent,
            policies: Vec::new(),
            entries: 0,
            placeholders: 0,
            reserved: 0,
            versions: 0,
            is_coordinated: made_by.is_some(),
            made_by,
            status: DirectoryStatus::Attached,
            long_leases_until: Time(0),
        }
    }

    /// The root directory before its first change. It exists without a stored record.
    pub(crate) fn untouched_root() -> Self {
        let epoch = FileTime(0);
        let attributes = CommonAttributes {
            mode: 0o755,
            uid: 0,
            gid: 0,
            mtime: epoch,
            ctime: epoch,
            atime: epoch,
            created: epoch,
        };
        Self::new(attributes, InodeId::ROOT, None)
    }

    /// Refuses new entries unless the directory is part of the tree.
    pub(crate) fn check_attached(&self) -> Result<(), Refusal> {
        match self.status {
            DirectoryStatus::Attached => Ok(()),
            DirectoryStatus::Detaching(_) => Err(Refusal::Locked),
            DirectoryStatus::Removed(_) => Err(Refusal::NotFound),
        }
    }
}

impl DentryRecord {
    /// The inode that the name refers to, locked or not.
    pub(crate) const fn inode(&self) -> Option<InodeId> {
        match self.target {
            DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _) => Some(inode),
            DentryTarget::Placeholder | DentryTarget::Writer(_) => None,
        }
    }

    /// The inode that the name refers to, or the transient file that has reserved it.
    pub(crate) const fn inode_or_writer(&self) -> Option<InodeId> {
        match self.target {
            DentryTarget::Inode(inode)
            | DentryTarget::Reference(inode, _)
            | DentryTarget::Writer(inode) => Some(inode),
            DentryTarget::Placeholder => None,
        }
    }

    /// What readers see. A reserved name is free for them. A locked name is refused.
    pub(crate) const fn visible_inode(&self) -> Result<Option<InodeId>, Refusal> {
        match (self.target, self.lock) {
            (DentryTarget::Inode(inode) | DentryTarget::Reference(inode, _), None) => {
                Ok(Some(inode))
            }
            (DentryTarget::Writer(_), None) => Ok(None),
            (DentryTarget::Placeholder, None) | (_, Some(_)) => Err(Refusal::Locked),
        }
    }
}

#[cfg(test)]
mod tests;
