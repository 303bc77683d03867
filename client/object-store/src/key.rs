//! Keys: paths below the directory of a tree.

use derive_more::Display;
use eggs_client::{BadName, Name};

use crate::ObjectError;

/// Longest key, in bytes, as that of a path in Linux.
pub const KEY_BYTES_MAX: usize = 4096;
/// The directory in which unfinished uploads are kept. No key has it as a part, and no listing
/// shows it.
pub const RESERVED_NAME: &str = ".eggs-uploads";

/// The key of an object: names joined by `/`, without any that EggsFS cannot hold. A key that ends
/// with `/` stands for a directory.
#[derive(Clone, Debug, PartialEq, Eq, Display)]
#[display("{text}")]
pub struct ObjectKey {
    text: String,
    directories: Vec<Name>,
    name: Name,
}

/// Why no object can have a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadKey {
    /// One of its parts cannot be the name of a file or directory.
    #[error("a segment is not a valid file name: {0}")]
    Part(#[from] BadName),
    /// More than [`KEY_BYTES_MAX`] bytes.
    #[error("it exceeds {KEY_BYTES_MAX} bytes")]
    TooLong,
    /// One of its parts is [`RESERVED_NAME`].
    #[error("'{RESERVED_NAME}' is reserved for multipart uploads")]
    Reserved,
    /// It ends with `/`, and the operation needs a file.
    #[error("a key that ends with '/' is a directory: it allows only a single PUT of up to 4 KiB")]
    Directory,
}

impl ObjectKey {
    /// Checks a key: parts of 1 to 255 bytes, none of them `.` or `..`.
    ///
    /// # Errors
    /// `BadKey` with the rule that the text breaks.
    pub fn new(text: &str) -> Result<Self, ObjectError> {
        Self::parse(text).map_err(|why| ObjectError::BadKey {
            key: text.to_owned(),
            why,
        })
    }

    fn parse(text: &str) -> Result<Self, BadKey> {
        let mut directories = split_names(text.strip_suffix('/').unwrap_or(text))?;
        let name = directories.pop().ok_or(BadName::Empty)?;
        Ok(Self {
            text: text.to_owned(),
            directories,
            name,
        })
    }

    pub(crate) fn directories(&self) -> &[Name] {
        &self.directories
    }

    /// Returns true if it ends with `/`.
    pub fn is_directory(&self) -> bool {
        self.text.ends_with('/')
    }

    pub(crate) fn bad_key(&self, why: BadKey) -> ObjectError {
        let key = self.to_string();
        ObjectError::BadKey { key, why }
    }

    pub(crate) fn not_found(&self) -> ObjectError {
        let key = self.to_string();
        ObjectError::NotFound { key }
    }

    pub(crate) fn in_the_way(&self) -> ObjectError {
        let key = self.to_string();
        ObjectError::InTheWay { key }
    }

    pub(crate) fn linked_error(&self) -> ObjectError {
        let key = self.to_string();
        ObjectError::Linked { key }
    }

    /// The name of the file or directory.
    pub(crate) const fn name(&self) -> &Name {
        &self.name
    }

    /// All names, from the directory of the tree on.
    pub(crate) fn names(&self) -> Vec<Name> {
        let last = std::iter::once(&self.name);
        self.directories.iter().chain(last).cloned().collect()
    }

    /// As it was given.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

/// A name as a part of a key. Returns `None` if no key can have it.
pub(crate) fn text_of(name: &Name) -> Option<&str> {
    let text = std::str::from_utf8(name.as_bytes()).ok()?;
    (text != RESERVED_NAME).then_some(text)
}

/// The parts of a path, none of which is empty or reserved.
pub(crate) fn split_names(text: &str) -> Result<Vec<Name>, BadKey> {
    if text.len() > KEY_BYTES_MAX {
        return Err(BadKey::TooLong);
    }
    let parts = text.split('/').map(|part| match part {
        RESERVED_NAME => Err(BadKey::Reserved),
        part => Ok(Name::new(part)?),
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_splits_into_directories_and_name() {
        let key = ObjectKey::new("a/b c/d").unwrap();
        let name = |text: &str| Name::new(text).unwrap();
        assert_eq!(key.directories(), [name("a"), name("b c")]);
        assert_eq!(key.name(), &name("d"));
        assert_eq!(key.names().len(), 3);
    }

    #[test]
    fn keys_that_are_no_paths_are_refused() {
        let long = "x/".repeat(KEY_BYTES_MAX);
        let cases = [
            ("", BadKey::Part(BadName::Empty)),
            ("/a", BadKey::Part(BadName::Empty)),
            ("a//", BadKey::Part(BadName::Empty)),
            ("a//b", BadKey::Part(BadName::Empty)),
            ("a/../b", BadKey::Part(BadName::Dots)),
            ("a\0", BadKey::Part(BadName::Separator)),
            (".eggs-uploads/x", BadKey::Reserved),
            (long.as_str(), BadKey::TooLong),
        ];
        for (text, why) in cases {
            assert_eq!(ObjectKey::parse(text), Err(why), "{text:.40}");
        }
    }
}
