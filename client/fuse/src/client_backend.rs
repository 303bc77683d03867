//! A cluster behind the mount.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use eggs_client::{
    Client, ClientError, FileReader, FileWriter, NameLock, Publication, RenameEntry, Sought,
};
use eggs_proto::cdc::EntryName;
use eggs_proto::{
    AttributeChange, Attributes, InodeId, Name, NewAttributes, QuotaCharge, Refusal, Time, Xattr,
    XattrMode, XattrName, shard,
};

use crate::attr::now;
use crate::backend::{
    ContentReader, ContentWriter, FreeSpace, ListDetail, ListFrom, Listing, NameHold, PublishError,
    PublishRequest, PublishTarget, RenameRequest, StorageBackend, VersionFate,
};
use crate::errno::{Errno, FsResult};
use crate::file_locks::LockRequest;
use crate::mount_metrics;

/// Old versions of a name that the mount reads to learn what became of a file.
const SEARCHED_VERSIONS: u32 = 256;

/// A cluster.
///
/// The mount calls its root [`InodeId::ROOT`], also if it is another directory because the client
/// is restricted. This type translates.
pub struct Cluster {
    client: Client,
    root: InodeId,
}

impl Cluster {
    /// The cluster that a client talks to. Fails if the client has several roots.
    pub fn new(client: Client) -> Result<Self, ClientError> {
        let root = client.root()?;
        Ok(Self { client, root })
    }

    /// The inode of the cluster for one of the mount.
    fn inside(&self, inode: InodeId) -> InodeId {
        if inode == InodeId::ROOT {
            self.root
        } else {
            inode
        }
    }

    /// The inode of the mount for one of the cluster.
    fn outside(&self, inode: InodeId) -> InodeId {
        if inode == self.root {
            InodeId::ROOT
        } else {
            inode
        }
    }

    fn place(&self, place: &EntryName) -> EntryName {
        EntryName {
            dir: self.inside(place.dir),
            name: place.name.clone(),
        }
    }

    /// Reads the history of a name. A version was replaced if the next one began when it ended.
    async fn find_fate(
        &self,
        EntryName { dir, name }: EntryName,
        inode: InodeId,
    ) -> Result<VersionFate, ClientError> {
        let current = match self.client.lookup(dir, &name).await {
            Ok(current) if current.inode == inode => return Ok(VersionFate::Replaced), // filled
            Ok(current) => Some(current.created),
            Err(error) if error.is_not_found() => None,
            Err(error) => return Err(error),
        };
        // No name of a file is older than the file.
        let created = self.client.stat(inode).await?.created;
        let created_ms = u64::try_from(created.0 / 1_000_000).unwrap_or(0);
        let after = shard::SnapshotKey {
            hash: name.hash_in(dir),
            name: name.clone(),
            created: Time(created_ms.saturating_sub(1)),
        };
        let page = self.client.snapshots(dir, Some(after), SEARCHED_VERSIONS);
        let mut versions = page.await?.snapshots;
        versions.retain(|version| version.key.name == name);
        let Some(at) = versions.iter().rposition(|version| version.inode == inode) else {
            return Ok(VersionFate::Moved);
        };
        let next = versions
            .get(at + 1)
            .map(|next| next.key.created)
            .or(current);
        Ok(match &versions[at] {
            version if next == Some(version.removed) => VersionFate::Replaced,
            version if version.owned => VersionFate::Removed,
            _ => VersionFate::Moved,
        })
    }

    fn shown(&self, attributes: Attributes) -> Attributes {
        Attributes {
            inode: self.outside(attributes.inode),
            ..attributes
        }
    }
}

/// The errno for the program that asked. A refusal is an answer; anything else is worth a line in
/// the log.
fn told(error: ClientError) -> Errno {
    match error {
        ClientError::Refused(_)
        | ClientError::Name(_)
        | ClientError::TooManyLinks
        | ClientError::Closed(_) => {}
        ClientError::Block { .. }
        | ClientError::Unreachable { .. }
        | ClientError::Deadline { .. }
        | ClientError::Unauthorized { .. }
        | ClientError::UnknownService(_)
        | ClientError::Protocol { .. }
        | ClientError::Damaged { .. }
        | ClientError::TooFewBlocks { .. } => {
            tracing::warn!(%error, "a request failed");
            mount_metrics::count_failure();
        }
    }
    Errno(error.errno())
}

/// What was just made, without asking for it: the kernel does not keep it.
fn made(inode: InodeId, size: usize, new: NewAttributes) -> Attributes {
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
    }
}

#[async_trait]
impl StorageBackend for Cluster {
    fn root(&self) -> InodeId {
        self.root
    }

    async fn lookup(&self, place: &EntryName) -> FsResult<Attributes> {
        let dentry = self
            .client
            .lookup(self.inside(place.dir), &place.name)
            .await
            .map_err(told)?;
        match dentry.attributes {
            Some(attributes) => Ok(attributes),
            None => self.stat(dentry.inode).await,
        }
    }

    async fn stat(&self, inode: InodeId) -> FsResult<Attributes> {
        let found = self.client.stat(self.inside(inode)).await;
        found.map(|found| self.shown(found)).map_err(told)
    }

    async fn list(&self, from: ListFrom) -> FsResult<Listing> {
        let ListFrom {
            dir,
            after,
            limit,
            detail,
        } = from;
        let dir = self.inside(dir);
        let page = match detail {
            ListDetail::Names => self.client.list(dir, after, limit).await,
            ListDetail::Attributes => self.client.list_with_attributes(dir, after, limit).await,
        };
        let page = page.map_err(told)?;
        Ok(Listing {
            entries: page.entries,
            more: page.more,
        })
    }

    async fn read_link(&self, inode: InodeId) -> FsResult<Vec<u8>> {
        self.client.read_link(inode).await.map_err(told)
    }

    async fn make_directory(&self, place: &EntryName, new: NewAttributes) -> FsResult<Attributes> {
        let dir = self.inside(place.dir);
        let inode = self.client.make_directory(dir, &place.name, new).await;
        Ok(made(inode.map_err(told)?, 0, new))
    }

    async fn remove_directory(&self, place: &EntryName) -> FsResult<()> {
        let dir = self.inside(place.dir);
        let removed = self.client.remove_directory(dir, &place.name).await;
        removed.map_err(told)
    }

    async fn unlink(&self, place: &EntryName) -> FsResult<()> {
        let dir = self.inside(place.dir);
        let removed = self.client.unlink(dir, &place.name, None).await;
        removed.map_err(told)
    }

    async fn rename(&self, rename: &RenameRequest) -> FsResult<()> {
        let entries = RenameEntry {
            source: self.place(&rename.source),
            target: self.place(&rename.target),
        };
        let renamed = self.client.rename(entries, rename.replace).await;
        renamed.map_err(told)
    }

    async fn symlink(
        &self,
        place: &EntryName,
        target: &[u8],
        new: NewAttributes,
    ) -> FsResult<Attributes> {
        let dir = self.inside(place.dir);
        let inode = self.client.symlink(dir, &place.name, target, new).await;
        Ok(made(inode.map_err(told)?, target.len(), new))
    }

    async fn set_attributes(
        &self,
        inode: InodeId,
        change: AttributeChange,
    ) -> FsResult<Attributes> {
        let changed = self.client.set_attributes(self.inside(inode), change).await;
        changed.map(|found| self.shown(found)).map_err(told)
    }

    async fn xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<Vec<u8>> {
        let inode = self.inside(inode);
        self.client.xattr(inode, name).await.map_err(told)
    }

    async fn xattrs(&self, inode: InodeId) -> FsResult<Vec<Xattr>> {
        let inode = self.inside(inode);
        self.client.xattrs(inode).await.map_err(told)
    }

    async fn set_xattr(&self, inode: InodeId, xattr: Xattr, mode: XattrMode) -> FsResult<()> {
        let inode = self.inside(inode);
        let set = self.client.set_xattr(inode, xattr, mode).await;
        set.map_err(told)
    }

    async fn remove_xattr(&self, inode: InodeId, name: &XattrName) -> FsResult<()> {
        let inode = self.inside(inode);
        self.client.remove_xattr(inode, name).await.map_err(told)
    }

    async fn open(&self, inode: InodeId) -> FsResult<Arc<dyn ContentReader>> {
        let reader = self.client.open(inode).await.map_err(told)?;
        Ok(Arc::new(ClusterReader(reader)))
    }

    async fn create(
        &self,
        dir: InodeId,
        new: NewAttributes,
        note: &Name,
    ) -> FsResult<Box<dyn ContentWriter>> {
        let dir = self.inside(dir);
        let writer = Some(self.client.create(dir, new, &note.to_string()));
        Ok(Box::new(ClusterWriter { dir, writer }))
    }

    async fn create_exclusive(
        &self,
        place: &EntryName,
        new: NewAttributes,
    ) -> FsResult<Box<dyn ContentWriter>> {
        let (dir, name) = (self.inside(place.dir), &place.name);
        let mut writer = self.client.create(dir, new, &name.to_string());
        writer.reserve_name(name).await.map_err(told)?;
        Ok(Box::new(ClusterWriter {
            dir,
            writer: Some(writer),
        }))
    }

    async fn add_name(
        &self,
        source: EntryName,
        inode: InodeId,
        target: &EntryName,
        over: Option<InodeId>,
    ) -> FsResult<Attributes> {
        let (source, target) = (self.place(&source), self.place(target));
        let added = match over {
            None => self.client.add_name(source, target, inode).await,
            Some(over) => {
                let name = target.name;
                self.client.add_name_over(source, name, inode, over).await
            }
        };
        added.map_err(told)?;
        self.stat(inode).await
    }

    async fn parent(&self, dir: InodeId) -> FsResult<InodeId> {
        let info = self.client.directory(self.inside(dir)).await;
        Ok(self.outside(info.map_err(told)?.parent))
    }

    async fn hold_name(&self, place: &EntryName, hold: NameHold) {
        if let Err(error) = self
            .client
            .hold_name(&self.place(place), hold.id, hold.time)
            .await
        {
            tracing::debug!(%error, "other clients may see a file late");
        }
    }

    async fn hold_free_name(&self, place: &EntryName, hold: NameHold) -> bool {
        let place = self.place(place);
        let held = self.client.hold_name(&place, hold.id, hold.time).await;
        if let Err(error) = &held {
            tracing::debug!(%error, "the name is not held");
            let ended = self.client.hold_name(&place, hold.id, Duration::ZERO).await;
            // The servers end it by themselves after a while.
            drop(ended);
        }
        held.is_ok()
    }

    async fn fate(&self, place: &EntryName, inode: InodeId) -> FsResult<VersionFate> {
        match self.find_fate(self.place(place), inode).await {
            Ok(fate) => Ok(fate),
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(VersionFate::Removed),
            Err(ClientError::Refused(Refusal::Denied(_))) => Ok(VersionFate::Moved),
            Err(error) => Err(told(error)),
        }
    }

    async fn try_lock(&self, place: EntryName, lock: LockRequest) -> FsResult<Option<NameLock>> {
        let taken = self
            .client
            .try_lock(self.place(&place), lock.kind, lock.file.get())
            .await;
        taken.map_err(|error| {
            let remedy = match error {
                ClientError::Refused(Refusal::Unsupported) => ": run `eggscli upgrade finish`",
                _ => "",
            };
            tracing::warn!(name = %place.name, %error, "cannot take a lock{remedy}");
            Errno::NOLCK
        })
    }

    async fn allows_edits(&self, dir: InodeId) -> FsResult<bool> {
        match self.client.policies(self.inside(dir)).await {
            Ok(policies) => Ok(policies.edit.allowed),
            Err(ClientError::Refused(Refusal::NotFound)) => Ok(false),
            Err(error) => Err(told(error)),
        }
    }

    async fn check_quota(&self, dir: InodeId) -> FsResult<()> {
        let charge = QuotaCharge { bytes: 1, files: 1 };
        self.client
            .check_quota(self.inside(dir), charge)
            .await
            .map_err(told)
    }

    fn check_owner(&self, uid: u32) -> FsResult<()> {
        match self.client.identity() {
            Some(identity) if identity.obeys_modes() && !identity.may_own(uid) => Err(Errno::ACCES),
            Some(_) | None => Ok(()),
        }
    }

    async fn space(&self, dir: InodeId) -> FsResult<FreeSpace> {
        let quotas = self.client.quotas(self.inside(dir)).await.map_err(told)?;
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
        let statistics = self.client.statistics().await.map_err(told)?;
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

struct ClusterReader(Arc<FileReader>);

#[async_trait]
impl ContentReader for ClusterReader {
    fn inode(&self) -> InodeId {
        self.0.inode()
    }

    fn size(&self) -> u64 {
        self.0.size()
    }

    async fn read_at(&self, offset: u64, len: usize) -> FsResult<Bytes> {
        let bytes = self.0.read_at(offset, len).await.map_err(told)?;
        mount_metrics::count_read(bytes.len());
        Ok(bytes)
    }

    async fn seek(&self, offset: u64, sought: Sought) -> FsResult<Option<u64>> {
        self.0.seek(offset, sought).await.map_err(told)
    }
}

struct ClusterWriter {
    dir: InodeId,
    /// `None` once it was given up.
    writer: Option<FileWriter>,
}

impl ClusterWriter {
    fn open(&mut self) -> FsResult<&mut FileWriter> {
        self.writer.as_mut().ok_or(Errno::ROFS)
    }
}

#[async_trait]
impl ContentWriter for ClusterWriter {
    async fn reserve(&mut self) -> FsResult<InodeId> {
        self.open()?.reserve().await.map_err(told)
    }

    async fn claim(&mut self, name: &Name) -> FsResult<()> {
        self.open()?.reserve_name(name).await.map_err(told)
    }

    async fn write(&mut self, data: Bytes) -> FsResult<()> {
        self.open()?.write(&data).await.map_err(told)?;
        mount_metrics::count_written(data.len());
        Ok(())
    }

    async fn append_from(&mut self, file: InodeId, range: Range<u64>) -> FsResult<()> {
        let appended = self.open()?.append_from(file, range).await;
        appended.map_err(told)
    }

    async fn hole(&mut self, bytes: u64) -> FsResult<()> {
        self.open()?.hole(bytes).await.map_err(told)
    }

    async fn read_at(&mut self, offset: u64, len: usize) -> FsResult<Bytes> {
        self.open()?.read_at(offset, len).await.map_err(told)
    }

    async fn sync(&mut self) -> FsResult<()> {
        self.open()?.sync().await.map_err(told)
    }

    async fn publish(&mut self, publish: PublishRequest) -> Result<InodeId, PublishError> {
        let PublishRequest {
            name,
            target,
            attributes,
            xattrs,
        } = publish;
        let dir = self.dir;
        let target = match target {
            PublishTarget::Name(replace) => shard::PublishTarget::Name { dir, name, replace },
            PublishTarget::Version { of } => shard::PublishTarget::Version { dir, name, of },
            PublishTarget::Content { of } => shard::PublishTarget::Content { dir, name, of },
        };
        let publication = Publication {
            target,
            attributes: NewAttributes {
                mode: attributes.mode,
                uid: attributes.uid,
                gid: attributes.gid,
                mtime: Some(attributes.mtime),
                atime: Some(attributes.atime),
            },
            ctime: Some(attributes.ctime),
        };
        let writer = self.open()?;
        for (name, value) in xattrs {
            let set = writer.set_xattr(Xattr { name, value }).await;
            set.map_err(|error| PublishError::from(told(error)))?;
        }
        match writer.publish(publication).await {
            Ok(linked) => Ok(linked.inode),
            Err(ClientError::Refused(Refusal::Expired | Refusal::NotTransient)) => {
                Err(PublishError::Expired)
            }
            Err(ClientError::Refused(Refusal::Changed)) => Err(PublishError::Conflict),
            Err(ClientError::Refused(Refusal::NotFound)) => Err(PublishError::Gone),
            Err(error) => Err(PublishError::Failed(told(error))),
        }
    }

    async fn scrap(&mut self) {
        if let Some(writer) = self.writer.take()
            && let Err(error) = writer.scrap().await
        {
            // The servers collect it when it expires.
            tracing::debug!(%error, "a transient file was not given up");
        }
    }
}
