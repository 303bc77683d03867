//! Reports, pauses and throttles background work.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use eggs_client::{Client, ClientError};
use eggs_proto::registry::{GetHealth, HealthFinding, ListWork};
use eggs_proto::settings::SettingChange;
use eggs_proto::work::{WorkKind, WorkStatus};
use eggs_proto::{ClusterMap, DiskId, DiskState, ProcessRole, ShardId};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use serde::{Deserialize, Serialize};

use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::format::size::{show_rate, show_size};
use crate::format::table::TextTable;
use crate::format::time::show_span;
use crate::format::{show_optional, to_strings};
use crate::outcome::ChangeReceipt;
use crate::requests::{SHARDS_IN_FLIGHT, list_files_on_disk, list_transient_files};

/// The number of files by the number of lost disks that they use. Missing blocks count as one disk.
type FilesByLosses = BTreeMap<u32, u64>;

/// The progress of all background work, and the files that wait for repair.
#[derive(Debug, Serialize)]
pub struct WorkReport {
    collectors: Vec<String>,
    files: u64,
    files_by_lost_disks: FilesByLosses,
    /// Those of `files` that repair cannot change, because they are being written, or because
    /// their writer has died. They wait until they are published, or until they expire.
    files_unpublished: u64,
    /// Why repair does not go on, with the command that helps.
    repair_waits: Option<HealthFinding>,
    scrub_age_ms: Option<u64>,
    work: Vec<WorkStatus>,
}

/// A change to one kind of work. As JSON: `{"pause_ms": 0}` or `{"bytes_per_second": null}`.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkControl {
    /// Pauses the work for this time. Zero resumes it.
    PauseMs(u64),
    /// Limits the rate of each collector. `None` restores the limit from its options.
    BytesPerSecond(Option<u64>),
}

/// Returns the state of each kind of work.
///
/// # Errors
/// Fails if the registry is unreachable.
pub async fn list_work(client: &Client) -> AdminResult<Vec<WorkStatus>> {
    let work = client.call_registry(ListWork).await;
    work.context("list the background work")
}

/// Pauses, resumes or throttles one kind of work. Needs the cluster secret.
///
/// # Errors
/// `InvalidArgument` for a rate limit on work that moves no data. A retry is safe.
pub async fn control_work(
    client: &Client,
    kind: WorkKind,
    control: WorkControl,
) -> AdminResult<ChangeReceipt> {
    let message = match control {
        WorkControl::PauseMs(0) => format!("{kind} may run"),
        WorkControl::PauseMs(ms) => format!("{kind} is paused for {}", show_span(ms)),
        WorkControl::BytesPerSecond(_) if !kind.has_rate() => {
            let message = format!("{kind} moves no data; `eggscli gc pause {kind}` stops it");
            return Err(AdminError::InvalidArgument(message));
        }
        WorkControl::BytesPerSecond(rate) => format!("{kind} has the limit: {}", show_limit(rate)),
    };
    let changed = client.change_setting(match control {
        WorkControl::PauseMs(ms) => SettingChange::Pause { kind, ms },
        WorkControl::BytesPerSecond(bytes_per_second) => SettingChange::Throttle {
            kind,
            bytes_per_second,
        },
    });
    changed.await.context(format!("change {kind}"))?;
    Ok(ChangeReceipt::new(message).with_value("work", list_work(client).await?))
}

/// Reports all background work, and counts the files with lost blocks on all shards.
///
/// # Errors
/// Fails if the registry or a shard is unreachable.
pub async fn fetch_work_report(client: &Client) -> AdminResult<WorkReport> {
    let map = client.reload_map().await.context("fetch the cluster map")?;
    let files = count_losses(client, &map).await;
    let (files, files_unpublished) = files.context("count the files with lost blocks")?;
    let data = client
        .maintenance()
        .data_status()
        .await
        .context("ask the registry")?;
    let health = client.call_registry(GetHealth).await;
    let mut findings = health.context("ask the registry")?.findings.into_iter();
    let nodes = map.nodes.iter().map(|info| info.node);
    Ok(WorkReport {
        collectors: to_strings(nodes.filter(|node| node.role() == ProcessRole::Gc)),
        files: files.values().sum(),
        files_by_lost_disks: files,
        files_unpublished,
        repair_waits: findings.find(|it| it.code == "REPAIR_WAITS"),
        scrub_age_ms: data.scrubbed.map(|time| map.time.ms_since(time)),
        work: list_work(client).await?,
    })
}

/// Returns all files with lost blocks, and the number of those that are not published.
async fn count_losses(
    client: &Client,
    map: &ClusterMap,
) -> Result<(FilesByLosses, u64), ClientError> {
    let mut lost = vec![DiskId::NOWHERE];
    lost.extend(map.disks.iter().filter_map(|info| match info.state {
        DiskState::Stale | DiskState::Decommissioned => Some(info.disk_id),
        DiskState::Active | DiskState::NoRead | DiskState::NoWrite => None,
    }));
    let shards = stream::iter(ShardId::all()).map(async |shard| {
        let mut files =
            stream::iter(&lost).flat_map(|disk| list_files_on_disk(client, shard, *disk));
        let mut losses = BTreeMap::new();
        while let Some(file) = files.try_next().await? {
            *losses.entry(file).or_insert(0) += 1;
        }
        let transients = match losses.is_empty() {
            true => Vec::new(),
            false => list_transient_files(client, shard).await?,
        };
        let unpublished = (transients.iter())
            .filter(|(info, _)| info.draft.is_none() && losses.contains_key(&info.file));
        Ok::<_, ClientError>((unpublished.count() as u64, losses.into_values()))
    });
    let (mut shards, mut counts) = (shards.buffered(SHARDS_IN_FLIGHT), FilesByLosses::new());
    let mut all_unpublished = 0;
    while let Some((unpublished, losses)) = shards.try_next().await? {
        all_unpublished += unpublished;
        losses.for_each(|disks| *counts.entry(disks).or_default() += 1);
    }
    Ok((counts, all_unpublished))
}

fn show_activity(status: &WorkStatus) -> String {
    let progress = status.progress;
    match (status.paused_ms, progress.bytes_per_second, progress.left) {
        (ms @ 1.., ..) => format!("paused for {}", show_span(ms.next_multiple_of(1000))),
        _ if status.collectors == 0 => "no collector".into(),
        (_, 0, 0) => "idle".into(),
        (_, 0, _) => "waiting".into(),
        _ => "running".into(),
    }
}

fn show_limit(limit: Option<u64>) -> String {
    limit.map_or("default".into(), show_rate)
}

impl Display for WorkReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut table = TextTable::new("WORK|STATE|RATE|LIMIT|LEFT|TIME LEFT");
        for status in &self.work {
            let (kind, progress) = (status.kind, status.progress);
            let (rate, seconds_left) = (progress.bytes_per_second, progress.seconds_left);
            let left = match kind {
                WorkKind::Repair => format!("{} files", progress.left),
                WorkKind::Collect => format!("{} blocks", progress.left),
                WorkKind::Balance | WorkKind::Scrub | WorkKind::Convert => show_size(progress.left),
            };
            table.add_row(&[
                &kind,
                &show_activity(status),
                &show_optional((rate > 0).then(|| show_rate(rate))),
                &show_optional(kind.has_rate().then(|| show_limit(status.limit))),
                &show_optional((progress.left > 0).then_some(left)),
                &show_optional(seconds_left.map(|left| show_span(left.saturating_mul(1000)))),
            ]);
        }
        table.fmt(f)?;
        let repair = self.work.iter().find(|it| it.kind == WorkKind::Repair);
        match repair.map_or(0, |repair| repair.collectors) {
            0 => writeln!(f, "collectors: none runs; start eggsgc")?,
            running => writeln!(f, "collectors: {running} of {} run", self.collectors.len())?,
        }
        writeln!(f, "files with lost blocks: {}", self.files)?;
        for (disks, files) in self.files_by_lost_disks.range(2..).rev() {
            writeln!(f, "  {files} on {disks} lost disks")?;
        }
        if self.files_unpublished > 0 {
            writeln!(
                f,
                "  {} are not published, so they wait until they are, or until they expire; \
                 `eggscli transient-files` lists them",
                self.files_unpublished
            )?;
        }
        if self.files > self.files_unpublished {
            writeln!(f, "  `eggscli gc damaged` lists those that are in danger")?;
            if let Some(HealthFinding { what, remedy, .. }) = &self.repair_waits {
                writeln!(f, "  {what}\n  next: {remedy}")?;
            } else if repair.is_some_and(|repair| show_activity(repair) == "idle") {
                writeln!(f, "  repair begins ten minutes after a disk fell silent")?;
            }
        }
        match self.scrub_age_ms.map(|ms| show_span(ms / 1000 * 1000)) {
            Some(age) => writeln!(f, "last complete scrub: {age} ago"),
            None => writeln!(f, "last complete scrub: never"),
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::work::WorkProgress;

    use super::*;

    #[test]
    fn progress_is_formatted_as_text() {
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
        let report = WorkReport {
            collectors: to_strings(["gc0", "gc1"]),
            files: 400,
            files_by_lost_disks: [(1, 350), (2, 50)].into(),
            files_unpublished: 3,
            repair_waits: None,
            scrub_age_ms: None,
            work: vec![repair, collect],
        };
        let words = [
            "WORK     STATE          RATE  LIMIT  LEFT       TIME LEFT",
            "repair   running        4M/s  50M/s  450 files  1m40s",
            "collect  paused for 5s  -     -      -          -",
            "collectors: 1 of 2 run",
            "files with lost blocks: 400",
            "  50 on 2 lost disks",
            "  3 are not published, so they wait until they are, or until they expire; \
             `eggscli transient-files` lists them",
            "  `eggscli gc damaged` lists those that are in danger",
            "last complete scrub: never",
        ];
        assert_eq!(Vec::from_iter(report.to_string().lines()), words);
    }
}
