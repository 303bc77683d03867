//! One pass over some shards and the coordinator.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use eggs_audit::{Join, ScratchSpace, ShardJoin};
use eggs_proto::audit::{AuditPage, CdcAuditPage, Finding, TreeAuditPage};
use eggs_proto::cdc::CdcRequest;
use eggs_proto::shard::ShardQuery;
use eggs_proto::{AUDIT_RECORDS_MAX, LIST_ENTRIES_MAX, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::{Checked, FsckScope};
use crate::client::Client;
use crate::error::ClientError;

/// Number of shards to audit concurrently.
const SHARDS_IN_FLIGHT: usize = 8;

/// Files in `$TMPDIR` that have no name, so they end with the process.
const SCRATCH: ScratchSpace = ScratchSpace(|| Ok(Box::new(tempfile::tempfile()?)));

/// Number of records per request.
#[derive(Clone, Copy)]
pub(super) enum PageSize {
    Usual,
    Large,
}

impl PageSize {
    const fn records(self) -> u32 {
        match self {
            Self::Usual => 4096,
            Self::Large => AUDIT_RECORDS_MAX,
        }
    }
}

type SharedJoin = Arc<Mutex<Join>>;

/// Result of one pass.
#[derive(Default)]
pub(super) struct AuditPass {
    pub(super) certain: BTreeSet<Finding>,
    /// Shards that changed during the pass.
    pub(super) moved: BTreeSet<ShardId>,
    pub(super) checked: Checked,
    within: Vec<Finding>,
    /// `None` if references to other shards are not checked.
    join: Option<SharedJoin>,
}

struct ShardAudit {
    shard: ShardId,
    certain: Vec<Finding>,
    within: Vec<Finding>,
    moved: bool,
    checked: Checked,
}

impl AuditPass {
    /// Audits the shards. With [`FsckScope::Everything`] as `scope`, it keeps what
    /// [`AuditPass::suspects`] needs for the checks across shards.
    pub(super) async fn take(
        client: &Client,
        shards: &[ShardId],
        size: PageSize,
        scope: Option<FsckScope>,
    ) -> Result<Self, ClientError> {
        let is_across = scope == Some(FsckScope::Everything);
        let join = is_across.then(|| Arc::new(Mutex::new(Join::new(SCRATCH))));
        let mut pass = Self {
            join: join.clone(),
            ..Self::default()
        };
        let audit = |shard: &ShardId| audit_shard(client, *shard, size, join.clone());
        let mut all = stream::iter(shards.iter().map(audit)).buffer_unordered(SHARDS_IN_FLIGHT);
        while let Some(shard) = all.try_next().await? {
            pass.certain.extend(shard.certain);
            pass.within.extend(shard.within);
            if shard.moved {
                pass.moved.insert(shard.shard);
            }
            pass.checked.shards += 1;
            pass.checked.inodes += shard.checked.inodes;
            pass.checked.names += shard.checked.names;
            pass.checked.blocks += shard.checked.blocks;
        }
        Ok(pass)
    }

    /// Returns findings that other passes must confirm. It audits the coordinator first, if the
    /// checks across shards need that.
    pub(super) async fn suspects(mut self, client: &Client) -> Result<Vec<Finding>, ClientError> {
        if let Some(join) = self.join {
            audit_cdc(client, &join).await?;
            self.within
                .extend(sort_off_thread(move || join.lock().finish()).await?);
        }
        Ok(self.within)
    }
}

/// Runs a step of a join, which may merge files for minutes, on a blocking thread.
async fn sort_off_thread<T: Send + 'static>(
    step: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, ClientError> {
    let ended = tokio::task::spawn_blocking(step).await;
    let result = ended.unwrap_or_else(|stopped| Err(stopped.into()));
    result.map_err(|cause| ClientError::TemporaryFiles {
        dir: std::env::temp_dir().display().to_string(),
        cause: cause.to_string(),
    })
}

async fn audit_cdc(client: &Client, join: &SharedJoin) -> Result<(), ClientError> {
    let mut after = None;
    loop {
        let limit = LIST_ENTRIES_MAX;
        let request = CdcRequest::Audit { after, limit };
        let page: CdcAuditPage = client.cdc_ask(&request).await?;
        after = page.parents.last().map(|(dir, _)| *dir);
        let (more, join) = (page.more && after.is_some(), join.clone());
        sort_off_thread(move || join.lock().add_cdc(page)).await?;
        if !more {
            return Ok(());
        }
    }
}

async fn audit_shard(
    client: &Client,
    shard: ShardId,
    size: PageSize,
    across: Option<SharedJoin>,
) -> Result<ShardAudit, ClientError> {
    let (mut join, mut certain, mut after) = (ShardJoin::new(SCRATCH), Vec::new(), None);
    let mut checked = Checked::default();
    let moved = loop {
        let limit = size.records();
        let query = ShardQuery::Audit { after, limit };
        let mut page: AuditPage = client.shard_query(shard, query).await?;
        certain.append(&mut page.findings);
        checked.inodes += page.inodes.len() as u64;
        checked.names += page.claims.len() as u64;
        checked.blocks += page.blocks.len() as u64;
        after = page.next.take();
        let moved = page.moved;
        join = sort_off_thread(move || join.add(page).map(|()| join)).await?;
        if after.is_none() {
            break moved;
        }
    };
    if let Some(across) = &across {
        audit_trees(client, shard, across).await?;
    }
    let finish = move || join.finish(shard, across.as_ref().map(|it| it.lock()).as_deref_mut());
    let within = sort_off_thread(finish).await?;
    Ok(ShardAudit {
        shard,
        certain,
        within,
        moved,
        checked,
    })
}

async fn audit_trees(
    client: &Client,
    shard: ShardId,
    join: &SharedJoin,
) -> Result<(), ClientError> {
    let mut after = None;
    loop {
        let limit = LIST_ENTRIES_MAX;
        let query = ShardQuery::AuditTrees { after, limit };
        let page: TreeAuditPage = client.shard_query(shard, query).await?;
        after = page.next;
        let join = join.clone();
        sort_off_thread(move || join.lock().add_trees(page)).await?;
        if after.is_none() {
            return Ok(());
        }
    }
}
