//! Writing an object.

use std::ops::Range;
use std::time::SystemTime;

use eggs_client::{
    AclKind, ClientError, Dentry, FileReader, FileTime, FileWriter, InodeId, InodeKind,
    NewAttributes, OptionalResult as _, Publication, PublishTarget, Published, Refusal, Replace,
    Xattr, XattrMode,
};
use futures::future::{BoxFuture, try_join, try_join_all};

use crate::description::{COMPARED_BYTES, ContentDescription};
use crate::directories::RACES_MAX;
use crate::empty_directories::RemovalCause;
use crate::kept_rights::FileRights;
use crate::object_error::key_error;
use crate::properties::{describes_bytes, is_foreign};
use crate::record::{StoredRecord, encode_parts};
use crate::remove::expect_content;
use crate::{
    BadKey, FoundObject, ObjectDigest, ObjectError, ObjectKey, ObjectProperties, ObjectRecord,
    ObjectTree, ObjectVersion, PartSummary, UploadId, Versioning,
};

/// Most bytes of an object whose key ends with `/`.
const DIRECTORY_CONTENT_BYTES_MAX: usize = 4096;
/// Bytes that move to another shard at a time.
const MOVED_BYTES: usize = 8 << 20;

/// What has to be so for an object to be written or deleted. It is checked in the same step that
/// changes the key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PutCondition {
    /// No condition: an object that has the key becomes an old version.
    Always,
    /// No object has the key.
    Absent,
    /// The object that has the key is this version.
    Is(ObjectVersion),
}

/// An object being written. Dropped before [`ObjectWriter::finish`], it never was, and its space
/// comes back.
pub struct ObjectWriter {
    tree: ObjectTree,
    pub(crate) key: ObjectKey,
    dir: InodeId,
    /// The content. That of a key which ends with `/` never leaves the memory of the writer.
    file: FileWriter,
    xattrs: Vec<Xattr>,
    record: Option<ObjectRecord>,
    pub(crate) upload: Option<UploadId>,
    /// True if the file has its extended attributes.
    is_sealed: bool,
    /// True if the file has its inode, and so outlives its directory.
    is_reserved: bool,
    /// The time that the file's description names, if it has one.
    mtime: Option<FileTime>,
    /// The rights of the file, unless it replaces another one.
    pub(crate) rights: FileRights,
    /// True if the file has got an ACL, for a publication that was refused.
    has_acl: bool,
}

/// What has a key when a writer is about to publish there.
struct KeyOccupant {
    /// The file or symlink that has the name.
    inode: InodeId,
    /// It is `None` if a symlink leads to no file.
    object: Option<FoundObject>,
    rights: FileRights,
}

impl ObjectTree {
    /// Begins an object. Directories that are missing are made.
    ///
    /// # Errors
    /// `BadAttribute` if a property is unsupported or too large. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn begin_object(
        &self,
        key: &ObjectKey,
        properties: &ObjectProperties,
    ) -> Result<ObjectWriter, ObjectError> {
        let xattrs = properties.to_xattrs(key)?;
        let dir = self.ensure_directory(key).await?;
        Ok(ObjectWriter {
            xattrs,
            ..self.writer_in(dir, key)
        })
    }

    /// A writer that follows the policies of a directory.
    pub(crate) fn writer_in(&self, dir: InodeId, key: &ObjectKey) -> ObjectWriter {
        let note = key.name().to_string();
        ObjectWriter {
            tree: self.clone(),
            key: key.clone(),
            dir,
            file: self.client.create(dir, self.owner.of_file(), &note),
            xattrs: Vec::new(),
            record: None,
            upload: None,
            is_sealed: false,
            is_reserved: false,
            mtime: None,
            rights: self.default_rights(),
            has_acl: false,
        }
    }
}

impl ObjectWriter {
    /// Appends bytes. If the future is dropped, [`ObjectWriter::len`] shows how many were appended.
    ///
    /// # Errors
    /// `BadKey` beyond 4 KiB if the key ends with `/`, `Failed` with the error of
    /// [`FileWriter::write`]. Also the [common errors](crate#errors). To retry, begin the object
    /// again.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), ObjectError> {
        self.prepare_for(bytes.len() as u64).await?;
        self.file.write(bytes).await.map_err(key_error(&self.key))
    }

    /// Appends a range of an object of this cluster. Large extents that follow the policies of the
    /// target are shared instead of copied, if both are on one shard.
    ///
    /// # Errors
    /// As [`ObjectWriter::write`] and [`ObjectTree::open_reader`]. To retry, begin the object
    /// again.
    pub async fn copy_from(
        &mut self,
        object: &FoundObject,
        range: Range<u64>,
    ) -> Result<(), ObjectError> {
        if object.inode.is_directory() {
            let bytes = &object.inline[range.start as usize..range.end as usize];
            return self.write(bytes).await;
        }
        let reader = self.tree.open_reader(object).await?;
        self.append_opened(&object.key, &reader, range).await
    }

    /// Like [`ObjectWriter::copy_from`], for an object whose file is open. Errors name its key.
    pub(crate) async fn append_opened(
        &mut self,
        key: &str,
        reader: &FileReader,
        range: Range<u64>,
    ) -> Result<(), ObjectError> {
        self.prepare_for(range.end - range.start).await?;
        let copied = self.file.append_from(reader, range).await;
        copied.map_err(key_error(&key))
    }

    /// Appends a whole object of a tree of this cluster. A copy onto its own key also keeps the
    /// extended attributes that people have given to the file. If it brings an old version back,
    /// it gets the rights of that one.
    ///
    /// # Errors
    /// As [`ObjectWriter::copy_from`].
    pub async fn copy_whole(
        &mut self,
        tree: &ObjectTree,
        object: &FoundObject,
    ) -> Result<(), ObjectError> {
        let is_own = (tree.root, &*object.key) == (self.tree.root, self.key.as_str());
        if is_own && !object.inode.is_directory() {
            let (client, file) = (&tree.client, object.inode);
            let rights = async { tree.rights_of(&client.stat(file).await?).await };
            let both = Box::pin(try_join(rights, client.xattrs(file))).await;
            let (rights, xattrs) = both.map_err(|error| object.map_error(error))?;
            self.xattrs.extend(xattrs.into_iter().filter(is_foreign));
            self.rights = rights;
        }
        self.copy_from(object, 0..object.version.size).await
    }

    /// Gives the file its inode before content leaves the memory of the writer. Another client may
    /// remove the directory at any time, and a removed directory refuses new inodes.
    async fn prepare_for(&mut self, more: u64) -> Result<(), ObjectError> {
        if self.len() + more <= DIRECTORY_CONTENT_BYTES_MAX as u64 {
            return Ok(());
        }
        if self.key.is_directory() {
            return Err(self.key.bad_key(BadKey::Directory));
        }
        for _ in 0..RACES_MAX {
            if self.reserve_inode().await? {
                return Ok(());
            }
            self.follow_directory().await?;
        }
        Err(self.tree.contention_error(&self.key).await)
    }

    /// Gives the file its inode. Returns false if the directory is gone.
    pub(crate) async fn reserve_inode(&mut self) -> Result<bool, ObjectError> {
        if !self.is_reserved {
            self.is_reserved = has_inode(&mut self.file, &self.key).await?;
        }
        Ok(self.is_reserved)
    }

    /// The upload whose parts it puts together.
    pub const fn upload(&self) -> Option<UploadId> {
        self.upload
    }

    /// Bytes so far.
    pub fn len(&self) -> u64 {
        self.file.len()
    }

    /// Whether it has no bytes yet.
    pub fn is_empty(&self) -> bool {
        self.file.is_empty()
    }

    /// Records the digests of all that was written, and its parts if it has any.
    pub fn set_digest(&mut self, digest: ObjectDigest, parts: &[PartSummary]) {
        let is_versioned = matches!(self.tree.versioning, Versioning::Enabled { .. });
        self.record = Some(ObjectRecord {
            digest,
            is_null: !is_versioned || self.key.is_directory(),
            upload: self.upload,
        });
        if !parts.is_empty() {
            self.xattrs.push(encode_parts(parts));
        }
    }

    /// Discards the object. Dropping the writer does the same in the background.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). No retry is needed, because the data expires.
    pub async fn abort(self) -> Result<(), ObjectError> {
        self.file.abort().await.map_err(key_error(&self.key))
    }

    /// Makes the object visible, if the condition holds. If it replaces a file, it gets the owner,
    /// the group, the mode and the ACL of that file.
    ///
    /// # Errors
    /// `Exists` or `Changed` if the condition fails; the caller may then try another one. Also the
    /// [common errors](crate#errors). After a time-out, a retry may store a second version, or fail
    /// its condition because the first attempt succeeded.
    pub fn finish(
        &mut self,
        condition: PutCondition,
    ) -> BoxFuture<'_, Result<FoundObject, ObjectError>> {
        Box::pin(async move {
            if let PutCondition::Is(_) = condition {
                self.follow_directory().await?; // the caller may have seen it in a newer directory
            }
            for _ in 0..RACES_MAX {
                let finished = match self.key.is_directory() {
                    true => self.mark_directory(condition).await?,
                    false => self.try_publish(condition).await?,
                };
                if let Some(object) = finished {
                    self.tree.discard_older_nulls(&self.key).await?;
                    return Ok(object);
                }
                self.follow_directory().await?;
            }
            Err(self.tree.contention_error(&self.key).await)
        })
    }

    /// Returns `None` if the directory is gone, or a directory was in the way and is gone now.
    async fn try_publish(
        &mut self,
        condition: PutCondition,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let size = self.len();
        let published = self.publish_under_key(condition).await;
        let key = self.key.to_string();
        let refusal = match published {
            Ok(file) => return Ok(Some(self.published_object(file, size))),
            Err(ClientError::Refused(refusal)) => refusal,
            Err(error) => return Err(key_error(&key)(error)),
        };
        match (refusal, condition) {
            (Refusal::Changed, PutCondition::Is(_)) => Err(ObjectError::Changed { key }),
            (Refusal::NotFound | Refusal::Changed, _) => Ok(None),
            (Refusal::Exists | Refusal::IsDirectory, _) => {
                match self
                    .tree
                    .make_room(self.dir, &self.key, RemovalCause::InTheWay)
                    .await?
                {
                    true => Ok(None),
                    false => Err(ObjectError::Exists { key }),
                }
            }
            (other, _) => Err(key_error(&key)(other.into())),
        }
    }

    async fn publish_under_key(
        &mut self,
        condition: PutCondition,
    ) -> Result<Published, ClientError> {
        self.store_xattrs().await?;
        let occupant = self.find_occupant().await?;
        let object = occupant.as_ref().and_then(|it| it.object.as_ref());
        let (replace, expected) = match (condition, object) {
            (PutCondition::Always, _) => (Replace::Files, None),
            (PutCondition::Absent, Some(_)) => return Err(Refusal::Exists.into()),
            (PutCondition::Absent, None) => {
                (Replace::Never, occupant.as_ref().map(|it| it.inode.into()))
            }
            (PutCondition::Is(version), Some(object)) if object.version == version => {
                (Replace::Files, Some(expect_content(object)))
            }
            (PutCondition::Is(_), _) => return Err(Refusal::Changed.into()),
        };
        let _turn = self.tree.guard_content(self.dir, expected).await?;
        let (dir, name) = (self.dir, self.key.name().clone());
        let target = match expected {
            None => PublishTarget::Name { dir, name, replace },
            Some(expected) => PublishTarget::Version {
                dir,
                name,
                of: expected.inode,
                content: expected.content,
            },
        };
        let mut rights = occupant.map_or_else(|| self.rights.clone(), |it| it.rights);
        match self.publish(target.clone(), &rights).await {
            // An identity may be unable to give a file to another user. It may keep the file for
            // itself if no user gains or loses the right to read by that.
            Err(ClientError::Refused(Refusal::Denied(_)))
                if rights.attributes.uid != self.tree.owner.uid && rights.is_readable_by_all() =>
            {
                rights.attributes.uid = self.tree.owner.uid;
                self.publish(target, &rights).await
            }
            published => published,
        }
    }

    /// Returns `None` if the name is free, or is that of a directory.
    async fn find_occupant(&self) -> Result<Option<KeyOccupant>, ClientError> {
        let (tree, name) = (&self.tree, self.key.name());
        let dentry = match tree.find_entry(self.dir, name).await? {
            Some(found) if found.attributes.is_none() && !found.inode.is_directory() => {
                tree.client.lookup(self.dir, name).await.if_found()?
            }
            found => found,
        };
        let Some(dentry) = dentry else {
            return Ok(None);
        };
        Ok(match (dentry.inode.kind(), dentry.attributes) {
            (InodeKind::File, Some(old)) => Some(KeyOccupant {
                inode: dentry.inode,
                object: FoundObject::of_file(self.key.to_string(), &dentry, None),
                rights: tree.rights_of(&old).await?,
            }),
            (InodeKind::Symlink, _) => Some(Box::pin(self.describe_link(dentry)).await?),
            (InodeKind::Directory, _) | (InodeKind::File, None) => None,
        })
    }

    async fn describe_link(&self, link: Dentry) -> Result<KeyOccupant, ClientError> {
        let tree = &self.tree;
        let from = tree.follow_to_directory(self.key.directories()).await?;
        let from = from.ok_or(Refusal::NotFound)?;
        let to = tree.follow_link(&from, link).await?;
        let old = to.as_ref().and_then(|to| to.file?.attributes);
        let rights = match old.zip(to.as_ref()) {
            Some((old, to)) => tree.rights_behind_link(&old, [&from, to]).await?,
            None => self.rights.clone(),
        };
        let key = self.key.to_string();
        Ok(KeyOccupant {
            inode: link.inode,
            object: to.and_then(|to| FoundObject::of_route(key, &to, Some(link.inode))),
            rights,
        })
    }

    pub(crate) async fn publish(
        &mut self,
        target: PublishTarget,
        rights: &FileRights,
    ) -> Result<Published, ClientError> {
        self.store_xattrs().await?;
        let acl = Some(rights.acl.0.clone()).filter(|acl| !acl.is_empty());
        if acl.is_some() || self.has_acl {
            self.has_acl = acl.is_some();
            let (id, name) = (self.file.reserve_inode().await?, AclKind::Access.to_name());
            self.tree.set_xattr(id, &name.to_string(), acl).await?;
        }
        let publication = Publication {
            target,
            attributes: NewAttributes {
                mtime: self.mtime,
                ..rights.attributes
            },
            ctime: None,
        };
        self.file.publish(publication).await
    }

    pub(crate) fn published_object(
        &self,
        Published { inode, created }: Published,
        size: u64,
    ) -> FoundObject {
        let version = ObjectVersion { id: inode, size };
        let mut object = FoundObject::new(self.key.to_string(), inode, version, created.into());
        object.set_record(self.record.clone());
        object
    }

    /// Gives the file its extended attributes, all at once, before it becomes visible.
    async fn store_xattrs(&mut self) -> Result<(), ClientError> {
        if self.is_sealed || self.xattrs.is_empty() && self.record.is_none() {
            return Ok(());
        }
        let id = self.file.reserve_inode().await?;
        let size = self.len();
        let version = ObjectVersion { id, size };
        let record = self.record.clone();
        let record = record.map(|record| StoredRecord::encode(version, record, Vec::new()));
        let is_described = self.xattrs.iter().any(|it| describes_bytes(&it.name));
        self.mtime = is_described.then(date_now);
        let mut description = None;
        if let Some(mtime) = self.mtime {
            let likeness = (mtime, &self.file.read_at(0, COMPARED_BYTES).await?[..]);
            description = Some(ContentDescription::encode(version, likeness, &self.xattrs));
        }
        let all = self.xattrs.iter().cloned().chain(record).chain(description);
        let client = &self.tree.client;
        try_join_all(all.map(|xattr| client.set_xattr(id, xattr, XattrMode::Set))).await?;
        self.is_sealed = true;
        Ok(())
    }

    /// Stores a key that ends with `/` in its directory. Returns `None` if that is gone.
    async fn mark_directory(
        &mut self,
        condition: PutCondition,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let (tree, key, dir) = (&self.tree, &self.key, self.dir);
        let record = self.record.clone();
        let record = record.ok_or_else(|| key.bad_key(BadKey::Directory))?;
        let content = self.file.read_at(0, DIRECTORY_CONTENT_BYTES_MAX).await;
        let content = content.map_err(key_error(key))?;
        let size = content.len() as u64;
        let record = StoredRecord::encode(ObjectVersion { id: dir, size }, record, content.into());
        let mode = match condition {
            PutCondition::Absent => XattrMode::Create,
            PutCondition::Always | PutCondition::Is(_) => XattrMode::Set,
        };
        let marked = async {
            tree.client.set_xattr(dir, record, mode).await?;
            tree.clear_properties(dir).await?;
            let all = self.xattrs.iter().cloned();
            try_join_all(all.map(|xattr| tree.client.set_xattr(dir, xattr, XattrMode::Set))).await
        };
        match marked.await {
            Err(ClientError::Refused(Refusal::Exists)) => {
                let key = key.to_string();
                Err(ObjectError::Exists { key })
            }
            Err(error) if !error.is_not_found() => Err(key_error(key)(error)),
            Ok(_) | Err(_) => Ok(tree
                .current_object(key)
                .await?
                .filter(|found| found.inode == dir)),
        }
    }

    /// Makes the directory of the key again, after another client has deleted its last object. A
    /// file can be published only on its shard, so the content moves if that is another one.
    async fn follow_directory(&mut self) -> Result<(), ObjectError> {
        let dir = self.tree.ensure_directory(&self.key).await?;
        if dir == self.dir {
            return Ok(());
        }
        let mut moved = self.tree.writer_in(dir, &self.key).file;
        if self.is_reserved && !has_inode(&mut moved, &self.key).await? {
            return Ok(()); // that directory is gone as well: the caller tries again
        }
        while moved.len() < self.len() {
            let bytes = self.file.read_at(moved.len(), MOVED_BYTES).await;
            let written = moved.write(&bytes.map_err(key_error(&self.key))?).await;
            written.map_err(key_error(&self.key))?;
        }
        (self.dir, self.file) = (dir, moved);
        (self.is_sealed, self.has_acl) = (false, false);
        Ok(())
    }
}

async fn has_inode(file: &mut FileWriter, key: &ObjectKey) -> Result<bool, ObjectError> {
    match file.reserve_inode().await {
        Err(error) if error.is_not_found() => Ok(false),
        reserved => reserved.map(|_| true).map_err(key_error(key)),
    }
}

fn date_now() -> FileTime {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    FileTime(since.as_nanos().try_into().unwrap_or(i64::MAX))
}
