//! Attributes of a file, cached in its dentry. They save a lookup or listing from reading the inode
//! (ADR 44).
//!
//! A dentry caches only attributes of a file of the same shard. At most one dentry of a file does
//! so, and the file knows which ([`CacheOwner`]).
//!
//! **Invariant:** the cached attributes equal those of the inode. Each write of the inode updates
//! the dentry in the same step ([`crate::state::ShardState::put_over`]).

use eggs_proto::{Attributes, FileTime, InodeId, NameHash, Time};
use serde::{Deserialize, Serialize};

use super::{CommonAttributes, FileRecord, SizeAndLinks};

/// The part of a file that `stat` shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CachedAttributes {
    pub(crate) size_and_links: SizeAndLinks,
    pub(crate) attributes: CommonAttributes,
}

/// The position of the dentry that caches the attributes of a file. The dentry may be gone.
///
/// Two names of a directory may share a hash. The inode tells which of them is meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CacheOwner {
    pub(crate) dir: InodeId,
    pub(crate) hash: NameHash,
}

impl CachedAttributes {
    pub(crate) fn from_file(file: &FileRecord) -> Self {
        Self {
            size_and_links: file.size_and_links(),
            attributes: file.attributes,
        }
    }

    /// The same as [`super::InodeRecord::attributes`].
    pub(crate) fn to_attributes(self, inode: InodeId) -> Attributes {
        self.attributes.to_stat(inode, self.size_and_links)
    }
}

/// The stored form in a dentry. Times are differences, which are mostly zero and take one byte
/// each.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct CachedForm {
    size: u64,
    physical_bytes: u64,
    links: u32,
    version: Option<InodeId>,
    generation: u32,
    mode: u32,
    uid: u32,
    gid: u32,
    /// Time from the creation of the dentry to that of the file, in ns.
    since_named: i64,
    times: TimesForm,
}

impl CachedForm {
    pub(super) fn new(cached: &CachedAttributes, named: Time) -> Self {
        let common = &cached.attributes;
        Self {
            size: cached.size_and_links.size,
            physical_bytes: cached.size_and_links.physical_bytes,
            links: cached.size_and_links.links,
            version: cached.size_and_links.version,
            generation: cached.size_and_links.generation,
            mode: common.mode,
            uid: common.uid,
            gid: common.gid,
            since_named: common.created.0.wrapping_sub(FileTime::from(named).0),
            times: TimesForm::new(common),
        }
    }

    pub(super) fn to_attributes(self, named: Time) -> CachedAttributes {
        let created = FileTime(FileTime::from(named).0.wrapping_add(self.since_named));
        CachedAttributes {
            size_and_links: SizeAndLinks {
                size: self.size,
                physical_bytes: self.physical_bytes,
                links: self.links,
                version: self.version,
                generation: self.generation,
            },
            attributes: self
                .times
                .to_attributes(self.mode, self.uid, self.gid, created),
        }
    }
}

/// Times of an inode, as differences from its creation, in ns.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct TimesForm {
    mtime: i64,
    ctime: i64,
    atime: i64,
}

impl TimesForm {
    fn new(common: &CommonAttributes) -> Self {
        let since = |time: FileTime| time.0.wrapping_sub(common.created.0);
        Self {
            mtime: since(common.mtime),
            ctime: since(common.ctime),
            atime: since(common.atime),
        }
    }

    fn to_attributes(self, mode: u32, uid: u32, gid: u32, created: FileTime) -> CommonAttributes {
        let at = |since: i64| FileTime(created.0.wrapping_add(since));
        CommonAttributes {
            mode,
            uid,
            gid,
            mtime: at(self.mtime),
            ctime: at(self.ctime),
            atime: at(self.atime),
            created,
        }
    }
}

/// The stored form in an inode.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct CommonForm {
    mode: u32,
    uid: u32,
    gid: u32,
    created: FileTime,
    times: TimesForm,
}

impl From<CommonAttributes> for CommonForm {
    fn from(common: CommonAttributes) -> Self {
        Self {
            mode: common.mode,
            uid: common.uid,
            gid: common.gid,
            created: common.created,
            times: TimesForm::new(&common),
        }
    }
}

impl From<CommonForm> for CommonAttributes {
    fn from(form: CommonForm) -> Self {
        form.times
            .to_attributes(form.mode, form.uid, form.gid, form.created)
    }
}
