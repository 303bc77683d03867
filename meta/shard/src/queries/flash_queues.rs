//! Lists the flash queues, and the files in one of them.

use crate::query::{Query, QueryContext};
use eggs_proto::Refusal;
use eggs_proto::shard::{
    FlashQueuePage, InodePage, ListFlashQueue, QueueSelection, VisitFlashQueues,
};

use super::page::ReplyPage;
use crate::keys::{self, FLASH, flash};
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, QueueState, StateReader, visit_range};

/// The largest size of an entry of either list, in bytes.
const ENTRY_BYTES: usize = 20;

/// It seeks from one directory to the next.
impl Query for VisitFlashQueues {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            selection,
            mut after,
            limit,
        } = *self;
        if read.flash_queue_state()? != QueueState::Complete {
            return Err(Refusal::NotFound.into());
        }
        let (section, mut page) = (flash::section(selection), ReplyPage::new(limit));
        loop {
            let from =
                after.and_then(|last| keys::after_prefix(&flash::directory(selection, last)));
            let range = KeyRange::with_prefix(FLASH, &section, from.unwrap_or(section.to_vec()));
            after =
                (range.read_rows(read.store, 1, |key, _| Ok(flash::parse_directory(key)?.0))?)
                    .pop();
            if after.is_none_or(|dir| page.add_entry(dir, ENTRY_BYTES).is_break()) {
                let (inodes, more) = (page.entries, page.more);
                return Ok(InodePage { inodes, more });
            }
        }
    }
}

impl Query for ListFlashQueue {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self { dir, after, limit } = *self;
        let prefix = flash::directory(QueueSelection::All, dir);
        let from = match after {
            None => prefix.clone(),
            Some(last) => keys::after(&flash::queued_file(dir, last)),
        };
        let (range, mut page) = (
            KeyRange::with_prefix(FLASH, &prefix, from),
            ReplyPage::new(limit),
        );
        visit_range(read.store, &range, |key, _| {
            Ok::<_, OpError>(page.add_entry(flash::parse_queued_file(key)?, ENTRY_BYTES))
        })?;
        let (files, more) = (page.entries, page.more);
        Ok(FlashQueuePage { files, more })
    }
}
