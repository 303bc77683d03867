//! Verifies blocks now, repairs the damaged ones, and lists what remains.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::path::Path;

use eggs_client::{Client, ClientError};
use eggs_proto::damage::DiskFacts;
use eggs_proto::{DiskId, Extent, ExtentBlock, ExtentBody, InodeId, InodeKind, ShardId};
use futures::stream::{self, LocalBoxStream, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use serde::Serialize;

use crate::error::{AdminResult, ErrorContext as _};
use crate::format::disk::parse_disk;
use crate::format::size::show_size;
use crate::outcome::ReportVerdict;
use crate::reports::damage::{DamageReport, WorstFiles};
use crate::requests::{list_files_on_disk, resolve_path};
use crate::session::{AdminSession, ProgressStep, StepProgress};

/// Files that are verified at the same time.
const FILES_PARALLEL: usize = 4;

type FileStream<'a> = LocalBoxStream<'a, Result<InodeId, ClientError>>;

/// What a scrub has verified and repaired, and the files that remain damaged.
#[derive(Debug, Serialize)]
pub struct ScrubReport {
    verified: ScrubTotals,
    #[serde(flatten)]
    remaining: DamageReport,
}

#[derive(Debug, Default, Serialize)]
struct ScrubTotals {
    files: u64,
    blocks: u64,
    bytes: u64,
    damaged_blocks: u64,
    repaired_blocks: u64,
    /// Blocks whose disks did not answer.
    unchecked_blocks: u64,
    /// Shards whose count of damaged files may have changed.
    #[serde(skip)]
    shards: BTreeSet<ShardId>,
}

struct RunningScrub<'a> {
    client: &'a Client,
    facts: DiskFacts,
    /// The only disk to verify, if there is one.
    disk: Option<DiskId>,
    progress: Box<dyn StepProgress>,
    totals: Mutex<ScrubTotals>,
    remaining: Mutex<WorstFiles>,
    /// The content of the frozen files so far. Many snapshots may hold the same.
    held: Mutex<BTreeSet<InodeId>>,
}

/// Scrubs the disk with the id `target`, or else the file or tree with this path. The report lists
/// at most `limit` files. Needs the cluster secret.
///
/// # Errors
/// Fails if the path does not exist, or a shard is unreachable. A retry is safe.
pub async fn scrub_files(
    session: &AdminSession,
    target: &Path,
    limit: usize,
) -> AdminResult<ScrubReport> {
    let (client, action) = (&session.client, format!("scrub {}", target.display()));
    let facts = client.maintenance().disk_facts().await.context(&action)?;
    let disk = target.to_str().and_then(|text| parse_disk(text).ok());
    let disk = disk.and_then(|disk| facts.map().disk(disk));
    let (files, bytes) = match disk {
        Some(disk) => (files_on(client, disk.disk_id), Some(disk.used_bytes)),
        None => {
            let found = resolve_path(client, target, "scrub").await?;
            if found.inode.is_directory() {
                let totals = client.tree_totals(found.inode).await.ok();
                let bytes = totals.map(|totals| totals.current.physical_bytes);
                let bytes = bytes.and_then(|bytes| u64::try_from(bytes).ok());
                (files_below(client, found.inode), bytes)
            } else {
                let file = stream::iter([Ok(found.inode)]).boxed_local();
                (file, Some(found.attributes.physical_bytes))
            }
        }
    };
    let scrub = RunningScrub {
        client,
        disk: disk.map(|disk| disk.disk_id),
        facts,
        progress: (session.begin_step)(ProgressStep::Bytes(bytes)),
        totals: Mutex::default(),
        remaining: Mutex::new(WorstFiles::new(limit)),
        held: Mutex::default(),
    };
    let files = files.try_filter(|file| std::future::ready(file.kind() == InodeKind::File));
    let scrubbed = files.try_for_each_concurrent(FILES_PARALLEL, |file| scrub.scrub_file(file));
    scrubbed.await.context(&action)?;
    let totals = scrub.totals.into_inner();
    let shards: Vec<ShardId> = totals.shards.iter().copied().collect();
    client
        .maintenance()
        .report_damage(&shards)
        .await
        .context(&action)?;
    Ok(ScrubReport {
        verified: totals,
        remaining: scrub.remaining.into_inner().look_up_names(client).await,
    })
}

/// The current files of a tree.
fn files_below(client: &Client, dir: InodeId) -> FileStream<'_> {
    let entries = stream::try_unfold(client.walk_tree(dir), |mut walk| async move {
        let found = walk.next().await?;
        Ok(found.map(|found| (found.entry.dentry.inode, walk)))
    });
    entries.boxed_local()
}

/// All files with blocks on a disk, old versions included.
fn files_on(client: &Client, disk: DiskId) -> FileStream<'_> {
    let files_of = move |shard| list_files_on_disk(client, shard, disk);
    Box::pin(stream::iter(ShardId::all()).flat_map(files_of))
}

impl RunningScrub<'_> {
    async fn scrub_file(&self, file: InodeId) -> Result<(), ClientError> {
        for content in self.client.maintenance().content_inodes(file).await? {
            if !file.is_frozen() || self.held.lock().insert(content) {
                self.scrub_content(content).await?;
            }
        }
        Ok(())
    }

    async fn scrub_content(&self, file: InodeId) -> Result<(), ClientError> {
        let extents = match self.client.extents(file).await {
            Err(error) if error.is_not_found() => return Ok(()),
            extents => extents?,
        };
        let (mut is_suspect, mut distinct) = (false, eggs_proto::DistinctBlocks::default());
        for extent in extents.iter().filter(|it| distinct.is_first(it)) {
            let damaged = self.scrub_extent(file, extent).await?;
            is_suspect |= damaged > 0 || self.facts.assess_risk(extent).is_some();
        }
        self.totals.lock().files += 1;
        if is_suspect {
            self.totals.lock().shards.insert(file.shard());
            if let Some(found) = self
                .client
                .maintenance()
                .examine_file(file, &self.facts)
                .await?
            {
                self.remaining.lock().add_file(found);
            }
        }
        Ok(())
    }

    /// Returns the number of damaged blocks.
    async fn scrub_extent(&self, file: InodeId, extent: &Extent) -> Result<u64, ClientError> {
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            return Ok(0);
        };
        let is_wanted = |block: &ExtentBlock| self.disk.is_none_or(|disk| block.disk_id == disk);
        let answers = |block: &ExtentBlock| self.facts.is_alive(block.disk_id);
        let silent = blocks.iter().filter(|block| block.state.was_stored());
        let silent = silent.filter(|block| is_wanted(block) && !answers(block));
        let chosen = |block: &ExtentBlock| is_wanted(block) && answers(block);
        let mut check = self
            .client
            .maintenance()
            .verify_extent(file, extent, chosen)
            .await?;
        self.progress.advance(check.bytes);
        if !check.damaged.is_empty() && self.disk.is_some() {
            // The other blocks decide whether the file can be read.
            check = self
                .client
                .maintenance()
                .verify_extent(file, extent, answers)
                .await?;
        }
        let damaged = check.damaged.iter().filter(|_| self.disk.is_none());
        for block in damaged.filter_map(|index| blocks.get(usize::from(*index))) {
            self.client.maintenance().report_if_absent(block).await?;
        }
        let repaired = self
            .repair_blocks(file, extent.offset, &check.damaged)
            .await?;
        let mut totals = self.totals.lock();
        totals.blocks += check.verified;
        totals.bytes += check.bytes;
        totals.unchecked_blocks += check.unchecked + silent.count() as u64;
        totals.damaged_blocks += check.damaged.len() as u64;
        totals.repaired_blocks += repaired;
        Ok(check.damaged.len() as u64)
    }

    /// Rebuilds one block at a time, so that little is in memory. Returns how many are new.
    async fn repair_blocks(
        &self,
        file: InodeId,
        offset: u64,
        indexes: &[u8],
    ) -> Result<u64, ClientError> {
        let mut repaired = 0;
        for index in indexes {
            let Some(extent) = self.client.maintenance().extent_at(file, offset).await? else {
                break;
            };
            // The list at the end shows what has failed, and the collector tries again.
            let rebuilt = self
                .client
                .maintenance()
                .repair_extent(file, &extent, &[*index])
                .await;
            repaired += rebuilt.map_or(0, |rebuilt| rebuilt.blocks);
        }
        Ok(repaired)
    }
}

impl ScrubReport {
    /// Returns `Degraded` if files remain damaged, and `Partial` if disks did not answer.
    pub fn verdict(&self) -> ReportVerdict {
        let coverage = ReportVerdict::Partial.when(self.verified.unchecked_blocks > 0);
        self.remaining.verdict().max(coverage)
    }
}

impl Display for ScrubReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let totals = &self.verified;
        let (files, blocks, bytes) = (totals.files, totals.blocks, show_size(totals.bytes));
        let (damaged, repaired) = (totals.damaged_blocks, totals.repaired_blocks);
        writeln!(f, "verified: {files} files, {blocks} blocks, {bytes}")?;
        writeln!(f, "blocks: {damaged} damaged, {repaired} repaired")?;
        if let unchecked @ 1.. = totals.unchecked_blocks {
            writeln!(
                f,
                "not verified: {unchecked} blocks, because their disks did not answer"
            )?;
        }
        if self.remaining.total() > 0 {
            self.remaining.fmt(f)?;
        }
        Ok(())
    }
}
