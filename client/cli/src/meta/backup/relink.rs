//! `meta relink`, the last part of a restore: gives each file its content, wherever that is now.
//!
//! **Invariant:** collection is paused meanwhile. The metadata may take a block for garbage that a
//! file is about to adopt.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_client::{Client, ClientError, FileName, NameKind};
use eggs_proto::settings::{PAUSE_MS_MAX, SettingChange};
use eggs_proto::work::WorkKind;
use eggs_proto::{BlockServiceId, InodeId, Refusal, ShardId};
use eggs_shard::relink::{RelinkPlan, RelinkStep};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};

use super::search::BlockSearch;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};
use crate::progress::count_bar;
use crate::verbs::{names_json, show_names};

/// How long collection stays paused afterwards, in milliseconds. The operator can check the files
/// meanwhile, and restore another image.
const GRACE_MS: u64 = 24 * 3600 * 1000;
/// Collectors fetch their settings every second.
const PAUSE_ARRIVES: Duration = Duration::from_secs(3);
/// Searches, if repair changes extents between a search and its steps.
const SEARCHES_MAX: u32 = 5;
/// Shards that are changed at the same time.
const SHARDS_AT_ONCE: usize = 16;

/// What a relink has done, and what it could not do.
#[derive(Debug, Default)]
pub(crate) struct RelinkReport {
    relinked: u64,
    unnamed: u64,
    absent: BTreeSet<BlockServiceId>,
    incomplete: BTreeMap<InodeId, Vec<FileName>>,
    /// Why the last copy failed, if one did.
    copy_failure: Option<String>,
    /// Whether an extent has changed since the search.
    is_outdated: bool,
}

/// Runs the command.
pub(crate) async fn run(context: &VerbContext) -> Result<ExitStatus, VerbFailure> {
    hold_collection(&context.client).await?;
    let report = relink(&context.client).await?;
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text => output.lines(&report.lines())?,
        OutputFormat::Json => output.json(&report.json())?,
    }
    output.finish()?;
    Ok(report.exit_status())
}

/// Pauses collection until [`relink`] has ended, or for as long as a pause can last.
pub(crate) async fn hold_collection(client: &Client) -> Result<(), VerbFailure> {
    pause_collection(client, PAUSE_MS_MAX).await?;
    tokio::time::sleep(PAUSE_ARRIVES).await;
    Ok(())
}

async fn pause_collection(client: &Client, ms: u64) -> Result<(), VerbFailure> {
    let kind = WorkKind::Collect;
    let paused = client
        .change_setting(SettingChange::Pause { kind, ms })
        .await;
    paused.map_err(|error| VerbFailure::remote("pause", "collection", &error))
}

/// Finds the content of all files. The caller has called [`hold_collection`].
pub(crate) async fn relink(client: &Client) -> Result<RelinkReport, VerbFailure> {
    let mut relinked = 0;
    for _ in 0..SEARCHES_MAX {
        let mut report = relink_once(client).await?;
        report.relinked += relinked;
        relinked = report.relinked;
        if report.is_outdated {
            continue;
        }
        let files: Vec<InodeId> = report.incomplete.keys().copied().collect();
        let shards: BTreeSet<ShardId> = files.iter().map(|file| file.shard()).collect();
        // The collectors report the damage later, and inode numbers can stand for paths.
        drop(client.report_damage(&Vec::from_iter(shards)).await);
        let names = client.file_names(&files).await;
        report.incomplete.extend(names.unwrap_or_default());
        pause_collection(client, GRACE_MS).await?;
        return Ok(report);
    }
    let sentence = "repair changes the files during each search; type `eggscli gc pause repair` \
                    and `eggscli meta relink`";
    Err(VerbFailure::new(ExitStatus::Failed, sentence))
}

async fn relink_once(client: &Client) -> Result<RelinkReport, VerbFailure> {
    let (mut search, mut report) = (BlockSearch::new(client).await?, RelinkReport::default());
    while let Some(plans) = search.next().await? {
        let steps = plans.iter().map(|(_, plan)| plan.steps.len() as u64);
        let progress = count_bar("extents relinked", steps.sum());
        let advance = || progress.inc(1);
        let parts = stream::iter(plans).map(|(shard, plan)| execute(client, shard, plan, &advance));
        let mut parts = std::pin::pin!(parts.buffer_unordered(SHARDS_AT_ONCE));
        let failed = |error| VerbFailure::remote("relink", "an extent", &error);
        while let Some(part) = parts.try_next().await.map_err(failed)? {
            report.relinked += part.relinked;
            report.unnamed += part.unnamed;
            report.incomplete.extend(part.incomplete);
            report.copy_failure = part.copy_failure.or(report.copy_failure);
            report.is_outdated |= part.is_outdated;
        }
    }
    report.absent = search.absent;
    Ok(report)
}

async fn execute(
    client: &Client,
    shard: ShardId,
    plan: RelinkPlan,
    advance: &dyn Fn(),
) -> Result<RelinkReport, ClientError> {
    let mut report = RelinkReport {
        unnamed: plan.unnamed.len() as u64,
        incomplete: plan
            .incomplete
            .iter()
            .map(|file| (*file, Vec::new()))
            .collect(),
        ..RelinkReport::default()
    };
    for step in plan.steps {
        let (done, copied) = match step {
            RelinkStep::Adopt(change) => (client.shard_change(shard, change).await, None),
            RelinkStep::Copy {
                file,
                extent,
                pieces,
            } => (
                client.refill_extent(file, &extent, &pieces).await,
                Some(file),
            ),
        };
        match (done, copied) {
            (Ok(()), _) => report.relinked += 1,
            (Err(ClientError::Refused(Refusal::Changed | Refusal::NotFound)), _) => {
                report.is_outdated = true;
            }
            (Err(error), Some(file)) => {
                report.incomplete.entry(file).or_default();
                report.copy_failure = Some(error.to_string());
            }
            (Err(error), None) => return Err(error),
        }
        advance();
    }
    Ok(report)
}

impl RelinkReport {
    /// Old versions do not count. Their content may have expired since the backup.
    pub(crate) fn exit_status(&self) -> ExitStatus {
        let is_old = |name: &FileName| matches!(name.kind, NameKind::Old(_));
        let mut files = self.incomplete.values();
        if files.all(|names| !names.is_empty() && names.iter().all(is_old)) {
            ExitStatus::Fine
        } else {
            ExitStatus::Partly
        }
    }

    /// The report for people. It ends with the paths of the incomplete files.
    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = vec![
            format!("extents relinked: {}", self.relinked),
            "collection is paused for a day; `eggscli gc resume collect` ends the pause".into(),
        ];
        if self.unnamed > 0 {
            lines.push("`eggscli meta sweep` shows the blocks that no file names".into());
        }
        if !self.absent.is_empty() {
            let disks: Vec<String> = self.absent.iter().map(ToString::to_string).collect();
            lines.push(format!(
                "disks not searched: {}; if they return, type `eggscli meta relink`",
                disks.join(" ")
            ));
        }
        if let Some(failure) = &self.copy_failure {
            lines.push(format!(
                "a copy failed: {failure}; `eggscli meta relink` tries again"
            ));
        }
        lines.push(format!("incomplete files: {}", self.incomplete.len()));
        let files = self.incomplete.iter();
        let paths: BTreeSet<_> = files
            .flat_map(|(file, names)| show_names(*file, names))
            .collect();
        lines.extend(paths.iter().map(|path| format!("  {path}")));
        lines
    }

    pub(crate) fn json(&self) -> Value {
        let file = |(file, names): (&InodeId, &Vec<FileName>)| json!({ "inode": file.to_string(), "names": names_json(names) });
        json!({
            "relinked_extents": self.relinked,
            "disks_not_searched": self.absent.iter().map(ToString::to_string).collect::<Vec<_>>(),
            "copy_failure": self.copy_failure,
            "incomplete": self.incomplete.iter().map(file).collect::<Vec<_>>(),
        })
    }
}
