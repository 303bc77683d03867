//! openraft's generic types, instantiated once.

use std::fmt;

use bytes::Bytes;

openraft::declare_raft_types!(
    /// All groups and state machines share these types.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Replies,
        NodeId = u64,
        Node = openraft::EmptyNode,
        // A term has one leader with the standard leader id. Every node initializes a group with
        // the same first log id.
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
);

pub(crate) type LogId = openraft::type_config::alias::LogIdOf<TypeConfig>;
// `VoteOf` and `EntryOf` name associated types. To another crate, our `From` for such a type would
// seem to overlap with each of its own generic ones.
pub(crate) type Vote = openraft::impls::Vote<openraft::type_config::alias::LeaderIdOf<TypeConfig>>;
pub(crate) type LogEntry = openraft::type_config::alias::DefaultEntryOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<u64, openraft::EmptyNode>;
pub(crate) type StoredMembership = openraft::type_config::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::type_config::alias::SnapshotMetaOf<TypeConfig>;

/// A batch of commands in the log: an encoded [`eggs_machine::Entry`]. It is encoded once, and
/// clones are cheap.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal(pub(crate) Bytes);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.0.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The replies to one entry's commands, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Replies(pub(crate) Vec<Vec<u8>>);
