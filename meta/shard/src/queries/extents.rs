//! Lists extents of a file, beginning with the one at an offset.
//!
//! Only servers and clients with the cookie can read a transient file. The right to read a file
//! covers its earlier versions.

use std::ops::ControlFlow;

use super::snapshots::frozen;
use crate::query::{Query, QueryContext};
use eggs_proto::hello::PeerRole;
use eggs_proto::shard::{ExtentPage, ListExtents};
use eggs_proto::{ContentStamp, Cookie, Extent, ExtentBody, InodeId, InvalidArgument, Refusal};

use super::page::ReplyPage;
use crate::keys;
use crate::records::{ExtentRecord, FileContent, FileLifecycle, FileRecord};
use crate::result::{OpError, OpResult};
use crate::state::{KeyRange, StateReader, visit_range};
use eggs_machine::from_bytes;

impl Query for ListExtents {
    fn answer(&self, read: StateReader<'_>, context: &QueryContext<'_>) -> OpResult<Self::Reply> {
        let Self {
            file: id,
            offset,
            limit,
            cookie,
            version,
        } = *self;
        if id.is_read_only() {
            return frozen::list_extents(read, self);
        }
        let file = read.file(id)?;
        check_right(&file, context.origin, cookie)?;
        let version = version.unwrap_or(file.stamp(id).version);
        let (id, file) = if version == file.stamp(id).version {
            (id, file)
        } else {
            // Replaced content that is not kept can be read until its deadline.
            read.find_version(id, file, version, context.now)?
        };
        let size = file.size();
        let page = read_page(read, id, file, offset, limit)?;
        Ok(ExtentPage {
            extents: page.entries,
            more: page.more,
            content: ContentStamp { version, size },
        })
    }
}

/// Reads a page of the extents of a file, without asking for a right.
pub(crate) fn read_page(
    read: StateReader<'_>,
    id: InodeId,
    file: FileRecord,
    offset: u64,
    limit: u32,
) -> OpResult<ReplyPage<Extent>> {
    let mut page = ReplyPage::new(limit);
    match file.content {
        FileContent::Extents { .. } => fill_page(&mut page, read, id, offset)?,
        FileContent::Whole(_) => {
            if let Some(extent) = file
                .content
                .to_inline_extent()
                .filter(|it| offset < it.size)
            {
                let bytes = encoded_bytes(&extent);
                let _the_only_one = page.add_entry(extent, bytes);
            }
        }
        FileContent::Target(_) => return Err(InvalidArgument::Kind.into()),
    }
    Ok(page)
}

fn fill_page(
    page: &mut ReplyPage<Extent>,
    read: StateReader<'_>,
    id: InodeId,
    offset: u64,
) -> OpResult<()> {
    let at_or_before = read.extents_until(id, offset, 1)?;
    let first = at_or_before
        .first()
        .map_or(0, |record| record.extent.offset);
    let range = KeyRange::with_prefix(
        keys::EXTENTS,
        &keys::inode(id),
        keys::extent(id, first).to_vec(),
    );
    visit_range(read.store, &range, |_, value| {
        let record: ExtentRecord = from_bytes(value)?;
        if record.extent.end() <= offset {
            return Ok::<_, OpError>(ControlFlow::Continue(()));
        }
        let bytes = encoded_bytes(&record.extent);
        Ok(page.add_entry(record.extent, bytes))
    })
}

fn check_right(file: &FileRecord, origin: PeerRole, cookie: Option<Cookie>) -> OpResult<()> {
    let (FileLifecycle::Transient(transient), PeerRole::Client) = (&file.lifecycle, origin) else {
        return Ok(());
    };
    match cookie {
        None => Err(Refusal::NotFound.into()),
        cookie if cookie == transient.cookie => Ok(()),
        Some(_) => Err(Refusal::BadCookie.into()),
    }
}

/// The approximate size of an extent in a reply, in bytes.
pub(crate) fn encoded_bytes(extent: &Extent) -> usize {
    const EXTENT_BYTES: usize = 40;
    const BLOCK_BYTES: usize = 31;
    EXTENT_BYTES
        + match &extent.body {
            ExtentBody::Inline(content) => content.len(),
            ExtentBody::Hole => 0,
            ExtentBody::Blocks { blocks, .. } => blocks.len() * BLOCK_BYTES,
        }
}
