//! The metadata shard as a pure state machine.
//!
//! A shard owns inodes, the dentries of its directories, the extents of its files and the garbage
//! that they leave. A change takes three steps:
//!
//! 1. The leader calls [`prepare()`]. It makes the decisions on which replicas could differ: it
//!    chooses cookies and disks, and verifies proofs. The result is a [`ShardCommand`].
//! 2. Raft replicates the command, and [`ShardMachine`] applies it on each replica.
//! 3. The leader calls [`finish()`], which signs the write capabilities in the reply.
//!
//! [`query()`] answers reads.
//!
//! **Invariant:** each published file or symlink is owned by a dentry or an old version, which may
//! be on another shard. With hard links, it can have several owners (`state/links.rs`). A file
//! without an owner stays only while snapshots hold it.
//!
//! **Invariant:** a block is either in an extent of a file or in the garbage. It leaves the garbage
//! once a disk has proved its erasure.
//!
//! **Invariant:** counters and indexes (usage, disk → files, transient deadlines) equal what a
//! recomputation gives. [`invariants::check`] recomputes them.
//!
//! Read `operation.rs` first.

mod command;
mod delegations;
pub mod drafts;
mod finish;
mod holder;
pub mod invariants;
pub mod keys;
pub mod leader;
mod machine;
mod operation;
mod ops;
mod placement;
mod prepare;
mod queries;
mod query;
mod quota;
mod random;
mod records;
pub mod relink;
mod restore;
mod result;
mod retention;
mod settings;
mod state;
pub mod trees;
mod uses;

pub use command::{
    CheckedProof, ChosenDisks, CommitDecision, FirstDisks, LeaderDecision, ProofVerdict,
    RepairDisks, ReplacementDisks, ShardCommand,
};
pub use drafts::{DraftSubject, draft_owners, draft_terms};
pub use finish::sign_reply;
pub use holder::{file_name, inode_owner};
pub use keys::TABLES;
pub use machine::ShardMachine;
pub use operation::growth;
pub use placement::weight::{DiskWatch, DiskWeight, DiskWeights};
pub use prepare::{PrepareContext, prepare_command};
pub use queries::snapshots::capture::{CaptureStates, answer_capture, has_expired_since};
pub use query::{QueryContext, answer_query};
pub use quota::{quota_charge, quota_charges, quota_rule};
pub use retention::{deleted_snapshot, lock_demand};
pub use settings::{is_in_snapshot, stored_settings};
pub use uses::{copied_by, exposed_by, found_by, tracked_subject};

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod golden;
#[cfg(test)]
mod testing;
