//! The protocol of EggsFS: identifiers, time, limits, errors, messages and framing.
//!
//! This crate has no I/O, no clock and no randomness. It holds the only definition of each type
//! that crosses a process boundary, or that several crates have to understand.
//!
//! **Invariant:** an encoding changes only with the version of the protocol: see `tests/golden`.
//!
//! Read `ids.rs` first.

#[macro_use]
mod kinds;
#[macro_use]
mod variants;

mod acl;
pub mod activity;
mod attributes;
mod capability;
pub mod changed_rows;
mod checksum;
pub mod clock;
mod content_time;
pub mod conversion;
pub mod credential;
pub mod damage;
mod decode_request;
mod directory_settings;
mod extent;
pub mod forward;
mod frame;
pub mod generation;
mod growth;
pub mod hello;
pub mod hex;
mod identity;
mod ids;
pub mod image;
mod inode;
pub mod last_use;
mod level;
mod limits;
pub mod location;
mod map;
mod map_changes;
mod map_parts;
mod messages;
mod name;
mod ownership;
mod policy;
mod quota;
pub mod redundancy;
mod refusal;
pub mod retention;
mod scheme;
pub mod settings;
pub mod snapshot;
mod time;
mod tombstones;
mod trace;
pub mod trouble;
pub mod units;
pub mod upgrade;
pub mod work;
mod xattr;

pub use acl::{ACL_ENTRIES_MAX, ACL_MASK, AclKind, EncodedAcl, PosixAcl};
pub use attributes::{
    AttributeChange, Attributes, ContentStamp, ExpectedFile, MODE_MASK, NewAttributes, NewTime,
    SPECIAL_MASK, SpecialKind,
};
pub use capability::{
    BlockFacts, DiskKey, MacTag, Statement, WritePermission, is_capability_valid,
};
pub use checksum::{BlockSum, Checksum};
pub use content_time::ContentTime;
pub use decode_request::{RequestMessage, decode_request};
pub use directory_settings::{DirectorySetting, DirectorySettings};
pub use extent::{
    BlockState, CellPosition, DistinctBlocks, Extent, ExtentBlock, ExtentBody, ExtentLayout,
    ExtentSlice, StorageClass,
};
pub use frame::{
    BadHeader, Direction, HEADER_BYTES, Header, MAGIC, MessageKind, PROTOCOL_VERSION,
    PROTOCOL_VERSION_MIN, TraceField,
};
pub use growth::Growth;
pub use identity::{
    AccessDenial, AccessProblem, AccessRight, AdmissionVerdict, BadIdentity, ClientIdentity,
    IDENTITIES_MAX, IdentityRoot, IssuedIdentity, RenewalRule,
};
pub use ids::*;
pub use inode::{InodeId, InodeKind, NotAnInodeId};
pub use level::{
    CLEARED_PRIVILEGES, COLLECTION_QUEUES, CONTENT_TIMES, DIRTY_NAMES, Feature, FeatureLevel,
    HOLDS_OF_IDENTITIES, INHERITANCE_WITH_ACL, KEPT_SETTINGS, LAST_USE, LASTING_SILENCE,
    LEASED_RANGES, LEVELED_COMMANDS, LEVELS, LevelChange, LevelRange, PACK_LISTS, RECALLED_LOCKS,
    SHARED_DOMAINS, SHARED_TURNS, THINNED_SCHEDULES, TRACKED_CHANGES,
};
pub use limits::*;
pub use map::{ClusterMap, DiskInfo, DiskState, GroupInfo, NodeInfo};
pub use map_changes::MapChanges;
pub use map_parts::{MapPart, NAMED_ENTRIES_MAX, PAGE_DISKS_MAX, PAGE_NODES_MAX};
pub use messages::{
    Malformed, UnexpectedReply, authority, block, cdc, decode, encode, encode_after, fsck, meta,
    recovery, registry, replicas, shard, sign_in, tree,
};
pub use name::{BadName, Name, NameHash};
pub use ownership::{DirectoryUse, Ownership};
pub use policy::{
    AgePolicy, BadPolicy, ClassPolicy, DurabilityPolicy, EditPolicy, ExtentPlan, ExtentPolicy,
    ExtentRow, InlinePolicy, Policy, PolicyKind, PolicySet, RetentionPolicy, StripePolicy,
};
pub use quota::{
    OVERDRAFT_BYTES_MIN, OVERDRAFT_FILES_MIN, QUOTAS_MAX, Quota, QuotaCharge, QuotaLimits,
    QuotaRule, QuotaUse,
};
pub use refusal::{CallError, CallResult, ExtentProblem, InvalidArgument, Refusal, errno};
pub use scheme::Scheme;
pub use time::{FileTime, Time};
pub use tombstones::{ErasedBlocks, Tombstone};
pub use trace::{ProgramName, RequestOrigin, TraceId, TraceStep, encode_steps, take_steps};
pub use xattr::{BadXattrName, Xattr, XattrMode, XattrName, XattrNamespace, xattrs_fit};
