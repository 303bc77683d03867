//! `gc status|pause|resume|throttle`: the background work of the collectors.

use std::collections::BTreeMap;

use eggs_client::{Client, ClientError};
use eggs_proto::registry::ListWork;
use eggs_proto::settings::SettingChange;
use eggs_proto::work::{WorkKind, WorkStatus};
use eggs_proto::{
    BlockServiceId, ClusterMap, InodeId, LIST_ENTRIES_MAX, ProcessRole, ServiceState, ShardId,
};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde_json::json;

use super::args::GcVerb;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::format::size::show_size;
use crate::format::table::{ColumnAlign, lines};
use crate::format::time::show_span;
use crate::output::{OutputFormat, VerbOutput};

/// Shards queried in parallel.
const SHARDS_IN_FLIGHT: usize = 16;

/// The number of files, by the number of lost disks that they are on. Missing blocks count as one.
type DamagedFiles = BTreeMap<u32, u64>;

pub(crate) async fn run(context: &VerbContext, verb: GcVerb) -> Result<ExitStatus, VerbFailure> {
    let (kind, change, outcome) = match verb {
        GcVerb::Status => return status(context).await,
        GcVerb::Damaged(listing) => return super::damaged::run(context, listing.limit).await,
        GcVerb::Scrub {
            target, listing, ..
        } => return super::scrub::run(context, &target, listing.limit).await,
        GcVerb::Convert(arguments) => return super::convert::run(context, arguments).await,
        GcVerb::Pause { work: kind, ms, .. } => (
            kind,
            SettingChange::Pause { kind, ms },
            format!("is paused for {}", show_span(ms)),
        ),
        GcVerb::Resume { work: kind, .. } => {
            (kind, SettingChange::Pause { kind, ms: 0 }, "may run".into())
        }
        GcVerb::Throttle { work, .. } if !work.has_rate() => {
            return Err(VerbFailure::usage(format!(
                "{work} moves no data; `eggscli gc pause {work}` stops it"
            )));
        }
        GcVerb::Throttle {
            work: kind, rate, ..
        } => {
            let change = SettingChange::Throttle {
                kind,
                bytes_per_second: rate.0,
            };
            (
                kind,
                change,
                format!("has the limit: {}", show_limit(rate.0)),
            )
        }
    };
    let changed = context.client.change_setting(change).await;
    changed.map_err(|error| VerbFailure::remote("change", kind, &error))?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&json!({ "work": all_work(&context.client).await? }))?,
        OutputFormat::Text => output.line(format!("{kind} {outcome}"))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn all_work(client: &Client) -> Result<Vec<WorkStatus>, VerbFailure> {
    let all = client.registry(ListWork).await;
    all.map_err(|error| VerbFailure::remote("ask", "the registry", &error))
}

async fn status(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    let failed = |error| VerbFailure::remote("ask", "the cluster", &error);
    let map = client.reload_map().await.map_err(failed)?;
    let files = count_all(client, &lost_services(&map))
        .await
        .map_err(failed)?;
    let work = all_work(client).await?;
    let data = client.data_status().await.map_err(failed)?;
    let scrub_age_ms = data.scrubbed.map(|time| map.time.ms_since(time));
    let collectors = map
        .nodes
        .iter()
        .filter(|info| info.node.role() == ProcessRole::Gc);
    let collectors: Vec<String> = collectors.map(|info| info.node.to_string()).collect();
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => output.json(&json!({
            "collectors": collectors,
            "files": files.values().sum::<u64>(),
            "files_by_lost_disks": files,
            "scrub_age_ms": scrub_age_ms,
            "work": work,
        }))?,
        OutputFormat::Text => {
            output.lines(&describe(collectors.len(), &work, &files))?;
            let age = scrub_age_ms.map_or("never".into(), |ms| {
                format!("{} ago", show_span(ms / 1000 * 1000))
            });
            output.line(format!("last complete scrub: {age}"))?;
        }
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

fn describe(collectors: usize, work: &[WorkStatus], files: &DamagedFiles) -> Vec<String> {
    let heading = ["WORK", "STATE", "RATE", "LIMIT", "LEFT", "TIME LEFT"].map(String::from);
    let rows: Vec<_> = std::iter::once(heading.to_vec())
        .chain(work.iter().map(row))
        .collect();
    let mut text = lines(&[ColumnAlign::Left; 6], &rows);
    let repair = work.iter().find(|status| status.kind == WorkKind::Repair);
    text.push(match repair.map_or(0, |repair| repair.collectors) {
        0 => "collectors: none runs; start eggsgc".into(),
        running => format!("collectors: {running} of {collectors} run"),
    });
    text.push(format!(
        "files with lost blocks: {}",
        files.values().sum::<u64>()
    ));
    for (disks, files) in files.iter().rev().filter(|(disks, _)| **disks > 1) {
        text.push(format!("  {files} on {disks} lost disks"));
    }
    if !files.is_empty() {
        text.push("  `eggscli gc damaged` lists those that are in danger".into());
    }
    if !files.is_empty() && repair.is_some_and(|repair| state(repair) == "idle") {
        text.push("  repair begins ten minutes after a disk fell silent".into());
    }
    text
}

fn state(status: &WorkStatus) -> String {
    match (
        status.paused_ms,
        status.progress.bytes_per_second,
        status.progress.left,
    ) {
        (ms @ 1.., ..) => format!("paused for {}", show_span(ms.next_multiple_of(1000))),
        _ if status.collectors == 0 => "no collector".into(),
        (_, 0, 0) => "idle".into(),
        (_, 0, _) => "waiting".into(),
        _ => "running".into(),
    }
}

fn show_limit(limit: Option<u64>) -> String {
    limit.map_or("default".into(), |rate| format!("{}/s", show_size(rate)))
}

fn row(status: &WorkStatus) -> Vec<String> {
    let (kind, progress) = (status.kind, status.progress);
    let left = match kind {
        WorkKind::Repair => format!("{} files", progress.left),
        WorkKind::Collect => format!("{} blocks", progress.left),
        WorkKind::Balance | WorkKind::Scrub | WorkKind::Convert => show_size(progress.left),
    };
    let cells = [
        Some(kind.to_string()),
        Some(state(status)),
        (progress.bytes_per_second > 0)
            .then(|| format!("{}/s", show_size(progress.bytes_per_second))),
        kind.has_rate().then(|| show_limit(status.limit)),
        (progress.left > 0).then_some(left),
        progress
            .seconds_left
            .map(|seconds| show_span(seconds.saturating_mul(1000))),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".into())).into()
}

/// Services whose blocks are lost, or will be if they stay silent.
fn lost_services(map: &ClusterMap) -> Vec<BlockServiceId> {
    let gone = map.services.iter().filter(|info| match info.state {
        ServiceState::Stale | ServiceState::Decommissioned => true,
        ServiceState::Active | ServiceState::NoRead | ServiceState::NoWrite => false,
    });
    let nowhere = std::iter::once(BlockServiceId::NOWHERE);
    nowhere.chain(gone.map(|info| info.service)).collect()
}

async fn count_all(client: &Client, lost: &[BlockServiceId]) -> Result<DamagedFiles, ClientError> {
    let counts = stream::iter(ShardId::all().map(|shard| count(client, shard, lost)));
    counts
        .buffered(SHARDS_IN_FLIGHT)
        .try_fold(DamagedFiles::new(), async |mut sum, part| {
            for (disks, files) in part {
                *sum.entry(disks).or_default() += files;
            }
            Ok(sum)
        })
        .await
}

async fn count(
    client: &Client,
    shard: ShardId,
    lost: &[BlockServiceId],
) -> Result<DamagedFiles, ClientError> {
    let mut disks_of: BTreeMap<InodeId, u32> = BTreeMap::new();
    for service in lost {
        let mut after = None;
        loop {
            let page = client.files_on_service((shard, *service), after, LIST_ENTRIES_MAX);
            let files;
            (files, after) = page.await?;
            for file in files {
                *disks_of.entry(file).or_default() += 1;
            }
            if after.is_none() {
                break;
            }
        }
    }
    let mut files = DamagedFiles::new();
    for disks in disks_of.into_values() {
        *files.entry(disks).or_default() += 1;
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use eggs_proto::work::WorkProgress;

    use super::*;

    #[test]
    fn progress_in_words() {
        let repair = WorkStatus {
            kind: WorkKind::Repair,
            paused_ms: 0,
            limit: Some(50 << 20),
            collectors: 1,
            progress: WorkProgress {
                bytes_per_second: 4 << 20,
                left: 450,
                seconds_left: Some(100),
            },
        };
        let collect = WorkStatus {
            kind: WorkKind::Collect,
            paused_ms: 4200,
            progress: WorkProgress::default(),
            ..repair
        };
        let files = DamagedFiles::from([(1, 350), (2, 50)]);
        let words = [
            "WORK     STATE          RATE  LIMIT  LEFT       TIME LEFT",
            "repair   running        4M/s  50M/s  450 files  1m40s",
            "collect  paused for 5s  -     -      -          -",
            "collectors: 1 of 2 run",
            "files with lost blocks: 400",
            "  50 on 2 lost disks",
            "  `eggscli gc damaged` lists those that are in danger",
        ];
        assert_eq!(describe(2, &[repair, collect], &files), words);
    }
}
