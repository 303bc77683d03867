//! Repair of findings. Needs the cluster secret, because servers refuse these changes to clients.

use eggs_proto::audit::{Finding, RepairStep, ShardRepair};
use eggs_proto::cdc::{CdcRequest, EntryName};
use eggs_proto::shard::{
    DirectoryOutcome, JobProgress, ReleaseAction, ReleaseDentry, ReviveDirectory, SettleDirectory,
    ShardChange, ShardReply,
};
use eggs_proto::{InodeId, Name, NewAttributes, Refusal, TransactionId};

use crate::client::Client;
use crate::error::ClientError;
use crate::raw::shard::unexpected;

/// The directory for inodes without a name.
const LOST_AND_FOUND: &[u8] = b"lost+found";

impl Client {
    /// Repairs a finding of [`Client::fsck`]. Needs server credentials.
    ///
    /// The servers check each step again, so a finding that has resolved itself does no harm.
    pub async fn repair(&self, finding: &Finding) -> Result<(), ClientError> {
        for step in &finding.repair {
            self.take(step).await?;
        }
        Ok(())
    }

    async fn take(&self, step: &RepairStep) -> Result<(), ClientError> {
        match step.clone() {
            RepairStep::Shard(repair) => self.repair_shard(repair).await,
            RepairStep::Parent { dir, known, parent } => {
                self.repair_parent(dir, known, parent).await
            }
            RepairStep::Adopt {
                inode,
                parent,
                known,
            } => self.adopt(inode, parent, known).await,
            RepairStep::Unlock {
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
                self.shard_change(dir.shard(), release).await.map(drop)
            }
            // No transaction has the number 0. The next audit finds its bar, and ends it.
            RepairStep::Revive { dir } => {
                let transaction = TransactionId(0);
                let revive = ReviveDirectory { dir, transaction };
                self.shard_change(dir.shard(), revive).await.map(drop)
            }
            RepairStep::Unbar { dir, transaction } => {
                let outcome = DirectoryOutcome::Attached;
                let settle = SettleDirectory {
                    dir,
                    outcome,
                    transaction,
                };
                self.shard_change(dir.shard(), settle).await.map(drop)
            }
        }
    }

    async fn repair_shard(&self, mut repair: ShardRepair) -> Result<(), ClientError> {
        let shard = repair.shard();
        loop {
            let next = repair.next();
            let change = ShardChange::Repair(repair);
            match self.shard_change(shard, change).await? {
                ShardReply::Done | ShardReply::Linked { .. } => return Ok(()),
                ShardReply::Progress(JobProgress { finished: true }) => return Ok(()),
                ShardReply::Progress(JobProgress { finished: false }) => {
                    repair = next.ok_or_else(|| unexpected(shard))?;
                }
                _nonsense => return Err(unexpected(shard)),
            }
        }
    }

    async fn repair_parent(
        &self,
        dir: InodeId,
        known: Option<InodeId>,
        parent: Option<InodeId>,
    ) -> Result<(), ClientError> {
        let request = CdcRequest::RepairParent { dir, known, parent };
        self.cdc_ask(&request).await
    }

    /// Sets the parent first. So a directory is complete as soon as it has a name.
    async fn adopt(
        &self,
        inode: InodeId,
        parent: Option<InodeId>,
        known: Option<InodeId>,
    ) -> Result<(), ClientError> {
        let dir = self.lost_and_found().await?;
        if let Some(parent) = parent {
            self.repair_parent(inode, known, Some(dir)).await?;
            let repair = ShardRepair::Parent {
                dir: inode,
                known: parent,
                parent: dir,
            };
            self.repair_shard(repair).await?;
        }
        let name = Name::new(format!("#{:016x}", inode.get()))?;
        self.repair_shard(ShardRepair::Adopt { dir, name, inode })
            .await
    }

    async fn lost_and_found(&self) -> Result<InodeId, ClientError> {
        let (root, name) = (InodeId::ROOT, Name::new(LOST_AND_FOUND)?);
        match self.lookup(root, &name).await {
            Ok(found) if found.inode.is_directory() => return Ok(found.inode),
            Ok(_) => return Err(Refusal::NotDirectory.into()),
            Err(ClientError::Refused(Refusal::NotFound)) => {}
            Err(error) => return Err(error),
        }
        let attributes = NewAttributes {
            mode: 0o700,
            uid: 0,
            gid: 0,
            mtime: None,
            atime: None,
        };
        self.make_directory(root, &name, attributes).await
    }
}
