//! Lists, makes and deletes snapshots by the path of their directory.

use eggs_client::proto::shard::BeginSnapshot;
use eggs_client::proto::snapshot::{SnapshotInfo, SnapshotOrigin};
use eggs_client::snapshot::SnapshotProgress;
use eggs_client::{Client, ClientError, FileTime, FollowLast, InodeId, Name, Refusal};

/// Name, digest, time in nanoseconds since 1970, files, and their bytes.
pub(crate) type SnapshotRow = (Vec<u8>, Option<String>, i64, u64, u128);

fn to_row(info: &SnapshotInfo) -> SnapshotRow {
    (
        info.name.as_bytes().to_vec(),
        info.digest.map(|digest| digest.to_string()),
        FileTime::from(info.lineage.identity.date).0,
        info.sums.files,
        info.sums.bytes,
    )
}

async fn find_directory(client: &Client, path: &[u8]) -> Result<InodeId, ClientError> {
    let inode = client.resolve(path, FollowLast::Yes).await?.inode;
    if !inode.is_directory() {
        return Err(Refusal::NotDirectory.into());
    }
    Ok(inode)
}

async fn with_digest(client: &Client, mut info: SnapshotInfo) -> Result<SnapshotRow, ClientError> {
    if info.digest.is_none() {
        let progress = SnapshotProgress::default();
        info.digest = Some(client.digest_snapshot(info.id.root, &progress).await?);
    }
    Ok(to_row(&info))
}

pub(crate) async fn list_snapshots(
    client: &Client,
    path: &[u8],
) -> Result<Vec<SnapshotRow>, ClientError> {
    let tree = find_directory(client, path).await?;
    let catalog = client.snapshot_catalog(tree).await?;
    Ok(catalog.published().map(to_row).collect())
}

pub(crate) async fn create_snapshot(
    client: &Client,
    path: &[u8],
    name: &[u8],
) -> Result<SnapshotRow, ClientError> {
    let request = BeginSnapshot::new(find_directory(client, path).await?, Name::new(name)?, SnapshotOrigin::Request);
    let progress = SnapshotProgress::default();
    with_digest(client, client.create_snapshot(request, &progress).await?).await
}

pub(crate) async fn find_snapshot(
    client: &Client,
    path: &[u8],
    name: &[u8],
) -> Result<SnapshotRow, ClientError> {
    let tree = find_directory(client, path).await?;
    with_digest(client, client.find_snapshot(tree, &Name::new(name)?).await?).await
}

pub(crate) async fn delete_snapshot(
    client: &Client,
    path: &[u8],
    name: &[u8],
) -> Result<(), ClientError> {
    let tree = find_directory(client, path).await?;
    let info = client.find_snapshot(tree, &Name::new(name)?).await?;
    client.delete_snapshot(info.id).await
}
