//! Attributes of objects are extended attributes of files, where programs on a mount find them,
//! too.
//!
//! | attribute | extended attribute |
//! |---|---|
//! | `Content-Type` | `user.mime_type`, as desktops call it |
//! | `Cache-Control`, `Content-Disposition`, `Content-Encoding`, `Content-Language` |
//! `user.http.cache-control` and so on |
//! | metadata `key` | `user.object.key` |

use eggs_proto::{Xattr, XattrName};
use object_store::{Attribute, Attributes};

use crate::object_error::failed;
use crate::{FoundObject, ObjectError, ObjectKey, ObjectTree};

const METADATA: &str = "user.object.";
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

impl ObjectTree {
    /// The attributes of an object. Extended attributes that stand for none, or are no text, are
    /// left out.
    pub async fn properties(&self, object: &FoundObject) -> Result<Attributes, ObjectError> {
        let all = match self.client.xattrs(object.inode).await {
            Err(error) if error.is_not_found() => {
                let key = object.key.clone();
                return Err(ObjectError::NotFound { key });
            }
            all => all.map_err(failed(&object.key))?,
        };
        let text = |bytes| String::from_utf8(bytes).ok();
        let all = all.into_iter().filter_map(|xattr| {
            let name = text(xattr.name.as_bytes().to_vec())?;
            Some((name, text(xattr.value)?))
        });
        Ok(attributes_of(all))
    }
}

/// The extended attributes that an object is going to have.
pub(crate) fn xattrs_of(
    key: &ObjectKey,
    attributes: &Attributes,
) -> Result<Vec<Xattr>, ObjectError> {
    let each = attributes.iter().map(|(attribute, value)| {
        let bad = || ObjectError::BadAttribute {
            key: key.to_string(),
            attribute: format!("{attribute:?}"),
        };
        let name = match attribute {
            Attribute::Metadata(name) => format!("{METADATA}{name}"),
            other => {
                let named = NAMED.iter().find(|(attribute, _)| attribute == other);
                named.ok_or_else(bad)?.1.to_owned()
            }
        };
        Ok(Xattr {
            name: XattrName::new(name).map_err(|_| bad())?,
            value: value.as_bytes().to_vec(),
        })
    });
    each.collect()
}

/// The attributes that extended attributes stand for.
pub(crate) fn attributes_of(xattrs: impl IntoIterator<Item = (String, String)>) -> Attributes {
    let each = xattrs.into_iter().filter_map(|(name, value)| {
        let named = NAMED.iter().find(|(_, known)| *known == name);
        let attribute = match named {
            Some((attribute, _)) => attribute.clone(),
            None => Attribute::Metadata(name.strip_prefix(METADATA)?.to_owned().into()),
        };
        Some((attribute, value))
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attributes_come_back() {
        let key = ObjectKey::new("a").unwrap();
        let mut attributes: Attributes = NAMED
            .iter()
            .map(|(attribute, name)| (attribute.clone(), *name))
            .collect();
        attributes.insert(Attribute::Metadata("owner".into()), "a b".into());
        let xattrs = xattrs_of(&key, &attributes).unwrap().into_iter();
        let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
        let xattrs = xattrs.map(|xattr| (text(xattr.name.as_bytes()), text(&xattr.value)));
        assert_eq!(attributes_of(xattrs), attributes);
    }

    #[test]
    fn what_has_no_place_is_refused() {
        let key = ObjectKey::new("a").unwrap();
        let long = Attribute::Metadata("x".repeat(255).into());
        for attribute in [Attribute::StorageClass, long] {
            let attributes = Attributes::from_iter([(attribute, "x")]);
            let refused = xattrs_of(&key, &attributes);
            assert!(matches!(refused, Err(ObjectError::BadAttribute { .. })));
        }
    }
}
