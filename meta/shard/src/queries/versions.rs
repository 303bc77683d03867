//! Lists old versions in a directory, even a removed one.

use eggs_proto::InodeId;
use eggs_proto::shard::{OldVersion, ShardReply, VersionKey};

use super::page::ReplyPage;
use crate::keys;
use crate::records::VersionRecord;
use crate::result::{OpError, OpReply};
use crate::state::{KeyRange, StateReader, visit_range};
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
        let version = OldVersion {
            key,
            removed: record.removed,
            removed_steady: record.removed_steady,
            inode: record.inode,
            owned: record.owned,
            collecting: record.collecting,
            reference: record.reference,
            kind: record.kind,
        };
        Ok::<_, OpError>(page.add_entry(version, bytes))
    })?;
    Ok(ShardReply::Versions {
        versions: page.entries,
        more: page.more,
    })
}
