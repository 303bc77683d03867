//! `gc scrub PATH|DISK`: verifies blocks now, repairs the damaged ones, and lists what remains.

use std::collections::BTreeSet;
use std::ffi::OsStr;

use eggs_client::{Client, ClientError, FollowLast};
use eggs_proto::damage::DiskFacts;
use eggs_proto::{
    BlockServiceId, Extent, ExtentBlock, ExtentBody, InodeId, InodeKind, LIST_ENTRIES_MAX, ShardId,
};
use futures::stream::{self, LocalBoxStream, StreamExt as _, TryStreamExt as _};
use indicatif::ProgressBar;
use parking_lot::Mutex;
use serde_json::json;

use super::damaged::WorstFiles;
use crate::context::{VerbContext, show};
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::disk::parse_service;
use crate::format::size::show_size;
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::copy_bar;

/// Files that are verified at the same time.
const FILES_PARALLEL: usize = 4;

type FileStream<'a> = LocalBoxStream<'a, Result<InodeId, ClientError>>;

/// What the scrub has found so far.
#[derive(Debug, Default)]
struct ScrubTotals {
    files: u64,
    blocks: u64,
    bytes: u64,
    damaged: u64,
    repaired: u64,
    /// Blocks whose disks did not answer.
    unchecked: u64,
    /// Shards whose count of damaged files may have changed.
    shards: BTreeSet<ShardId>,
}

struct RunningScrub<'a> {
    client: &'a Client,
    facts: DiskFacts,
    /// The only disk to verify, if there is one.
    disk: Option<BlockServiceId>,
    bar: ProgressBar,
    totals: Mutex<ScrubTotals>,
    remaining: Mutex<WorstFiles>,
}

pub(super) async fn run(
    context: &VerbContext,
    target: &OsStr,
    limit: usize,
) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    let failed = |error| VerbFailure::remote("scrub", show(target), &error);
    let facts = client.disk_facts().await.map_err(failed)?;
    let disk = target.to_str().and_then(|text| parse_service(text).ok());
    let disk = disk.and_then(|disk| facts.map().service(disk));
    let (files, bytes) = match disk {
        Some(disk) => (files_on(client, disk.service), Some(disk.used_bytes)),
        None => {
            let found = context.resolve(target, FollowLast::Yes, "scrub").await?;
            if found.inode.is_directory() {
                let totals = client.tree(found.inode).await.ok();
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
        disk: disk.map(|disk| disk.service),
        facts,
        bar: copy_bar(show(target), bytes),
        totals: Mutex::default(),
        remaining: Mutex::new(WorstFiles::new(limit)),
    };
    let files = files.try_filter(|file| std::future::ready(file.kind() == InodeKind::File));
    let scrubbed = files.try_for_each_concurrent(FILES_PARALLEL, |file| scrub.scrub_file(file));
    scrubbed.await.map_err(failed)?;
    scrub.bar.finish_and_clear();
    let totals = scrub.totals.into_inner();
    let shards: Vec<ShardId> = totals.shards.iter().copied().collect();
    client.report_damage(&shards).await.map_err(failed)?;
    let list = scrub.remaining.into_inner().with_names(client).await;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let mut shown = list.as_json();
            shown["verified"] = totals.as_json();
            output.json(&shown)?;
        }
        OutputFormat::Text => output.lines(&[totals.as_lines(), list.as_lines()].concat())?,
    }
    output.finish()?;
    let status = list.exit_status();
    Ok(
        if matches!(status, ExitStatus::Fine) && totals.unchecked > 0 {
            ExitStatus::Partly
        } else {
            status
        },
    )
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
fn files_on(client: &Client, disk: BlockServiceId) -> FileStream<'_> {
    let pages_of = move |shard| {
        let pages = stream::try_unfold(Some(None), move |next| async move {
            let Some(after) = next else {
                return Ok::<_, ClientError>(None);
            };
            let page = client.files_on_service((shard, disk), after, LIST_ENTRIES_MAX);
            let (files, next) = page.await?;
            let files = stream::iter(files.into_iter().map(Ok::<_, ClientError>));
            Ok(Some((files, next.map(Some))))
        });
        pages.try_flatten()
    };
    let shards = stream::iter(ShardId::all());
    shards.flat_map(pages_of).boxed_local()
}

impl RunningScrub<'_> {
    async fn scrub_file(&self, file: InodeId) -> Result<(), ClientError> {
        let extents = match self.client.extents(file).await {
            Err(error) if error.is_not_found() => return Ok(()),
            extents => extents?,
        };
        let mut is_suspect = false;
        for extent in &extents {
            let damaged = self.scrub_extent(file, extent).await?;
            is_suspect |= damaged > 0 || self.facts.judge(extent).is_some();
        }
        self.totals.lock().files += 1;
        if is_suspect {
            self.totals.lock().shards.insert(file.shard());
            if let Some(found) = self.client.examine_file(file, &self.facts).await? {
                self.remaining.lock().add(found);
            }
        }
        Ok(())
    }

    /// Returns the number of damaged blocks.
    async fn scrub_extent(&self, file: InodeId, extent: &Extent) -> Result<u64, ClientError> {
        let ExtentBody::Blocks { blocks, .. } = &extent.body else {
            return Ok(0);
        };
        let is_wanted = |block: &ExtentBlock| self.disk.is_none_or(|disk| block.service == disk);
        let answers = |block: &ExtentBlock| self.facts.answers(block.service);
        let silent = blocks.iter().filter(|block| block.state.was_stored());
        let silent = silent.filter(|block| is_wanted(block) && !answers(block));
        let chosen = |block: &ExtentBlock| is_wanted(block) && answers(block);
        let mut check = self.client.verify_extent(file, extent, chosen).await?;
        self.bar.inc(check.bytes);
        if !check.damaged.is_empty() && self.disk.is_some() {
            // The other blocks decide whether the file can be read.
            check = self.client.verify_extent(file, extent, answers).await?;
        }
        let damaged = check.damaged.iter().filter(|_| self.disk.is_none());
        for block in damaged.filter_map(|index| blocks.get(usize::from(*index))) {
            self.client.report_if_absent(block).await?;
        }
        let repaired = self.repair(file, extent.offset, &check.damaged).await?;
        let mut totals = self.totals.lock();
        totals.blocks += check.verified;
        totals.bytes += check.bytes;
        totals.unchecked += check.unchecked + silent.count() as u64;
        totals.damaged += check.damaged.len() as u64;
        totals.repaired += repaired;
        Ok(check.damaged.len() as u64)
    }

    /// Rebuilds one block at a time, so that little is in memory. Returns how many are new.
    async fn repair(&self, file: InodeId, offset: u64, indexes: &[u8]) -> Result<u64, ClientError> {
        let mut repaired = 0;
        for index in indexes {
            let Some(extent) = self.client.extent_at(file, offset).await? else {
                break;
            };
            // The list at the end shows what has failed, and the collector tries again.
            let healed = self.client.heal_extent(file, &extent, &[*index]).await;
            repaired += healed.map_or(0, |healed| healed.blocks);
        }
        Ok(repaired)
    }
}

impl ScrubTotals {
    fn as_lines(&self) -> Vec<String> {
        let (files, blocks, bytes) = (self.files, self.blocks, show_size(self.bytes));
        let mut text = vec![
            format!("verified: {files} files, {blocks} blocks, {bytes}"),
            format!(
                "blocks: {} damaged, {} repaired",
                self.damaged, self.repaired
            ),
        ];
        if self.unchecked > 0 {
            text.push(format!(
                "not verified: {} blocks, because their disks did not answer",
                self.unchecked
            ));
        }
        text
    }

    fn as_json(&self) -> serde_json::Value {
        json!({
            "files": self.files,
            "blocks": self.blocks,
            "bytes": self.bytes,
            "damaged_blocks": self.damaged,
            "repaired_blocks": self.repaired,
            "unchecked_blocks": self.unchecked,
        })
    }
}
