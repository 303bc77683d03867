//! Answers the ordinary queries for frozen inodes and for directories `.snapshots`.

use std::ops::Range;

use crate::query::{Query, QueryContext};
use eggs_proto::shard::{
    Dentry, DescribeFrozen, DirectoryInfo, ExtentPage, InodeImage, ListDirectory, ListExtents,
    ListingPage, SortedListing, SortedPage,
};
use eggs_proto::snapshot::FROZEN_BATCH_MAX;
use eggs_proto::tree::{TreeSums, TreeTotals};
use eggs_proto::{
    AclKind, ContentStamp, EncodedAcl, Extent, ExtentBody, InodeId, InvalidArgument, Name,
    NameHash, Refusal, Time, XattrName,
};

use super::catalog::{catalog_image, find_root, shown_catalog};
use super::{image_bytes, listing};
use crate::queries::extents;
use crate::queries::page::ReplyPage;
use crate::records::snapshot::{EntryRecord, FrozenBody, frozen_attributes};
use crate::result::OpResult;
use crate::state::StateReader;

pub(crate) fn list_extents(read: StateReader<'_>, query: &ListExtents) -> OpResult<ExtentPage> {
    let version = query.file;
    if query.version.is_some_and(|wanted| wanted != version) {
        return Err(Refusal::NoVersion.into());
    }
    let (page, size) = read_extents(read, query.file, query.offset, query.limit)?;
    Ok(ExtentPage {
        extents: page.entries,
        more: page.more,
        content: ContentStamp { version, size },
    })
}

pub(crate) fn list_directory(
    read: StateReader<'_>,
    query: &ListDirectory,
) -> OpResult<ListingPage> {
    let (after, last) = (query.after.as_ref(), NameHash(u64::MAX));
    let ReplyPage { entries, more, .. } =
        listing::read_hashed(read, query.dir, after, last, query.limit)?;
    Ok(ListingPage { entries, more })
}

pub(crate) fn list_sorted(read: StateReader<'_>, query: &SortedListing) -> OpResult<SortedPage> {
    let own = read_directory_image(read, query.dir)?;
    let page = listing::list_sorted(read, query)?;
    Ok(SortedPage {
        own: own.attributes,
        own_xattr: take_xattr(own, &query.xattr),
        entries: page.entries,
        more: page.more,
    })
}

pub(crate) fn describe_directory(read: StateReader<'_>, dir: InodeId) -> OpResult<DirectoryInfo> {
    let own = read_directory_image(read, dir)?;
    Ok(DirectoryInfo {
        attributes: own.attributes,
        parent: find_parent(read, dir)?,
        policies: Vec::new(),
        removed: false,
        acl: access_acl(own),
        versions: 0,
        has_retention_lock: false,
    })
}

pub(crate) fn sum_totals(read: StateReader<'_>, dir: InodeId) -> OpResult<TreeTotals> {
    Ok(TreeTotals {
        current: sum_tree(read, dir)?,
        old: TreeSums::default(),
    })
}

/// Like [`read_image`], but it refuses a file.
pub(crate) fn read_directory_image(read: StateReader<'_>, dir: InodeId) -> OpResult<InodeImage> {
    match dir.is_directory() {
        true => read_image(read, dir),
        false => Err(Refusal::NotDirectory.into()),
    }
}

/// The attributes of a read-only inode, with its own number.
pub(crate) fn read_image(read: StateReader<'_>, id: InodeId) -> OpResult<InodeImage> {
    if let Some(tree) = id.catalog_owner() {
        return catalog_image(read, tree);
    }
    let record = read.frozen(id)?;
    Ok(InodeImage {
        attributes: record.to_stat(id),
        ..record.image
    })
}

/// The dentry of a name in a read-only directory.
pub(crate) fn find_dentry(read: StateReader<'_>, id: InodeId, name: &Name) -> OpResult<Dentry> {
    if let Some(tree) = id.catalog_owner() {
        return find_root(read, tree, name);
    }
    let dir = read.frozen_directory(id)?;
    let found = read.last_entry(dir.series, name, dir.number)?;
    let found = found.and_then(|entry| dir.select_entry(entry));
    describe_entry(read, found.ok_or(Refusal::NotFound)?.record)
}

/// The dentry of an entry, with attributes if its inode is on this shard.
pub(super) fn describe_entry(read: StateReader<'_>, entry: EntryRecord) -> OpResult<Dentry> {
    let inode = entry.inode;
    let source = match entry.source {
        None if inode.shard() == read.shard => {
            (read.find_frozen(inode)?).map(|found| found.image.attributes)
        }
        known => known,
    };
    Ok(Dentry {
        inode,
        created: Time(0),
        attributes: source.map(|source| frozen_attributes(inode, source)),
    })
}

impl Query for DescribeFrozen {
    fn answer(&self, read: StateReader<'_>, _: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let inodes = &self.inodes;
        if inodes.len() > FROZEN_BATCH_MAX {
            return Err(InvalidArgument::List.into());
        }
        let mut page = ReplyPage::new(u32::MAX);
        for id in inodes {
            let record = read.frozen(*id)?;
            let bytes = image_bytes(&record.image);
            if page.add_entry(record.into_details(*id), bytes).is_break() {
                break;
            }
        }
        Ok(page.entries)
    }
}

pub(crate) fn take_xattr(image: InodeImage, name: &XattrName) -> Option<Vec<u8>> {
    let found = image.xattrs.into_iter().find(|xattr| xattr.name == *name);
    found.map(|xattr| xattr.value)
}

pub(crate) fn access_acl(image: InodeImage) -> EncodedAcl {
    EncodedAcl(take_xattr(image, &AclKind::Access.to_name()).unwrap_or_default())
}

fn find_parent(read: StateReader<'_>, id: InodeId) -> OpResult<InodeId> {
    if let Some(tree) = id.catalog_owner() {
        return Ok(tree);
    }
    match read.frozen(id)?.body {
        FrozenBody::Directory { parent, .. } => Ok(parent.at_position(id.chain_position())),
        FrozenBody::File { .. } => Err(Refusal::NotDirectory.into()),
    }
}

/// The sums of a catalog or of a whole snapshot. Directories within a snapshot have none.
fn sum_tree(read: StateReader<'_>, id: InodeId) -> OpResult<TreeSums> {
    let parent = find_parent(read, id)?;
    let tree = id.catalog_owner().or(parent.catalog_owner());
    let catalog = shown_catalog(read, tree.ok_or(Refusal::Unsupported)?)?;
    if id.is_frozen() {
        let info = catalog.published().find(|info| info.id.root == id);
        return Ok(info.ok_or(Refusal::NotFound)?.sums);
    }
    let roots = TreeSums {
        directories: catalog.published().count() as u64,
        ..TreeSums::default()
    };
    Ok(catalog.published().fold(roots, |all, it| all.plus(it.sums)))
}

/// The extents of the parts from `offset` on, each cut at the end of its part, and the file's size.
pub(crate) fn read_extents(
    read: StateReader<'_>,
    id: InodeId,
    mut offset: u64,
    limit: u32,
) -> OpResult<(ReplyPage<Extent>, u64)> {
    let mut page = ReplyPage::new(limit);
    let size = loop {
        let part = read.part_at(id, offset)?;
        let (Range { start, end }, size) = (part.range, part.frozen_size);
        let found = extents::read_page(read, part.inode, part.file, offset - start, limit)?;
        for mut extent in found.entries {
            extent.offset += start;
            if extent.offset.max(offset) >= end {
                break;
            }
            extent.size = extent.size.min(end - extent.offset);
            if let ExtentBody::Inline(bytes) = &mut extent.body {
                bytes.truncate(extent.size as usize);
            }
            let (next, bytes) = (extent.end(), extents::encoded_bytes(&extent));
            if page.add_entry(extent, bytes).is_break() {
                break;
            }
            offset = next;
        }
        if offset < end || end == size {
            break size;
        }
    };
    page.more = offset < size;
    Ok((page, size))
}
