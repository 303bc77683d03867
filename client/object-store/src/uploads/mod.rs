//! Uploads in parts, by any client, in any order.
//!
//! Each part is a file in a hidden directory, so an upload outlives the process that began it and
//! goes on in another one. The parts are kept on the shard of the object's directory: what is put
//! together from them shares their extents, and no byte is stored twice if parts are a multiple of
//! 4 KiB, as those of all clients are.

mod listing;
mod open_upload;
mod part_writer;
mod spool;

use std::str::FromStr;

use derive_more::Display;
use eggs_client::{Name, ShardId, Time, Xattr};
use serde::{Deserialize, Serialize};

use crate::{ChecksumMethod, ObjectError, ObjectKey};

pub use open_upload::OpenUpload;
pub use part_writer::PartWriter;
pub(crate) use spool::SpoolDirectories;

/// The highest number of a part, as in S3.
pub const PART_NUMBER_MAX: u32 = 10_000;
/// Directories that are read, or parts that are opened or removed, at the same time.
const IN_FLIGHT: usize = 32;

/// Names an upload. Every client of the tree that knows it may add parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[display("{:02x}{:032x}", self.shard.0, self.random)]
pub struct UploadId {
    shard: ShardId,
    random: u128,
}

/// An upload that is neither completed nor given up, as a listing shows it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedUpload {
    pub key: String,
    pub id: UploadId,
    pub began: Time,
}

/// What an upload is going to be: the content of the file that has its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct UploadTarget {
    tree: u64,
    key: String,
    /// The properties of the object.
    xattrs: Vec<Xattr>,
    checksum: Option<ChecksumMethod>,
}

impl UploadId {
    fn new(shard: ShardId) -> Self {
        let random = rand::random();
        Self { shard, random }
    }

    /// The file that says what it is going to be.
    fn intent_name(self) -> Result<Name, ObjectError> {
        self.name_with("")
    }

    fn part_name(self, number: u32) -> Result<Name, ObjectError> {
        self.name_with(&format!(".{number:05}"))
    }

    fn name_with(self, end: &str) -> Result<Name, ObjectError> {
        let text = format!("{self}{end}");
        Name::new(text.clone()).map_err(|why| ObjectError::BadKey {
            key: text,
            why: why.into(),
        })
    }

    fn not_found(self, key: &ObjectKey) -> ObjectError {
        ObjectError::NoUpload {
            key: key.to_string(),
            upload: self.to_string(),
        }
    }
}

/// The text names no upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not the id of an upload")]
pub struct BadUploadId;

impl FromStr for UploadId {
    type Err = BadUploadId;

    fn from_str(text: &str) -> Result<Self, BadUploadId> {
        let (shard, random) = text.split_at_checked(2).ok_or(BadUploadId)?;
        let id = Self {
            shard: ShardId(u8::from_str_radix(shard, 16).map_err(|_| BadUploadId)?),
            random: u128::from_str_radix(random, 16).map_err(|_| BadUploadId)?,
        };
        (id.to_string() == text).then_some(id).ok_or(BadUploadId)
    }
}

/// What a name in a spool belongs to: an upload, and the number of its part; `None` for the file
/// that begins it.
fn parse_name(name: &Name) -> Option<(UploadId, Option<u32>)> {
    let text = std::str::from_utf8(name.as_bytes()).ok()?;
    match text.split_once('.') {
        None => Some((text.parse().ok()?, None)),
        Some((id, number)) => Some((id.parse().ok()?, Some(number.parse().ok()?))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_encode_upload_and_part() {
        let id = UploadId::new(ShardId(0xab));
        assert_eq!(id.to_string().parse(), Ok(id));
        assert_eq!(parse_name(&id.intent_name().unwrap()), Some((id, None)));
        assert_eq!(parse_name(&id.part_name(12).unwrap()), Some((id, Some(12))));
        assert_eq!(parse_name(&Name::new("x").unwrap()), None);
        for bad in ["", "a", "ab+1", &format!("{id}0")] {
            assert_eq!(bad.parse::<UploadId>(), Err(BadUploadId), "{bad}");
        }
    }
}
