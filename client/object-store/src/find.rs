//! From a key to a file.

use std::cmp::max;

use eggs_client::{ClientError, FileReader};
use eggs_proto::shard::Dentry;
use eggs_proto::{FileTime, InodeId, InodeKind, Refusal};
use std::sync::Arc;

use crate::object_error::{failed, leads_nowhere};
use crate::{ObjectError, ObjectKey, ObjectTree, ObjectVersion};

/// An object, as a listing shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundObject {
    /// Its key.
    pub key: String,
    /// Its file, which may have other content by now.
    pub inode: InodeId,
    /// Its content.
    pub version: ObjectVersion,
    /// When the key got this content. Renames and changes of attributes count as well, so it never
    /// goes back.
    pub modified: FileTime,
}

impl FoundObject {
    /// `None` for what is no file, and without attributes.
    pub(crate) fn of(key: String, dentry: &Dentry) -> Option<Self> {
        let attributes = dentry.attributes?;
        let is_file = dentry.inode.kind() == InodeKind::File;
        is_file.then(|| Self {
            key,
            inode: dentry.inode,
            version: attributes.content().into(),
            modified: max(dentry.created.into(), attributes.ctime),
        })
    }
}

impl ObjectTree {
    /// The object that has a key now.
    pub async fn find(&self, key: &ObjectKey) -> Result<FoundObject, ObjectError> {
        let missing = || ObjectError::NotFound {
            key: key.to_string(),
        };
        let dentry = match self.client.descend(self.root, &key.names()).await {
            Err(error) if leads_nowhere(&error) => return Err(missing()),
            found => found.map_err(failed(key))?,
        };
        FoundObject::of(key.to_string(), &dentry).ok_or_else(missing)
    }

    /// Opens the content of an object. If the file has grown since, the reader has more bytes than
    /// the object.
    pub async fn read(&self, object: &FoundObject) -> Result<Arc<FileReader>, ObjectError> {
        match self
            .client
            .open_version(object.inode, object.version.id)
            .await
        {
            // Replaced and collected since it was found.
            Err(ClientError::Refused(Refusal::NotFound | Refusal::NoSnapshot)) => {
                Err(ObjectError::NotFound {
                    key: object.key.clone(),
                })
            }
            opened => opened.map_err(failed(&object.key)),
        }
    }
}
