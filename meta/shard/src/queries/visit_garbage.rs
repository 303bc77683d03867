//! Lists blocks in the garbage, with capabilities to erase them.
//!
//! **Invariant:** a reply with blocks has all forwards that are not yet on disks.

use crate::query::{Query, QueryContext};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{GarbageBlock, GarbagePage, VisitGarbage};
use eggs_proto::{LIST_ENTRIES_MAX, Refusal, Statement};

use super::page::ReplyPage;
use crate::keys;
use crate::records::GarbageRecord;
use crate::result::{OpError, OpResult};
use crate::state::{ForwardRecord, KeyRange, StateReader, visit_range};
use eggs_machine::from_bytes;

/// The largest size of an entry, in bytes.
const ENTRY_BYTES: usize = 70;

impl Query for VisitGarbage {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        if context.origin == PeerRole::Client {
            return Err(Refusal::Forbidden.into());
        }
        let Self { after, limit } = *self;
        let mut forwards = ReplyPage::new(LIST_ENTRIES_MAX);
        let all = KeyRange::all(keys::FORWARDS);
        visit_range(read.store, &all, |key, value| {
            let ForwardRecord(forward) = from_bytes(value)?;
            Ok::<_, OpError>(forwards.add_entry((keys::parse_forward(key)?, forward), value.len()))
        })?;
        if forwards.more {
            return Ok(GarbagePage {
                blocks: Vec::new(),
                more: false,
                forwards: forwards.entries,
            });
        }
        let from = match after {
            None => Vec::new(),
            Some(last) => keys::after(&keys::garbage(last)),
        };
        let mut page = ReplyPage::new(limit);
        let range = KeyRange::starting_at(keys::GARBAGE, from);
        visit_range(read.store, &range, |_, value| {
            let GarbageRecord {
                facts,
                write_expiry,
            } = from_bytes(value)?;
            let statement = Statement::MayErase(write_expiry);
            let block = GarbageBlock {
                facts,
                write_expiry,
                capability: (context.keys)(facts.disk_id).map(|key| key.sign(statement, &facts)),
            };
            Ok::<_, OpError>(page.add_entry(block, ENTRY_BYTES))
        })?;
        Ok(GarbagePage {
            blocks: page.entries,
            more: page.more,
            forwards: forwards.entries,
        })
    }
}
