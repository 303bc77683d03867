//! Reads through the cache on a local disk.

use bytes::BytesMut;
use eggs_cluster::Deadline;
use eggs_proto::Extent;

use super::buffers::allocate_buffer;
use super::fetch::{ExtentPart, ReadFailure, ReadPages, read_part};
use crate::cache::ContentKey;
use crate::client::Inner;

/// Reads whole pages of an extent from the cache, or else from disks. Then it fills the
/// cache.
pub(super) async fn read_cached(
    inner: &Inner,
    extent: &Extent,
    part: ExtentPart<'_>,
    mut memory: BytesMut,
    deadline: Deadline,
) -> Result<ReadPages, ReadFailure> {
    let Some(cache) = &inner.config.cache else {
        return read_part(&inner.disks, part, memory, deadline).await;
    };
    let source = inner.metadata.source_of(part.place.file).await;
    let Some(key) = ContentKey::for_extent(source, extent) else {
        return read_part(&inner.disks, part, memory, deadline).await;
    };
    let (from, to) = (part.from, part.to);
    Box::pin(cache.get(key, from..to, &mut memory)).await;
    if !memory.is_empty() {
        return Ok(ReadPages {
            pages: memory,
            may_have_moved: false,
        });
    }
    if memory.capacity() == 0 {
        memory = allocate_buffer((to - from) as usize);
    }
    let found = read_part(&inner.disks, part, memory, deadline).await?;
    cache.put(key, from, &found.pages);
    Ok(found)
}
