//! When the content of a file last changed (ADR 137).
//!
//! No attribute of `stat` tells that: a program can set mtime to any value, and ctime also moves
//! with `chmod`. The shard answers it as the value of an extended attribute that no client can set,
//! and that lists of extended attributes leave out.

use serde::{Deserialize, Serialize};

use crate::{ContentStamp, FileTime, XattrName};

/// The value of [`ContentTime::xattr_name`]. A file lacks it if it still has the content with which
/// it was published. It needs [`CONTENT_TIMES`](crate::CONTENT_TIMES).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContentTime {
    /// The current content of the file.
    pub content: ContentStamp,
    /// When the file got it, by the clock of its shard.
    pub changed: FileTime,
}

impl ContentTime {
    /// It is in no namespace of Linux, so mounts do not pass it on.
    const NAME: &str = "eggs.content-time";

    /// The name of the extended attribute.
    pub fn xattr_name() -> XattrName {
        XattrName::new(Self::NAME).expect("the name is a short text")
    }

    /// Returns true for [`ContentTime::xattr_name`].
    pub fn is_named(name: &XattrName) -> bool {
        name.as_bytes() == Self::NAME.as_bytes()
    }
}
