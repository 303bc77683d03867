//! Identifiers. Each has its own type, so that the compiler tells a shard from a node.
//!
//! **Invariant:** no number is ever used for two things.

use std::fmt;
use std::str::FromStr;

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// Number of metadata shards. Part of the on-disk format: an inode id names its shard.
pub const SHARD_COUNT: usize = 256;

/// One metadata partition, one Raft group.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("{_0:03}")]
pub struct ShardId(pub u8);

impl ShardId {
    /// All shards, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..=u8::MAX).map(Self)
    }
}

/// One Raft group: a shard, the CDC or the registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct GroupId(pub u16);

impl GroupId {
    /// The cross-directory coordinator.
    pub const CDC: Self = Self(256);
    pub const REGISTRY: Self = Self(257);

    pub const fn of_shard(shard: ShardId) -> Self {
        Self(shard.0 as u16)
    }

    /// The shard of this group. `None` for the CDC and the registry.
    pub fn shard(self) -> Option<ShardId> {
        u8::try_from(self.0).ok().map(ShardId)
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.shard(), *self) {
            (Some(shard), _) => write!(f, "shard-{shard}"),
            (None, Self::CDC) => f.write_str("cdc"),
            (None, Self::REGISTRY) => f.write_str("registry"),
            (None, other) => write!(f, "group-{}", other.0),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ProcessRole {
    /// `eggsshuckle`
    Registry,
    /// `eggsshard`
    Shard,
    /// `eggscdc`
    Cdc,
    /// `eggsblocks`
    Blocks,
    /// `eggsgc`
    Gc,
    /// `eggsfuse`, `eggscli` and programs using the library.
    Client,
}

impl ProcessRole {
    const ALL: [Self; 6] = [
        Self::Registry,
        Self::Shard,
        Self::Cdc,
        Self::Blocks,
        Self::Gc,
        Self::Client,
    ];

    /// The prefix of a process's name, as in `shard0`.
    pub const fn prefix(self) -> &'static str {
        match self {
            Self::Registry => "shuckle",
            Self::Shard => "shard",
            Self::Cdc => "cdc",
            Self::Blocks => "blocks",
            Self::Gc => "gc",
            Self::Client => "client",
        }
    }
}

/// One server process: its role and its number among the processes of that role.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("{}{}", self.role().prefix(), self.index())]
pub struct NodeId(u64);

impl NodeId {
    /// Names process `index` of `role`.
    pub const fn new(role: ProcessRole, index: u32) -> Self {
        Self(((role as u64) << 32) | index as u64)
    }

    /// The number as Raft and the wire carry it.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Reads a number written by [`NodeId::get`]; `None` if its role is unknown.
    pub fn from_u64(raw: u64) -> Option<Self> {
        ((raw >> 32) < ProcessRole::ALL.len() as u64).then_some(Self(raw))
    }

    /// The role of the process; an unknown number counts as a client, which has no rights.
    pub fn role(self) -> ProcessRole {
        ProcessRole::ALL
            .get((self.0 >> 32) as usize)
            .copied()
            .unwrap_or(ProcessRole::Client)
    }

    /// The number among the processes of that role.
    pub const fn index(self) -> u32 {
        (self.0 & 0xffff_ffff) as u32
    }

    /// The place of the process: the node id that a person gave, see [`NodeId::successor`].
    pub fn place(self) -> Self {
        Self::new(self.role(), self.index() % PLACES)
    }

    /// The next node id for the same place, after a process lost its disk. `None` after some
    /// thousand losses.
    pub fn successor(self) -> Option<Self> {
        let index = self.index().checked_add(PLACES)?;
        Some(Self::new(self.role(), index))
    }
}

/// People use smaller numbers for processes. Larger ones count the successors in a place: after
/// `shard1` come `shard1000001` and `shard2000001`.
pub const PLACES: u32 = 1_000_000;

/// The text does not name a process.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not the name of a process, such as shard0")]
pub struct NotANodeId(String);

impl FromStr for NodeId {
    type Err = NotANodeId;

    /// Reads a name as it is shown.
    fn from_str(text: &str) -> Result<Self, NotANodeId> {
        let read = |role: &ProcessRole| {
            let digits = text.strip_prefix(role.prefix())?;
            let index = digits.parse().ok()?;
            Some(Self::new(*role, index)).filter(|node| node.to_string() == text)
        };
        let found = ProcessRole::ALL.iter().find_map(read);
        found.ok_or_else(|| NotANodeId(text.to_owned()))
    }
}

/// One disk: a directory in which one `eggsblocks` keeps blocks.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("{_0:016x}")]
pub struct DiskId(pub u64);

impl DiskId {
    /// Stands for no disk. The index from disks to files has the files with missing blocks
    /// under it.
    pub const NOWHERE: Self = Self(0);
}

/// A unit that can fail as a whole, by default a host. The operator or `eggsrun` chooses the
/// number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("fd{_0}")]
pub struct FailureDomainId(pub u32);

/// The part of an extent that one disk stores. The low byte is the shard that named it,
/// and the rest a counter of this shard.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("{_0:016x}")]
pub struct BlockId(pub u64);

impl BlockId {
    /// The block numbered `counter` by `shard`. The counter wraps at 2^56, which is never reached.
    pub const fn new(shard: ShardId, counter: u64) -> Self {
        Self((counter << 8) | shard.0 as u64)
    }

    pub const fn shard(self) -> ShardId {
        ShardId((self.0 & 0xff) as u8)
    }
}

#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("tx{_0}")]
pub struct TransactionId(pub u64);

impl TransactionId {
    /// A transaction that one shard runs within one command. The CDC never reaches this number.
    pub const LOCAL: Self = Self(u64::MAX);
}

/// A reference of one shard to a file of another shard that has names in several directories. The
/// transaction that gave the file another name has made it. No other reference has its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReferenceId(pub u64);

impl ReferenceId {
    /// The reference of the new name.
    pub const fn of_target(transaction: TransactionId) -> Self {
        Self(transaction.0 << 1)
    }

    /// The reference of the name that the file had before.
    pub const fn of_source(transaction: TransactionId) -> Self {
        Self(transaction.0 << 1 | 1)
    }
}

/// Identifies a change, so that a repetition gets the first answer. `client` is random for each
/// client process, and `sequence` counts its changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// Random, chosen when the client starts.
    pub client: u64,
    /// Never reused by that client.
    pub sequence: u64,
}

/// A secret number for changing a transient file. Only its creator knows it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cookie(pub u64);

impl fmt::Debug for Cookie {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cookie(..)") // it is a permission: never in a log
    }
}

/// Version of the cluster map. It grows with each change that clients must know.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Epoch(pub u64);
