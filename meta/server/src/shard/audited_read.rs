//! Reads in audited directories. Block servers do not know files, so a file counts as read when a
//! client gets its extents.
//!
//! **Invariant:** a replica logs a read before it sends the reply.

use eggs_authorize::AuditLog;
use eggs_proto::settings::AuditScope;
use eggs_proto::shard::{
    InodeOwner, ListDirectory, ListExtents, ListFrozen, ListImages, ListVersions, ReadLink,
    ShardChange, ShardQuery as Q, ShardRequest,
};
use eggs_proto::{CallResult, InodeId};
use eggs_rpc::Peer;
use serde_json::json;

use super::context::RequestContext;
use super::service::ShardService;
use crate::audited_change::escape_name;

impl ShardService {
    /// Logs an answered request if it read in an audited directory, or in an unknown one.
    pub(super) async fn log_read(
        &self,
        call: &RequestContext<'_>,
        peer: &Peer,
        verb: &str,
        mut inode: InodeId,
    ) -> CallResult<()> {
        let shard = call.shard;
        let find = |inode| {
            let found = call.read_state(|store| {
                let holder = eggs_shard::inode_owner(shard, store, inode, None)?.holder;
                eggs_shard::file_name(shard, store, inode).map(|name| (holder, name))
            });
            found.map(|found| match found {
                (InodeOwner::Directory(dir), name) => (Some(dir), name.as_ref().map(escape_name)),
                (InodeOwner::Writer | InodeOwner::Unknown | InodeOwner::Nameless, _) => {
                    (None, None)
                }
            })
        };
        let (mut dir, mut name) = find(inode)?;
        if let Some(dir) = dir
            && !self.access.is_audited(dir, AuditScope::Reads).await
        {
            return Ok(());
        }
        // An operator looks for the file and the directory of which these are copies.
        let is_in_snapshot = inode.is_frozen();
        if is_in_snapshot {
            inode = self.access.original_of(inode).await;
            if let Some(dir) = &mut dir {
                *dir = self.access.original_of(*dir).await;
            }
            let (present_dir, present_name) = find(inode)?;
            name = present_name.filter(|_| present_dir == dir);
        }
        let line = json!({
            "event": "read",
            "change": verb,
            "directories": dir.as_slice(),
            "names": name.as_slice(),
            "inode": name.is_none().then_some(inode),
            "in_snapshot": is_in_snapshot,
        });
        AuditLog::log_access(peer, line);
        Ok(())
    }
}

/// The verb and the inode of a request that returned content or names.
pub(super) fn subject_of(request: &ShardRequest) -> Option<(&'static str, InodeId)> {
    let query = match request {
        ShardRequest::Query { query, .. } => query,
        ShardRequest::Change {
            client: Some(_), ..
        } => return None,
        ShardRequest::Change { change, .. } => {
            // A copy that shares blocks gives the content away without a read.
            let ShardChange::ShareExtents(copy) = change else {
                return None;
            };
            return Some(("read", copy.from));
        }
        // No client gets a lease of an audited directory.
        ShardRequest::Leases(_)
        | ShardRequest::QuietShards
        | ShardRequest::ReadLog(_)
        | ShardRequest::Lease(_)
        | ShardRequest::AwaitRecall(_)
        | ShardRequest::Quotas(_) => {
            return None;
        }
    };
    match query {
        Q::Extents(ListExtents { file, .. }) => Some(("read", *file)),
        Q::ReadLink(ReadLink { inode }) => Some(("readlink", *inode)),
        Q::List(ListDirectory { dir, .. })
        | Q::ListImages(ListImages { dir, .. })
        | Q::Versions(ListVersions { dir, .. })
        | Q::ListFrozen(ListFrozen { dir, .. }) => Some(("list", *dir)),
        Q::ListSorted(listing) => Some(("list", listing.dir)),
        Q::Lookup(_)
        | Q::Stat(_)
        | Q::Directory(_)
        | Q::Settings(_)
        | Q::Policies(_)
        | Q::Forms(_)
        | Q::VisitTransients(_)
        | Q::VisitDirectories(_)
        | Q::VisitVersionDirectories(_)
        | Q::QueuedVersions(_)
        | Q::VisitFlashQueues(_)
        | Q::FlashQueue(_)
        | Q::Uses(_)
        | Q::VisitFiles(_)
        | Q::VisitGarbage(_)
        | Q::FilesOnDisk(_)
        | Q::Catalog(_)
        | Q::Schedule(_)
        | Q::VisitCatalogs(_)
        | Q::VisitSnapshots(_)
        | Q::DescribeFrozen(_)
        | Q::HeldSpace(_)
        | Q::HoldingFiles(_)
        | Q::Subdirectories(_)
        | Q::Usage(_)
        | Q::Walk(_)
        | Q::GetXattr(_)
        | Q::ListXattrs(_)
        | Q::Fsck(_)
        | Q::Tree(_)
        | Q::FsckTrees(_)
        | Q::TestLock(_)
        | Q::Owners(_) => None,
    }
}
