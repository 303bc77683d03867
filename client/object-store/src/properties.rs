//! Properties of objects are extended attributes of files, where programs on a mount find them,
//! too.

use std::collections::BTreeMap;

use eggs_client::proto::{XATTR_VALUE_BYTES_MAX, XattrNamespace, xattrs_fit};
use eggs_client::{ClientError, InodeId, Refusal, Xattr, XattrMode, XattrName};
use object_store::{Attribute, Attributes};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::description::{COMPARED_BYTES, ContentDescription, DESCRIPTION};
use crate::object_error::key_error;
use crate::record::{PARTS, RECORD, StoredRecord, decode_parts};
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree, PartSummary};

const METADATA: &str = "user.object.";
const HEADERS: &str = "user.http.";
const EXPIRES: &str = "user.http.expires";
const TAGS: &str = "user.object-tags";
const NAMED: [(Attribute, &str); 5] = [
    (Attribute::ContentType, "user.mime_type"),
    (Attribute::CacheControl, "user.http.cache-control"),
    (
        Attribute::ContentDisposition,
        "user.http.content-disposition",
    ),
    (Attribute::ContentEncoding, "user.http.content-encoding"),
    (Attribute::ContentLanguage, "user.http.content-language"),
];

/// What a writer stores besides the properties.
const OWN_XATTRS: [&str; 3] = [RECORD, PARTS, DESCRIPTION];

pub type ObjectTags = BTreeMap<String, String>;

/// What a writer says about an object.
///
/// | property | extended attribute |
/// |---|---|
/// | `Content-Type` | `user.mime_type`, as desktops call it |
/// | `Cache-Control`, `Expires`, other `Content-*` | `user.http.cache-control` and so on |
/// | metadata `key` | `user.object.key` |
/// | tags | `user.object-tags`, a JSON object |
///
/// All but the content type and the tags end when a program changes the bytes of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectProperties {
    pub attributes: Attributes,
    /// The header `Expires`, as an HTTP date.
    pub expires: Option<String>,
    /// The tags. They are the only property that can change later.
    pub tags: ObjectTags,
}

impl From<Attributes> for ObjectProperties {
    fn from(attributes: Attributes) -> Self {
        Self {
            attributes,
            ..Self::default()
        }
    }
}

impl ObjectProperties {
    /// The extended attributes that stand for them. Leaves room for those that a writer adds.
    pub(crate) fn to_xattrs(&self, key: &ObjectKey) -> Result<Vec<Xattr>, ObjectError> {
        let bad = |attribute: String| ObjectError::BadAttribute {
            key: key.to_string(),
            attribute,
        };
        let mut all = Vec::new();
        for (attribute, value) in &self.attributes {
            let name = match attribute {
                Attribute::Metadata(name) => Some(format!("{METADATA}{name}")),
                other => {
                    let named = NAMED.iter().find(|(attribute, _)| attribute == other);
                    named.map(|(_, name)| (*name).to_owned())
                }
            };
            let name = name.and_then(|name| XattrName::new(name).ok());
            let name = name.filter(|_| value.len() <= XATTR_VALUE_BYTES_MAX);
            all.push(Xattr {
                name: name.ok_or_else(|| bad(format!("{attribute:?}")))?,
                value: value.as_bytes().to_vec(),
            });
        }
        all.extend(
            self.expires
                .clone()
                .map(|date| new_xattr(EXPIRES, date.into())),
        );
        if !self.tags.is_empty() {
            all.push(new_xattr(TAGS, to_json(&self.tags)));
        }
        let own = OWN_XATTRS.map(|name| new_xattr(name, Vec::new()));
        let pairs = all.iter().chain(&own);
        if xattrs_fit(pairs.map(|xattr| (&xattr.name, xattr.value.as_slice()))) {
            Ok(all)
        } else {
            Err(bad("set: it is too large".to_owned()))
        }
    }

    /// The properties that extended attributes stand for. Others are left out.
    pub(crate) fn from_xattrs(xattrs: &[Xattr]) -> Self {
        let mut properties = Self::default();
        for xattr in xattrs {
            let name = std::str::from_utf8(xattr.name.as_bytes());
            let (Ok(name), Ok(value)) = (name, String::from_utf8(xattr.value.clone())) else {
                continue;
            };
            if let Some((attribute, _)) = NAMED.iter().find(|(_, known)| *known == name) {
                properties
                    .attributes
                    .insert(attribute.clone(), value.into());
            } else if let Some(name) = name.strip_prefix(METADATA) {
                let attribute = Attribute::Metadata(name.to_owned().into());
                properties.attributes.insert(attribute, value.into());
            } else if name == EXPIRES {
                properties.expires = Some(value);
            } else if name == TAGS {
                properties.tags = serde_json::from_str(&value).unwrap_or_default();
            }
        }
        properties
    }
}

impl ObjectTree {
    /// Returns the properties of an object, and fills in its record.
    ///
    /// # Errors
    /// `NotFound` if the object was collected. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn describe_object(
        &self,
        object: &mut FoundObject,
    ) -> Result<ObjectProperties, ObjectError> {
        let all = self.client.xattrs(object.inode).await;
        let mut all = all.map_err(|error| object.map_error(error))?;
        if !object.inode.is_directory() {
            let mut found = all.iter();
            let found = found.find(|xattr| xattr.name.as_bytes() == RECORD.as_bytes());
            object.record =
                found.and_then(|xattr| StoredRecord::of_file(&xattr.value, object.version));
            let first_bytes = Box::pin(async {
                let reader = self.open_reader(object).await?;
                let bytes = reader.read_at(0, COMPARED_BYTES.min(object.version.size as usize));
                bytes.await.map_err(|error| object.map_error(error))
            });
            ContentDescription::remove_outdated(&mut all, object, first_bytes).await?;
        }
        Ok(ObjectProperties::from_xattrs(&all))
    }

    /// The parts of a described object, in order. It has none if it was written in one piece.
    ///
    /// # Errors
    /// `NotFound` if the object was collected. Also the [common errors](crate#errors). A retry is
    /// safe.
    pub async fn parts_of(&self, object: &FoundObject) -> Result<Vec<PartSummary>, ObjectError> {
        let Some(count @ 1..) = object.record.as_ref().map(|record| record.digest.parts) else {
            return Ok(Vec::new());
        };
        let bytes = self.read_xattr(object.inode, PARTS).await;
        let bytes = bytes.map_err(|error| object.map_error(error))?;
        let parts = bytes.and_then(|bytes| decode_parts(&bytes, count, object.version.size));
        Ok(parts.unwrap_or_default())
    }

    /// Replaces all tags of an object in one step.
    ///
    /// # Errors
    /// `NotFound` if the object was collected, `Linked` if its key leads through a symlink. Also
    /// the [common errors](crate#errors). A retry is safe.
    pub async fn set_tags(
        &self,
        object: &FoundObject,
        tags: &ObjectTags,
    ) -> Result<(), ObjectError> {
        let key = ObjectKey::new(&object.key)?;
        if object.link.is_some() {
            return Err(key.linked_error());
        }
        self.find_own_directory(&key).await?;
        let value = (!tags.is_empty()).then(|| to_json(tags));
        let set = self.set_xattr(object.inode, TAGS, value).await;
        set.map_err(|error| object.map_error(error))
    }

    /// Reads a setting of this tree: JSON in the extended attribute `user.eggs.NAME` of its
    /// directory. Returns `None` if there is none, or if it is no `T`.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn read_setting<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<T>, ObjectError> {
        let bytes = self
            .read_xattr(self.root, &format!("user.eggs.{name}"))
            .await;
        let bytes = bytes.map_err(key_error(self))?;
        Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
    }

    /// Stores a setting of at most 64 KiB, or removes it.
    ///
    /// # Errors
    /// `Failed` with the error of [`eggs_client::Client::set_xattr`]. Also the
    /// [common errors](crate#errors). A retry is safe.
    pub async fn set_setting<T: Serialize + Sync>(
        &self,
        name: &str,
        value: Option<&T>,
    ) -> Result<(), ObjectError> {
        let name = format!("user.eggs.{name}");
        let set = self.set_xattr(self.root, &name, value.map(to_json)).await;
        set.map_err(key_error(self))
    }

    pub(crate) async fn read_xattr(
        &self,
        inode: InodeId,
        name: &str,
    ) -> Result<Option<Vec<u8>>, ClientError> {
        match self.client.xattr(inode, &xattr_name(name)).await {
            Err(ClientError::Refused(Refusal::NoAttribute)) => Ok(None),
            value => value.map(Some),
        }
    }

    /// Sets an extended attribute, or removes it if it exists.
    pub(crate) async fn set_xattr(
        &self,
        inode: InodeId,
        name: &str,
        value: Option<Vec<u8>>,
    ) -> Result<(), ClientError> {
        let done = match value {
            Some(value) => {
                let xattr = new_xattr(name, value);
                self.client.set_xattr(inode, xattr, XattrMode::Set).await
            }
            None => self.client.remove_xattr(inode, &xattr_name(name)).await,
        };
        match done {
            Err(ClientError::Refused(Refusal::NoAttribute)) => Ok(()),
            done => done,
        }
    }

    pub(crate) async fn clear_properties(&self, dir: InodeId) -> Result<(), ClientError> {
        let all = self.client.xattrs(dir).await?;
        let names: Vec<_> = all.iter().filter(|it| is_property(it)).collect();
        for Xattr { name, value: _ } in names {
            self.set_xattr(dir, &name.to_string(), None).await?;
        }
        Ok(())
    }
}

fn is_property(xattr: &Xattr) -> bool {
    ObjectProperties::from_xattrs(std::slice::from_ref(xattr)) != Default::default()
}

/// Returns true for a property that holds only for the bytes with which it was written.
pub(crate) fn describes_bytes(name: &XattrName) -> bool {
    let has_prefix = |prefix: &str| name.as_bytes().starts_with(prefix.as_bytes());
    has_prefix(METADATA) || has_prefix(HEADERS)
}

/// Returns true for an attribute that a person has given to a file, and that no object shows.
pub(crate) fn is_foreign(xattr: &Xattr) -> bool {
    let is_own = |name: &str| xattr.name.as_bytes() == name.as_bytes();
    xattr.name.namespace() == XattrNamespace::User
        && !(is_property(xattr) || describes_bytes(&xattr.name))
        && !OWN_XATTRS.into_iter().chain([TAGS]).any(is_own)
}

pub(crate) fn xattr_name(name: &str) -> XattrName {
    XattrName::new(name).expect("the name is a short text")
}

pub(crate) fn new_xattr(name: &str, value: Vec<u8>) -> Xattr {
    let name = xattr_name(name);
    Xattr { name, value }
}

pub(crate) fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("texts and numbers can be encoded")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_round_trip() {
        let mut attributes: Attributes = NAMED
            .iter()
            .map(|(attribute, name)| (attribute.clone(), *name))
            .collect();
        attributes.insert(Attribute::Metadata("owner".into()), "a b".into());
        let properties = ObjectProperties {
            attributes,
            expires: Some("soon".to_owned()),
            tags: [("a".to_owned(), "\"b\"".to_owned())].into(),
        };
        let xattrs = properties.to_xattrs(&ObjectKey::new("a").unwrap()).unwrap();
        assert_eq!(ObjectProperties::from_xattrs(&xattrs), properties);
    }

    #[test]
    fn unstorable_properties_are_refused() {
        let named = |name: String| Attribute::Metadata(name.into());
        let many = (0..200).map(|at| named(at.to_string())).collect();
        for all in [
            vec![Attribute::StorageClass],
            vec![named("x".repeat(255))],
            many,
        ] {
            let attributes: Attributes = all.into_iter().map(|one| (one, "x")).collect();
            let refused =
                ObjectProperties::from(attributes).to_xattrs(&ObjectKey::new("a").unwrap());
            assert!(matches!(refused, Err(ObjectError::BadAttribute { .. })));
        }
    }
}
