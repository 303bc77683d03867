//! Delete markers and discarded versions: what the versioning of S3 needs of old versions.

use serde::{Deserialize, Serialize};

use super::{ChangeFootprint, ChangeRequest, NewDentry};
use crate::{InodeId, Name, Time};

/// What an old version is to the list of versions of its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum VersionKind {
    /// The inode that had the name until it was removed, replaced or moved.
    Version,
    /// A version after [`DiscardVersion`]. The hold of a versioned bucket no longer keeps it.
    Discarded,
    /// A delete marker. It owns nothing, and no inode has its number.
    Marker,
    /// A delete marker whose version id in S3 is `null`.
    NullMarker,
}

impl VersionKind {
    /// Returns true for both kinds of delete markers.
    pub const fn is_marker(self) -> bool {
        match self {
            Self::Marker | Self::NullMarker => true,
            Self::Version | Self::Discarded => false,
        }
    }
}

/// Which version id a delete marker has in S3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MarkerKind {
    Numbered,
    Null,
}

impl From<MarkerKind> for VersionKind {
    fn from(kind: MarkerKind) -> Self {
        match kind {
            MarkerKind::Numbered => Self::Marker,
            MarkerKind::Null => Self::NullMarker,
        }
    }
}

/// Deletes the file of a name, if there is one, and adds a delete marker as the newest version of
/// the name. A directory, a symlink or a reservation keeps the name. The reply has the number and
/// the time of the marker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkDeleted {
    pub dir: InodeId,
    pub name: Name,
    /// Refused with `Changed` unless the name refers to this file.
    pub expected: Option<crate::ExpectedFile>,
    pub kind: MarkerKind,
}

impl ChangeRequest for MarkDeleted {
    type Reply = NewDentry;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}

/// Takes the current file, an old version or a delete marker off the list of versions of a name.
///
/// A marker is removed. A file becomes an old version of the kind [`VersionKind::Discarded`]. If
/// the entry was the newest listed one, the next one is a version, and the name is free, the shard
/// restores that version.
///
/// The list has the current file, the markers, and the restorable files of the kind
/// [`VersionKind::Version`] that once had the name.
///
/// Refused with `Invalid(List)` if the shard would have to read more than 65,536 old versions of
/// the name. It reads the newest ones first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiscardVersion {
    pub dir: InodeId,
    pub name: Name,
    /// The file, or the number of the marker. Refused with `NoVersion` if the name has neither.
    pub inode: InodeId,
    /// Old versions that were removed at this time or earlier are not listed.
    pub since: Time,
}

impl ChangeRequest for DiscardVersion {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_name(self.dir, &self.name)
    }
}
