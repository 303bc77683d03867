//! Shows a catalog as the directory `.snapshots`. It exists while a snapshot is published.

use crate::query::{Query, QueryContext};
use eggs_proto::shard::{Dentry, GetCatalog, GetSchedule, InodeImage};
use eggs_proto::snapshot::{SnapshotCatalog, SnapshotInfo};
use eggs_proto::{AclKind, Attributes, InodeId, Name, PosixAcl, Refusal, Time};

use crate::records::InodeRecord;
use crate::result::OpResult;
use crate::state::StateReader;

impl Query for GetCatalog {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        read.directory(self.tree)?;
        Ok(read.catalog(self.tree)?)
    }
}

impl Query for GetSchedule {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        read.directory(self.tree)?;
        Ok(read.schedule(self.tree)?)
    }
}

/// The catalog of a directory, if it has a published snapshot.
pub(crate) fn shown_catalog(read: StateReader<'_>, tree: InodeId) -> OpResult<SnapshotCatalog> {
    read.check_shard(tree)?;
    let catalog = read.catalog(tree)?;
    if catalog.published().next().is_none() {
        return Err(Refusal::NotFound.into());
    }
    Ok(catalog)
}

/// The attributes of `.snapshots`. The users that may read its directory may read it.
pub(crate) fn catalog_image(read: StateReader<'_>, tree: InodeId) -> OpResult<InodeImage> {
    let catalog = shown_catalog(read, tree)?;
    let own = InodeRecord::Directory(read.directory(tree)?).attributes(tree);
    let newest = catalog.published().next_back();
    let changed = newest.map_or(own.mtime, |info| info.created.into());
    let attributes = Attributes {
        inode: tree.to_catalog(),
        version: tree.to_catalog(),
        size: catalog.published().count() as u64,
        mode: own.mode & (0o555 | AclKind::Access.mode_bit()),
        mtime: changed,
        ctime: changed,
        atime: changed,
        ..own
    };
    let acl = PosixAcl::decode(&read.acl(tree, own.mode, AclKind::Access)?.0);
    let xattrs =
        Vec::from_iter(acl.and_then(|it| it.with_mode(attributes.mode).to_xattr(AclKind::Access)));
    Ok(InodeImage { attributes, xattrs })
}

/// The dentry `.snapshots` of a directory.
pub(crate) fn catalog_dentry(read: StateReader<'_>, tree: InodeId) -> OpResult<Dentry> {
    Ok(Dentry {
        inode: tree.to_catalog(),
        created: Time(0),
        attributes: Some(catalog_image(read, tree)?.attributes),
    })
}

/// The dentry of a snapshot, by its name or its digest.
pub(crate) fn find_root(read: StateReader<'_>, tree: InodeId, name: &Name) -> OpResult<Dentry> {
    let catalog = shown_catalog(read, tree)?;
    root_dentry(read, catalog.find(name).ok_or(Refusal::NotFound)?)
}

pub(super) fn root_dentry(read: StateReader<'_>, info: &SnapshotInfo) -> OpResult<Dentry> {
    let inode = info.id.root;
    Ok(Dentry {
        inode,
        created: info.created,
        attributes: read.find_frozen(inode)?.map(|root| root.to_stat(inode)),
    })
}
