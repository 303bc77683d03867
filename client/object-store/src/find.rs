//! From a key to a file.

use std::cmp::max;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::proto::{CONTENT_TIMES, ContentTime, decode};
use eggs_client::{
    Attributes, ClientError, Dentry, FileReader, FileTime, InodeId, InodeKind, Refusal,
};
use futures::future::try_join;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};

use crate::directories::is_implicit;
use crate::object_error::{is_missing_path, key_error};
use crate::record::{RECORD, StoredRecord};
use crate::route::{KeyEnd, KeyRoute};
use crate::{ObjectError, ObjectKey, ObjectRecord, ObjectTree, ObjectVersion};

/// An object, as a listing shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundObject {
    pub key: String,
    /// Its file, which may have other content by now. It is a directory if the key ends with `/`.
    pub inode: InodeId,
    pub version: ObjectVersion,
    /// When the key got this content. A rename of a directory above it counts, too. Changes of
    /// attributes do not, unless the cluster is still at feature level 1.
    pub modified: FileTime,
    /// The symlink that has the key, if the file is its target.
    pub link: Option<InodeId>,
    /// When the key got this file.
    named: FileTime,
    pub(crate) mtime: FileTime,
    /// What its writer has recorded. Listings and [`ObjectTree::describe_object`] fill it in.
    pub record: Option<ObjectRecord>,
    /// The content of an object whose key ends with `/`.
    pub(crate) inline: Bytes,
}

impl FoundObject {
    /// An object without a record.
    pub(crate) const fn new(
        key: String,
        inode: InodeId,
        version: ObjectVersion,
        named: FileTime,
    ) -> Self {
        Self {
            key,
            inode,
            version,
            named,
            modified: named,
            link: None,
            mtime: named,
            record: None,
            inline: Bytes::new(),
        }
    }

    /// Returns `None` for what is no file, and without attributes. Until the caller has fetched the
    /// time of the content, ctime stands in for it.
    pub(crate) fn of_file(key: String, dentry: &Dentry, record: Option<&[u8]>) -> Option<Self> {
        let attributes = (dentry.attributes).filter(|it| it.inode.kind() == InodeKind::File)?;
        let (version, named) = (attributes.content().into(), dentry.created.into());
        let mut object = Self {
            modified: max(named, attributes.ctime),
            mtime: attributes.mtime,
            ..Self::new(key, dentry.inode, version, named)
        };
        object.set_record(record.and_then(|bytes| StoredRecord::of_file(bytes, version)));
        Some(object)
    }

    /// The file at the end of a route, without its record.
    pub(crate) fn of_route(key: String, route: &KeyRoute, link: Option<InodeId>) -> Option<Self> {
        let object = Self::of_file(key, route.file.as_ref()?, None)?;
        Some(Self { link, ..object }.named_since(route.named))
    }

    /// Notes that the key has led to the directory of the file only since this time.
    pub(crate) fn named_since(self, time: FileTime) -> Self {
        Self {
            named: max(self.named, time),
            modified: max(self.modified, time),
            ..self
        }
    }

    /// A record proves that the file has its first content. So does a snapshot.
    pub(crate) fn set_record(&mut self, record: Option<ObjectRecord>) {
        self.record = record;
        if self.record.is_some() || self.inode.is_frozen() {
            self.modified = self.named;
        }
    }

    /// Returns true unless the file has had its content since the key got the file.
    pub(crate) fn may_have_changed(&self) -> bool {
        self.modified > self.named || self.version.id != self.inode
    }

    /// Takes the value of [`ContentTime::xattr_name`], which the shard may have read later.
    pub(crate) fn set_content_time(&mut self, value: Option<&[u8]>) {
        match value.map(decode::<ContentTime>) {
            None if self.version.id == self.inode => self.modified = self.named,
            Some(Ok(time)) if self.version == time.content.into() => {
                self.modified = max(self.named, time.changed);
            }
            None | Some(_) => {}
        }
    }

    /// The first bytes of the file, as an earlier version. Its time is not later than the true one.
    pub(crate) fn as_earlier(&self, version: ObjectVersion) -> Self {
        Self {
            version,
            modified: self.named,
            record: None,
            ..self.clone()
        }
    }

    /// The object as it was when it had this version, if its file has only grown since.
    pub fn before_growth(&self, version: ObjectVersion) -> Option<Self> {
        let has_grown = version.id == self.version.id && version.size < self.version.size;
        (has_grown && !self.inode.is_directory()).then(|| self.as_earlier(version))
    }

    /// A directory is an object if a client has stored its key, or if it is empty and has not only
    /// arisen on the way to another key.
    pub(crate) fn of_directory(
        key: &str,
        own: &Attributes,
        record: Option<&[u8]>,
        named: FileTime,
    ) -> Option<Self> {
        let (record, content) = match record.and_then(StoredRecord::of_directory) {
            Some(stored) => (Some(stored.record), stored.content),
            None if own.size == 0 && !is_implicit(own) => (None, Vec::new()),
            None => return None,
        };
        let version = ObjectVersion {
            id: own.inode,
            size: content.len() as u64,
        };
        Some(Self {
            record,
            inline: content.into(),
            ..Self::new(key.to_owned(), own.inode, version, named)
        })
    }

    /// Says why a request about this object has failed. It may have been replaced and collected
    /// since it was found.
    pub(crate) fn map_error(&self, error: ClientError) -> ObjectError {
        let key = self.key.clone();
        match error {
            ClientError::Refused(Refusal::NotFound) => ObjectError::NotFound { key },
            // A mount has edited the file, so the key is still there.
            ClientError::Refused(Refusal::NoVersion) => ObjectError::Contended { key },
            other => key_error(&self.key)(other),
        }
    }
}

impl ObjectTree {
    /// The object that has a key now.
    ///
    /// # Errors
    /// `NotFound` if there is none. Also the [common errors](crate#errors). A retry is safe.
    pub async fn find_object(&self, key: &ObjectKey) -> Result<FoundObject, ObjectError> {
        self.current_object(key)
            .await?
            .ok_or_else(|| key.not_found())
    }

    /// The object that has a key now, if there is one.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn current_object(
        &self,
        key: &ObjectKey,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let find = async {
            let Some(KeyEnd { route, link }) = self.follow_key(&key.names()).await? else {
                return Ok(None);
            };
            if !key.is_directory() {
                let mut found = FoundObject::of_route(key.to_string(), &route, link);
                if let Some(object) = &mut found {
                    self.fetch_content_time(object).await?;
                }
                return Ok(found);
            }
            if route.file.is_some() {
                return Ok(None);
            }
            let dir = route.dir();
            let (own, record) =
                try_join(self.client.stat(dir), self.read_xattr(dir, RECORD)).await?;
            let found =
                FoundObject::of_directory(key.as_str(), &own, record.as_deref(), route.named);
            Ok(found.map(|object| FoundObject { link, ..object }))
        };
        match Box::pin(find).await {
            Err(error) if is_missing_path(&error) => Ok(None),
            found => found.map_err(key_error(key)),
        }
    }

    /// The object as its writer has recorded it, if its file has only grown since.
    ///
    /// # Errors
    /// `NotFound` if the object was collected. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn as_recorded(
        &self,
        object: &FoundObject,
    ) -> Result<Option<FoundObject>, ObjectError> {
        let bytes = self.read_xattr(object.inode, RECORD).await;
        let bytes = bytes.map_err(|error| object.map_error(error))?;
        let found = bytes.and_then(|bytes| StoredRecord::of_earlier(&bytes, object.version));
        Ok(found.and_then(|(size, record)| {
            let id = object.version.id;
            let mut earlier = object.before_growth(ObjectVersion { id, size })?;
            earlier.record = Some(record);
            Some(earlier)
        }))
    }

    /// Returns true if the shards keep when files have got their content.
    pub(crate) fn has_content_times(&self) -> bool {
        self.client.map().level.permits(&CONTENT_TIMES)
    }

    /// Makes the time of a file exact. If the shard cannot tell it, ctime goes on standing in.
    pub(crate) async fn fetch_content_time(
        &self,
        object: &mut FoundObject,
    ) -> Result<(), ClientError> {
        if !object.may_have_changed() || !self.has_content_times() {
            return Ok(());
        }
        let name = ContentTime::xattr_name();
        match self.client.xattr(object.inode, &name).await {
            Err(ClientError::Refused(Refusal::NoAttribute | Refusal::Denied(_))) => {
                object.set_content_time(None);
            }
            Err(error) if error.is_not_found() => {}
            value => object.set_content_time(Some(&value?)),
        }
        Ok(())
    }

    /// Opens the file of an object. If the file has grown since, the reader has more bytes than the
    /// object.
    ///
    /// # Errors
    /// `NotFound` if the file was collected, `Contended` if it was edited since it was found. Also
    /// the [common errors](crate#errors). A retry is safe.
    pub async fn open_reader(&self, object: &FoundObject) -> Result<Arc<FileReader>, ObjectError> {
        let (file, version) = (object.inode, object.version.id);
        let open = async {
            // A lease may tell the extents of the current version, which saves a request.
            let current = self.client.open(file).await?;
            match current.content().version == version {
                true => Ok(current),
                false => self.client.open_version(file, version).await,
            }
        };
        open.await.map_err(|error| object.map_error(error))
    }

    /// Streams a range of the bytes of an object. The range must be within the object.
    ///
    /// # Errors
    /// `NotFound` if the file was collected, `Contended` if it was edited since it was found. Also
    /// the [common errors](crate#errors). A retry is safe.
    pub async fn stream_range(
        &self,
        object: &FoundObject,
        range: Range<u64>,
    ) -> Result<BoxStream<'static, Result<Bytes, ObjectError>>, ObjectError> {
        if object.inode.is_directory() {
            let bytes = object
                .inline
                .slice(range.start as usize..range.end as usize);
            return Ok(stream::iter([Ok(bytes)]).boxed());
        }
        let bytes = self.open_reader(object).await?.stream(range);
        Ok(bytes.map_err(key_error(&object.key)).boxed())
    }
}
