//! The decisions of a mount about its open files: when content is stored, when other hosts see it,
//! and how the changes of two hosts are merged (ADR 67).
//!
//! The crate has no I/O, no clock and no process ids. Its caller, the *shell*, has these:
//! `eggsfuse` and the simulator are such shells. The shell tells an [`OpenFile`] what the kernel
//! asks for. It then executes each [`FileStep`] that [`OpenFile::next_step`] returns, and reports
//! the [`StepOutcome`], until no step is left. Only then does it answer the kernel.
//! `docs/design/life-of-a-file.md` has a diagram.
//!
//! The comments use these words:
//!
//! - The *base* is the stored content on top of which the mount keeps its unsaved changes.
//! - A *replacement* is the content of a new or emptied file. It stays hidden from other hosts
//!   until it is complete.
//! - A *deferred* file is a new file in a delegated directory. The mount stores it after its last
//!   `close`, with a batch of the delegation.
//! - The *turn* is a short lock on the shard. While a mount holds it, the commits of other hosts to
//!   that file wait.
//!
//! **Invariant:** when the steps of an `fsync` have succeeded, all earlier writes are in the file
//! that other hosts see. Under the policy `edit on`, that also holds for each `close` and each
//! truncation, because this policy has no replacements (ADR 100).
//!
//! **Invariant:** when the steps of a `close` by a writer have succeeded, all earlier writes are in
//! the file, in a draft or in an old version. The exception is a deferred file, whose `close` has
//! no steps.
//!
//! **Invariant:** a replacement is published only after its last writer is released, or because a
//! program has synced, renamed, linked, locked, unlocked or appended to the file. From then on,
//! its writers change an ordinary file.
//!
//! **Invariant:** a change is committed only on top of the current content. So it never undoes what
//! another host has written elsewhere in the file.
//!
//! **Invariant:** once a `write` has accepted bytes, the mount drops them only after a step has
//! stored them in the cluster, or on the local disk ([`FileStep::KeepOnHost`]). The exception is a
//! file that a program has removed.
//!
//! Each fact of an open file has one owner: [`OpenFile`] for its content, [`OpenAttributes`] for
//! its attributes, and [`KernelPages`] for the kernel's cache. Read `open_file.rs` first.

mod access;
mod appends;
mod attributes;
mod changes;
mod delegation;
mod events;
mod export;
mod locks;
mod open_file;
mod pages;
mod refusals;
mod replacement;
mod steps;
#[cfg(test)]
mod tests;

pub use access::{WriteAccess, WriteMode};
pub use attributes::{AttributesRevision, OpenAttributes, SetIdRule};
pub use changes::{ByteSource, ChangedBytes};
pub use delegation::{ChangeNumber, DELEGATION_RENEWAL, ShardDelegation};
pub use events::{ProcessFacts, TableOwner, WritePosition};
pub use locks::{FileLocks, HeldLock, LockRequest};
pub use open_file::{NewFile, OpenFile};
pub use pages::{KernelPages, PageOrigin, PageWrite};
pub use refusals::RecentRefusals;
pub use steps::{FileStep, StepOutcome};
