//! Decides whether a file is equal to its original. It never trusts size and time alone.

use eggs_proto::{Attributes, InodeId, InodeKind};
use futures::future::try_join;

use super::original::{OriginalInode, has_ownership_of, read_target};
use crate::client::Client;
use crate::error::ClientError;

/// Bytes of each file that are compared at once.
const COMPARE_BYTES: u64 = 1 << 20;

/// Returns true if a file or symlink has the content and the attributes of the original.
pub(super) async fn is_equal(
    client: &Client,
    live: &Attributes,
    original: &OriginalInode,
) -> Result<bool, ClientError> {
    let frozen = &original.attributes;
    let stamp = |of: &Attributes| (of.inode.kind(), of.size, of.mtime);
    if stamp(live) != stamp(frozen) || !has_ownership_of(client, live, frozen) {
        return Ok(false);
    }
    // The usual case needs no request: it is the recorded inode, and it has not changed since.
    let has_first_version = live.version == live.inode;
    if original.source == Some(live.inode) && has_first_version && live.ctime == frozen.ctime {
        return Ok(true);
    }
    if client.xattrs(live.inode).await? != original.xattrs(client).await? {
        return Ok(false);
    }
    if live.inode.kind() == InodeKind::Symlink {
        return Ok(read_target(client, live).await? == read_target(client, frozen).await?);
    }
    Box::pin(has_same_content(client, [live.inode, frozen.inode])).await
}

/// Compares two files. It reads only the extents that they do not share.
async fn has_same_content(client: &Client, files: [InodeId; 2]) -> Result<bool, ClientError> {
    let (one, other) = try_join(client.open(files[0]), client.open(files[1])).await?;
    if one.size() != other.size() {
        return Ok(false);
    }
    let mut at = 0;
    while at < one.size() {
        let (first, second) = (one.extent_at(at).await?, other.extent_at(at).await?);
        let end = first.end().min(second.end()).min(one.size());
        if (first.offset, &first.body) == (second.offset, &second.body) {
            at = end;
            continue;
        }
        let len = COMPARE_BYTES.min(end - at);
        let reads = [&one, &other].map(|file| Box::pin(file.read_at(at, len as usize)));
        let [first, second] = reads;
        let (first, second) = try_join(first, second).await?;
        if first != second {
            return Ok(false);
        }
        at += len;
    }
    Ok(true)
}
