//! Changing the attributes, extended attributes and policies of one inode.

use serde::{Deserialize, Serialize};

use super::{Alteration, ChangeFootprint, ChangeRequest};
use crate::{
    AttributeChange, Attributes, Feature, InodeId, Policy, PolicyKind, XattrMode, XattrName,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAttributes {
    pub inode: InodeId,
    pub change: AttributeChange,
}

impl ChangeRequest for SetAttributes {
    type Reply = Attributes;

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_inode(self.inode)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetXattr {
    /// The inode, published or transient.
    pub inode: InodeId,
    pub name: XattrName,
    /// Up to `XATTR_VALUE_BYTES_MAX` bytes.
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
    /// Whether the attribute must exist, or must not exist.
    pub mode: XattrMode,
}

impl ChangeRequest for SetXattr {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_inode(self.inode)
    }
}

/// Removes an extended attribute; `NoAttribute` if there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveXattr {
    pub inode: InodeId,
    pub name: XattrName,
}

impl ChangeRequest for RemoveXattr {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::edits_inode(self.inode)
    }
}

/// Sets a policy for a directory and the tree below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPolicy {
    pub dir: InodeId,
    pub policy: Policy,
}

impl ChangeRequest for SetPolicy {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Attributes(self.dir))
    }

    fn feature(&self) -> Option<&'static Feature> {
        matches!(self.policy, Policy::Redundancy(_)).then_some(&crate::SHARED_DOMAINS)
    }
}

/// Removes a policy from a directory, which then inherits it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClearPolicy {
    pub dir: InodeId,
    pub kind: PolicyKind,
}

impl ChangeRequest for ClearPolicy {
    type Reply = ();

    fn footprint(&self) -> ChangeFootprint<'_> {
        ChangeFootprint::alters(Alteration::Attributes(self.dir))
    }
}
