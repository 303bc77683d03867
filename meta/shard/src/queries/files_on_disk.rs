//! Lists files with blocks on a disk.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::{FilesOnDisk, InodePage};

use super::page::ReplyPage;
use crate::keys;
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, StateReader, visit_range};

/// The largest size of an inode number, in bytes.
const ENTRY_BYTES: usize = 10;

impl Query for FilesOnDisk {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            disk_id,
            after,
            limit,
        } = *self;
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
        Ok(InodePage {
            inodes: page.entries,
            more: page.more,
        })
    }
}
