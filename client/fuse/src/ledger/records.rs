//! What the ledger says about a mount.

use eggs_client::SavedDraft;
use eggs_open_file::{HeldLock, WriteAccess};
use eggs_proto::cdc::EntryName;
use eggs_proto::{Attributes, ContentStamp, Cookie, InodeId};
use serde::{Deserialize, Serialize};

/// The format of the ledger. A daemon cannot take over a mount with another one, so a change costs
/// every user an unmount. The capabilities in `kernel_options` are part of it.
pub(crate) const LEDGER_FORMAT: u32 = 4;

/// What the kernel has offered in FUSE_INIT.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KernelOffer {
    #[serde(with = "postcard::fixint::le")]
    pub(crate) capabilities: u64,
    pub(crate) minor_version: u32,
}

/// What all daemons of one mount share.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MountHeader {
    pub(crate) offer: KernelOffer,
    /// Counts the daemons. Each has its own range of handles.
    pub(crate) generation: u32,
    /// The number by which the shards know the locks of the mount.
    pub(crate) lock_client: u64,
    pub(crate) root: InodeId,
    /// A hash of the options that decide what is mounted.
    pub(crate) terms: u64,
    /// `major:minor` of the file system.
    pub(crate) device: String,
}

/// One fact about the mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LedgerRecord {
    Header(MountHeader),
    Node(u64, NodeRecord),
    Handle(u64, HandleRecord),
    Lock(InodeId, HeldLock),
    /// The mount has acquired this directory, and may have changes of it in memory.
    Delegation(InodeId),
    /// The next `fsync` of this directory fails with this errno.
    Loss(InodeId, i32),
    /// More directories have lost changes than the mount remembers.
    FurtherLosses,
}

/// What a record is about. A new record replaces the one with its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LedgerKey {
    Header,
    Node(u64),
    Handle(u64),
    Lock(InodeId, HeldLock),
    Delegation(InodeId),
    Loss(InodeId),
    FurtherLosses,
}

impl LedgerRecord {
    pub(super) const fn key(&self) -> LedgerKey {
        match *self {
            Self::Header(_) => LedgerKey::Header,
            Self::Node(id, _) => LedgerKey::Node(id),
            Self::Handle(number, _) => LedgerKey::Handle(number),
            Self::Lock(file, lock) => LedgerKey::Lock(file, lock),
            Self::Delegation(dir) => LedgerKey::Delegation(dir),
            Self::Loss(dir, _) => LedgerKey::Loss(dir),
            Self::FurtherLosses => LedgerKey::FurtherLosses,
        }
    }
}

/// One open of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HandleRecord {
    pub(crate) node: u64,
    pub(crate) opener: Option<u32>,
    /// What it is after a crash, unless its node says worse.
    pub(crate) standing: HandleStanding,
}

/// What a handle can still do.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HandleStanding {
    /// All that it was opened for. After a crash, a writer only reads.
    Usable,
    /// It wrote for a daemon that has crashed, and lost nothing. Its next use makes it a writer
    /// again. That use proves that the kernel has got the handle, and is going to release it.
    Dormant(WriteAccess),
    /// It has lost content or a lock. Each use fails with `EIO`.
    Lost,
}

/// What is left of an open file after a crash.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum NodeRecord {
    /// The cluster has all that readers have seen.
    Stored(StoredContent, WritersEnding),
    /// Readers may have seen content that only the daemon had. The next one ends the draft.
    Unsaved(InodeId, Option<SavedDraft>),
    /// The same for a new file without a draft, whose transient file has reserved its name.
    Reserved(InodeId, Cookie),
}

/// An open file whose content the cluster has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredContent {
    pub(crate) attributes: Attributes,
    pub(crate) place: EntryName,
    /// The inode to read from, and what of it.
    pub(crate) base: (InodeId, ContentStamp),
}

/// What a crash does to the writers of stored content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WritersEnding {
    Continue,
    /// They have begun to replace an empty file. They can close it, but not write.
    Stop,
    /// Their last appends are gone.
    Lose,
}
