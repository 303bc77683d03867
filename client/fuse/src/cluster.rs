//! The cluster behind the mount.

use std::time::Duration;

use eggs_client::{Client, ClientError, Page, RenameEntry};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{DirectoryCursor, Replace};
use eggs_proto::{
    AttributeChange, Attributes, EditPolicy, InodeId, NewAttributes, QuotaCharge, QuotaRule,
    Refusal,
};

use crate::attr::now;
use crate::bugs::{MountBug, planted};
use crate::errno::{Errno, FsResult};
use crate::quota_claims::{QuotaClaim, QuotaClaims};

/// A rename.
#[derive(Clone, Debug)]
pub struct RenameRequest {
    /// The old name.
    pub source: EntryName,
    /// The new name.
    pub target: EntryName,
    /// What to do if the target is taken.
    pub replace: Replace,
}

/// Capacity and free space, for `statfs`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FreeSpace {
    /// Bytes on all disks, or the limit of a quota.
    pub(crate) total_bytes: u64,
    pub(crate) free_bytes: u64,
    /// Inodes in use.
    pub(crate) files: u64,
    /// Inodes that still fit; `None` without a limit.
    pub(crate) free_files: Option<u64>,
}

/// A cluster.
///
/// The mount calls its root [`InodeId::ROOT`], also if it is another directory because the client
/// is restricted or a subdirectory is mounted. This type translates.
pub struct Cluster {
    pub(crate) client: Client,
    pub(crate) root: InodeId,
    claims: QuotaClaims,
    is_read_only: bool,
}

impl Cluster {
    /// The tree below a directory of the cluster that a client talks to.
    pub fn new(client: Client, root: InodeId) -> Self {
        let rule = match planted(MountBug::AcceptedBytesRefused) {
            true => QuotaRule::Strict,
            false => QuotaRule::Accepted,
        };
        Self {
            client: client.with_quota_rule(rule),
            claims: QuotaClaims::default(),
            root,
            is_read_only: root.is_read_only(),
        }
    }

    /// Refuses each change.
    #[must_use]
    pub const fn read_only(mut self) -> Self {
        self.is_read_only = true;
        self
    }

    /// Returns true for a snapshot, and after [`Cluster::read_only`].
    pub const fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// The inode of the cluster for one of the mount.
    pub(crate) fn to_cluster(&self, inode: InodeId) -> InodeId {
        if inode == InodeId::ROOT {
            self.root
        } else {
            inode
        }
    }

    /// The inode of the mount for one of the cluster.
    fn to_mount(&self, inode: InodeId) -> InodeId {
        if inode == self.root {
            InodeId::ROOT
        } else {
            inode
        }
    }

    pub(crate) fn cluster_entry(&self, place: &EntryName) -> EntryName {
        EntryName {
            dir: self.to_cluster(place.dir),
            name: place.name.clone(),
        }
    }

    fn mount_attributes(&self, attributes: Attributes) -> Attributes {
        Attributes {
            inode: self.to_mount(attributes.inode),
            ..attributes
        }
    }
}

/// The attributes of a new inode, computed without a request. The kernel does not cache them.
pub(crate) fn created_attributes(inode: InodeId, size: usize, new: NewAttributes) -> Attributes {
    let time = now();
    Attributes {
        inode,
        size: size as u64,
        physical_bytes: 0,
        links: 1,
        mode: new.mode,
        uid: new.uid,
        gid: new.gid,
        mtime: new.mtime.unwrap_or(time),
        ctime: time,
        atime: new.atime.unwrap_or(time),
        created: time,
        version: inode,
        generation: 0,
    }
}

impl Cluster {
    /// A page of a directory in order of (hash, name). The first one is all of a small directory.
    pub(crate) async fn list(
        &self,
        dir: InodeId,
        after: Option<DirectoryCursor>,
        limit: u32,
    ) -> FsResult<Page> {
        let dir = self.to_cluster(dir);
        if after.is_none()
            && let Some(entries) = self.client.list_leased(dir).await
        {
            let more = false;
            return Ok(Page { entries, more });
        }
        Ok(self.client.list(dir, after, limit).await?)
    }

    /// For how long no other client changes these attributes.
    pub(crate) fn attributes_ttl(&self, attributes: &Attributes) -> Duration {
        let inode = self.to_cluster(attributes.inode);
        self.client.attributes_ttl(&Attributes {
            inode,
            ..*attributes
        })
    }

    /// For how long no other client changes what a name refers to.
    pub(crate) fn name_ttl(&self, place: &EntryName, inode: Option<InodeId>) -> Duration {
        (self.client).name_ttl(self.to_cluster(place.dir), &place.name, inode)
    }

    pub(crate) async fn hard_link(
        &self,
        source: &EntryName,
        inode: InodeId,
        target: &EntryName,
    ) -> FsResult<()> {
        let (source, target) = (self.cluster_entry(source), self.cluster_entry(target));
        Ok(self.client.hard_link(source, target, inode).await?)
    }

    /// How programs may change the files of a directory.
    pub(crate) async fn edit_policy(&self, dir: InodeId) -> FsResult<EditPolicy> {
        match self.client.policies(self.to_cluster(dir)).await {
            Ok(policies) => Ok(policies.edit),
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(EditPolicy::Append),
            Err(error) => Err(error.into()),
        }
    }

    /// Refuses if an inode belongs to a snapshot, or is a directory `.snapshots`. The shard would
    /// refuse too, but for a file only when it is closed.
    pub(crate) fn check_changeable(&self, inode: InodeId) -> FsResult<()> {
        if self.is_read_only || inode.is_read_only() {
            return Err(Errno::ROFS);
        }
        Ok(())
    }

    /// Returns true if a retention lock forbids changing the content of the files of a directory.
    pub(crate) async fn is_retention_locked(&self, dir: InodeId) -> FsResult<bool> {
        match self.client.is_retention_locked(self.to_cluster(dir)).await {
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(false),
            answer => Ok(answer?),
        }
    }

    /// Raises the claim of a file in a directory. Fails with `EDQUOT` if a quota has no room.
    pub(crate) async fn raise_claim(
        &self,
        dir: InodeId,
        claim: &mut QuotaClaim,
        wanted: QuotaCharge,
    ) -> FsResult<()> {
        let dir = self.to_cluster(dir);
        self.claims
            .raise_claim(&self.client, dir, claim, wanted)
            .await
    }

    /// A program has removed this much from a directory.
    pub(crate) async fn note_freed(&self, dir: InodeId, freed: QuotaCharge) {
        let dir = self.to_cluster(dir);
        self.claims.note_freed(&self.client, dir, freed).await;
    }

    /// Refuses if the identity of the mount may not commit to a file. A turn needs the same right.
    pub(crate) async fn check_writable(&self, file: InodeId) -> FsResult<()> {
        if self.client.identity().is_some() {
            self.client.take_turn(file).await?;
        }
        Ok(())
    }

    /// Refuses if the cluster takes no new files of this user from this mount.
    pub(crate) fn check_owner(&self, uid: u32) -> FsResult<()> {
        match self.client.identity() {
            Some(identity) if identity.obeys_modes() && !identity.may_own(uid) => Err(Errno::ACCES),
            Some(_) | None => Ok(()),
        }
    }

    pub(crate) async fn lookup(&self, place: &EntryName) -> FsResult<Attributes> {
        let dir = self.to_cluster(place.dir);
        let dentry = self.client.lookup(dir, &place.name).await?;
        match dentry.attributes {
            Some(attributes) => Ok(attributes),
            None => self.stat(dentry.inode).await,
        }
    }

    pub(crate) async fn stat(&self, inode: InodeId) -> FsResult<Attributes> {
        let found = self.client.stat(self.to_cluster(inode)).await;
        Ok(self.mount_attributes(found?))
    }

    pub(crate) async fn make_directory(
        &self,
        place: &EntryName,
        new: NewAttributes,
    ) -> FsResult<Attributes> {
        let dir = self.to_cluster(place.dir);
        let inode = self.client.make_directory(dir, &place.name, new).await;
        Ok(created_attributes(inode?, 0, new))
    }

    pub(crate) async fn remove_directory(&self, place: &EntryName) -> FsResult<()> {
        let dir = self.to_cluster(place.dir);
        Ok(self.client.remove_directory(dir, &place.name).await?)
    }

    pub(crate) async fn unlink(&self, place: &EntryName) -> FsResult<()> {
        let dir = self.to_cluster(place.dir);
        Ok(self.client.unlink(dir, &place.name, None).await?)
    }

    pub(crate) async fn rename(&self, rename: &RenameRequest) -> FsResult<()> {
        let entries = RenameEntry {
            source: self.cluster_entry(&rename.source),
            target: self.cluster_entry(&rename.target),
        };
        Ok(self.client.rename(entries, rename.replace).await?)
    }

    pub(crate) async fn symlink(
        &self,
        place: &EntryName,
        target: &[u8],
        new: NewAttributes,
    ) -> FsResult<Attributes> {
        let dir = self.to_cluster(place.dir);
        let inode = self.client.symlink(dir, &place.name, target, new).await;
        Ok(created_attributes(inode?, target.len(), new))
    }

    pub(crate) async fn set_attributes(
        &self,
        inode: InodeId,
        change: AttributeChange,
    ) -> FsResult<Attributes> {
        let changed = self
            .client
            .set_attributes(self.to_cluster(inode), change)
            .await;
        Ok(self.mount_attributes(changed?))
    }

    /// The root of the mount is its own parent.
    pub(crate) async fn parent(&self, dir: InodeId) -> FsResult<InodeId> {
        if dir == InodeId::ROOT {
            return Ok(dir);
        }
        let info = self.client.directory_info(self.to_cluster(dir)).await;
        Ok(self.to_mount(info?.parent))
    }

    pub(crate) async fn free_space(&self, dir: InodeId) -> FsResult<FreeSpace> {
        let mut quotas = match self.client.quotas(self.to_cluster(dir)).await {
            Err(ClientError::Refused(_)) => Vec::new(), // an identity may not search the directory
            quotas => quotas?,
        };
        for quota in &mut quotas {
            *quota = self.claims.with_open_files(*quota);
        }
        let files = quotas.iter().filter(|quota| quota.free_files().is_some());
        let files = files.min_by_key(|quota| quota.free_files());
        let bytes = quotas.iter().filter(|quota| quota.free_bytes().is_some());
        if let Some(quota) = bytes.min_by_key(|quota| quota.free_bytes()) {
            let files = files.unwrap_or(quota);
            return Ok(FreeSpace {
                total_bytes: quota.quota.limits.bytes_max.unwrap_or(u64::MAX),
                free_bytes: quota.free_bytes().unwrap_or(u64::MAX),
                files: QuotaCharge::from(files.used).files,
                free_files: files.free_files(),
            });
        }
        let statistics = self.client.statistics().await?;
        let mut space = FreeSpace {
            files: statistics.files + statistics.directories,
            ..FreeSpace::default()
        };
        if let Some(quota) = files {
            space.files = QuotaCharge::from(quota.used).files;
            space.free_files = quota.free_files();
        }
        for class in &statistics.classes {
            // Not the size of the disks, which others may fill and of which a part is kept free.
            space.total_bytes += class.used_bytes + class.available_bytes;
            space.free_bytes += class.available_bytes;
        }
        Ok(space)
    }
}
