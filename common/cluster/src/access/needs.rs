//! Which rights each request needs.
//!
//! The matches list every request, so a new one does not compile until its rights are decided.

use eggs_proto::block::BlockRequest;
use eggs_proto::cdc::{CdcOperation, CdcRequest, EntryName};
use eggs_proto::registry::RegistryRequest;
use eggs_proto::shard::{
    AddName, CreateFile, CreateSymlink, CreateTransient, CreateWithExtent, HoldRequest,
    LeaseRequest, Publish, PublishTarget, RemoveXattr, RenameDentry, ReserveFiles, ReserveName,
    SetAttributes, SetXattr, ShardChange as C, ShardQuery as Q, ShardRequest, ShareExtents,
    UndeleteFile, UnlinkFile,
};
use eggs_proto::{AccessRight, Cookie, InodeId, NewAttributes, SpecialKind};

use AccessNeed::{Directory, Inode, Owner, Unrestricted};
use AccessRight::{Read, Write};

/// A right that a request needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessNeed {
    /// A right in a directory.
    Directory(InodeId, AccessRight),
    /// A right to an inode: to a directory as above, to a file in the directory that holds it. The
    /// cookie opens a file that is being written.
    Inode(InodeId, AccessRight, Option<Cookie>),
    /// Files may belong to this user.
    Owner(u32),
    /// Restricted clients have no right to this.
    Unrestricted,
}

/// What a request to a shard needs.
pub fn of_shard(request: &ShardRequest) -> Vec<AccessNeed> {
    match request {
        ShardRequest::Query(query)
        | ShardRequest::QueryAny(query)
        | ShardRequest::QueryPlaced { query, .. } => vec![of_query(query)],
        ShardRequest::Change { change, .. } | ShardRequest::ChangePlaced { change, .. } => {
            of_change(change)
        }
        ShardRequest::Lease(LeaseRequest { dir, .. }) => vec![Directory(*dir, Read)],
        ShardRequest::HoldName(HoldRequest { dir, .. }) => vec![Directory(*dir, Write)],
        ShardRequest::ChangeFor { .. } => vec![Unrestricted],
    }
}

fn of_query(query: &Q) -> AccessNeed {
    match query {
        // A walk leads only downwards.
        Q::Lookup { dir, .. }
        | Q::List { dir, .. }
        | Q::Walk { dir, .. }
        | Q::Directory { dir }
        | Q::DirectoryAtLevel { dir, .. }
        | Q::Snapshots { dir, .. }
        | Q::Tree { dir } => Directory(*dir, Read),
        Q::Stat { inode }
        | Q::ReadLink { inode }
        | Q::GetXattr { inode, .. }
        | Q::ListXattrs { inode } => Inode(*inode, Read, None),
        Q::Extents { file, cookie, .. } => Inode(*file, Read, *cookie),
        // They concern the whole shard.
        Q::VisitTransients { .. }
        | Q::VisitDirectories { .. }
        | Q::VisitFiles { .. }
        | Q::VisitGarbage { .. }
        | Q::FilesOnService { .. }
        | Q::Usage
        | Q::Audit { .. }
        | Q::AuditTrees { .. } => Unrestricted,
    }
}

fn of_change(change: &C) -> Vec<AccessNeed> {
    let new = |dir: &InodeId, attributes: &NewAttributes| {
        vec![Directory(*dir, Write), Owner(attributes.uid)]
    };
    match change {
        C::CreateTransient(CreateTransient {
            dir, attributes, ..
        })
        | C::CreateWithExtent(CreateWithExtent {
            dir, attributes, ..
        })
        | C::CreateFile(CreateFile {
            dir, attributes, ..
        }) => new(dir, attributes),
        C::Symlink(CreateSymlink {
            dir, attributes, ..
        }) => match SpecialKind::of_mode(attributes.mode) {
            None | Some(SpecialKind::Fifo | SpecialKind::Socket) => new(dir, attributes),
            // A device gives its owner a way around the permissions of another host.
            Some(SpecialKind::CharacterDevice | SpecialKind::BlockDevice) => vec![Unrestricted],
        },
        C::Publish(Publish {
            target, attributes, ..
        }) => match target {
            PublishTarget::Name { dir, .. }
            | PublishTarget::Version { dir, .. }
            | PublishTarget::Content { dir, .. } => new(dir, attributes),
        },
        C::Reserve(ReserveFiles { dir, .. })
        | C::ReserveName(ReserveName { dir, .. })
        | C::Unlink(UnlinkFile { dir, .. })
        | C::AddName(AddName { dir, .. })
        | C::Rename(RenameDentry { dir, .. })
        | C::Undelete(UndeleteFile { dir, .. }) => vec![Directory(*dir, Write)],
        C::SetAttributes(SetAttributes { inode, change }) => {
            let owner = change.uid.map(Owner);
            let inode = Inode(*inode, Write, None);
            std::iter::once(inode).chain(owner).collect()
        }
        C::SetXattr(SetXattr { inode, .. }) | C::RemoveXattr(RemoveXattr { inode, .. }) => {
            vec![Inode(*inode, Write, None)]
        }
        // The other file becomes readable.
        C::ShareExtents(ShareExtents { from, .. }) => vec![Inode(*from, Read, None)],
        // The shard compares the cookie, which only the writer of the file knows.
        C::AddInline(_)
        | C::AddHole(_)
        | C::AddExtent(_)
        | C::ReplaceBlocks(_)
        | C::CertifyExtent(_)
        | C::KeepAlive(_)
        | C::Scrap(_) => Vec::new(),
        // Old versions must survive a stolen credential.
        C::SetPolicy(_) | C::ClearPolicy(_) => vec![Unrestricted],
        // Only servers make these changes.
        C::DestroyTransient(_)
        | C::CollectSnapshot(_)
        | C::BeginCollect(_)
        | C::ScrapForeign(_)
        | C::RemoveDirectory(_)
        | C::GarbageErased(_)
        | C::CreateDirectory(_)
        | C::AbandonDirectory(_)
        | C::LinkDirectory(_)
        | C::LockDentry(_)
        | C::ReleaseDentry(_)
        | C::DetachDirectory(_)
        | C::SettleDirectory(_)
        | C::ReviveDirectory(_)
        | C::LockVersion(_)
        | C::RestoreDentry(_)
        | C::Repair(_)
        | C::ReportTrees(_)
        | C::SettleTrees(_)
        | C::AdvanceTime(_)
        | C::BeginHeal(_)
        | C::FinishHeal(_)
        | C::AddReference(_)
        | C::DropReference(_)
        | C::ReportReferences(_)
        | C::AssignToHdd(_)
        | C::SettleReferences(_) => vec![Unrestricted],
    }
}

/// What a request to the coordinator needs.
pub fn of_cdc(request: &CdcRequest) -> Vec<AccessNeed> {
    let CdcRequest::Run { operation, .. } = request else {
        return match request {
            CdcRequest::Run { .. } => Vec::new(),
            CdcRequest::Status | CdcRequest::Audit { .. } | CdcRequest::RepairParent { .. } => {
                vec![Unrestricted]
            }
        };
    };
    let changed = |entry: &EntryName| Directory(entry.dir, Write);
    match operation {
        CdcOperation::MakeDirectory { entry, attributes } => {
            vec![changed(entry), Owner(attributes.uid)]
        }
        CdcOperation::RemoveDirectory { entry } | CdcOperation::UndeleteDirectory { entry, .. } => {
            vec![changed(entry)]
        }
        // A second name gives the same rights to the file as the first one.
        CdcOperation::Rename { source, target, .. } | CdcOperation::Link { source, target, .. } => {
            vec![changed(source), changed(target)]
        }
    }
}

/// Returns true if restricted clients may send this request to the registry.
pub const fn permits_registry(request: &RegistryRequest) -> bool {
    match request {
        RegistryRequest::Map { .. }
        | RegistryRequest::RenewIdentity { .. }
        | RegistryRequest::RateShare { .. } => true,
        RegistryRequest::Keys
        | RegistryRequest::RegisterNode { .. }
        | RegistryRequest::Heartbeat { .. }
        | RegistryRequest::SetServiceState { .. }
        | RegistryRequest::Health
        | RegistryRequest::Claim { .. }
        | RegistryRequest::Members { .. }
        | RegistryRequest::Retire { .. }
        | RegistryRequest::Space { .. }
        | RegistryRequest::Pace { .. }
        | RegistryRequest::Disks
        | RegistryRequest::Succeed { .. }
        | RegistryRequest::Confirm { .. }
        | RegistryRequest::Schemes { .. }
        | RegistryRequest::MetricsAddress { .. }
        | RegistryRequest::RootSchemes { .. }
        | RegistryRequest::SetQuota { .. }
        | RegistryRequest::Program { .. }
        | RegistryRequest::Upgrade
        | RegistryRequest::RaiseLevel { .. }
        | RegistryRequest::Identities
        | RegistryRequest::IssueIdentity { .. }
        | RegistryRequest::Settings
        | RegistryRequest::ChangeSetting { .. }
        | RegistryRequest::Work
        | RegistryRequest::ReportWork { .. }
        | RegistryRequest::RevokeIdentity { .. } => false,
    }
}

/// Returns true if restricted clients may send this request to a block service.
pub const fn permits_block(request: &BlockRequest) -> bool {
    match request {
        // They need a certificate of a shard, or the checksum that only a shard tells.
        BlockRequest::Write { .. } | BlockRequest::Erase { .. } | BlockRequest::ReadKnown { .. } => {
            true
        }
        // The service checks the block itself, and answers the same in any case.
        BlockRequest::Report { .. } => true,
        BlockRequest::Read { .. }
        // It tells the checksum.
        | BlockRequest::Check { .. }
        | BlockRequest::List { .. }
        | BlockRequest::Locate { .. }
        | BlockRequest::Damaged { .. } => false,
    }
}
