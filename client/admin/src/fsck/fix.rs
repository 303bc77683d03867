//! Fixes findings. Needs the cluster secret, because servers refuse these changes to clients.

use eggs_client::{Client, ClientError};
use eggs_proto::cdc::{CdcRequest, EntryName};
use eggs_proto::fsck::{Finding, FixStep, ShardFix};
use eggs_proto::shard::{
    DirectoryOutcome, JobProgress, ReleaseAction, ReleaseDentry, ReviveDirectory, SettleDirectory,
    ShardChange, ShardReply,
};
use eggs_proto::{InodeId, Name, NewAttributes, Refusal, TransactionId};

/// The directory for inodes without a name.
const LOST_AND_FOUND: &[u8] = b"lost+found";

/// Applies the steps that fix a finding.
///
/// # Errors
/// Fails if a server refuses a step. The servers check each step again, so a retry, or a finding
/// that has resolved itself, does no harm.
pub async fn fix_finding(client: &Client, finding: &Finding) -> Result<(), ClientError> {
    for step in &finding.fix {
        apply_step(client, step).await?;
    }
    Ok(())
}

async fn apply_step(client: &Client, step: &FixStep) -> Result<(), ClientError> {
    match step.clone() {
        FixStep::Shard(fix) => fix_shard(client, fix).await,
        FixStep::Parent { dir, known, parent } => {
            let request = CdcRequest::FixParent { dir, known, parent };
            client.call_cdc(&request).await
        }
        FixStep::Adopt {
            inode,
            parent,
            known,
        } => adopt_orphan(client, inode, parent, known).await,
        FixStep::Unlock {
            name: EntryName { dir, name },
            transaction,
        } => {
            let action = ReleaseAction::Keep;
            let release = ReleaseDentry {
                dir,
                name,
                action,
                transaction,
            };
            client.shard_change(dir.shard(), release).await.map(drop)
        }
        // No transaction has the number 0. The next fsck releases its directory lock.
        FixStep::Revive { dir } => {
            let transaction = TransactionId(0);
            let revive = ReviveDirectory { dir, transaction };
            client.shard_change(dir.shard(), revive).await.map(drop)
        }
        FixStep::Unbar { dir, transaction } => {
            let outcome = DirectoryOutcome::Attached;
            let settle = SettleDirectory {
                dir,
                outcome,
                transaction,
            };
            client.shard_change(dir.shard(), settle).await.map(drop)
        }
    }
}

async fn fix_shard(client: &Client, mut fix: ShardFix) -> Result<(), ClientError> {
    let shard = fix.shard();
    loop {
        let next = fix.continuation();
        let change = ShardChange::Fix(fix);
        match (client.shard_change(shard, change).await?, next) {
            (ShardReply::Done | ShardReply::Published { .. }, _)
            | (ShardReply::Progress(JobProgress { finished: true }), _) => return Ok(()),
            (ShardReply::Progress(_), Some(next)) => fix = next,
            _other => {
                return Err(ClientError::from_shard(
                    shard,
                    "a reply that does not fit the fix",
                ));
            }
        }
    }
}

/// Sets the parent first. So a directory is complete as soon as it has a name.
async fn adopt_orphan(
    client: &Client,
    inode: InodeId,
    parent: Option<InodeId>,
    known: Option<InodeId>,
) -> Result<(), ClientError> {
    let dir = open_lost_and_found(client).await?;
    if let Some(parent) = parent {
        let request = CdcRequest::FixParent {
            dir: inode,
            known,
            parent: Some(dir),
        };
        client.call_cdc::<()>(&request).await?;
        let fix = ShardFix::Parent {
            dir: inode,
            known: parent,
            parent: dir,
        };
        fix_shard(client, fix).await?;
    }
    let name = Name::new(format!("#{:016x}", inode.get()))?;
    fix_shard(client, ShardFix::Adopt { dir, name, inode }).await
}

async fn open_lost_and_found(client: &Client) -> Result<InodeId, ClientError> {
    let (root, name) = (InodeId::ROOT, Name::new(LOST_AND_FOUND)?);
    match client.lookup(root, &name).await {
        Ok(found) if found.inode.is_directory() => return Ok(found.inode),
        Ok(_) => return Err(Refusal::NotDirectory.into()),
        Err(ClientError::Refused(Refusal::NotFound)) => {}
        Err(error) => return Err(error),
    }
    let attributes = NewAttributes::new(0o700, 0, 0);
    client.make_directory(root, &name, attributes).await
}
