//! Lists files with blocks on a disk.

use eggs_proto::shard::ShardReply;
use eggs_proto::{DiskId, InodeId};

use super::page::ReplyPage;
use crate::keys;
use crate::result::{OpError, OpReply};
use crate::state::{KeyRange, StateReader, visit_range};

/// The largest size of an inode number, in bytes.
const ENTRY_BYTES: usize = 10;

pub(crate) fn answer(
    read: StateReader<'_>,
    disk_id: DiskId,
    after: Option<InodeId>,
    limit: u32,
) -> OpReply {
    let prefix = disk_id.0.to_be_bytes();
    let from = match after {
        None => prefix.to_vec(),
        Some(last) => keys::after(&keys::disk_file(disk_id, last)),
    };
    let range = KeyRange::with_prefix(keys::DISK_FILES, &prefix, from);
    let mut page = ReplyPage::new(limit);
    visit_range(read.store, &range, |key, _| {
        let (_, file) = keys::parse_disk_file(key)?;
        Ok::<_, OpError>(page.add_entry(file, ENTRY_BYTES))
    })?;
    Ok(ShardReply::Inodes {
        inodes: page.entries,
        more: page.more,
    })
}
