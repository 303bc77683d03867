//! Changing the attributes, extended attributes and policies of one inode.

use serde::{Deserialize, Serialize};

use crate::{AttributeChange, InodeId, Policy, PolicyKind, XattrMode, XattrName};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetAttributes {
    pub inode: InodeId,
    pub change: AttributeChange,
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

/// Removes an extended attribute; `NoAttribute` if there is none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveXattr {
    pub inode: InodeId,
    pub name: XattrName,
}

/// Sets a policy for a directory and the tree below it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetPolicy {
    pub dir: InodeId,
    pub policy: Policy,
}

/// Removes a policy from a directory, which then inherits it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClearPolicy {
    pub dir: InodeId,
    pub kind: PolicyKind,
}
