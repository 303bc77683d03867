//! The record of a snapshot dentry, and its stored form.

use eggs_proto::shard::SnapshotKind;
use eggs_proto::{InodeId, ReferenceId, Time};
use serde::{Deserialize, Serialize};

use super::DentryTarget;

/// A snapshot dentry: an old version of a name, or a delete marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "SnapshotForm", into = "SnapshotForm")]
pub struct SnapshotRecord {
    pub(crate) inode: InodeId,
    pub(crate) removed: Time,
    pub(crate) removed_steady: Time,
    /// Always false for a marker.
    pub(crate) owned: bool,
    pub(crate) collecting: bool,
    /// The reference to a file of another shard, if the snapshot owns it by one.
    pub(crate) reference: Option<ReferenceId>,
    pub(crate) kind: SnapshotKind,
    /// Only for a discarded version: a search for older versions continues before this time. See
    /// `state/version_list.rs`.
    pub(crate) search_end: Option<Time>,
}

impl SnapshotRecord {
    /// What the name refers to after the snapshot is restored.
    pub(crate) const fn target(&self) -> DentryTarget {
        match self.reference {
            Some(reference) => DentryTarget::Reference(self.inode, reference),
            None => DentryTarget::Inode(self.inode),
        }
    }
}

/// The stored form of a snapshot dentry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct SnapshotForm {
    inode: InodeId,
    removed: Time,
    removed_steady: Time,
    kind: KindForm,
    collecting: bool,
}

/// The kind of a snapshot, whether it owns its inode, and by which reference. Append only.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum KindForm {
    Unowned,
    Owned,
    OwnedBy(ReferenceId),
    Marker,
    NullMarker,
    Discarded {
        owned: bool,
        reference: Option<ReferenceId>,
        search_end: Option<Time>,
    },
}

impl From<SnapshotRecord> for SnapshotForm {
    fn from(record: SnapshotRecord) -> Self {
        let SnapshotRecord {
            inode,
            removed,
            removed_steady,
            owned,
            collecting,
            reference,
            kind,
            search_end,
        } = record;
        let kind = match kind {
            SnapshotKind::Version if owned => reference.map_or(KindForm::Owned, KindForm::OwnedBy),
            SnapshotKind::Version => KindForm::Unowned,
            SnapshotKind::Marker => KindForm::Marker,
            SnapshotKind::NullMarker => KindForm::NullMarker,
            SnapshotKind::Discarded => KindForm::Discarded {
                owned,
                reference,
                search_end,
            },
        };
        Self {
            inode,
            removed,
            removed_steady,
            kind,
            collecting,
        }
    }
}

impl From<SnapshotForm> for SnapshotRecord {
    fn from(form: SnapshotForm) -> Self {
        let SnapshotForm {
            inode,
            removed,
            removed_steady,
            kind,
            collecting,
        } = form;
        let (kind, owned, reference, search_end) = match kind {
            KindForm::Unowned => (SnapshotKind::Version, false, None, None),
            KindForm::Owned => (SnapshotKind::Version, true, None, None),
            KindForm::OwnedBy(reference) => (SnapshotKind::Version, true, Some(reference), None),
            KindForm::Marker => (SnapshotKind::Marker, false, None, None),
            KindForm::NullMarker => (SnapshotKind::NullMarker, false, None, None),
            KindForm::Discarded {
                owned,
                reference,
                search_end,
            } => (SnapshotKind::Discarded, owned, reference, search_end),
        };
        Self {
            inode,
            removed,
            removed_steady,
            owned,
            collecting,
            reference,
            kind,
            search_end,
        }
    }
}
