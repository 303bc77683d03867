//! From a key to a file.

use std::cmp::max;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use eggs_client::{
    Attributes, ClientError, Dentry, FileReader, FileTime, InodeId, InodeKind, Refusal,
};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};

use crate::directories::is_implicit;
use crate::object_error::{is_missing_path, key_error};
use crate::record::{RECORD, StoredRecord};
use crate::{ObjectError, ObjectKey, ObjectRecord, ObjectTree, ObjectVersion};

/// An object, as a listing shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundObject {
    pub key: String,
    /// Its file, which may have other content by now. It is a directory if the key ends with `/`.
    pub inode: InodeId,
    pub version: ObjectVersion,
    /// When the key got this file.
    pub named: FileTime,
    /// When the key got this content. Renames and changes of attributes count as well, so it never
    /// goes back.
    pub modified: FileTime,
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
            record: None,
            inline: Bytes::new(),
        }
    }

    /// Returns `None` for what is no file, and without attributes.
    pub(crate) fn of_file(key: String, dentry: &Dentry, record: Option<&[u8]>) -> Option<Self> {
        let attributes = dentry.attributes?;
        let (version, named) = (attributes.content().into(), dentry.created.into());
        (dentry.inode.kind() == InodeKind::File).then(|| Self {
            modified: max(named, attributes.ctime),
            record: record.and_then(|bytes| StoredRecord::of_file(bytes, version)),
            ..Self::new(key, dentry.inode, version, named)
        })
    }

    /// A directory is an object if a client has stored its key, or if it is empty and has not only
    /// arisen on the way to another key.
    pub(crate) fn of_directory(key: &str, own: &Attributes, record: Option<&[u8]>) -> Option<Self> {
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
            ..Self::new(key.to_owned(), own.inode, version, own.created)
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
            let dentry = self.client.lookup_names(self.root, &key.names()).await?;
            if !key.is_directory() {
                return Ok(FoundObject::of_file(key.to_string(), &dentry, None));
            }
            let Some(own) = dentry.attributes.filter(|own| own.inode.is_directory()) else {
                return Ok(None);
            };
            let record = self.read_xattr(own.inode, RECORD).await?;
            Ok(FoundObject::of_directory(
                key.as_str(),
                &own,
                record.as_deref(),
            ))
        };
        match find.await {
            Err(error) if is_missing_path(&error) => Ok(None),
            found => found.map_err(key_error(key)),
        }
    }

    /// Opens the file of an object. If the file has grown since, the reader has more bytes than the
    /// object.
    ///
    /// # Errors
    /// `NotFound` if the file was collected, `Contended` if it was edited since it was found. Also
    /// the [common errors](crate#errors). A retry is safe.
    pub async fn open_reader(&self, object: &FoundObject) -> Result<Arc<FileReader>, ObjectError> {
        let opened = self.client.open_version(object.inode, object.version.id);
        opened.await.map_err(|error| object.map_error(error))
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
