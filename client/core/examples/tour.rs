//! A tour of the library: `cargo run -p eggs-client --example tour -- 127.0.0.1:10001`
//!
//! The tests of the library run the same function.

use std::error::Error;
use std::time::Duration;

use eggs_client::{
    AttributeChange, Client, ClientConfig, ClientError, EntryName, FollowLast, InodeId, Name,
    NewAttributes, Refusal, RenameEntry, Replace,
};
use futures::TryStreamExt as _;

/// Returns owner and permissions of new files.
const fn attributes(mode: u32) -> NewAttributes {
    NewAttributes {
        umask: Some(0o022),
        ..NewAttributes::new(mode, 1000, 1000)
    }
}

/// Creates a directory with a file, reads it in several ways, renames it, and removes everything.
pub async fn tour(client: &Client) -> Result<(), Box<dyn Error>> {
    // Create a directory. The coordinator runs this transaction.
    let dir = client
        .make_directory(InodeId::ROOT, &Name::new(b"tour")?, attributes(0o755))
        .await?;

    // Write a file. No reader sees it before it is published.
    let mut writer = client.create(dir, attributes(0o644), "numbers");
    for number in 0..200_000_u32 {
        writer.write(&number.to_le_bytes()).await?;
    }
    let name = Name::new(b"numbers")?;
    let published = writer
        .publish_as(&name, Replace::Never, AttributeChange::default())
        .await?;

    // Resolve the path and read any range. A reader keeps its content, and tasks may share it.
    let found = client.resolve("/tour/numbers", FollowLast::Yes).await?;
    assert_eq!(found.inode, published.inode);
    let reader = client.open(found.inode).await?;
    let part = reader.read_at(4 * 100_000, 4).await?;
    assert_eq!(part[..], 100_000_u32.to_le_bytes());

    // Stream the whole file.
    let mut bytes = 0;
    let mut pieces = Box::pin(reader.stream(0..reader.size()));
    while let Some(piece) = pieces.try_next().await? {
        bytes += piece.len() as u64;
    }
    assert_eq!(bytes, reader.size());

    // List a directory page by page, and walk a tree.
    let page = client.list_with_attributes(dir, None, 1000).await?;
    assert_eq!(page.entries.len(), 1);
    let mut walk = client.walk_tree(InodeId::ROOT);
    let mut paths = Vec::new();
    while let Some(entry) = walk.next().await? {
        paths.push(String::from_utf8_lossy(&entry.path).into_owned());
    }
    assert!(paths.contains(&"tour/numbers".to_owned()), "{paths:?}");

    // Use a shorter time-out, and cancel a call by dropping its future.
    let hasty = client.with_timeout(Duration::from_secs(5));
    hasty.stat(published.inode).await?;
    let _ = tokio::time::timeout(Duration::from_millis(5), hasty.stat(published.inode)).await;

    // Rename the file, handle a refusal, and clean up.
    let named = |text: &[u8]| -> Result<EntryName, Box<dyn Error>> {
        let name = Name::new(text)?;
        Ok(EntryName { dir, name })
    };
    let entry = RenameEntry {
        source: named(b"numbers")?,
        target: named(b"renamed")?,
    };
    client.rename(entry, Replace::Never).await?;
    let gone = client.lookup(dir, &name).await;
    assert_eq!(gone.err(), Some(ClientError::Refused(Refusal::NotFound)));
    client.unlink(dir, &Name::new(b"renamed")?, None).await?;
    client
        .remove_directory(InodeId::ROOT, &Name::new(b"tour")?)
        .await?;
    Ok(())
}

#[tokio::main]
#[allow(
    dead_code,
    reason = "the tests of the library use the rest of this file"
)]
async fn main() -> Result<(), Box<dyn Error>> {
    let registry: eggs_client::HostAddress = std::env::args()
        .nth(1)
        .ok_or("usage: tour REGISTRY_ADDRESS")?
        .parse()?;
    let config = ClientConfig::from_secret_file(vec![registry], None, "tour")?;
    let client = Client::connect(config).await?;
    tour(&client).await
}
