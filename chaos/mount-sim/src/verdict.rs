//! The promises of a mount. The first broken one ends the process.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

/// What a mount promises: see `docs/use/mount.md`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MountPromise {
    /// What `close` or `fsync` has acknowledged is in a file, a draft or an old version.
    Durable,
    /// Other hosts see a replacement after its last `close`, not before, and not after a kill,
    /// unless a program has synced it.
    Whole,
    /// They see all earlier writes after an `fsync`, and under `edit on` after each `close`.
    Visible,
    /// A file keeps its inode.
    SameInode,
    /// The policy `edit` protects stored bytes.
    Policy,
    /// No call fails without a fault.
    Available,
    /// Two hosts never lose or blend each other's writes.
    Merged,
    /// Locks exclude, and a holder sees what the last one wrote.
    Locks,
    /// A read returns what a local file system had at the `open`, or later, and two seconds ago at
    /// most. The reader of a replaced file keeps its version.
    Fresh,
    /// `SEEK_DATA` and `st_blocks` hide no byte that a read returns.
    Holes,
    /// What `write` has accepted is in the file, in an old version, or in a folder on the host, of
    /// which the registry has been told.
    Kept,
    /// After a refusal, `open` or `write` fails if the cluster would not take the bytes.
    RefusedEarly,
    /// A quota charges growth, once, and refuses in `write`.
    Quota,
    /// A snapshot and a power cut leave all that was synced.
    PowerCut,
    /// A delegated directory loses only its last changes, only if its host is cut off, and its next
    /// `fsync` then fails.
    Delegations,
    /// The run ends, and leaves a sound shard.
    Sound,
}

/// The acknowledged writes and the reads that an oracle has judged. Without any, a run proves
/// little.
pub static JUDGED: AtomicU64 = AtomicU64::new(0);

pub fn count_judged() {
    JUDGED.fetch_add(1, Ordering::Relaxed);
}

pub fn fail(promise: MountPromise, text: impl Display) -> ! {
    println!("{promise:?}: {text}");
    crate::scratch::remove_folder();
    std::process::exit(1)
}

/// The result of a call that has no reason to fail.
pub fn demand<T>(call: &str, result: Result<T, impl Display>) -> T {
    let broken = |error| fail(MountPromise::Available, format!("{call} fails: {error}"));
    result.unwrap_or_else(broken)
}
