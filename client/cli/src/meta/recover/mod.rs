//! `meta recover`: founds groups anew from their survivors, after the loss of their quorum
//! (ADR 71).
//!
//! The survivors keep the plan until its last step. So the command stores nothing, and a repeat
//! goes on where an interruption has stopped it.

mod plan;
mod preview;
mod settle;
mod survivors;

use std::time::{Duration, Instant, SystemTime};

use eggs_cluster::ClusterClient;
use eggs_proto::recovery::{RecoveryPlan, RecoveryStep};
use eggs_proto::{NodeId, ProcessRole, Time};
use serde_json::json;

use super::backup::{hold_collection, relink};
use super::needs_secret;
use crate::access::connect_without_leader;
use crate::context::{CommandSession, VerbContext};
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};
use crate::verbs::fsck;
use plan::{RecoveryObstacle, RecoveryTask};
use survivors::Survivors;

pub(crate) use super::changes::ChangeIntent;

/// How long the command looks for a state that permits a recovery. Survivors take a few seconds to
/// notice a loss, and to report their addresses.
const SEARCH: Duration = Duration::from_secs(30);
/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(500);

/// Shows the recovery that is possible, and carries it out if `intent` says so.
pub(crate) async fn run(
    session: &CommandSession,
    patience: std::time::Duration,
    intent: ChangeIntent,
) -> Result<ExitStatus, VerbFailure> {
    let (args, format) = (&session.options, session.options.format());
    args.cluster_secret_file
        .as_deref()
        .ok_or_else(needs_secret)?;
    let (survivors, task) = search(&connect_without_leader(args)?).await?;
    let (RecoveryTask::Begin(plan) | RecoveryTask::Resume(plan)) = &task;
    let mut lines = preview::as_lines(&survivors.survey, plan);
    let mut json = preview::as_json(&survivors.survey, plan);
    json["applied"] = json!(intent == ChangeIntent::Do);
    let advice = match (&task, intent) {
        (RecoveryTask::Begin(_), ChangeIntent::Tell) => {
            "If you can start enough of the lost processes, do that: it loses nothing. Otherwise \
             repeat this command with --apply. They can then never return."
        }
        (RecoveryTask::Resume(_), ChangeIntent::Tell) => {
            "This recovery was interrupted. Repeat this command with --apply to complete it."
        }
        (_, ChangeIntent::Do) => "recovering",
    };
    lines.push(advice.into());
    say(format, &lines)?;
    let mut exit = ExitStatus::Fine;
    if intent == ChangeIntent::Do {
        let lost: Vec<NodeId> = plan.lost.iter().map(|lost| lost.node).collect();
        if let RecoveryTask::Begin(plan) = &task {
            survivors
                .tell(RecoveryStep::Prepare(plan.clone()), &lost)
                .await?;
        }
        // The commit point. A survivor that misses it learns of it from the others.
        survivors.spread(plan.founding, survivors.addresses()).await;
        let context = reconnect(session, patience).await?;
        exit = complete(&context, &survivors, plan, &mut json).await?;
        survivors
            .tell(RecoveryStep::Finish(plan.founding), &lost)
            .await?;
    }
    if format == OutputFormat::Json {
        let mut output = VerbOutput::new();
        output.json(&json)?;
        output.finish()?;
    }
    Ok(exit)
}

/// Prints lines at once, unless the output is JSON.
fn say(format: OutputFormat, lines: &[String]) -> Result<(), VerbFailure> {
    let mut output = VerbOutput::new();
    match format {
        OutputFormat::Text => output.lines(lines)?,
        OutputFormat::Json => {}
    }
    output.finish()
}

/// Asks the survivors until their answers permit a recovery.
async fn search(cluster: &ClusterClient) -> Result<(Survivors, RecoveryTask), VerbFailure> {
    let tag = getrandom::u32().map_err(|error| {
        VerbFailure::new(ExitStatus::Failed, format!("no random number: {error}"))
    })?;
    let begin = Instant::now();
    loop {
        let survivors = Survivors::find(cluster).await?;
        match survivors.survey.decide(now(), tag) {
            Ok(task) => return Ok((survivors, task)),
            Err(RecoveryObstacle::Heard { .. } | RecoveryObstacle::NoSurvivor(_))
                if begin.elapsed() < SEARCH =>
            {
                tokio::time::sleep(PAUSE).await;
            }
            Err(obstacle) => return Err(refusal(&obstacle)),
        }
    }
}

fn now() -> Time {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    Time(since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    }))
}

fn refusal(obstacle: &RecoveryObstacle) -> VerbFailure {
    let sentence = match obstacle {
        RecoveryObstacle::QuorumEverywhere => "every group has a quorum, so there is nothing to \
            recover; `eggscli meta replace` replaces a lost process"
            .to_owned(),
        RecoveryObstacle::Heard { silent, by } => format!(
            "{silent} does not answer this command, but it answers {by}, so it is not lost; run \
             the command on a host that reaches all servers"
        ),
        RecoveryObstacle::NoSurvivor(groups) => format!(
            "no replica of {} answers; start all processes that are left, and check --registry \
             and the secret. The log of a process that runs says what it waits for. If none is \
             left, use `eggscli meta restore`",
            preview::show_groups(groups)
        ),
    };
    VerbFailure::new(ExitStatus::Failed, sentence)
}

/// Connects as soon as the new registry has a leader.
async fn reconnect(
    session: &CommandSession,
    patience: std::time::Duration,
) -> Result<VerbContext, VerbFailure> {
    let begin = Instant::now();
    loop {
        match session.connect().await {
            Ok(context) => {
                return Ok(VerbContext {
                    patience,
                    ..context
                });
            }
            Err(failure) if begin.elapsed() > patience => return Err(failure),
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
    }
}

/// Does all that follows the commit point. Each step may be repeated.
async fn complete(
    context: &VerbContext,
    survivors: &Survivors,
    plan: &RecoveryPlan,
    json: &mut serde_json::Value,
) -> Result<ExitStatus, VerbFailure> {
    let (client, format) = (&context.client, context.format);
    let failed = |error| VerbFailure::remote("ask", "the registry", &error);
    let noted = plan.clone();
    let noting = client.registry(noted);
    noting.await.map_err(failed)?;
    hold_collection(client).await?;
    let map = client.refresh_map().await.map_err(failed)?;
    let block_servers = || {
        let nodes = map.nodes.iter();
        let nodes = nodes.filter(|info| info.node.role() == ProcessRole::Blocks);
        nodes.filter_map(|info| Some((info.node, info.address.parse().ok()?)))
    };
    let addresses = block_servers().map(|(_, address)| address).collect();
    let silent = survivors.spread(plan.founding, addresses).await;
    let silent = block_servers().filter(|(_, address)| silent.contains(address));
    let silent: Vec<String> = silent.map(|(node, _)| node.to_string()).collect();
    settle::await_leaders(context, plan).await?;
    let mut lines = vec![format!("{} groups are founded anew", plan.groups.len())];
    if !silent.is_empty() {
        lines.push(format!(
            "block servers that do not answer: {}",
            silent.join(", ")
        ));
    }
    say(format, &lines)?;
    json["silent_block_servers"] = json!(silent);
    settle::await_transactions(context).await?;
    let (repaired, report) = settle::repair_all(context).await?;
    // The lost majority may have moved blocks that a lagging survivor names.
    let relinked = relink(client).await?;
    say(format, &relinked.lines())?;
    json["relink"] = relinked.json();
    let (lines, checked) = fsck::show_after_repairs(&repaired, &report);
    say(format, &lines)?;
    json["fsck"] = checked;
    Ok(match report.findings.is_empty() {
        true => relinked.exit_status(),
        false => ExitStatus::Degraded,
    })
}
