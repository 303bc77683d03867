//! Returns the attributes of an inode, published or transient.
//!
//! A file has no link if only old versions own it. Programs that lock a file and then remove it
//! look at that. The shard cannot tell this of a file that has moved to another shard.

use eggs_proto::shard::ShardReply;
use eggs_proto::{InodeId, Refusal};

use crate::records::InodeRecord;
use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(read: StateReader<'_>, inode: InodeId) -> OpReply {
    read.check_shard(inode)?;
    let record = read.inode(inode)?.ok_or(Refusal::NotFound)?;
    let mut attributes = record.attributes(inode);
    if matches!(&record, InodeRecord::File(file) if file.is_removed() || file.lifecycle.is_held()) {
        attributes.links = 0;
    }
    Ok(ShardReply::Attributes(attributes))
}
