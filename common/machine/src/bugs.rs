//! Deliberate bugs, which prove that the tests find bugs of their kind.
//!
//! Code with a deliberate bug asks [`planted`]. That is `false` at compile time, unless the feature
//! `bugs` is on. Only tests turn it on: `chaos/sim`, and `chaos/harness` for faulty servers.
//!
//! Released programs refuse to compile with bugs. `common/raft` asserts that [`COMPILED_IN`] is
//! false unless its own bugs are on, and the programs assert that those are off.

/// Whether bugs can be planted in this build.
pub const COMPILED_IN: bool = cfg!(feature = "bugs");

macro_rules! declare_bugs {
    ($($(#[$doc:meta])* $bug:ident,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug {
            $($(#[$doc])* $bug,)*
        }

        impl Bug {
            pub const ALL: &[Self] = &[$(Self::$bug),*];
        }
    };
}

declare_bugs! {
    /// The leader answers a change before it is committed.
    ReplyBeforeCommit,
    /// The reply table loses its records.
    DedupRecordLost,
    /// Log time follows the leader's clock, even backwards.
    TimeRunsBackwards,
    /// Steady time jumps with the date.
    SteadyTimeFollowsDate,
    /// The latest clock sets the date, even against a majority.
    LatestClockWins,
    /// After the date has stepped back, a new version is dated before the one that it replaces.
    VersionOlderThanReplaced,
    /// The rollback of a transaction leaves the lock on its source.
    LockLeakedOnAbort,
    /// The release of a lock changes the creation time of the name.
    RollbackWithWrongCreationTime,
    /// An expired transient file can still be published.
    ExpiredTransientPublishable,
    /// Unlinking creates an old version that does not own the file.
    UnlinkIgnoresOwnership,
    /// Collecting an old version destroys a file that the entry does not own.
    CollectIgnoresOwnership,
    /// The proof of one block proves all blocks of the extent.
    ProofOfAnotherBlockAccepted,
    /// A rename checks for loops at its begin, but not at its commit.
    LoopCheckBeforeCommit,
    /// A page of a listing starts one entry too late.
    CursorThatSkips,
    /// A change does not subtract the file's earlier usage.
    UsageCountedTwice,
    /// A name keeps the cached attributes of its file after the file changed.
    CarrierNotUpdated,
    /// A file with a new name leaves its cached attributes at the old one, too.
    CarriedTwice,
    /// Erased blocks remain in the garbage list.
    GarbageErasedForgotten,
    /// The last block of a destroyed extent is missing in the garbage list.
    GarbageRecordDropped,
    /// A late report of an old leader counts for the current step.
    StaleReportApplied,
    /// The collector's clock is an hour ahead.
    VersionCollectedTooYoung,
    /// Destroying a transient file loses blocks whose write was never proved.
    PendingBlocksForgotten,
    /// Destroying a transient file skips the check of its deadline.
    DestroyWithoutDeadline,
    UnlinkIgnoresLock,
    /// Lookups ignore locks.
    ReaderIgnoresLock,
    /// A directory with entries can be detached.
    DetachIgnoresEntries,
    /// Publishing over a file creates an old version that does not own it.
    ReplacedFileNotOwned,
    /// The coordinator does not record the new parent of a moved directory.
    ParentNotNoted,
    /// The coordinator takes a directory whose parent it does not know for the root.
AncestorsNotTraced,
/// A refused command keeps its changes.
    RefusalLeavesTraces,
    /// Disks lose their tombstones.
    TombstoneForgotten,
    /// Setting an extended attribute ignores whether it has to exist.
    XattrModeIgnored,
    /// Extended attributes remain after the removal of their inode.
    XattrsOutliveInode,
    /// A report of totals is added to the last report of the same child.
    TotalsReportedTwice,
    /// A late report of totals replaces a newer one.
    OldTotalsTaken,
    /// A directory that was moved does not report its totals to its new parent.
    MovedTotalsForgotten,
    /// A report of totals also discards changes made after it.
    ChangedTotalsSettled,
    /// A heartbeat counts for all disks of the process, even for those that it does not report.
    HeartbeatCountsForDeadDisks,
    /// An outage of the registry counts as silence of all processes.
    OutageCountsAsSilence,
    /// Two blocks of an extent may be on one disk.
    DiskTakenTwice,
    /// Removing one of several names of a file destroys the file.
    LastNameTakesFile,
    /// Collecting one name of a file destroys the file, although other directories have names of
    /// it.
    FirstReferenceTakesFile,
    /// A commit is accepted although the file has changed since its base.
    OutdatedBaseAccepted,
    /// An append drops the bytes that the last page had before.
    AppendLosesTail,
    /// The collector destroys a draft at its deadline.
    DraftDestroyed,
    /// Two clients get conflicting locks of a file.
    ConflictingLockGranted,
    /// A change does not wait for the leases of other clients.
    LeaseNotAwaited,
    /// A change of a file does not wait for the leases of its directory.
    FileLeaseNotAwaited,
    /// A lease that has no room for all names of a range claims to have them.
    LeasedRangeTooWide,
    /// A change does not wait for the lease that untracked holders share.
    SharedLeaseNotAwaited,
    /// A snapshot appears or vanishes during a lease of its directory.
    CatalogLeaseNotAwaited,
    /// A change does not wait for the path leases of its directory.
    PathLeaseNotAwaited,
    /// A new leader does not wait for the long leases that its predecessor has granted.
    LongLeaseForgotten,
    /// A request does not wait for the owner of a draft.
    DraftNotRecalled,
    /// Blocks become garbage although another file shares them.
    SharedBlocksDiscarded,
    /// The repair of an extent leaves the old blocks in files that share it.
    SharersNotRepaired,
    /// A conversion replaces blocks other than those that its sender has read.
    OutdatedConversionAccepted,
    /// A converted file keeps the space on disks of its old scheme.
    ConvertedSpaceNotCounted,
    /// A step of a transaction counts as done although no shard answered.
    UnansweredStepDone,
    /// A report of totals counts as accepted although the parent's shard did not answer.
    LostReportSettled,
    /// A round of reports counts as complete although the size of a file could not be fetched.
    UnknownSizeForgotten,
    /// A process registers once, even if the registry does not answer.
    RegistrationNotRepeated,
    /// The repairer ignores blocks that were never written.
    MissingBlocksNotRepaired,
    /// The repairer reads how long disks are silent from a map that is fetched only after changes.
    SilenceInOldMap,
    /// A new leader of the coordinator does not continue the transactions of the old one.
    OldTransactionsDropped,
    /// A decision depends on a counter outside of the state.
    HiddenCounter,
    /// A decision depends on a clock while a command is applied.
    ClockRead,
    /// A decision depends on the order of a hash map.
    HashOrder,
    /// A file expires with its last name or old version, although a snapshot holds it.
    HeldFileExpires,
    /// Frozen files keep pointing to a file whose content has been replaced.
    HoldStaysWithFile,
    /// Releasing a snapshot removes entries that a later one still has.
    SharedEntryReleased,
    /// An append stores bytes again that a snapshot holds, and the snapshot shows the new ones.
    ExtendRewritesHeld,
    /// A file that changes in place does not make its name dirty, so the next snapshot misses it.
    ChangedFileNotDirty,
    /// A name that changes between a cut and its recording is missing from the next snapshot.
    ChangeAfterCutForgotten,
}

#[cfg(not(feature = "bugs"))]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

/// A value on which no state machine may depend; always 0 in released programs.
#[cfg(not(feature = "bugs"))]
#[inline(always)]
pub const fn impurity() -> u64 {
    0
}

#[cfg(feature = "bugs")]
mod switch {
    use std::cell::Cell;
    use std::sync::OnceLock;

    use super::Bug;

    /// The bug of all threads, for a process that is a single server.
    static EVERYWHERE: OnceLock<Bug> = OnceLock::new();

    thread_local! {
        static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
        static IMPURITY: Cell<fn() -> u64> = const { Cell::new(|| 0) };
    }

    /// Plants one bug in this thread, or removes it.
    pub fn plant(bug: Option<Bug>) {
        PLANTED.set(bug);
    }

    /// Plants a bug in all threads of this process. Only the first call has an effect.
    pub fn plant_everywhere(bug: Bug) {
        let _ = EVERYWHERE.set(bug); // one is enough
    }

    /// Sets the source of [`impurity`] in this thread.
    pub fn set_impurity(source: fn() -> u64) {
        IMPURITY.set(source);
    }

    pub fn planted(bug: Bug) -> bool {
        PLANTED.get() == Some(bug) || EVERYWHERE.get() == Some(&bug)
    }

    /// A value on which no state machine may depend.
    pub fn impurity() -> u64 {
        IMPURITY.get()()
    }
}

#[cfg(feature = "bugs")]
pub use switch::{impurity, plant, plant_everywhere, planted, set_impurity};
