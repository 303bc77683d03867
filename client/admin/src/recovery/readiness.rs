//! Waits until the recovered groups are ready for a check of the file system.

use std::time::{Duration, Instant};

use eggs_proto::recovery::{NewGroup, RecoveryPlan};

use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::replicas::fetch_replicas;
use crate::session::{AdminSession, ProgressStep};

/// Time between two checks.
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until each new group has a leader.
pub(super) async fn await_leaders(session: &AdminSession, plan: &RecoveryPlan) -> AdminResult<()> {
    let begin = Instant::now();
    let progress = (session.begin_step)(ProgressStep::Groups(plan.groups.len()));
    let mut waiting: Vec<&NewGroup> = plan.groups.iter().collect();
    loop {
        let groups = fetch_replicas(&session.client, None).await?.groups;
        waiting.retain(|new| {
            let group = groups.iter().find(|status| status.group == new.group);
            let is_led = group.is_some_and(|it| it.leader.is_some() && it.term >= new.term);
            if is_led {
                progress.advance(1);
            }
            !is_led
        });
        let Some(first) = waiting.first() else {
            return Ok(());
        };
        if begin.elapsed() > session.group_timeout {
            let cause = format!("{} has no leader yet", first.group);
            return Err(AdminError::incomplete(cause));
        }
        progress.report_delay(format!("{}: it has no leader yet", first.group));
        tokio::time::sleep(PAUSE).await;
    }
}

/// Waits until the coordinator has ended the transactions that it found in its state. Until then,
/// a check skips their inodes.
pub(super) async fn await_transactions(session: &AdminSession) -> AdminResult<()> {
    let (begin, mut last) = (Instant::now(), None);
    loop {
        let running = session.client.running_transactions().await;
        let running = running.context("ask the CDC")?;
        let last = *last.get_or_insert(running.iter().max().copied());
        let Some(old) = running.iter().find(|id| Some(**id) <= last) else {
            return Ok(());
        };
        if begin.elapsed() > session.group_timeout {
            let cause = format!("the transaction {old} has not ended");
            return Err(AdminError::incomplete(cause));
        }
        tokio::time::sleep(PAUSE).await;
    }
}
