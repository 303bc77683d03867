//! Returns extended attributes of an inode, published or transient.

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_proto::shard::{GetXattr, ListXattrs, XattrValue};
use eggs_proto::{ContentTime, InodeId, Refusal};

use crate::result::OpResult;
use crate::state::StateReader;

impl Query for GetXattr {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { inode, ref name } = *self;
        if inode.is_read_only() {
            let value = frozen::take_xattr(frozen::read_image(read, inode)?, name);
            return Ok(XattrValue(value.ok_or(Refusal::NoAttribute)?));
        }
        check_exists(read, inode)?;
        let value = match ContentTime::is_named(name) {
            true => read.content_time(inode)?,
            false => read.xattr(inode, name)?.map(|record| record.0),
        };
        Ok(XattrValue(value.ok_or(Refusal::NoAttribute)?))
    }
}

impl Query for ListXattrs {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let inode = self.inode;
        if inode.is_read_only() {
            return Ok(frozen::read_image(read, inode)?.xattrs);
        }
        check_exists(read, inode)?;
        Ok(read.xattrs(inode)?)
    }
}

fn check_exists(read: StateReader<'_>, inode: InodeId) -> OpResult<()> {
    read.check_shard(inode)?;
    read.inode(inode)?.ok_or(Refusal::NotFound)?;
    Ok(())
}
