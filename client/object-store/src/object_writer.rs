//! Writing an object.

use eggs_client::{ClientError, FileWriter, Linked, Publication};
use eggs_proto::shard::{PublishTarget, Replace};
use eggs_proto::{AttributeChange, InodeId, InodeKind, Refusal};
use object_store::Attributes;

use crate::object_error::failed;
use crate::properties::xattrs_of;
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, ObjectVersion};

/// What has to be so for an object to be written. It is checked in the same step that makes the
/// object visible.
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
    pub(crate) tree: ObjectTree,
    pub(crate) key: ObjectKey,
    pub(crate) dir: InodeId,
    pub(crate) writer: FileWriter,
}

impl ObjectTree {
    /// Begins an object. Directories that are missing are made.
    pub async fn begin(
        &self,
        key: &ObjectKey,
        attributes: &Attributes,
    ) -> Result<ObjectWriter, ObjectError> {
        let xattrs = xattrs_of(key, attributes)?;
        let dir = self.directory_for(key).await?;
        let note = key.name().to_string();
        let mut writer = self.client.create(dir, self.owner.of_file(), &note);
        for xattr in xattrs {
            writer.set_xattr(xattr).await.map_err(failed(key))?;
        }
        Ok(ObjectWriter {
            tree: self.clone(),
            key: key.clone(),
            dir,
            writer,
        })
    }

    /// The directory that an object is going to be in.
    pub(crate) async fn directory_for(&self, key: &ObjectKey) -> Result<InodeId, ObjectError> {
        match self.make_directories(key.directories()).await {
            Err(ClientError::Refused(Refusal::NotDirectory)) => Err(ObjectError::InTheWay {
                key: key.to_string(),
            }),
            made => made.map_err(failed(key)),
        }
    }
}

impl ObjectWriter {
    /// Appends bytes. If the future is dropped, the first part of them may be there: `len` tells.
    pub async fn write(&mut self, bytes: &[u8]) -> Result<(), ObjectError> {
        self.writer.write(bytes).await.map_err(failed(&self.key))
    }

    /// Bytes so far.
    pub fn len(&self) -> u64 {
        self.writer.len()
    }

    /// Whether it has no bytes yet.
    pub fn is_empty(&self) -> bool {
        self.writer.is_empty()
    }

    /// Gives it up. Dropping it does the same in the background.
    pub async fn abort(self) -> Result<(), ObjectError> {
        self.writer.scrap().await.map_err(failed(&self.key))
    }

    /// Makes the object visible, if the condition holds.
    pub async fn finish(mut self, condition: PutCondition) -> Result<FoundObject, ObjectError> {
        let size = self.writer.len();
        let mut published = self.publish(condition).await;
        if is_taken(&published) && self.make_room().await? {
            published = self.publish(condition).await;
        }
        let key = self.key.to_string();
        match (published, condition) {
            (Ok(linked), _) => Ok(FoundObject {
                key,
                inode: linked.inode,
                version: ObjectVersion {
                    id: linked.inode,
                    size,
                },
                modified: linked.created.into(),
            }),
            (Err(ClientError::Refused(Refusal::IsDirectory)), _) => {
                Err(ObjectError::InTheWay { key })
            }
            (Err(ClientError::Refused(Refusal::Exists)), PutCondition::Absent) => {
                Err(ObjectError::Exists { key })
            }
            (
                Err(ClientError::Refused(Refusal::Changed | Refusal::NotFound)),
                PutCondition::Is(_),
            ) => Err(ObjectError::Changed { key }),
            (Err(error), _) => Err(failed(&key)(error)),
        }
    }

    async fn publish(&mut self, condition: PutCondition) -> Result<Linked, ClientError> {
        let name = self.key.name();
        let replace = match condition {
            PutCondition::Always => Replace::Files,
            PutCondition::Absent => Replace::Never,
            PutCondition::Is(version) => return self.publish_version(version).await,
        };
        let attributes = AttributeChange::default();
        self.writer.link(name, replace, attributes).await
    }

    async fn publish_version(&mut self, before: ObjectVersion) -> Result<Linked, ClientError> {
        let (dir, name) = (self.dir, self.key.name().clone());
        let found = self.tree.client.lookup(dir, &name).await?;
        let content = found.attributes.map(|attributes| attributes.content());
        if content.map(ObjectVersion::from) != Some(before) {
            return Err(Refusal::Changed.into());
        }
        let of = found.inode;
        let publication = Publication {
            target: PublishTarget::Version {
                dir,
                name,
                of,
                content,
            },
            attributes: self.tree.owner.of_file(),
            ctime: None,
        };
        self.writer.publish(publication).await
    }

    /// Removes a directory that has the key, if there are no objects in it. Returns whether the key
    /// may be free now.
    async fn make_room(&self) -> Result<bool, ObjectError> {
        self.tree.make_room(self.dir, &self.key).await
    }
}

impl ObjectTree {
    /// Removes a directory that has a key, if it is empty: to object stores there is none. Returns
    /// whether it did. `InTheWay` if there are objects in it.
    pub(crate) async fn make_room(
        &self,
        dir: InodeId,
        key: &ObjectKey,
    ) -> Result<bool, ObjectError> {
        let found = match self.client.lookup(dir, key.name()).await {
            Err(error) if error.is_not_found() => return Ok(true),
            found => found.map_err(failed(key))?,
        };
        if found.inode.kind() != InodeKind::Directory {
            return Ok(false);
        }
        match self
            .remove_empty(dir, key.name())
            .await
            .map_err(failed(key))?
        {
            true => Ok(true),
            false => Err(ObjectError::InTheWay {
                key: key.to_string(),
            }),
        }
    }
}

/// Whether a file or a directory has the name.
pub(crate) const fn is_taken<T>(outcome: &Result<T, ClientError>) -> bool {
    matches!(
        outcome,
        Err(ClientError::Refused(Refusal::Exists | Refusal::IsDirectory))
    )
}
