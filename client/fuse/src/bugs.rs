//! Deliberate bugs, which `chaos/mount-sim` must find. `eggsfuse` cannot be built with them.

/// Whether this build can have a bug.
pub const COMPILED_IN: bool = cfg!(feature = "bugs");

pub static PLANTED: std::sync::OnceLock<MountBug> = std::sync::OnceLock::new();

/// A deliberate bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum MountBug {
    /// `close` does not store.
    FlushDropped,
    /// The mount answers a recall without reading the kernel's queue.
    RecallAnsweredEarly,
    /// The mount does not notice that a writer was killed.
    KillOverlooked,
    /// A replacement puts a new inode under the name.
    EditMakesInode,
    /// Each handle may overwrite stored bytes.
    PolicyIgnored,
    /// An edit is committed without a look at the current content.
    BaseOmitted,
    /// The mount unlocks before it publishes its changes.
    UnlockBeforePublishing,
    /// A new file is hidden under `edit on`.
    EditOnHides,
    /// `fsync` only saves a draft.
    SyncHides,
    /// The kernel keeps its pages when a file follows another host.
    PagesKept,
    /// The kernel learns a larger size while it still has the former last page.
    SizeBeforePages,
    /// A write leaves the pages that a reader has filled just before its `close`.
    DepartedReaderIgnored,
    /// The mount does not keep the collector away from open files.
    OpenFileUnguarded,
    /// `write` checks no quota.
    QuotaIgnored,
    /// The shard may refuse what `write` has accepted.
    AcceptedBytesRefused,
    /// The holder of a delegation does not look at its clock.
    DelegationUsedTooLong,
    /// `fsync` of a directory does not report lost changes.
    LossUnreported,
    /// A request does not wait for the queued changes of its directory.
    QueueOvertaken,
    /// `SEEK_DATA` and `st_blocks` ignore the pages that a mapping has changed.
    MappedBytesHidden,
    /// The mount drops bytes that the cluster has refused.
    RefusedBytesDropped,
    /// The mount goes on accepting writes that the cluster has just refused.
    RefusalForgotten,
    /// A hidden file does not keep other hosts from removing its directory at once.
    EmptyDirectoryUnguarded,
    /// The mount stores the parts of a large append without the turn.
    AppendTorn,
    /// The mount keeps a range that no process holds although another host wants it.
    KeptLockNotReturned,
}

pub(crate) fn planted(bug: MountBug) -> bool {
    COMPILED_IN && PLANTED.get() == Some(&bug)
}
