//! Returns extended attributes of an inode, published or transient.

use eggs_proto::shard::ShardReply;
use eggs_proto::{ContentTime, InodeId, Refusal, XattrName};

use crate::result::{OpReply, OpResult};
use crate::state::StateReader;

pub(crate) fn get_xattr(read: StateReader<'_>, inode: InodeId, name: &XattrName) -> OpReply {
    check_exists(read, inode)?;
    let value = match ContentTime::is_named(name) {
        true => read.content_time(inode)?,
        false => read.xattr(inode, name)?.map(|record| record.0),
    };
    Ok(ShardReply::Xattr(value.ok_or(Refusal::NoAttribute)?))
}

pub(crate) fn list_xattrs(read: StateReader<'_>, inode: InodeId) -> OpReply {
    check_exists(read, inode)?;
    Ok(ShardReply::Xattrs(read.xattrs(inode)?))
}

fn check_exists(read: StateReader<'_>, inode: InodeId) -> OpResult<()> {
    read.check_shard(inode)?;
    read.inode(inode)?.ok_or(Refusal::NotFound)?;
    Ok(())
}
