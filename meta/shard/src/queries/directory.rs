//! The attributes, parent and policies of a directory.

use eggs_proto::shard::{DirectoryInfo, ShardReply};
use eggs_proto::{AclKind, InodeId};

use crate::records::{DirectoryStatus, InodeRecord};
use crate::result::OpReply;
use crate::state::StateReader;

pub(crate) fn answer(read: StateReader<'_>, dir: InodeId) -> OpReply {
    let record = read.directory(dir)?;
    Ok(ShardReply::Directory(DirectoryInfo {
        attributes: InodeRecord::Directory(record.clone()).attributes(dir),
        acl: read.acl(dir, record.attributes.mode, AclKind::Access)?,
        parent: record.parent,
        policies: record.policies,
        removed: match record.status {
            DirectoryStatus::Attached | DirectoryStatus::Detaching(_) => false,
            DirectoryStatus::Removed(_) => true,
        },
        versions: record.versions,
        has_retention_lock: false, // the registry has the locks, so the server fills this in
    }))
}
