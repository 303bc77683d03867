//! Online check of the file system, and repair of derived data.
//!
//! One *pass* asks every shard for an audit, page by page, and then the coordinator. Findings
//! within one page are certain. Findings that span pages or shards count only if several passes
//! report exactly the same (`eggs-audit`).

mod audit_pass;
mod repair;

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_audit::{LOOKS, Suspects};
use eggs_proto::ShardId;
use eggs_proto::audit::Finding;

use crate::client::Client;
use crate::error::ClientError;
use audit_pass::{AuditPass, PageSize};

/// Pause between passes, so that changes in progress can finish.
const PAUSE: Duration = Duration::from_secs(1);

/// What [`Client::fsck`] checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FsckScope {
    /// All shards, the coordinator, and references between them.
    Everything,
    /// One shard, without references to others.
    Shard(ShardId),
}

/// How much [`Client::fsck`] checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Checked {
    /// Number of shards.
    pub shards: usize,
    /// Number of files, symlinks and directories, without transient files.
    pub inodes: u64,
    /// Number of dentries and snapshots.
    pub names: u64,
    /// Number of blocks.
    pub blocks: u64,
    /// Number of passes.
    pub looks: usize,
}

/// Result of [`Client::fsck`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FsckReport {
    /// Inconsistencies, all of them confirmed.
    pub findings: Vec<Finding>,
    /// Shards that changed too fast to compare their usage counters.
    pub unverified: Vec<ShardId>,
    /// How much was checked.
    pub checked: Checked,
}

impl Client {
    /// Checks the consistency of the metadata while the file system is in use.
    ///
    /// Needs many requests; the time-out applies to each of them. [`Client::repair`] fixes
    /// findings.
    pub async fn fsck(&self, scope: FsckScope) -> Result<FsckReport, ClientError> {
        let mut certain: BTreeSet<Finding> = BTreeSet::new();
        let mut suspects = Suspects::default();
        let mut unverified: Vec<ShardId> = match scope {
            FsckScope::Everything => ShardId::all().collect(),
            FsckScope::Shard(shard) => vec![shard],
        };
        let all = unverified.clone();
        let mut checked = Checked::default();
        while checked.looks < LOOKS && (suspects.are_open() || !unverified.is_empty()) {
            let size = match checked.looks {
                0 => PageSize::Usual,
                _ => {
                    tokio::time::sleep(PAUSE).await;
                    PageSize::Large // larger pages leave fewer gaps for changes
                }
            };
            if suspects.are_open() {
                let mut pass = AuditPass::take(self, &all, size, Some(scope)).await?;
                certain.append(&mut pass.certain);
                unverified.retain(|shard| pass.moved.contains(shard));
                checked = Checked {
                    looks: checked.looks + 1,
                    ..pass.checked
                };
                suspects.look(pass.suspects(self).await?);
            } else {
                let mut pass = AuditPass::take(self, &unverified, size, None).await?;
                certain.append(&mut pass.certain);
                unverified.retain(|shard| pass.moved.contains(shard));
                checked.looks += 1;
            }
        }
        certain.extend(suspects.confirmed());
        Ok(FsckReport {
            findings: certain.into_iter().collect(),
            unverified,
            checked,
        })
    }
}
