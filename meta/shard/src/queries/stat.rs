//! Returns the attributes of an inode, published or transient.
//!
//! A file has no link if only old versions own it. Programs that lock a file and then remove it
//! look at that. The shard cannot tell this of a file that has moved to another shard.

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_proto::Refusal;
use eggs_proto::shard::StatInode;

use crate::records::InodeRecord;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for StatInode {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let inode = self.inode;
        if inode.is_read_only() {
            return Ok(frozen::read_image(read, inode)?.attributes);
        }
        read.check_shard(inode)?;
        let record = read.inode(inode)?.ok_or(Refusal::NotFound)?;
        let mut attributes = record.attributes(inode);
        if matches!(&record, InodeRecord::File(file) if file.is_removed() || file.lifecycle.is_held())
        {
            attributes.links = 0;
        }
        Ok(attributes)
    }
}
