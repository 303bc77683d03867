//! Lists files with blocks on a block service.

use eggs_proto::shard::ShardReply;
use eggs_proto::{BlockServiceId, InodeId};

use super::page::ReplyPage;
use crate::keys;
use crate::result::{OpError, OpReply};
use crate::state::{KeyRange, StateReader, visit_range};

/// The largest size of an inode number, in bytes.
const ENTRY_BYTES: usize = 10;

pub(crate) fn answer(
    read: StateReader<'_>,
    service: BlockServiceId,
    after: Option<InodeId>,
    limit: u32,
) -> OpReply {
    let prefix = service.0.to_be_bytes();
    let from = match after {
        None => prefix.to_vec(),
        Some(last) => keys::after(&keys::service_file(service, last)),
    };
    let range = KeyRange::with_prefix(keys::SERVICE_FILES, &prefix, from);
    let mut page = ReplyPage::new(limit);
    visit_range(read.store, &range, |key, _| {
        let (_, file) = keys::parse_service_file(key)?;
        Ok::<_, OpError>(page.add_entry(file, ENTRY_BYTES))
    })?;
    Ok(ShardReply::Inodes {
        inodes: page.entries,
        more: page.more,
    })
}
