//! The last step of a restore: finds the blocks of each file, wherever they have moved.
//!
//! **Invariant:** collection is paused meanwhile. The metadata may take a block for garbage that a
//! file is about to adopt.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use eggs_client::{Client, ClientError};
use eggs_proto::settings::{PAUSE_MS_MAX, SettingChange};
use eggs_proto::work::WorkKind;
use eggs_proto::{InodeId, Refusal, ShardId};
use eggs_shard::relink::{RelinkPlan, RelinkStep};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;
use serde::Serialize;

use super::search::BlockSearch;
use crate::error::{AdminResult, ErrorContext as _, reject};
use crate::format::to_strings;
use crate::outcome::ReportVerdict;
use crate::reports::named_file::NamedFile;
use crate::requests::SHARDS_IN_FLIGHT;
use crate::session::{AdminSession, StepProgress};

/// How long collection stays paused afterwards, in milliseconds. The operator can check the files
/// meanwhile, and restore another image.
const GRACE_MS: u64 = 24 * 3600 * 1000;
/// Collectors fetch their settings every second.
const PAUSE_ARRIVES: Duration = Duration::from_secs(3);
/// Searches, if repair changes extents between a search and its steps.
const SEARCHES_MAX: u32 = 5;

/// What a relink has done, and which files still lack content.
#[derive(Debug, Default, Serialize)]
pub struct RelinkReport {
    relinked_extents: u64,
    unreferenced_blocks: usize,
    disks_not_searched: Vec<String>,
    /// Why the last copy failed, if one did.
    copy_failure: Option<String>,
    incomplete: Vec<NamedFile>,
}

/// The results of one search through all shards.
#[derive(Default)]
struct RelinkPass {
    report: RelinkReport,
    incomplete: BTreeSet<InodeId>,
    /// Whether an extent has changed since the search.
    is_outdated: bool,
}

/// Searches all disks for the blocks that files lack. It pauses garbage collection for a day.
///
/// # Errors
/// `Rejected` if repair keeps changing the files. Collection stays paused, and a retry is safe.
pub async fn relink_files(session: &AdminSession) -> AdminResult<RelinkReport> {
    suspend_collection(&session.client).await?;
    relink_while_paused(session).await
}

/// Pauses collection until a relink has ended, or for as long as a pause can last.
pub(crate) async fn suspend_collection(client: &Client) -> AdminResult<()> {
    pause_collection(client, PAUSE_MS_MAX).await?;
    tokio::time::sleep(PAUSE_ARRIVES).await;
    Ok(())
}

async fn pause_collection(client: &Client, ms: u64) -> AdminResult<()> {
    let kind = WorkKind::Collect;
    let paused = client.change_setting(SettingChange::Pause { kind, ms });
    paused.await.context("pause garbage collection")
}

/// Finds the content of all files. The caller has called [`suspend_collection`].
pub(crate) async fn relink_while_paused(session: &AdminSession) -> AdminResult<RelinkReport> {
    let (client, mut relinked_extents) = (&session.client, 0);
    for _ in 0..SEARCHES_MAX {
        let pass = relink_once(session).await?;
        relinked_extents += pass.report.relinked_extents;
        if pass.is_outdated {
            continue;
        }
        let files = Vec::from_iter(pass.incomplete);
        let shards: BTreeSet<ShardId> = files.iter().map(|file| file.shard()).collect();
        // Both may fail: the collectors report damage later, and inode numbers can replace paths.
        drop(
            client
                .maintenance()
                .report_damage(&Vec::from_iter(shards))
                .await,
        );
        let names = client
            .maintenance()
            .file_names(&files)
            .await
            .unwrap_or_default();
        pause_collection(client, GRACE_MS).await?;
        return Ok(RelinkReport {
            relinked_extents,
            incomplete: NamedFile::list(&files, &names),
            ..pass.report
        });
    }
    reject!(
        "block repair changed files during each search; run `eggscli gc pause repair` and then \
         `eggscli meta relink`"
    )
}

async fn relink_once(session: &AdminSession) -> AdminResult<RelinkPass> {
    let (mut search, pass) = (BlockSearch::new(session).await?, Mutex::default());
    while let Some(plans) = search.plan_next_round().await? {
        let steps = plans.iter().map(|(_, plan)| plan.steps.len());
        let progress = session.count_items("extents relinked", steps.sum());
        let relink = |(shard, plan)| relink_shard(&session.client, shard, plan, &pass, &*progress);
        let shards = stream::iter(plans).map(Ok);
        let relinked = shards.try_for_each_concurrent(SHARDS_IN_FLIGHT, relink);
        relinked.await.context("relink an extent")?;
    }
    pass.lock().report.disks_not_searched = to_strings(search.absent);
    Ok(pass.into_inner())
}

async fn relink_shard(
    client: &Client,
    shard: ShardId,
    plan: RelinkPlan,
    pass: &Mutex<RelinkPass>,
    progress: &dyn StepProgress,
) -> Result<(), ClientError> {
    pass.lock().report.unreferenced_blocks += plan.unnamed.len();
    pass.lock().incomplete.extend(plan.incomplete);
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
        let mut pass = pass.lock();
        match (done, copied) {
            (Ok(()), _) => pass.report.relinked_extents += 1,
            (Err(ClientError::Refused(Refusal::Changed | Refusal::NotFound)), _) => {
                pass.is_outdated = true;
            }
            (Err(error), Some(file)) => {
                pass.incomplete.insert(file);
                pass.report.copy_failure = Some(error.to_string());
            }
            (Err(error), None) => return Err(error),
        }
        progress.advance(1);
    }
    Ok(())
}

impl RelinkReport {
    /// Returns `Partial` if a current file or a snapshot lacks content. Old versions may simply
    /// have expired.
    pub fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Partial.when(!self.incomplete.iter().all(NamedFile::is_old_version))
    }
}

impl Display for RelinkReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "extents relinked: {}", self.relinked_extents)?;
        f.write_str(
            "collection is paused for a day; `eggscli gc resume collect` ends the pause\n",
        )?;
        if self.unreferenced_blocks > 0 {
            f.write_str("`eggscli meta sweep` shows the blocks that no file names\n")?;
        }
        if let disks @ [_, ..] = &self.disks_not_searched[..] {
            write!(f, "disks not searched: {}; ", disks.join(" "))?;
            writeln!(f, "if they return, type `eggscli meta relink`")?;
        }
        if let Some(why) = &self.copy_failure {
            writeln!(f, "a copy failed: {why}; `eggscli meta relink` tries again")?;
        }
        if self.incomplete.iter().any(NamedFile::is_in_snapshot) {
            f.write_str(
                "some snapshots lack content, probably those that were deleted after the backup; \
                 `eggscli gc damaged` says what to do\n",
            )?;
        }
        writeln!(f, "incomplete files: {}", self.incomplete.len())?;
        let paths = BTreeSet::from_iter(self.incomplete.iter().flat_map(NamedFile::show_names));
        paths.iter().try_for_each(|path| writeln!(f, "  {path}"))
    }
}
