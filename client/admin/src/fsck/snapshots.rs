//! Follows the entries of snapshots across shards. Each shard has checked its own rows.
//!
//! The check lists the oldest snapshot of a tree, and compares each further one with the one
//! before. Both fail if a directory has another number of entries than it was recorded with.

use eggs_client::snapshot::SnapshotInfo;
use eggs_client::{Client, ClientError};
use eggs_proto::InodeId;
use eggs_proto::fsck::{Finding, FindingCode};
use futures::TryStreamExt as _;

use crate::reports::copies::list_trees;

/// Returns the number of published snapshots, and a finding for each one that is not whole.
pub(super) async fn check_snapshots(client: &Client) -> Result<(usize, Vec<Finding>), ClientError> {
    let trees = list_trees(client).await?;
    let (mut count, mut findings) = (0, Vec::new());
    for tree in trees {
        let mut whole = None;
        for info in list_published(client, tree).await? {
            count += 1;
            let mut walked = walk_snapshot(client, whole, info.id.root).await;
            if whole.is_some() && walked.as_ref().is_err_and(is_damage) {
                // The earlier snapshot may have been deleted meanwhile.
                walked = walk_snapshot(client, None, info.id.root).await;
            }
            match walked {
                Ok(()) => whole = Some(info.id.root),
                Err(error) if is_damage(&error) => {
                    let listed = list_published(client, tree).await?;
                    if listed.iter().any(|still| still.id == info.id) {
                        let detail = "a directory of this snapshot lacks an entry or an inode";
                        let finding = Finding::new(FindingCode::SnapshotDamaged, detail);
                        findings.push(finding.with_name(tree.to_catalog(), info.name));
                    }
                }
                Err(error) => return Err(error),
            }
        }
    }
    Ok((count, findings))
}

async fn list_published(client: &Client, tree: InodeId) -> Result<Vec<SnapshotInfo>, ClientError> {
    match client.snapshot_catalog(tree).await {
        Ok(catalog) => Ok(catalog.published().cloned().collect()),
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

async fn walk_snapshot(
    client: &Client,
    whole: Option<InodeId>,
    root: InodeId,
) -> Result<(), ClientError> {
    let mut directories = std::pin::pin!(client.diff_snapshots(whole, root));
    while directories.try_next().await?.is_some() {}
    Ok(())
}

fn is_damage(error: &ClientError) -> bool {
    error.is_not_found() || matches!(error, ClientError::SnapshotDamaged { .. })
}
