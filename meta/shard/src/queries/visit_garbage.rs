//! Lists blocks in the garbage, with certificates to erase them.

use eggs_proto::shard::{GarbageBlock, ShardReply};
use eggs_proto::{BlockId, BlockServiceId, ServiceKey, Statement};

use super::page::ReplyPage;
use crate::keys;
use crate::records::GarbageRecord;
use crate::result::{OpError, OpReply};
use crate::state::{KeyRange, StateReader, visit};
use eggs_machine::from_bytes;

/// The largest size of an entry, in bytes.
const ENTRY_BYTES: usize = 70;

pub(crate) fn answer(
    read: StateReader<'_>,
    after: Option<BlockId>,
    limit: u32,
    service_keys: &dyn Fn(BlockServiceId) -> Option<ServiceKey>,
) -> OpReply {
    let from = match after {
        None => Vec::new(),
        Some(last) => keys::after(&keys::garbage(last)),
    };
    let mut page = ReplyPage::new(limit);
    visit(
        read.store,
        &KeyRange::from(keys::GARBAGE, from),
        |_, value| {
            let GarbageRecord {
                facts,
                write_expiry,
            } = from_bytes(value)?;
            let statement = Statement::MayErase(write_expiry);
            let block = GarbageBlock {
                facts,
                write_expiry,
                certificate: service_keys(facts.service).map(|key| key.sign(statement, &facts)),
            };
            Ok::<_, OpError>(page.add(block, ENTRY_BYTES))
        },
    )?;
    Ok(ShardReply::Garbage {
        blocks: page.entries,
        more: page.more,
    })
}
