//! Lists old versions in a directory, even a removed one.

use std::ops::ControlFlow;

use eggs_proto::shard::{ShardReply, VersionKey, VersionQueue};
use eggs_proto::{InodeId, Refusal, Time};

use super::page::ReplyPage;
use crate::keys;
use crate::records::VersionRecord;
use crate::result::{OpError, OpReply};
use crate::state::{KeyRange, QueueState, StateReader, visit_range};
use eggs_machine::from_bytes;

/// Approximate size of an entry without its name, in bytes.
const ENTRY_BYTES: usize = 45;

pub(crate) fn answer(
    read: StateReader<'_>,
    dir: InodeId,
    after: Option<&VersionKey>,
    limit: u32,
) -> OpReply {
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
    Ok(ShardReply::Versions {
        versions: page.entries,
        more: page.more,
    })
}

/// Answers `QueuedVersions`.
pub(crate) fn list_queue(
    read: StateReader<'_>,
    dir: InodeId,
    queue: VersionQueue,
    (from, after): (Time, Option<&VersionKey>),
    limit: u32,
) -> OpReply {
    read.directory(dir)?;
    if read.queue_state(dir)? != QueueState::Complete {
        return Err(Refusal::NotFound.into());
    }
    let from = keys::after(&keys::queue_row(dir, (queue, from), after));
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
    Ok(ShardReply::Versions {
        versions: page.entries,
        more: page.more,
    })
}
