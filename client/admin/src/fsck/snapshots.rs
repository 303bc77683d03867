//! Follows the entries of snapshots across shards. Each shard has checked its own rows.
//!
//! The check lists the oldest snapshot of a tree, and compares each further one with the one
//! before. Both fail if a directory has another number of entries than it was recorded with.
//!
//! A comparison skips the subtrees that both snapshots share. Shards keep an inode for a range of
//! snapshots, so a subtree that is whole in its first and in its last snapshot is whole between
//! them. The check therefore also lists each subtree that leaves, and the whole newest snapshot.

use std::pin::pin;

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
        let listed = list_published(client, tree).await?;
        count += listed.len();
        // The snapshots from this one on have only been compared.
        let mut first_unproven = 0;
        for (at, info) in listed.iter().enumerate() {
            let previous = listed[first_unproven..at].last().map(|it| it.id.root);
            let mut is_whole = is_walkable(client, previous, info.id.root).await?;
            if is_whole && previous.is_some() && at + 1 == listed.len() {
                is_whole = is_walkable(client, None, info.id.root).await?;
            }
            if !is_whole {
                // Any of these may be the cause, and one may have been deleted meanwhile.
                let suspects = &listed[first_unproven..=at];
                let damaged = find_damaged(client, suspects).await?;
                first_unproven = at + usize::from(damaged.first() == Some(&info));
                let left = list_published(client, tree).await?;
                let is_left = |it: &&SnapshotInfo| left.iter().any(|still| still.id == it.id);
                findings.extend(damaged.into_iter().rev().filter(is_left).map(report_damage));
            }
        }
    }
    Ok((count, findings))
}

/// Lists whole snapshots from the last one backwards, until an earlier one than that is whole.
/// Returns the others in that order.
async fn find_damaged<'a>(
    client: &Client,
    suspects: &'a [SnapshotInfo],
) -> Result<Vec<&'a SnapshotInfo>, ClientError> {
    let mut damaged = Vec::new();
    for (age, info) in suspects.iter().rev().enumerate() {
        if !is_walkable(client, None, info.id.root).await? {
            damaged.push(info);
        } else if age > 0 {
            break;
        }
    }
    Ok(damaged)
}

fn report_damage(info: &SnapshotInfo) -> Finding {
    let detail = "a directory of this snapshot lacks an entry or an inode";
    let finding = Finding::new(FindingCode::SnapshotDamaged, detail);
    finding.with_name(info.id.tree.to_catalog(), info.name.clone())
}

async fn list_published(client: &Client, tree: InodeId) -> Result<Vec<SnapshotInfo>, ClientError> {
    match client.snapshot_catalog(tree).await {
        Ok(catalog) => Ok(catalog.published().cloned().collect()),
        Err(error) if error.is_not_found() => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Returns false if a directory is damaged or gone.
async fn is_walkable(
    client: &Client,
    previous: Option<InodeId>,
    root: InodeId,
) -> Result<bool, ClientError> {
    match walk_changes(client, previous, root).await {
        Err(ClientError::SnapshotDamaged { .. }) => Ok(false),
        Err(error) if error.is_not_found() => Ok(false),
        walked => walked.map(|()| true),
    }
}

/// Lists what is new below a frozen directory, and the subtrees that have left it.
async fn walk_changes(
    client: &Client,
    previous: Option<InodeId>,
    root: InodeId,
) -> Result<(), ClientError> {
    let mut directories = pin!(client.diff_snapshots(previous, root));
    while let Some(dir) = directories.try_next().await? {
        let left = dir.entries.iter().filter_map(|entry| entry.old.as_ref());
        for top in left
            .map(|it| it.attributes.inode)
            .filter(|it| it.is_directory())
        {
            let mut below = pin!(client.diff_snapshots(None, top));
            while below.try_next().await?.is_some() {}
        }
    }
    Ok(())
}
