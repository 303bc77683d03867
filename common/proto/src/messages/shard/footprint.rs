//! What each change reads and alters, as far as clients can observe it.
//!
//! Each request states its [`ChangeFootprint`] beside its struct. Leases, drafts, delegations and
//! the caches of clients follow from that.
//!
//! Rights, quotas, retention locks and the audit log each need a rule of their own for every
//! change. Most changes concern none of them, and the patterns here list those once. A new change
//! does not compile until it joins a pattern, or gets an arm in each of these matches.

use crate::cdc::EntryName;
use crate::{InodeId, Name};

/// The pattern of the changes that alter only transient files, which other clients cannot see.
#[macro_export]
macro_rules! transient_write {
    () => {
        $crate::shard::ShardChange::CreateTransient(_)
            | $crate::shard::ShardChange::CreateWithExtent(_)
            | $crate::shard::ShardChange::Reserve(_)
            | $crate::shard::ShardChange::Preallocate(_)
            | $crate::shard::ShardChange::AddInline(_)
            | $crate::shard::ShardChange::AddHole(_)
            | $crate::shard::ShardChange::AddExtent(_)
            | $crate::shard::ShardChange::ShareExtents(_)
            | $crate::shard::ShardChange::ReplaceBlocks(_)
            | $crate::shard::ShardChange::RestartExtent(_)
            | $crate::shard::ShardChange::CertifyExtent(_)
            | $crate::shard::ShardChange::KeepAlive(_)
            | $crate::shard::ShardChange::Abort(_)
    };
}

/// The pattern of the changes by servers that invalidate no cache of a client.
#[macro_export]
macro_rules! housekeeping {
    () => {
        $crate::shard::ShardChange::DestroyTransient(_)
            | $crate::shard::ShardChange::AbortForeign(_)
            | $crate::shard::ShardChange::DropReference(_)
            | $crate::shard::ShardChange::GarbageErased(_)
            | $crate::shard::ShardChange::AdvanceTime(_)
            | $crate::shard::ShardChange::TraceAncestors(_)
            | $crate::shard::ShardChange::BeginRepair(_)
            | $crate::shard::ShardChange::FinishRepair(_)
            | $crate::shard::ShardChange::MarkBlocks(_)
            | $crate::shard::ShardChange::AssignToHdd(_)
            | $crate::shard::ShardChange::DiscardUnnamed(_)
            | $crate::shard::ShardChange::ReportTrees(_)
            | $crate::shard::ShardChange::SettleTrees(_)
            | $crate::shard::ShardChange::WatchFiles(_)
            | $crate::shard::ShardChange::ReportReferences(_)
            | $crate::shard::ShardChange::SettleReferences(_)
            | $crate::shard::ShardChange::AllowLongLeases(_)
            | $crate::shard::ShardChange::SettleAbandoned(_)
            | $crate::shard::ShardChange::ReleaseSnapshot(_)
            | $crate::shard::ShardChange::QueueVersions(_)
            | $crate::shard::ShardChange::RecordUses(_)
            | $crate::shard::ShardChange::FillFlashQueues(_)
            | $crate::shard::ShardChange::SettleFlashQueues(_)
    };
}

/// The pattern of the changes that make and delete snapshots. They alter no file and no name of the
/// tree itself.
#[macro_export]
macro_rules! snapshot_change {
    () => {
        $crate::shard::ShardChange::BeginSnapshot(_)
            | $crate::shard::ShardChange::UpdateSnapshot(_)
            | $crate::shard::ShardChange::ScheduleSnapshots(_)
            | $crate::shard::ShardChange::ScheduleThinned(_)
            | $crate::shard::ShardChange::FreezeInodes(_)
            | $crate::shard::ShardChange::FreezeAndClean(_)
            | $crate::shard::ShardChange::RecordEntries(_)
            | $crate::shard::ShardChange::StoreDigests(_)
    };
}

/// The pattern of the changes by servers that a shard neither audits nor checks against quotas and
/// retention locks. The CDC does that for a transaction as a whole.
#[macro_export]
macro_rules! server_change {
    () => {
        $crate::housekeeping!()
            | $crate::shard::ShardChange::CreateDirectory(_)
            | $crate::shard::ShardChange::AbandonDirectory(_)
            | $crate::shard::ShardChange::AttachDirectory(_)
            | $crate::shard::ShardChange::LockDentry(_)
            | $crate::shard::ShardChange::ReleaseDentry(_)
            | $crate::shard::ShardChange::DetachDirectory(_)
            | $crate::shard::ShardChange::SettleDirectory(_)
            | $crate::shard::ShardChange::ReviveDirectory(_)
            | $crate::shard::ShardChange::LockVersion(_)
            | $crate::shard::ShardChange::RestoreDentry(_)
            | $crate::shard::ShardChange::AddReference(_)
            | $crate::shard::ShardChange::RemoveDirectory(_)
            | $crate::shard::ShardChange::ConvertExtent(_)
            | $crate::shard::ShardChange::RelinkExtent(_)
            | $crate::shard::ShardChange::Fix(_)
    };
}

/// The pattern of the changes that have a [`to_transaction`](super::ShardChange::to_transaction).
#[macro_export]
macro_rules! local_transaction {
    () => {
        $crate::shard::ShardChange::MakeSubdirectory(_)
            | $crate::shard::ShardChange::RemoveSubdirectory(_)
            | $crate::shard::ShardChange::MoveFile(_)
    };
}

/// The directories whose entries or attributes a change may alter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Touched {
    None,
    One(InodeId),
    /// Several different directories.
    Many(Vec<InodeId>),
    /// Any directory of the shard.
    Any,
}

impl Touched {
    /// The directories that it names. [`Touched::Any`] names none.
    pub fn named(&self) -> &[InodeId] {
        match self {
            Self::None | Self::Any => &[],
            Self::One(dir) => std::slice::from_ref(dir),
            Self::Many(dirs) => dirs,
        }
    }
}

impl FromIterator<InodeId> for Touched {
    fn from_iter<I: IntoIterator<Item = InodeId>>(dirs: I) -> Self {
        let mut dirs = Vec::from_iter(dirs);
        dirs.sort_unstable();
        dirs.dedup();
        match dirs[..] {
            [] => Self::None,
            [dir] => Self::One(dir),
            _ => Self::Many(dirs),
        }
    }
}

/// What the outcome of a change depends on. The change waits for drafts of other clients there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeInput<'a> {
    /// The change never waits for a draft.
    Nothing,
    Entry(InodeId, &'a Name),
    /// Two names, each with its directory.
    Entries([(InodeId, &'a Name); 2]),
    /// All names of a directory.
    Listing(InodeId),
    /// A file or symlink.
    File(InodeId),
}

/// How a change may alter directories.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Alteration<'a> {
    Nothing,
    /// The attributes or policies of a directory, but none of its names.
    Attributes(InodeId),
    /// The snapshots of a directory, but not the directory itself.
    Catalog(InodeId),
    /// One name of a directory.
    Entry(InodeId, &'a Name),
    /// A name that this draft gets.
    PublishedDraft(&'a EntryName, InodeId),
    /// The first name becomes free, and the second one gets its inode.
    Rename([(InodeId, &'a Name); 2]),
    /// A name that is removed together with this directory.
    RemovedDirectory(&'a EntryName, InodeId),
    /// Directories in which the sender makes changes that its own cache has already.
    Claim(Touched),
    /// Anything in one directory, also its place in the tree.
    Directory(InodeId),
    /// Any directory of the shard.
    Anything,
}

/// What a change reads and alters, judged by the request alone. It may name more than necessary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeFootprint<'a> {
    pub alteration: Alteration<'a>,
    /// The file or symlink that it may alter although the name stays. A draft alters the file that
    /// it replaces from the moment it is saved.
    pub file: Option<InodeId>,
    /// The file that it names by number alone. A restricted client sends the
    /// [place](super::FilePlace) of this file along, so that the shard can check its rights.
    pub subject: Option<InodeId>,
    pub input: ChangeInput<'a>,
}

impl<'a> ChangeFootprint<'a> {
    /// The footprint of a change that other clients cannot observe.
    pub const NONE: Self = Self::alters(Alteration::Nothing);

    /// It alters directories, and waits for no draft.
    pub const fn alters(alteration: Alteration<'a>) -> Self {
        Self {
            alteration,
            file: None,
            subject: None,
            input: ChangeInput::Nothing,
        }
    }

    /// It alters a file, and waits for no draft.
    pub fn alters_file(file: InodeId) -> Self {
        Self {
            file: Some(file),
            ..Self::NONE
        }
    }

    /// It needs a right to a file, but alters nothing that other clients can observe.
    pub fn names_file(file: InodeId) -> Self {
        Self {
            subject: Some(file),
            ..Self::NONE
        }
    }

    /// See [`Alteration::Claim`].
    pub fn claims(dirs: impl IntoIterator<Item = InodeId>) -> Self {
        Self::alters(Alteration::Claim(dirs.into_iter().collect()))
    }

    /// It reads and alters one name.
    pub fn edits_name(dir: InodeId, name: &'a Name) -> Self {
        Self {
            input: ChangeInput::Entry(dir, name),
            ..Self::alters(Alteration::Entry(dir, name))
        }
    }

    /// It reads two names, and moves the inode of the first to the second.
    pub fn renames(source: (InodeId, &'a Name), target: (InodeId, &'a Name)) -> Self {
        Self {
            input: ChangeInput::Entries([source, target]),
            ..Self::alters(Alteration::Rename([source, target]))
        }
    }

    /// It reads and alters a file or symlink.
    pub fn edits_file(file: InodeId) -> Self {
        Self {
            file: Some(file),
            input: ChangeInput::File(file),
            ..Self::names_file(file)
        }
    }

    /// It alters the attributes of any kind of inode.
    pub fn edits_inode(inode: InodeId) -> Self {
        match inode.is_directory() {
            true => Self::alters(Alteration::Attributes(inode)),
            false => Self::edits_file(inode),
        }
    }

    /// The directories whose entries or attributes it may alter.
    pub fn touched(&self) -> Touched {
        match self.alteration {
            Alteration::Nothing | Alteration::Catalog(_) => Touched::None,
            Alteration::Attributes(dir)
            | Alteration::Entry(dir, _)
            | Alteration::Directory(dir) => Touched::One(dir),
            Alteration::PublishedDraft(entry, _) => Touched::One(entry.dir),
            Alteration::Rename([(source, _), (target, _)]) if source == target => {
                Touched::One(source)
            }
            Alteration::Rename([(source, _), (target, _)]) => Touched::from_iter([source, target]),
            Alteration::RemovedDirectory(entry, dir) => Touched::from_iter([entry.dir, dir]),
            Alteration::Claim(ref dirs) => dirs.clone(),
            Alteration::Anything => Touched::Any,
        }
    }
}
