//! Totals of directory trees.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Attributes, InodeId, InodeKind, Time};

/// Number and size of inodes. Sizes need 128 bits, because each hole can have the maximum file
/// size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeSums {
    /// Files and symlinks.
    pub files: u64,
    pub directories: u64,
    pub bytes: u128,
    /// Bytes on disks, parity included.
    pub physical_bytes: u128,
}

/// Totals of current files and of old versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeTotals {
    pub current: TreeSums,
    /// Files that only old versions own. It includes everything in removed directories.
    pub old: TreeSums,
}

impl TreeSums {
    /// The sums of one inode. Only regular files have bytes.
    pub fn of_inode(attributes: &Attributes) -> Self {
        let kind = attributes.inode.kind();
        Self {
            files: u64::from(kind != InodeKind::Directory),
            directories: u64::from(kind == InodeKind::Directory),
            bytes: u128::from(attributes.size) * u128::from(kind == InodeKind::File),
            physical_bytes: attributes.physical_bytes.into(),
        }
    }

    /// Adds modulo 2^n, because intermediate differences may be negative.
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            files: self.files.wrapping_add(other.files),
            directories: self.directories.wrapping_add(other.directories),
            bytes: self.bytes.wrapping_add(other.bytes),
            physical_bytes: self.physical_bytes.wrapping_add(other.physical_bytes),
        }
    }

    /// The opposite of [`Self::plus`].
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self {
            files: self.files.wrapping_sub(other.files),
            directories: self.directories.wrapping_sub(other.directories),
            bytes: self.bytes.wrapping_sub(other.bytes),
            physical_bytes: self.physical_bytes.wrapping_sub(other.physical_bytes),
        }
    }
}

impl TreeTotals {
    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            current: self.current.plus(other.current),
            old: self.old.plus(other.old),
        }
    }

    /// The opposite of [`Self::plus`].
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self {
            current: self.current.minus(other.current),
            old: self.old.minus(other.old),
        }
    }
}

/// Prints the current files, and after a `+` the old versions.
impl fmt::Display for TreeTotals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { current, old } = self;
        write!(
            f,
            "{}+{} files, {}+{} directories, {}+{} bytes, {}+{} on disks",
            current.files,
            old.files,
            current.directories,
            old.directories,
            current.bytes,
            old.bytes,
            current.physical_bytes,
            old.physical_bytes
        )
    }
}

/// The totals that a child reports to its parent. A file on another shard is a child, too: it
/// reports what each of its names counts, and what each of its old versions does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreeReport {
    /// The directory that receives the report.
    pub parent: InodeId,
    /// The directory or file that reports.
    pub child: InodeId,
    /// Of two reports, the one with the later version counts.
    pub version: Time,
    /// The totals below the child. For a file, its own size.
    pub totals: TreeTotals,
}

/// A directory and a file in it that is on another shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileWatch {
    pub dir: InodeId,
    pub file: InodeId,
    /// Log time of the pending work that this is about.
    pub version: Time,
}
