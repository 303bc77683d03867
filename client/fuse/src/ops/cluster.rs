//! What several operations ask the cluster, and what they refuse before they ask.

use eggs_client::ClientError;
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, InodeId, QuotaCharge, QuotaUse};
use fuser::INodeNo;

use crate::file_system::FileSystem;
use crate::kernel::attr::to_inode;
use crate::kernel::errno::{Errno, FsResult};

impl FileSystem {
    pub(crate) async fn stat_inode(&self, inode: InodeId) -> FsResult<Attributes> {
        Ok(self.mount.client.stat(inode).await?)
    }

    /// What the cluster has under a name.
    pub(crate) async fn stat_name(&self, place: &EntryName) -> FsResult<Attributes> {
        let dentry = self.mount.client.lookup(place.dir, &place.name).await?;
        match dentry.attributes {
            Some(attributes) => Ok(attributes),
            None => self.stat_inode(dentry.inode).await,
        }
    }

    /// Refuses if an inode belongs to a snapshot, or is a directory `.snapshots`. The shard would
    /// refuse too, but for a file only when it is closed.
    pub(crate) fn check_changeable(&self, inode: InodeId) -> FsResult<()> {
        if self.is_read_only() || inode.is_read_only() {
            return Err(Errno::ROFS);
        }
        Ok(())
    }

    /// The same for a node, which must also have kept its content through a crash.
    pub(crate) fn check_node_changeable(&self, id: INodeNo) -> FsResult<()> {
        self.check_changeable(to_inode(id)?)?;
        self.files.refuse_lost(id)
    }

    /// The bytes and the inodes of a directory, or of the directory of a file, for `statfs`.
    pub(crate) async fn free_space(&self, id: INodeNo) -> FsResult<[SpaceFigures; 2]> {
        let dir = Some(to_inode(id)?).filter(|inode| inode.is_directory());
        let dir = dir.or(self.mount.last_dir(id)).unwrap_or(self.root);
        let mut quotas = match self.mount.client.quotas(dir).await {
            Err(ClientError::Refused(_)) => Vec::new(), // an identity may not search the directory
            quotas => quotas?,
        };
        self.files.claims.add_open_files(&mut quotas);
        let tightest = |free: fn(&QuotaUse) -> Option<u64>| {
            let limited = quotas.iter().filter_map(|it| Some((it, free(it)?)));
            limited.min_by_key(|(_, free)| *free)
        };
        let used_files = |quota: &QuotaUse| QuotaCharge::from(quota.used).files;
        let (bytes, files) = if let Some((quota, free)) = tightest(QuotaUse::free_bytes) {
            let total = quota.quota.limits.bytes_max.unwrap_or(u64::MAX);
            (SpaceFigures { total, free }, used_files(quota))
        } else {
            let all = self.mount.client.statistics().await?;
            let space = match self.mount.client.usable_space(dir).await {
                // The directory is gone, or an identity may not search it.
                Err(ClientError::Refused(_)) => self.mount.client.usable_space(self.root).await?,
                space => space?,
            };
            // Not the size of the disks, which others may fill and of which a part is kept free.
            let free = space.writable_bytes;
            let total = free.saturating_add(space.stored_bytes);
            (SpaceFigures { total, free }, all.files + all.directories)
        };
        let limited = tightest(QuotaUse::free_files).map(|(it, free)| (used_files(it), free));
        let (files, free) = limited.unwrap_or((files, u32::MAX.into()));
        let total = files.saturating_add(free);
        Ok([bytes, SpaceFigures { total, free }])
    }
}

/// The capacity of a cluster or of a quota, in bytes or in inodes.
pub(crate) struct SpaceFigures {
    pub(crate) total: u64,
    pub(crate) free: u64,
}
