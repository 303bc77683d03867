//! Reads of snapshots (ADR 93).

pub(crate) mod capture;
pub(crate) mod catalog;
mod dirty;
pub(crate) mod frozen;
pub(crate) mod listing;
pub(crate) mod visit;

use eggs_proto::InodeId;
use eggs_proto::shard::{InodeImage, ShardQuery as Q};

/// The inode of a query that reads it like any other one, if that inode is read-only.
pub(crate) fn read_only_subject(query: &Q) -> Option<InodeId> {
    let subject = match query {
        Q::List { dir, .. } | Q::Directory { dir } | Q::Versions { dir, .. } | Q::Tree { dir } => {
            dir
        }
        Q::ListSorted(listing) => &listing.dir,
        Q::Stat { inode }
        | Q::ReadLink { inode }
        | Q::GetXattr { inode, .. }
        | Q::ListXattrs { inode }
        | Q::Extents { file: inode, .. } => inode,
        // Their own answers know snapshots.
        Q::Lookup { .. }
        | Q::Walk { .. }
        | Q::Owners { .. }
        | Q::TestLock { .. }
        | Q::Catalog { .. }
        | Q::Schedule { .. }
        | Q::Settings { .. }
        | Q::Policies { .. }
        | Q::Forms { .. }
        | Q::DescribeFrozen { .. }
        | Q::ListFrozen { .. } => return None,
        Q::VisitTransients { .. }
        | Q::VisitDirectories { .. }
        | Q::VisitVersionDirectories { .. }
        | Q::QueuedVersions { .. }
        | Q::VisitFlashQueues { .. }
        | Q::FlashQueue { .. }
        | Q::Uses { .. }
        | Q::VisitFiles { .. }
        | Q::VisitGarbage { .. }
        | Q::VisitCatalogs { .. }
        | Q::VisitSnapshots { .. }
        | Q::HeldSpace { .. }
        | Q::HoldingFiles { .. }
        | Q::ListImages { .. }
        | Q::Subdirectories { .. }
        | Q::FilesOnDisk { .. }
        | Q::Usage
        | Q::Fsck { .. }
        | Q::FsckTrees { .. } => return None,
    };
    Some(*subject).filter(|inode| inode.is_read_only())
}

/// The approximate size of an image in a reply, in bytes.
fn image_bytes(image: &InodeImage) -> usize {
    const ATTRIBUTES_BYTES: usize = 150;
    let xattrs = image.xattrs.iter();
    let sizes = xattrs.map(|xattr| xattr.name.as_bytes().len() + xattr.value.len());
    ATTRIBUTES_BYTES + sizes.sum::<usize>()
}
