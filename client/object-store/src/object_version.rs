//! Names one content of an object.

use std::str::FromStr;

use derive_more::Display;
use eggs_client::{ContentStamp, InodeId};

/// One content of an object: its ETag and its version. Two objects with the same one have the same
/// bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
#[display("{:016x}-{:x}", self.id.get(), self.size)]
pub struct ObjectVersion {
    /// The version of the file. An append keeps it, and every other change makes a new one.
    pub id: InodeId,
    /// Bytes: tells the states of a growing file apart.
    pub size: u64,
}

impl From<ContentStamp> for ObjectVersion {
    fn from(ContentStamp { version, size }: ContentStamp) -> Self {
        Self { id: version, size }
    }
}

/// The text names no version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a version of an object")]
pub struct BadVersion;

impl ObjectVersion {
    /// As HTTP writes it, with its quotes. The `-` tells clients that it is no MD5 sum.
    pub fn e_tag(&self) -> String {
        format!("\"{self}\"")
    }
}

impl FromStr for ObjectVersion {
    type Err = BadVersion;

    /// Takes it with or without quotes.
    fn from_str(text: &str) -> Result<Self, BadVersion> {
        let quoted = text
            .strip_prefix('"')
            .and_then(|text| text.strip_suffix('"'));
        let text = quoted.unwrap_or(text);
        let (id, size) = text.split_once('-').ok_or(BadVersion)?;
        let number = |digits| u64::from_str_radix(digits, 16).map_err(|_| BadVersion);
        let id = InodeId::try_from(number(id)?).map_err(|_| BadVersion)?;
        let version = Self {
            id,
            size: number(size)?,
        };
        // `+1` and capitals would be other names of the same version.
        (version.to_string() == text)
            .then_some(version)
            .ok_or(BadVersion)
    }
}
