//! The attributes, parent and policies of a directory.

use eggs_proto::shard::{DirectoryInfo, ShardReply};
use eggs_proto::{FeatureLevel, InodeId};

use crate::records::{DirectoryStatus, InodeRecord};
use crate::result::OpReply;
use crate::state::StateReader;

/// Leaves out the policies that a program of this level could not read.
pub(crate) fn answer(read: StateReader<'_>, dir: InodeId, level: FeatureLevel) -> OpReply {
    let mut record = read.directory(dir)?;
    record
        .policies
        .retain(|policy| policy.kind().is_known_at(level));
    Ok(ShardReply::Directory(DirectoryInfo {
        attributes: InodeRecord::Directory(record.clone()).attributes(dir),
        parent: record.parent,
        policies: record.policies,
        removed: match record.status {
            DirectoryStatus::Attached | DirectoryStatus::Detaching(_) => false,
            DirectoryStatus::Removed(_) => true,
        },
        snapshots: record.snapshots,
        has_retention_lock: false, // the registry has the locks, so the server fills this in
    }))
}
