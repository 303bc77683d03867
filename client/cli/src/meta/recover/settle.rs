//! Makes the new groups agree. Each survivor may have stopped at another moment.

use std::time::{Duration, Instant};

use eggs_client::{FsckReport, FsckScope};
use eggs_proto::audit::Finding;
use eggs_proto::recovery::{NewGroup, RecoveryPlan};

use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::meta::ask::look;
use crate::meta::group_progress::GroupProgress;
use crate::meta::view::HasLeader;

/// Time between two checks.
const PAUSE: Duration = Duration::from_millis(200);
/// Most rounds of repair. A repair may uncover the next finding: a lock hides a second name.
const ROUNDS_MAX: usize = 12;

fn too_slow(what: String) -> VerbFailure {
    let sentence = format!("{what}; repeat the command to go on");
    VerbFailure::new(ExitStatus::Partly, sentence)
}

/// Waits until each new group has a leader.
pub(super) async fn await_leaders(
    context: &VerbContext,
    plan: &RecoveryPlan,
) -> Result<(), VerbFailure> {
    let (begin, progress) = (Instant::now(), GroupProgress::new(plan.groups.len()));
    let mut waiting: Vec<&NewGroup> = plan.groups.iter().collect();
    loop {
        let view = look(&context.client).await?;
        waiting.retain(|new| {
            let group = view.groups.get(&new.group);
            let is_led = group.is_some_and(|g| g.led == HasLeader::Yes && g.info.term >= new.term);
            if is_led {
                progress.done(new.group);
            }
            !is_led
        });
        let Some(first) = waiting.first() else {
            return Ok(());
        };
        if begin.elapsed() > context.patience {
            return Err(too_slow(format!("{} has no leader yet", first.group)));
        }
        progress.waits(first.group, "it has no leader yet");
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until the coordinator has ended the transactions that it found in its state. Until then,
/// a check skips their inodes.
pub(super) async fn await_transactions(context: &VerbContext) -> Result<(), VerbFailure> {
    let (begin, mut last) = (Instant::now(), None);
    loop {
        let running = context.client.running_transactions().await;
        let running = running.map_err(|error| VerbFailure::remote("ask", "the CDC", &error))?;
        let last = *last.get_or_insert(running.iter().max().copied());
        let Some(old) = running.iter().find(|id| Some(**id) <= last) else {
            return Ok(());
        };
        if begin.elapsed() > context.patience {
            return Err(too_slow(format!("the transaction {old} has not ended")));
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Checks and repairs until no repair succeeds. Returns what was repaired, and the last check.
pub(super) async fn repair_all(
    context: &VerbContext,
) -> Result<(Vec<Finding>, FsckReport), VerbFailure> {
    let client = &context.client;
    let (mut repaired, mut rounds) = (Vec::new(), 0);
    loop {
        let report = client.fsck(FsckScope::Everything).await;
        let report = report.map_err(|e| VerbFailure::remote("check", "the file system", &e))?;
        let before = repaired.len();
        for finding in report.findings.iter().filter(|f| !f.repair.is_empty()) {
            // A repair may fail until another one is done. The last check shows what is left.
            if rounds < ROUNDS_MAX && client.repair(finding).await.is_ok() {
                repaired.push(finding.clone());
            }
        }
        if repaired.len() == before {
            return Ok((repaired, report));
        }
        rounds += 1;
    }
}
