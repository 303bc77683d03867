//! The decisions of a mount about its open files: when content is stored, when other hosts see it,
//! and how the changes of two hosts are merged (ADR 67).
//!
//! The crate has no I/O, no clock and no process numbers. A shell tells an [`OpenFile`] what the
//! kernel asks for. It then executes each [`FileStep`] of [`OpenFile::next_step`] and reports the
//! [`StepOutcome`], until no step is left. Only then does it answer the kernel. `eggsfuse` and the
//! simulator are such shells. `docs/design/life-of-a-file.md` has a diagram.
//!
//! **Invariant:** when the steps of an `fsync` have succeeded, all that was written before is in
//! the file that other hosts see. Under the policy `edit on`, that also holds for each `close` and
//! each truncation: there are no replacements (ADR 100).
//!
//! **Invariant:** when the steps of a `close` by a writer have succeeded, all that was written
//! before is in the file, in a draft or in an old version. Only a deferred file, which is in a
//! delegated directory, has no steps at its `close`.
//!
//! **Invariant:** a replacement is published only after its last writer is released, or because a
//! program has synced, renamed, linked, locked, unlocked or appended to the file. From then on,
//! its writers change an ordinary file.
//!
//! **Invariant:** a change is committed only on top of the current content. So it never undoes what
//! another host has written elsewhere in the file.
//!
//! **Invariant:** bytes that a `write` has accepted leave the mount only by a step: into the
//! cluster, or with [`FileStep::KeepOnHost`]. The exception is a file that a program has removed.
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
