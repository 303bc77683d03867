//! Resets a metadata process to a snapshot, and leaves it alone with a stale peer. The two must not
//! elect a leader: the checker would find the lost changes.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};

use super::context::NemesisContext;
use super::lost::{acting, is_rebuilt};
use crate::programs::run as run_program;
use crate::{Random, meta_status, until};

/// Time for clients to make changes, or for an election.
const STAGE: Duration = Duration::from_secs(3);
const BOUND: Duration = Duration::from_secs(120);

pub(super) async fn run(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let role = random.pick(&["shard", "shard", "cdc", "shuckle"]);
    let mut names = context.processes(&[role.copied().unwrap_or("shard")])?;
    let turn = random.below(names.len());
    names.rotate_left(turn);
    let [reset, stale, newer] = names.as_slice() else {
        return Ok(());
    };
    let before = acting(context, reset).await?;
    if before != reset.parse().ok() {
        return Ok(()); // the registry rebuilds a process once in ten minutes
    }
    let what = format!("{reset} is reset to a snapshot while {newer} is down");
    let fault = context.recorder.fault(&what);
    let dir = context.cluster.data(reset);
    let snapshot = context.cluster.scratch()?.join(reset);
    // Only the registry knows better if the stale peer has gone before the snapshot.
    let is_stale_first = !reset.starts_with("shuckle") && random.percent(50);
    if is_stale_first {
        context.order("kill", stale).await?;
    }
    context.order("kill", reset).await?;
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(&dir).arg(&snapshot);
    let copied = tokio::task::spawn_blocking(move || run_program(&mut copy, BOUND)?.ok());
    copied.await.context("wait for a copy")??;
    context.order("start", reset).await?;
    wait_for_answer(context, reset).await?;
    tokio::time::sleep(STAGE).await;
    if !is_stale_first {
        context.order("kill", stale).await?;
        tokio::time::sleep(STAGE).await;
    }
    context.order("kill", newer).await?;
    context.order("kill", reset).await?;
    fs::remove_dir_all(&dir).context("remove a directory")?;
    fs::rename(&snapshot, &dir).context("put the snapshot back")?;
    context.order("start", reset).await?;
    context.order("start", stale).await?;
    tokio::time::sleep(STAGE).await;
    context.order("start", newer).await?;
    let rebuilt = is_rebuilt(context, reset, before).await;
    rebuilt.with_context(|| what.clone())?;
    context.recorder.healed(fault, &what);
    Ok(())
}

/// Waits until a process answers again. A start takes long on a loaded machine.
async fn wait_for_answer(context: &NemesisContext, name: &str) -> Result<()> {
    let (cluster, name) = (context.cluster.clone(), name.to_owned());
    let answers = move || {
        let status = meta_status(&cluster).unwrap_or_default();
        let mut nodes = status["nodes"].as_array().into_iter().flatten();
        nodes.any(|node| node["node"] == name && node["answers"] == true)
    };
    let waiting = tokio::task::spawn_blocking(move || until("an answer", BOUND, answers));
    waiting.await.context("wait for a start")?.map(drop)
}
