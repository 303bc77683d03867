//! Reads the shards and the coordinator, pass by pass, until all findings are confirmed.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use eggs_client::Client;
use eggs_fsck::{Join, LOOKS, ScratchSpace, ShardJoin, Suspects};
use eggs_proto::cdc::CdcRequest;
use eggs_proto::fsck::{CdcFsckPage, Finding, FsckPage, TreeFsckPage};
use eggs_proto::shard::{CheckRecords, CheckTrees};
use eggs_proto::{FSCK_RECORDS_MAX, LIST_ENTRIES_MAX, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;

use super::snapshots::check_snapshots;
use crate::error::{AdminResult, ErrorContext as _, reject};

const SHARDS_IN_FLIGHT: usize = 8;
/// The page size of the first pass. Later passes use larger pages, which leave fewer gaps for
/// concurrent changes.
const FIRST_PAGE_RECORDS: u32 = 4096;
/// The pause between passes, so that changes in progress can finish.
const PASS_INTERVAL: Duration = Duration::from_secs(1);
/// Files in `$TMPDIR` that have no name, so they end with the process.
const SCRATCH: ScratchSpace = ScratchSpace(|| Ok(Box::new(tempfile::tempfile()?)));
const ACTION: &str = "check the file system";

type SharedJoin = Arc<Mutex<Join>>;

/// How much a check has covered.
#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
pub(super) struct CheckedCounts {
    pub(super) shards: usize,
    /// Files, symlinks and directories, without transient files.
    pub(super) inodes: usize,
    /// Current and old dentries.
    pub(super) names: usize,
    pub(super) blocks: usize,
    pub(super) snapshots: usize,
    looks: usize,
}

/// The result of one pass, or of all.
#[derive(Default)]
pub(super) struct CheckResult {
    pub(super) findings: BTreeSet<Finding>,
    /// Shards that changed too fast to compare their usage counters.
    pub(super) unverified: Vec<ShardId>,
    pub(super) checked: CheckedCounts,
}

pub(super) async fn check_metadata(
    client: &Client,
    only_shard: Option<ShardId>,
) -> AdminResult<CheckResult> {
    let all = only_shard.map_or_else(|| ShardId::all().collect(), |shard| vec![shard]);
    let (mut result, mut suspects) = (CheckResult::default(), Suspects::default());
    result.unverified.clone_from(&all);
    let (mut passes, mut page_records) = (0, FIRST_PAGE_RECORDS);
    while passes < LOOKS && (suspects.has_unconfirmed() || !result.unverified.is_empty()) {
        if passes > 0 {
            tokio::time::sleep(PASS_INTERVAL).await;
            page_records = FSCK_RECORDS_MAX;
        }
        let is_across = suspects.has_unconfirmed() && only_shard.is_none();
        let pass = CheckPass {
            client,
            page_records,
            across: is_across.then(|| Arc::new(Mutex::new(Join::new(SCRATCH)))),
            result: Mutex::default(),
        };
        if suspects.has_unconfirmed() {
            suspects.add_pass(pass.read_groups(&all).await?);
            result.checked = pass.result.lock().checked;
        } else {
            pass.read_groups(&result.unverified).await?;
        }
        let latest = pass.result.into_inner();
        result.findings.extend(latest.findings);
        result
            .unverified
            .retain(|it| latest.unverified.contains(it));
        passes += 1;
    }
    result.checked.looks = passes;
    result.findings.extend(suspects.confirmed());
    if only_shard.is_none() {
        let (snapshots, damaged) = check_snapshots(client).await.context(ACTION)?;
        result.checked.snapshots = snapshots;
        result.findings.extend(damaged);
    }
    Ok(result)
}

struct CheckPass<'a> {
    client: &'a Client,
    page_records: u32,
    /// `None` if references between shards are not checked.
    across: Option<SharedJoin>,
    result: Mutex<CheckResult>,
}

impl CheckPass<'_> {
    /// Returns the findings that other passes must confirm.
    async fn read_groups(&self, shards: &[ShardId]) -> AdminResult<Vec<Finding>> {
        let reads = stream::iter(shards).map(|shard| self.read_shard(*shard));
        let reads = reads.buffer_unordered(SHARDS_IN_FLIGHT);
        let mut suspects = reads.try_concat().await?;
        if let Some(join) = self.across.clone() {
            self.read_coordinator(&join).await?;
            suspects.extend(sort_off_thread(move || join.lock().finish()).await?);
        }
        Ok(suspects)
    }

    async fn read_shard(&self, shard: ShardId) -> AdminResult<Vec<Finding>> {
        let (mut join, mut after, limit) = (ShardJoin::new(SCRATCH), None, self.page_records);
        loop {
            let query = CheckRecords { after, limit };
            let page = self.client.shard_query(shard, query).await;
            let mut page: FsckPage = page.context(ACTION)?;
            self.record_page(shard, &mut page);
            after = page.next.take();
            join = sort_off_thread(move || join.add_page(page).map(|()| join)).await?;
            if after.is_none() {
                break;
            }
        }
        let across = self.across.clone();
        if let Some(across) = &across {
            self.read_trees(shard, across).await?;
        }
        let finish = move || join.finish(shard, across.as_ref().map(|it| it.lock()).as_deref_mut());
        sort_off_thread(finish).await
    }

    fn record_page(&self, shard: ShardId, page: &mut FsckPage) {
        let mut result = self.result.lock();
        result.findings.extend(page.findings.drain(..));
        result.checked.inodes += page.inodes.len();
        result.checked.names += page.claims.len();
        result.checked.blocks += page.blocks.len();
        if page.next.is_none() {
            result.checked.shards += 1;
            result.unverified.extend(page.moved.then_some(shard));
        }
    }

    async fn read_trees(&self, shard: ShardId, join: &SharedJoin) -> AdminResult<()> {
        let (mut after, limit) = (None, LIST_ENTRIES_MAX);
        loop {
            let query = CheckTrees { after, limit };
            let page = self.client.shard_query(shard, query).await;
            let (page, join): (TreeFsckPage, _) = (page.context(ACTION)?, join.clone());
            after = page.next;
            sort_off_thread(move || join.lock().add_trees(page)).await?;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    async fn read_coordinator(&self, join: &SharedJoin) -> AdminResult<()> {
        let (mut after, limit) = (None, LIST_ENTRIES_MAX);
        loop {
            let request = CdcRequest::Fsck { after, limit };
            let page: CdcFsckPage = self.client.call_cdc(&request).await.context(ACTION)?;
            after = page.parents.last().map(|(dir, _)| *dir);
            let (more, join) = (page.more && after.is_some(), join.clone());
            sort_off_thread(move || join.lock().add_cdc(page)).await?;
            if !more {
                return Ok(());
            }
        }
    }
}

/// Runs a step of a join, which may merge files for minutes, on a blocking thread.
async fn sort_off_thread<T: Send + 'static>(
    step: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> AdminResult<T> {
    match tokio::task::spawn_blocking(step).await {
        Ok(Ok(result)) => Ok(result),
        Ok(Err(cause)) => reject!(
            "cannot use temporary files in {}: {cause}; set TMPDIR to a writable directory with \
             free space",
            std::env::temp_dir().display()
        ),
        Err(cause) => reject!("internal error in fsck: {cause}; please report this bug"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn sort_blames_temporary_files_only_for_io_errors() {
        let full = sort_off_thread::<()>(|| Err(io::ErrorKind::StorageFull.into()));
        assert!(full.await.unwrap_err().to_string().contains("TMPDIR"));
        let panicked = sort_off_thread::<()>(|| panic!("planted")).await;
        let message = panicked.unwrap_err().to_string();
        assert!(message.contains("planted") && !message.contains("TMPDIR"));
    }
}
