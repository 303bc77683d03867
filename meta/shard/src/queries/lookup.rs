//! Returns the current dentry of a name.

use crate::query::{Query, QueryContext};
use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{Dentry, LookupName};
use eggs_proto::{InodeId, Name, Refusal};

use super::snapshots::catalog::catalog_dentry;
use super::snapshots::frozen;
use crate::records::DentryRecord;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for LookupName {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        find_dentry(read, self.dir, &self.name)
    }
}

/// The dentry of a name. Refuses names that a transaction has locked.
pub(crate) fn find_dentry(read: StateReader<'_>, dir: InodeId, name: &Name) -> OpResult<Dentry> {
    if dir.is_read_only() {
        return frozen::find_dentry(read, dir, name);
    }
    // A dentry proves that its directory exists, which saves a lookup in the store.
    let Some(record) = read.dentry(dir, name)? else {
        read.directory(dir)?;
        return match name.is_catalog() {
            true => catalog_dentry(read, dir),
            false => Err(Refusal::NotFound.into()),
        };
    };
    let inode = match planted(Bug::ReaderIgnoresLock) && record.inode().is_some() {
        false => record.visible_inode()?,
        true => record.inode(),
    };
    describe_dentry(read, &record, inode.ok_or(Refusal::NotFound)?)
}

/// The dentry with the attributes of its inode, if the inode is on this shard.
pub(crate) fn describe_dentry(
    read: StateReader<'_>,
    record: &DentryRecord,
    inode: InodeId,
) -> OpResult<Dentry> {
    let attributes = match record.cached {
        Some(cached) => Some(cached.to_attributes(inode)),
        None if inode.shard() == read.shard && !read.is_delegated(inode)? => {
            read.inode(inode)?.map(|found| found.attributes(inode))
        }
        None => None,
    };
    Ok(Dentry {
        inode,
        created: record.created,
        attributes,
    })
}
