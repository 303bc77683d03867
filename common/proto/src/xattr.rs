//! Extended attributes. Names are validated at the boundary.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

use crate::{XATTR_NAME_BYTES_MAX, XATTRS_BYTES_MAX, XATTRS_MAX};

/// A name such as `user.origin`: 1 to 255 bytes without NUL. The mount decides which namespaces
/// exist.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct XattrName(#[serde(with = "serde_bytes")] Vec<u8>);

/// The namespaces of xattr(7), which decide who may use an attribute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum XattrNamespace {
    /// The permissions of the file apply.
    User,
    /// Only root sees and sets it.
    Trusted,
    /// All users see it, and only root sets it.
    Security,
    /// One of the two ACLs: all users see it, and the owner sets it.
    Acl,
    /// Linux refuses it.
    Unknown,
}

/// Why a name was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadXattrName {
    /// No bytes at all.
    #[error("the name of an extended attribute may not be empty")]
    Empty,
    /// More than [`XATTR_NAME_BYTES_MAX`] bytes.
    #[error("the name of an extended attribute may not exceed 255 bytes")]
    TooLong,
    #[error("the name of an extended attribute may not contain NUL")]
    Nul,
}

impl XattrName {
    pub fn new(bytes: impl Into<Vec<u8>>) -> Result<Self, BadXattrName> {
        let bytes = bytes.into();
        match bytes.as_slice() {
            [] => Err(BadXattrName::Empty),
            long if long.len() > XATTR_NAME_BYTES_MAX => Err(BadXattrName::TooLong),
            other if other.contains(&0) => Err(BadXattrName::Nul),
            _ => Ok(Self(bytes)),
        }
    }

    pub fn namespace(&self) -> XattrNamespace {
        let has = |prefix: &[u8]| self.0.starts_with(prefix) && self.0.len() > prefix.len();
        match () {
            () if has(b"user.") => XattrNamespace::User,
            () if has(b"trusted.") => XattrNamespace::Trusted,
            () if has(b"security.") => XattrNamespace::Security,
            () if crate::AclKind::of_name(&self.0).is_some() => XattrNamespace::Acl,
            () => XattrNamespace::Unknown,
        }
    }

    /// The bytes of the name.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for XattrName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

impl fmt::Display for XattrName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl<'de> Deserialize<'de> for XattrName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let bytes: Vec<u8> = serde_bytes::deserialize(deserializer)?;
        Self::new(bytes).map_err(serde::de::Error::custom)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Xattr {
    pub name: XattrName,
    /// Up to `XATTR_VALUE_BYTES_MAX` bytes, possibly none.
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
}

/// Whether one inode may have all these attributes: at most `XATTRS_MAX`, with names and values of
/// at most `XATTRS_BYTES_MAX` bytes.
pub fn xattrs_fit<'a>(all: impl Iterator<Item = (&'a XattrName, &'a [u8])>) -> bool {
    let (count, bytes) = all.fold((0, 0), |(count, bytes), (name, value)| {
        (count + 1, bytes + name.as_bytes().len() + value.len())
    });
    count <= XATTRS_MAX && bytes <= XATTRS_BYTES_MAX
}

/// What to do if the attribute exists or is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum XattrMode {
    Set,
    /// Refuse with `Exists` if it is there (`XATTR_CREATE`).
    Create,
    /// Refuse with `NoAttribute` if it is not (`XATTR_REPLACE`).
    Replace,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bad_names_are_refused_and_do_not_decode() {
        for (bytes, why) in [
            (Vec::new(), BadXattrName::Empty),
            (b"a\0".to_vec(), BadXattrName::Nul),
            (vec![b'x'; 256], BadXattrName::TooLong),
        ] {
            let wire = postcard::to_vec(&serde_bytes::Bytes::new(&bytes)).unwrap();
            assert!(postcard::from_bytes::<XattrName>(&wire).is_err());
            assert_eq!(XattrName::new(bytes), Err(why));
        }
        assert!(XattrName::new(vec![0xff; 255]).is_ok());
        assert!(XattrName::new("user.a/b").is_ok());
    }
}
