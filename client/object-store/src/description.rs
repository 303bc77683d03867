//! Ties what a writer has said about bytes to those bytes (ADR 137).
//!
//! Extended attributes stay when a program changes a file, and copies take them along. So a writer
//! of an object adds one that names the content, and the properties that describe it. No other
//! writer has to know about it.
//!
//! Another file with these attributes may be a copy. It counts as one if it has the same size, the
//! same mtime and the same first bytes. To compare all bytes would cost each request a whole read.

use bytes::Bytes;
use eggs_client::{FileTime, Xattr};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh64::xxh64;

use crate::properties::{describes_bytes, new_xattr};
use crate::record::{RECORD, StoredRecord, encode};
use crate::{FoundObject, ObjectError, ObjectVersion};

pub(crate) const DESCRIPTION: &str = "user.eggs.described";
/// So many of the first bytes of a copy are compared.
pub(crate) const COMPARED_BYTES: usize = 64 << 10;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ContentDescription {
    id: u64,
    size: u64,
    /// The mtime, and a hash of the first bytes. It is `None` for an object of 0.3.0.
    likeness: Option<(FileTime, u64)>,
    /// A hash of the name and the value of each property.
    properties: Vec<u32>,
}

impl ContentDescription {
    /// The attribute for a new file with these properties, which begins with the bytes `first`.
    pub(crate) fn encode(
        version: ObjectVersion,
        (mtime, first): (FileTime, &[u8]),
        xattrs: &[Xattr],
    ) -> Xattr {
        let description = Self {
            id: version.id.get(),
            size: version.size,
            likeness: Some((mtime, xxh64(first, 0))),
            properties: hash_properties(xattrs),
        };
        new_xattr(DESCRIPTION, encode(&description))
    }

    /// Removes the properties that were said about other bytes than those of a file. Awaits the
    /// first bytes only if the file looks like a copy.
    pub(crate) async fn remove_outdated(
        xattrs: &mut Vec<Xattr>,
        object: &FoundObject,
        first_bytes: impl Future<Output = Result<Bytes, ObjectError>>,
    ) -> Result<(), ObjectError> {
        let Some(said) = Self::of_xattrs(xattrs) else {
            return Ok(());
        };
        if (said.id, said.size) == (object.version.id.get(), object.version.size) {
            return Ok(());
        }
        let is_changed_in_place = said.id == object.inode.get();
        let is_copy = !is_changed_in_place
            && said.size == object.version.size
            && match said.likeness {
                Some((mtime, hash)) => {
                    mtime == object.mtime && hash == xxh64(&first_bytes.await?, 0)
                }
                None => true,
            };
        xattrs.retain(|xattr| {
            let was_said = said.properties.contains(&hash_property(xattr));
            let holds = match is_changed_in_place {
                true => !was_said, // a person has set it since
                false => was_said && is_copy,
            };
            holds || !describes_bytes(&xattr.name)
        });
        Ok(())
    }

    /// An object of 0.3.0 has only its record, which then stands for all its properties.
    fn of_xattrs(xattrs: &[Xattr]) -> Option<Self> {
        let value_of = |name: &str| {
            let found = xattrs
                .iter()
                .find(|it| it.name.as_bytes() == name.as_bytes());
            found.map(|it| &it.value)
        };
        if let Some(value) = value_of(DESCRIPTION) {
            return postcard::from_bytes(value).ok();
        }
        let StoredRecord { id, size, .. } = postcard::from_bytes(value_of(RECORD)?).ok()?;
        Some(Self {
            id,
            size,
            likeness: None,
            properties: hash_properties(xattrs),
        })
    }
}

fn hash_properties(xattrs: &[Xattr]) -> Vec<u32> {
    let properties = xattrs.iter().filter(|it| describes_bytes(&it.name));
    properties.map(hash_property).collect()
}

fn hash_property(Xattr { name, value }: &Xattr) -> u32 {
    xxh64(&[name.as_bytes(), &[0], value].concat(), 0) as u32
}

#[cfg(test)]
mod tests {
    use eggs_client::{InodeId, InodeKind, ShardId};

    use super::*;

    fn inode(counter: u64) -> InodeId {
        InodeId::new(InodeKind::File, ShardId(1), counter)
    }

    /// The properties that hold for a file. Its writer has said `a`, and a person has added `b`.
    fn holding(file: u64, version: u64, content: &'static str, mtime: i64) -> String {
        let property = |name: &str| new_xattr(name, b"1".to_vec());
        let mut xattrs = vec![property("user.object.a"), property("user.mime_type")];
        let first = ObjectVersion {
            id: inode(1),
            size: 5,
        };
        xattrs.push(ContentDescription::encode(
            first,
            (FileTime(7), b"first"),
            &xattrs,
        ));
        xattrs.push(property("user.object.b"));
        let (id, size) = (inode(version), content.len() as u64);
        let version = ObjectVersion { id, size };
        let mut object = FoundObject::new("k".into(), inode(file), version, FileTime(0));
        object.mtime = FileTime(mtime);
        let read = async { Ok(content.into()) };
        let removal = ContentDescription::remove_outdated(&mut xattrs, &object, read);
        futures::FutureExt::now_or_never(removal).unwrap().unwrap();
        assert!(xattrs.contains(&property("user.mime_type")));
        let names = xattrs.iter().map(|it| it.name.to_string());
        names
            .filter_map(|name| Some(name.strip_prefix("user.object.")?.to_owned()))
            .collect()
    }

    #[test]
    fn properties_end_with_their_bytes_and_survive_a_copy() {
        assert_eq!(holding(1, 1, "first", 9), "ab", "touched");
        assert_eq!(holding(1, 1, "first+", 7), "b", "appended to");
        assert_eq!(holding(1, 2, "other", 7), "b", "rewritten with its time");
        assert_eq!(holding(3, 3, "first", 7), "a", "copied");
        assert_eq!(
            holding(3, 3, "first", 8),
            "",
            "copied and changed further on"
        );
        assert_eq!(
            holding(3, 3, "other", 7),
            "",
            "only the attributes are copied"
        );
        assert_eq!(holding(3, 3, "first+", 7), "", "copied and appended to");
    }
}
