//! The operations of a metadata measurement.

use anyhow::{Context, Result};
use eggs_client::{Client, RenameEntry};
use eggs_proto::cdc::EntryName;
use eggs_proto::shard::{Dentry, Replace, ShardQuery};
use eggs_proto::{AttributeChange, Attributes, InodeId, Name, NewAttributes};
use futures::future::try_join_all;

/// Attributes of all new files and directories.
pub const ATTRIBUTES: NewAttributes = NewAttributes::new(0o644, 0, 0);

pub fn name(text: impl Into<String>) -> Result<Name> {
    Name::new(text.into()).context("make a name")
}

pub async fn make_directory(client: &Client, parent: InodeId, name: &Name) -> Result<InodeId> {
    let attributes = NewAttributes {
        mode: 0o755,
        ..ATTRIBUTES
    };
    client
        .make_directory(parent, name, attributes)
        .await
        .context("make a directory")
}

/// Makes numbered directories in the root.
pub async fn make_directories(client: &Client, prefix: &str, count: usize) -> Result<Vec<InodeId>> {
    let make = |n: usize| async move {
        let name = name(format!("{prefix}-{n}"))?;
        make_directory(client, InodeId::ROOT, &name).await
    };
    let mut made = Vec::with_capacity(count);
    for first in (0..count).step_by(64) {
        made.extend(try_join_all((first..count.min(first + 64)).map(make)).await?);
    }
    Ok(made)
}

/// Creates a file of 100 bytes.
pub async fn create(client: &Client, dir: InodeId, name: &Name) -> Result<()> {
    let mut writer = client.create(dir, ATTRIBUTES, "bench");
    writer.write(&[7; 100]).await.context("write")?;
    writer
        .publish_as(name, Replace::Never, AttributeChange::default())
        .await
        .context("link")
        .map(drop)
}

/// Asks the shard. `Client::stat` would answer from a lease.
pub async fn stat(client: &Client, inode: InodeId) -> Result<()> {
    let found = client.shard_query::<Attributes>(inode.shard(), ShardQuery::Stat { inode });
    found.await.context("stat").map(drop)
}

/// Asks the shard. `Client::lookup` would answer from a lease.
pub async fn lookup(client: &Client, dir: InodeId, name: &Name) -> Result<()> {
    let name = name.clone();
    let found = client.shard_query::<Dentry>(dir.shard(), ShardQuery::Lookup { dir, name });
    found.await.context("look up").map(drop)
}

/// Renames a file from one directory to another.
pub async fn rename(client: &Client, from: InodeId, to: InodeId, name: &Name) -> Result<()> {
    let entry = RenameEntry {
        source: EntryName::new(from, name.clone()),
        target: EntryName::new(to, name.clone()),
    };
    client.rename(entry, Replace::Never).await.context("rename")
}
