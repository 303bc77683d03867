//! Lists old versions in a directory, even a removed one.

use std::ops::ControlFlow;

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_proto::Refusal;
use eggs_proto::shard::{ListQueuedVersions, ListVersions, VersionPage};

use super::page::ReplyPage;
use crate::keys;
use crate::records::VersionRecord;
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, QueueState, StateReader, visit_range};
use eggs_machine::from_bytes;

/// Approximate size of an entry without its name, in bytes.
const ENTRY_BYTES: usize = 45;

impl Query for ListVersions {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let (dir, after, limit) = (self.dir, self.after.as_ref(), self.limit);
        if dir.is_read_only() {
            frozen::read_directory_image(read, dir)?;
            let (versions, more) = (Vec::new(), false);
            return Ok(VersionPage { versions, more });
        }
        read.directory(dir)?;
        let from = match after {
            None => keys::inode(dir).to_vec(),
            Some(last) => keys::after(&keys::version(dir, last)),
        };
        let range = KeyRange::with_prefix(keys::VERSIONS, &keys::inode(dir), from);
        let mut page = ReplyPage::new(limit);
        visit_range(read.store, &range, |key, value| {
            let (_, key) = keys::parse_version(key)?;
            let record: VersionRecord = from_bytes(value)?;
            let bytes = ENTRY_BYTES + key.name.as_bytes().len();
            Ok::<_, OpError>(page.add_entry(record.describe(key), bytes))
        })?;
        Ok(VersionPage {
            versions: page.entries,
            more: page.more,
        })
    }
}

impl Query for ListQueuedVersions {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            dir,
            queue,
            from,
            limit,
            ..
        } = *self;
        read.directory(dir)?;
        if read.queue_state(dir)? != QueueState::Complete {
            return Err(Refusal::NotFound.into());
        }
        let from = keys::after(&keys::queue_row(dir, (queue, from), self.after.as_ref()));
        let range = KeyRange::with_prefix(keys::NAMES, &keys::queue(dir, queue), from);
        let mut page = ReplyPage::new(limit);
        visit_range::<OpError>(read.store, &range, |row, _| {
            // A stray row is for fsck to find.
            let Some(version) = read.queued_version(row)? else {
                return Ok(ControlFlow::Continue(()));
            };
            let bytes = ENTRY_BYTES + version.key.name.as_bytes().len();
            Ok(page.add_entry(version, bytes))
        })?;
        Ok(VersionPage {
            versions: page.entries,
            more: page.more,
        })
    }
}
