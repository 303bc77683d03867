//! Which rights each request needs.
//!
//! The matches list every request, so a new one does not compile until its rights are decided.

use eggs_proto::block::{BlockRequest, ReadBlock, ReadBlocks};
use eggs_proto::cdc::{CdcOperation, CdcRequest, EntryName};
use eggs_proto::shard::{
    CommitContent, CreateSymlink, CreateTransient, CreateWithExtent, DescribeDirectory,
    DescribeFrozen, DiscardVersion, DraftTerms, GetCatalog, GetDirectorySettings, GetForms,
    GetPolicies, GetSchedule, GetTreeTotals, GetXattr, HardLink, LeaseRequest, ListDirectory,
    ListExtents, ListFrozen, ListImages, ListVersions, ListXattrs, LockKind, LockRange, LockSpace,
    LookupName, MarkDeleted, PreallocateExtents, Publish, PublishTarget, QueryRoute, ReadLink,
    ReadLogRequest, RemoveXattr, RenewDraft, Replace, ReserveFiles, ReserveName, SaveDraft,
    SetAttributes, SetLocks, SetXattr, ShardChange as C, ShardQuery as Q, ShardRequest,
    SnapshotUpdate, StatInode, TestLock, UnlinkFile, UpdateSnapshot, WalkPath,
};
use eggs_proto::{
    AccessRight, AttributeChange, Cookie, InodeId, Name, NewAttributes, NewTime, Ownership,
    SpecialKind, XattrName, XattrNamespace, server_change,
};

use AccessNeed::{Directory, Inode, Owner, Unrestricted};
use AccessRight::{Read, Write};
use eggs_proto::DirectoryUse::{self, Change, List, Search};

/// A right that a request needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessNeed {
    /// A right in a directory, and the permission to search the directories above it.
    Directory(InodeId, AccessRight),
    /// The mode of a directory permits this.
    Mode(InodeId, DirectoryUse),
    /// A right to an inode: to a directory as above, to a file in the directory that holds it. The
    /// cookie opens a file that is being written. A request has at most one such need.
    Inode(InodeId, InodeUse, Option<Cookie>),
    /// Files may belong to this user.
    Owner(u32),
    /// A new file may have this group and mode.
    NewMode(Ownership),
    /// A file may get this mode.
    FileMode(u32),
    /// An inode may get this group.
    Group(InodeId, u32),
    /// A new file may take this name, or is the next version of the file that has it.
    Place(EntryName, Ownership),
    /// A draft for this file may have this ownership. It keeps it if it is set aside.
    Draft(InodeId, Ownership),
    /// The sticky bit does not protect this name.
    Displace(EntryName),
    /// The sticky bit of a directory does not protect this old version.
    Restore(InodeId, InodeId),
    /// This file may get another name.
    Link(InodeId),
    /// If this name refers to a directory, that may get another parent.
    Reparent(EntryName),
    /// An attribute with this name may be read.
    ReadXattr(XattrName),
    /// An attribute with this name may be set or removed.
    WriteXattr(InodeId, XattrName),
    /// This number is a delete marker of the name, and the sticky bit protects no old version.
    Marker(EntryName, InodeId),
    /// Servers check no modes for the identity.
    IgnoresModes,
    /// Restricted clients have no right to this.
    Unrestricted,
}

/// What a request does with an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InodeUse {
    /// It reads attributes.
    Attributes,
    /// It reads the content, or the value of an extended attribute.
    Content,
    /// It uses a lock that needs no right to write. The client may have opened the file either way.
    Lock,
    /// It changes the content, or keeps other clients from changing it.
    Write,
    /// It sets both times to now, which each writer may.
    Touch,
    /// It changes an attribute `user.*`. Each writer may, except on a sticky directory.
    Annotate,
    /// It changes what only the owner may.
    Change,
}

impl InodeUse {
    /// The use of reading the value of this extended attribute.
    pub fn of_xattr_value(name: &XattrName) -> Self {
        match name.namespace() {
            XattrNamespace::Acl | XattrNamespace::Security => Self::Attributes,
            XattrNamespace::User | XattrNamespace::Trusted | XattrNamespace::Unknown => {
                Self::Content
            }
        }
    }

    /// The right that the directory of the inode has to give.
    pub const fn right(self) -> AccessRight {
        match self {
            Self::Attributes | Self::Content | Self::Lock => Read,
            Self::Write | Self::Touch | Self::Annotate | Self::Change => Write,
        }
    }
}

fn to_use_dir(dir: InodeId, used: DirectoryUse) -> Vec<AccessNeed> {
    let right = if used == Change { Write } else { Read };
    vec![Directory(dir, right), AccessNeed::Mode(dir, used)]
}

/// The needs of a request that may remove or replace these names.
fn to_displace<'a>(dir: InodeId, names: impl IntoIterator<Item = &'a Name>) -> Vec<AccessNeed> {
    let mut needs = to_use_dir(dir, Change);
    let names = names.into_iter().cloned();
    needs.extend(names.map(|name| AccessNeed::Displace(EntryName { dir, name })));
    needs
}

/// The needs of a request that writes a file, but changes no name of the directory.
fn writes_below(dir: InodeId) -> Vec<AccessNeed> {
    vec![Directory(dir, Write), AccessNeed::Mode(dir, Search)]
}

/// The needs of a request that publishes new content under a name.
fn to_publish(dir: InodeId, name: &Name, attributes: &NewAttributes) -> Vec<AccessNeed> {
    let (name, new) = (name.clone(), attributes.into());
    let place = AccessNeed::Place(EntryName { dir, name }, Ownership::clone(&new));
    [writes_below(dir), vec![AccessNeed::NewMode(new), place]].concat()
}

/// The needs of a request that replaces the content of a file, which then stays in `dir`.
fn to_replace_content(file: InodeId, dir: InodeId) -> Vec<AccessNeed> {
    [vec![Inode(file, InodeUse::Write, None)], writes_below(dir)].concat()
}

/// The needs of a request that says what a draft is meant for.
fn of_terms(terms: &DraftTerms) -> Vec<AccessNeed> {
    match terms.replaces {
        Some(file) => to_replace_content(file, terms.place.dir),
        None => to_use_dir(terms.place.dir, Change),
    }
}

/// Returns true if only a writer may take this lock. Any open file may take a `flock`.
fn is_for_writers(lock: &LockRange) -> bool {
    match lock.space {
        LockSpace::Flock => false,
        LockSpace::Record => lock.kind == LockKind::Exclusive,
        LockSpace::Turn => true,
        LockSpace::Open | LockSpace::Recall => false,
    }
}

pub fn of_shard(request: &ShardRequest) -> Vec<AccessNeed> {
    match request {
        ShardRequest::Leases(_)
        | ShardRequest::QuietShards
        | ShardRequest::ReadLog(ReadLogRequest::List)
        | ShardRequest::Change {
            client: Some(_), ..
        }
        | ShardRequest::Query {
            route: QueryRoute::DelegationHolder(_),
            ..
        } => vec![Unrestricted],
        ShardRequest::Query { query, .. } => of_query(query),
        ShardRequest::Change { change, .. } => of_change(change),
        ShardRequest::Lease(LeaseRequest { dir, .. }) => to_use_dir(*dir, List),
        ShardRequest::Quotas(dir) => to_use_dir(*dir, Search),
        // Only the owner of drafts knows its number.
        ShardRequest::AwaitRecall(_) => Vec::new(),
        // A false report only delays an expiry, and its answer tells nothing about the file.
        ShardRequest::ReadLog(ReadLogRequest::Report(_)) => Vec::new(),
    }
}

fn of_query(query: &Q) -> Vec<AccessNeed> {
    match query {
        // A walk leads only downwards. The shard ends it where a mode could forbid it.
        Q::Lookup(LookupName { dir, .. })
        | Q::Walk(WalkPath { dir, .. })
        | Q::Tree(GetTreeTotals { dir }) => to_use_dir(*dir, Search),
        Q::List(ListDirectory { dir, .. }) | Q::Versions(ListVersions { dir, .. }) => {
            to_use_dir(*dir, List)
        }
        // The shard leaves out the values of files that the client may not read.
        Q::ListSorted(listing) => {
            let xattr = AccessNeed::ReadXattr(listing.xattr.clone());
            [to_use_dir(listing.dir, List), vec![xattr]].concat()
        }
        Q::Catalog(GetCatalog { tree }) | Q::Schedule(GetSchedule { tree }) => {
            to_use_dir(*tree, List)
        }
        // They tell extended attributes and digests, whatever the modes of the files are.
        Q::ListFrozen(ListFrozen { dir, .. })
        | Q::ListImages(ListImages {
            dir, unless: None, ..
        }) => vec![AccessNeed::IgnoresModes, Directory(*dir, Read)],
        Q::ListImages(ListImages {
            unless: Some(_), ..
        }) => vec![Unrestricted],
        Q::DescribeFrozen(DescribeFrozen { inodes }) => match inodes[..] {
            // The shard leaves out what the modes of the files may hide.
            [dir] if dir.is_directory() => vec![Directory(dir, Read)],
            [inode] => vec![
                AccessNeed::IgnoresModes,
                Inode(inode, InodeUse::Content, None),
            ],
            _ => vec![Unrestricted],
        },
        Q::Directory(DescribeDirectory { dir })
        | Q::Settings(GetDirectorySettings { dir })
        | Q::Policies(GetPolicies { dir })
        | Q::Forms(GetForms { dir }) => {
            vec![Directory(*dir, Read)]
        }
        // The shard leaves out values of extended attributes that the client may not read.
        Q::Stat(StatInode { inode })
        | Q::ReadLink(ReadLink { inode })
        | Q::ListXattrs(ListXattrs { inode }) => {
            vec![Inode(*inode, InodeUse::Attributes, None)]
        }
        Q::GetXattr(GetXattr { inode, name }) => vec![
            Inode(*inode, InodeUse::of_xattr_value(name), None),
            AccessNeed::ReadXattr(name.clone()),
        ],
        Q::Extents(ListExtents { file, cookie, .. }) => {
            vec![Inode(*file, InodeUse::Content, *cookie)]
        }
        Q::TestLock(TestLock { file, .. }) => vec![Inode(*file, InodeUse::Lock, None)],
        // They concern the whole shard.
        Q::VisitTransients(_)
        | Q::VisitDirectories(_)
        | Q::VisitVersionDirectories(_)
        | Q::QueuedVersions(_)
        | Q::VisitFlashQueues(_)
        | Q::FlashQueue(_)
        | Q::Uses(_)
        | Q::VisitFiles(_)
        | Q::VisitGarbage(_)
        | Q::Owners(_)
        | Q::FilesOnDisk(_)
        | Q::VisitCatalogs(_)
        | Q::VisitSnapshots(_)
        | Q::HeldSpace(_)
        | Q::HoldingFiles(_)
        | Q::Subdirectories(_)
        | Q::Usage(_)
        | Q::Fsck(_)
        | Q::FsckTrees(_) => vec![Unrestricted],
    }
}

pub(super) fn of_change(change: &C) -> Vec<AccessNeed> {
    match change {
        // The file gets its owner when it is published.
        C::CreateTransient(CreateTransient { dir, .. })
        | C::CreateWithExtent(CreateWithExtent { dir, .. })
        | C::Preallocate(PreallocateExtents { dir, .. })
        | C::Reserve(ReserveFiles { dir, .. }) => writes_below(*dir),
        C::CreateFile(file) => to_publish(file.dir, &file.name, &file.attributes),
        C::Symlink(CreateSymlink {
            dir, attributes, ..
        }) => match SpecialKind::of_mode(attributes.mode) {
            None | Some(SpecialKind::Fifo | SpecialKind::Socket) => {
                [to_use_dir(*dir, Change), vec![Owner(attributes.uid)]].concat()
            }
            // A device gives its owner a way around the permissions of another host.
            Some(SpecialKind::CharacterDevice | SpecialKind::BlockDevice) => vec![Unrestricted],
        },
        C::Publish(Publish {
            target, attributes, ..
        }) => match target {
            PublishTarget::Name { dir, name, .. } | PublishTarget::Version { dir, name, .. } => {
                to_publish(*dir, name, attributes)
            }
        },
        C::Commit(commit @ CommitContent { draft: None, .. }) => match commit.change.place() {
            None => vec![Inode(commit.file, InodeUse::Write, None)],
            Some(place) => to_replace_content(commit.file, place.dir),
        },
        C::SaveDraft(SaveDraft {
            attributes, terms, ..
        }) => {
            let new = attributes.into();
            let owner = match terms.replaces {
                Some(file) => AccessNeed::Draft(file, Ownership::clone(&new)),
                None => Owner(attributes.uid),
            };
            [of_terms(terms), vec![AccessNeed::NewMode(new), owner]].concat()
        }
        C::RenewDraft(RenewDraft { terms, .. }) => of_terms(terms),
        C::SetLocks(SetLocks { file, locks, .. }) => {
            if locks.is_empty() {
                Vec::new() // a client that has lost its rights may still unlock
            } else if locks.iter().any(is_for_writers) {
                vec![Inode(*file, InodeUse::Write, None)]
            } else {
                vec![Inode(*file, InodeUse::Lock, None)]
            }
        }
        C::ReserveName(ReserveName { dir, .. }) => to_use_dir(*dir, Change),
        C::ExpireFile(_) => vec![Unrestricted],
        C::Unlink(UnlinkFile { dir, name, .. }) => to_displace(*dir, [name]),
        C::HardLink(HardLink {
            dir, name, file, ..
        }) => [to_displace(*dir, [name]), vec![AccessNeed::Link(*file)]].concat(),
        C::Undelete(old) => {
            let restore = AccessNeed::Restore(old.dir, old.inode);
            [to_displace(old.dir, [&old.name]), vec![restore]].concat()
        }
        C::MarkDeleted(MarkDeleted { dir, name, .. }) => to_displace(*dir, [name]),
        // Discarding a file ends the hold of a versioned bucket on it.
        C::DiscardVersion(DiscardVersion {
            dir, name, inode, ..
        }) => {
            let (dir, name) = (*dir, name.clone());
            let marker = AccessNeed::Marker(EntryName { dir, name }, *inode);
            [to_use_dir(dir, Change), vec![marker]].concat()
        }
        C::Rename(rename) => to_displace(rename.dir, [&rename.source, &rename.target]),
        C::SetAttributes(SetAttributes { inode, change }) => {
            let file_mode = change.mode.filter(|_| !inode.is_directory());
            let now = Some(NewTime::Now);
            let touch = AttributeChange {
                mtime: now,
                atime: now,
                ..AttributeChange::default()
            };
            let used = match *change == touch {
                true => InodeUse::Touch,
                false => InodeUse::Change,
            };
            let needs = [
                Some(Inode(*inode, used, None)),
                change.uid.map(Owner),
                change.gid.map(|gid| AccessNeed::Group(*inode, gid)),
                file_mode.map(AccessNeed::FileMode),
            ];
            needs.into_iter().flatten().collect()
        }
        C::SetXattr(SetXattr { inode, name, .. }) | C::RemoveXattr(RemoveXattr { inode, name }) => {
            let used = match name.namespace() == XattrNamespace::User {
                true => InodeUse::Annotate,
                false => InodeUse::Change,
            };
            vec![
                Inode(*inode, used, None),
                AccessNeed::WriteXattr(*inode, name.clone()),
            ]
        }
        // The other file becomes readable.
        C::ShareExtents(share) => vec![Inode(share.from, InodeUse::Content, share.from_cookie)],
        // The shard compares the cookie, which only the writer of the file knows.
        C::AddInline(_)
        | C::AddHole(_)
        | C::AddExtent(_)
        | C::ReplaceBlocks(_)
        | C::RestartExtent(_)
        | C::CertifyExtent(_)
        | C::KeepAlive(_)
        | C::Commit(CommitContent { draft: Some(_), .. })
        | C::EndDraft(_)
        | C::Abort(_) => Vec::new(),
        // Old versions must survive a stolen credential.
        C::SetPolicy(_) | C::ClearPolicy(_) => vec![Unrestricted],
        // A mirror holds what it sends.
        C::UpdateSnapshot(UpdateSnapshot {
            snapshot,
            update: SnapshotUpdate::Hold(_) | SnapshotUpdate::Release(_),
        }) => vec![AccessNeed::IgnoresModes, Directory(snapshot.tree, Read)],
        // Snapshots must survive a theft, too. And making one delays all writers of the cluster.
        eggs_proto::snapshot_change!() => vec![Unrestricted],
        // One denied change would lose all later ones, which programs take for done.
        C::Delegate(_) | C::Delegation(_) => vec![Unrestricted],
        eggs_proto::local_transaction!() => change
            .to_transaction()
            .as_ref()
            .map_or(vec![Unrestricted], of_transaction),
        // Only servers make these changes.
        server_change!() | C::BeginCollect(_) | C::CollectVersion(_) => vec![Unrestricted],
    }
}

pub fn of_cdc(request: &CdcRequest) -> Vec<AccessNeed> {
    match request {
        CdcRequest::Run { operation, .. } => of_transaction(operation),
        CdcRequest::Status | CdcRequest::Fsck { .. } | CdcRequest::FixParent { .. } => {
            vec![Unrestricted]
        }
    }
}

fn of_transaction(operation: &CdcOperation) -> Vec<AccessNeed> {
    let displaced = |entry: &EntryName| to_displace(entry.dir, [&entry.name]);
    match operation {
        CdcOperation::MakeDirectory {
            entry, attributes, ..
        } => [to_use_dir(entry.dir, Change), vec![Owner(attributes.uid)]].concat(),
        CdcOperation::UndeleteDirectory { entry, inode, .. } => [
            to_use_dir(entry.dir, Change),
            vec![AccessNeed::Restore(entry.dir, *inode)],
        ]
        .concat(),
        CdcOperation::RemoveDirectory { entry, .. } => displaced(entry),
        CdcOperation::Rename {
            source,
            target,
            replace,
        } => {
            let exchanged = (*replace == Replace::Exchange).then_some(target);
            let moved = [source]
                .into_iter()
                .chain(exchanged)
                .filter(|_| source.dir != target.dir);
            let moved = moved.cloned().map(AccessNeed::Reparent).collect();
            [displaced(source), displaced(target), moved].concat()
        }
        // A second name gives the same rights to the file as the first one.
        CdcOperation::Link {
            file,
            source,
            target,
        } => {
            let link = vec![AccessNeed::Link(*file)];
            [
                writes_below(source.dir),
                to_use_dir(target.dir, Change),
                link,
            ]
            .concat()
        }
        // No current name changes, so the mode of the directory does not matter.
        CdcOperation::SetAside { place, .. } => vec![Directory(place.dir, Write)],
    }
}

/// Returns true if restricted clients may send this request to a disk.
pub fn permits_block(request: &BlockRequest) -> bool {
    match request {
        // They need a capability of a shard, or the checksum that only a shard tells.
        BlockRequest::Write(_) | BlockRequest::WriteMany(_) | BlockRequest::Erase(_) => true,
        BlockRequest::Read(ReadBlock { checksum, .. }) => checksum.is_some(),
        BlockRequest::ReadMany(ReadBlocks { ranges, .. }) => {
            ranges.iter().all(|it| it.checksum.is_some())
        }
        // The disk checks the block itself, and answers the same in any case.
        BlockRequest::Report(_) => true,
        // It returns the checksum.
        BlockRequest::Check(_)
        | BlockRequest::List(_)
        | BlockRequest::Locate(_)
        | BlockRequest::Describe(_)
        | BlockRequest::StoreForwards(_)
        | BlockRequest::ReadForwards(_)
        | BlockRequest::Damaged(_) => false,
    }
}
