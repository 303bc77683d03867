//! The record of an old version.

use eggs_proto::shard::{OldVersion, VersionKey, VersionKind};
use eggs_proto::{InodeId, ReferenceId, Time};
use serde::{Deserialize, Serialize};

use super::DentryTarget;

/// An old version of a name, or a delete marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRecord {
    pub(crate) inode: InodeId,
    pub(crate) removed: Time,
    pub(crate) removed_steady: Time,
    /// Always false for a marker.
    pub(crate) owned: bool,
    pub(crate) collecting: bool,
    /// The reference to a file of another shard, if the old version owns it by one.
    pub(crate) reference: Option<ReferenceId>,
    pub(crate) kind: VersionKind,
    /// Only for a discarded version: a search for older versions continues before this time. See
    /// `state/version_list.rs`.
    pub(crate) search_end: Option<Time>,
}

impl VersionRecord {
    /// The old version as replies describe it.
    pub(crate) const fn describe(&self, key: VersionKey) -> OldVersion {
        OldVersion {
            key,
            removed: self.removed,
            removed_steady: self.removed_steady,
            inode: self.inode,
            owned: self.owned,
            collecting: self.collecting,
            reference: self.reference,
            kind: self.kind,
        }
    }

    /// What the name refers to after the old version is restored.
    pub(crate) const fn target(&self) -> DentryTarget {
        match self.reference {
            Some(reference) => DentryTarget::Reference(self.inode, reference),
            None => DentryTarget::Inode(self.inode),
        }
    }
}
