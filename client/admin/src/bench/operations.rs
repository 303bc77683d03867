//! The operations that `eggscli bench` and `eggsbench` measure. Each one reaches a server.
//! They fail with [`AdminError::Cluster`].

use std::ops::Range;

use eggs_client::{Client, FileReader, RenameEntry, own_attributes};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{LookupName, Replace, StatInode};
use eggs_proto::{AttributeChange, InodeId, Name};
use futures::future::try_join_all;

use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};

/// Bytes of one call that writes or reads a large file.
pub const PIECE_BYTES: usize = 1 << 20;

pub fn name(text: impl Into<String>) -> AdminResult<Name> {
    Name::new(text.into()).map_err(|error| AdminError::InvalidArgument(error.to_string()))
}

pub async fn make_directory(client: &Client, parent: InodeId, name: &Name) -> AdminResult<InodeId> {
    client
        .make_directory(parent, name, own_attributes(0o755))
        .await
        .context("make a directory")
}

/// Makes numbered directories.
pub async fn make_directories(
    client: &Client,
    parent: InodeId,
    prefix: &str,
    count: usize,
) -> AdminResult<Vec<InodeId>> {
    let make = |n: usize| async move {
        let name = name(format!("{prefix}-{n}"))?;
        make_directory(client, parent, &name).await
    };
    let mut made = Vec::with_capacity(count);
    for first in (0..count).step_by(64) {
        made.extend(try_join_all((first..count.min(first + 64)).map(make)).await?);
    }
    Ok(made)
}

/// Creates a file of 100 bytes.
pub async fn create(client: &Client, dir: InodeId, name: &Name) -> AdminResult<()> {
    write_file(client, dir, name, [&[7; 100][..]])
        .await
        .map(drop)
}

/// Creates a file with one call for each piece.
pub async fn write_file<'a>(
    client: &Client,
    dir: InodeId,
    name: &Name,
    pieces: impl IntoIterator<Item = &'a [u8]>,
) -> AdminResult<InodeId> {
    let mut writer = client.create(dir, own_attributes(0o644), "bench");
    for piece in pieces {
        writer.write(piece).await.context("write a file")?;
    }
    let published = writer.publish_as(name, Replace::Never, AttributeChange::default());
    Ok(published.await.context("publish a file")?.inode)
}

/// Reads a range of a file that repeats `pattern`, and compares it. No piece may cross the end of
/// the pattern.
pub async fn read_range(
    reader: &FileReader,
    range: Range<usize>,
    pattern: &[u8],
) -> AdminResult<()> {
    for offset in range.clone().step_by(PIECE_BYTES) {
        let length = PIECE_BYTES.min(range.end - offset);
        let read = reader.read_at(offset as u64, length).await;
        if read.context("read a file")?[..] != pattern[offset % pattern.len()..][..length] {
            reject!(
                "inode {} has wrong bytes at {offset}: report this bug",
                reader.inode()
            );
        }
    }
    Ok(())
}

/// Asks the shard. `Client::stat` would answer from a lease.
pub async fn stat(client: &Client, inode: InodeId) -> AdminResult<()> {
    let found = client.shard_query(inode.shard(), StatInode { inode });
    found.await.context("stat").map(drop)
}

/// Asks the shard. `Client::lookup` would answer from a lease.
pub async fn lookup(client: &Client, dir: InodeId, name: &Name) -> AdminResult<()> {
    let name = name.clone();
    let found = client.shard_query(dir.shard(), LookupName { dir, name });
    found.await.context("look up").map(drop)
}

/// Renames a file from one directory to another.
pub async fn rename(client: &Client, from: InodeId, to: InodeId, name: &Name) -> AdminResult<()> {
    let entry = RenameEntry {
        source: EntryName::new(from, name.clone()),
        target: EntryName::new(to, name.clone()),
    };
    client.rename(entry, Replace::Never).await.context("rename")
}
