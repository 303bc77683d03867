//! The attributes, parent and policies of a directory.

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_proto::shard::{
    DescribeDirectory, DirectoryInfo, GetDirectorySettings, GetForms, GetPolicies,
};
use eggs_proto::{AclKind, InodeId, Refusal};

use crate::records::{DirectoryStatus, InodeRecord};
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for DescribeDirectory {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let dir = self.dir;
        if dir.is_read_only() {
            return frozen::describe_directory(read, dir);
        }
        describe_directory(read, dir)
    }
}

impl Query for GetPolicies {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        describe_directory(read, self.dir)
    }
}

/// The forms depend on the disks of the cluster, so the server derives them from [`GetPolicies`].
impl Query for GetForms {
    fn answer(&self, _: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        Err(Refusal::Unsupported.into())
    }
}

impl Query for GetDirectorySettings {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        read.settings(self.dir)
    }
}

fn describe_directory(read: StateReader<'_>, dir: InodeId) -> OpResult<DirectoryInfo> {
    let record = read.directory(dir)?;
    Ok(DirectoryInfo {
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
    })
}
