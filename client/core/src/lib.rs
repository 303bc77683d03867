//! Client library of EggsFS: names, files and storage policies.
//!
//! [`Client`] finds the servers through the registry. It routes each request to the right Raft
//! group and retries until it has an answer or the time-out passes. [`FileReader`] reads any range
//! of a file and verifies every byte. [`FileWriter`] streams a new file, which becomes visible as a
//! whole when it is published.
//!
//! # Read a file
//!
//! ```no_run
//! # async fn begin() -> Result<(), Box<dyn std::error::Error>> {
//! use eggs_client::{Client, ClientConfig, FollowLast};
//!
//! let registry: eggs_client::HostAddress = "127.0.0.1:10001".parse()?;
//! let config = ClientConfig::from_secret_file(vec![registry], None, "example")?;
//! let client = Client::connect(config).await?;
//! let found = client.resolve("/some/file", FollowLast::Yes).await?;
//! let reader = client.open(found.inode).await?;
//! let head = reader.read_at(0, 4096).await?;
//! # drop(head);
//! # Ok(())
//! # }
//! ```
//!
//! # Write a file
//!
//! Append bytes, then publish the file. No reader sees it before that. Dropping the writer without
//! publishing it deletes the data.
//!
//! ```no_run
//! # async fn write(client: eggs_client::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use eggs_client::{AttributeChange, InodeId, Name, Replace, own_attributes};
//!
//! let attributes = own_attributes(0o644);
//! let mut writer = client.create(InodeId::ROOT, attributes, "greeting");
//! writer.write(b"hello").await?;
//! let name = Name::new(b"greeting")?;
//! writer.publish_as(&name, Replace::Files, AttributeChange::default()).await?;
//! # Ok(())
//! # }
//! ```
//!
//! `examples/tour.rs` is a whole program: directories, streams, listings, tree walks and renames.
//! [`blocking`] is for programs without an async runtime.
//!
//! # Errors
//! Calls return [`ClientError`]. Each call lists its own errors, where a bare name such as
//! `NotFound` is a [`Refusal`] in [`ClientError::Refused`]. These are common to all requests:
//!
//! | error | cause | has a change happened? |
//! |---|---|---|
//! | [`ClientError::Unreachable`], [`ClientError::Deadline`] | time-out | unknown |
//! | [`ClientError::Unauthorized`] | expired, revoked or foreign credential | unknown |
//! | [`ClientError::Protocol`] | a bug, or an incompatible server | unknown |
//! | `Denied`, `Forbidden` | the identity or the role lacks the right | no |
//! | `Locked` | a transaction has held the name until the time-out | no |
//! | `MetadataFull` | the metadata disks have no space for the change | no |
//!
//! The client retries by itself until the time-out, and the servers apply such a request at most
//! once. A retry by the caller is a new request, and the first one may still take effect. *A retry
//! is safe* means that both together have the effect of one.
//!
//! [`ClientError::is_retryable`] says whether a retry can succeed, not whether it is safe.
//! [`ClientError::errno`] returns the number that a system call would report.
//!
//! # Limits
//!
//! | what | at most |
//! |---|---|
//! | name | 255 bytes |
//! | target of a symlink | 4,095 bytes |
//! | file | 2^60 bytes |
//! | value of an extended attribute | 64 KiB |
//! | page of a listing | 4,096 entries |
//!
//! # Time-outs and cancellation
//!
//! Every call ends within the time-out of its [`Client`], 30 seconds by default, retries included.
//! The time begins anew whenever bytes of its blocks move, or of those that wait before them.
//! [`Client::with_timeout`] returns a client with another time-out that shares everything else. A
//! call is one `read_at`, one `write`, one page of a listing or one piece of a stream. Operations
//! that make many such calls, like [`Client::undelete_tree`], say so.
//!
//! Dropping the future of a call cancels it. A cancelled change happens at most once, or not at
//! all. The servers collect what it left unfinished. [`FileReader`] and [`TreeWalk`] remain usable.
//! A [`FileWriter`] may have appended the first part of the bytes; its `len` tells how many.
//!
//! # Caches
//!
//! `docs/use/semantics.md` describes what each cache may return.
//!
//! | cached | for how long |
//! |---|---|
//! | names and attributes of a directory | while the client holds a lease on the directory |
//! | storage policies | 1 second |
//! | cluster map | 2 seconds |
//! | file content | while a sequential reader reads ahead, and in a [`ReadCache`] on a local disk |
//!
//! **Invariant:** the client returns only bytes that match their page checksum, or that it decoded
//! from pages that do.
//!
//! **Invariant:** no call waits longer than the client's time-out, besides the time that the rate
//! limits of its identity cost.
//!
//! **Invariant:** the client repeats a change under the same request id until it knows the answer.
//! So the change happens at most once.
//!
//! # Inside
//!
//! Read `client.rs` first. A [`Client`] is a handle to parts that have their own state and do not
//! know it. Its methods, one file for each operation, combine these parts.
//!
//! | part | what it does | what it uses |
//! |---|---|---|
//! | `leases` | caches leased directories, and follows the client's own changes | |
//! | `shards` | sends queries and changes until a shard decides | `leases` |
//! | `metadata` | answers from leases and caches, or else asks | `shards` |
//! | `disks` | sends requests to disks, and remembers which are slow or failing | `flow` |

#![warn(missing_docs, clippy::missing_errors_doc)]

pub mod blocking;
#[cfg(feature = "bugs")]
pub mod bugs;
mod cache;
mod client;
mod config;
pub mod credentials;
mod cut;
mod disks;
mod error;
mod flow;
mod last_use;
mod leases;
pub mod maintenance;
mod memory_cache;
mod memory_pool;
mod metadata;
mod namespace;
mod path;
mod raw;
mod read;
mod read_from;
mod shards;
pub mod snapshot;
mod tree;
mod write;

/// True if tests can inject deliberate bugs into this build. Release programs refuse to build so.
pub const BUGS: bool = cfg!(feature = "bugs");

pub use cache::{
    CacheAction, CacheCoverage, CacheError, CacheReply, CacheRequest, CacheStatistics, ReadCache,
};
pub use client::Client;
pub use config::ClientConfig;
pub use cut::{ConsistentCut, CutPurpose, PinnedGroups};
pub use error::{ClientError, ClosedReason};
pub use last_use::{SurveyObserver, UnusedEntry, UnusedSearch};
pub use leases::boot_time;
pub use metadata::POLICY_LIFETIME;
pub use namespace::{
    ClassStatistics, CommitTurn, RenameEntry, Statistics, own_attributes, was_published,
};
pub use path::{FollowLast, NewEntry, PathVersions, Resolved, Versions, WayDirectory};
pub use read::{FileReader, RebuiltBlock, SeekTarget};
pub use read_from::{NotAReplica, ReadFrom};
pub use shards::{ChangeQueue, QueueNeed, shard_reply};
pub use tree::{
    EntryPath, OptionalResult, PathCause, PathContext, PathError, RemovalCounts, RunMode,
    TREE_SCRATCH, TreeEntry, TreeOptions, TreeWalk, Undeleted, fold_in_batches, fold_tree,
    push_if_newest,
};
pub use write::{
    ChangedRanges, CommitTarget, FileEditor, FileInDirectory, FileWriter, Publication, Published,
    ReplacedContent, SavedDraft,
};

// The types of other crates that calls take and return.
pub use bytes::Bytes;
pub use eggs_cluster::ClusterClient;
/// All limits and messages of the protocol, for calls that mounts and operators' tools make.
pub use eggs_proto as proto;
pub use eggs_proto::block::BlockRefusal;
pub use eggs_proto::cdc::{EntryName, RemovalCondition};
pub use eggs_proto::shard::{
    Dentry, DirectoryCursor, DirectoryInfo, DiscardVersion, ListEntry, ListingPage, MarkDeleted,
    MarkerKind, NameScope, NewDentry, OldVersion, PublishTarget, Replace, SortedEntry,
    SortedListing, SortedPage, UnlinkFile, VersionKey, VersionKind, VersionPage,
};
pub use eggs_proto::tree::TreeTotals;
pub use eggs_proto::{
    AclKind, AttributeChange, Attributes, BadName, ContentStamp, DirectorySetting,
    DirectorySettings, EncodedAcl, ExpectedFile, FileTime, InodeId, InodeKind, Name, NewAttributes,
    NewTime, Policy, PolicyKind, PolicySet, PosixAcl, QuotaCharge, QuotaLimits, QuotaUse, Refusal,
    RetentionPolicy, ShardId, StorageClass, Time, Xattr, XattrMode, XattrName,
};
pub use eggs_rpc::{AddressError, Credentials, CredentialsError, HostAddress, PeerRole};

#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeExample;
