//! The facts of an `open` that kernel, mount and oracle share.

use std::fmt;

use eggs_open_file::WriteMode;
use eggs_proto::InodeId;

/// An inode, and which of its nodes. A further one exists while readers keep an old version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct NodeId(pub InodeId, pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {}.{}", self.0, self.1)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct OpenFlags {
    /// `None` to read. Programs that write also pass `O_CREAT`.
    pub mode: Option<WriteMode>,
    pub truncates: bool,
    pub is_exclusive: bool,
}

/// One call of `open`.
pub(crate) struct OpenFacts {
    pub handle: u64,
    pub node: NodeId,
    pub flags: OpenFlags,
    pub name: &'static str,
    pub opener: u64,
    /// The oracle's number for the time in which the node has writers.
    pub session: usize,
    /// The oracle's clock before the `open`.
    pub began: u64,
}
