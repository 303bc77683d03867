//! Faults under which a process goes on running: slow links, cut paths, a wrong MTU, frozen disks.
//!
//! Each lasts until health names its culprit first. The next one begins when health is ok again.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eggs_proto::ShardId;
use eggs_proto::shard::GetUsage;

use super::context::NemesisContext;
use super::packets::tell;
use crate::interpose::ProcessFaults;
use crate::namespaces::{PacketFault, PacketRule};
use crate::{Random, eventually};

/// The promise is a minute. The rest is for a loaded machine.
const NOTICED: Duration = Duration::from_secs(150);

pub(super) async fn slow_link(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let (victim, megabits) = (
        pick_victim(context, random, &["blocks"])?,
        random.between(2, 6),
    );
    let what = format!("the link of {victim} has {megabits} Mbit/s");
    let set = |is_on: bool| {
        context
            .hub()?
            .limit_rate(&victim, is_on.then_some(megabits as u32))
    };
    hold_until_named(context, &what, ("LINK_SLOW", &victim), set).await
}

/// No packet reaches a process, or none of a client does. Its own packets still leave.
pub(super) async fn one_way(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let matter = match random.below(2) {
        0 => PacketFault::Lost { permille: 1000 },
        _ => PacketFault::LostFromClients,
    };
    drop_packets(context, random, matter, "PATH_CUT").await
}

pub(super) async fn wrong_mtu(context: &NemesisContext, random: &mut Random) -> Result<()> {
    drop_packets(
        context,
        random,
        PacketFault::LargeLost,
        "PATH_LOSES_LARGE_PACKETS",
    )
    .await
}

pub(super) async fn freeze_disk(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let victim = pick_victim(context, random, &["blocks", "shard"])?;
    let code = if victim.starts_with("blocks") {
        "DISK_STALLS"
    } else {
        "METADATA_DISK_STALLS"
    };
    let interposer = context.interposer.as_ref().context("no faults of disks")?;
    let (delay_us, state) = match random.below(3) {
        0 => (300_000, "slow"),
        _ => (i64::MAX, "frozen"),
    };
    let set = |is_on: bool| {
        let faults = ProcessFaults {
            delay_us: if is_on { delay_us } else { 0 },
            ..ProcessFaults::default()
        };
        interposer.set_faults(&victim, faults)
    };
    hold_until_named(
        context,
        &format!("the disks of {victim} are {state}"),
        (code, &victim),
        set,
    )
    .await
}

fn pick_victim(context: &NemesisContext, random: &mut Random, roles: &[&str]) -> Result<String> {
    let role = random.pick(roles).context("a role")?;
    random
        .pick(&context.processes(&[role])?)
        .cloned()
        .context("a process")
}

async fn drop_packets(
    context: &NemesisContext,
    random: &mut Random,
    matter: PacketFault,
    code: &str,
) -> Result<()> {
    let victim = pick_victim(context, random, &["blocks", "shard"])?;
    let rules = [PacketRule {
        from: None,
        to: Some(victim.clone()),
        matter,
    }];
    let set = |is_on: bool| context.hub()?.impose(if is_on { &rules } else { &[] });
    hold_until_named(context, &tell(&rules[0]), (code, &victim), set).await
}

async fn hold_until_named(
    context: &NemesisContext,
    what: &str,
    (code, victim): (&str, &str),
    set_fault: impl Fn(bool) -> Result<()>,
) -> Result<()> {
    let fault = context.recorder.fault(what);
    set_fault(true)?;
    let (cluster, code, victim) = (context.cluster.clone(), code.to_owned(), victim.to_owned());
    let named = tokio::task::spawn_blocking(move || {
        eventually(NOTICED, || {
            check_culprit(&cluster.status()?["health"], &code, &victim)
        })
    });
    let (named, reached) = (named.await, reach_all_shards(context).await);
    set_fault(false)?;
    context.recorder.healed(fault, what);
    reached.with_context(|| format!("ask all shards while {what}"))?;
    let finding = named?.with_context(|| format!("health does not say that {what}"))?;
    context.recorder.note(&finding);
    let cluster = context.cluster.clone();
    tokio::task::spawn_blocking(move || cluster.wait_healthy()).await?
}

/// The workload uses only a few shards, and the victim may lead none of them.
async fn reach_all_shards(context: &NemesisContext) -> Result<()> {
    let client = context.client.with_timeout(NOTICED);
    let queries = ShardId::all().map(|shard| client.shard_query(shard, GetUsage));
    futures::future::try_join_all(queries).await?;
    Ok(())
}

/// Returns the text of the finding, if the victim is the first process in it.
fn check_culprit(health: &serde_json::Value, code: &str, victim: &str) -> Result<String> {
    let findings = health["findings"].as_array().context("findings")?;
    let found = findings.iter().find(|it| it["code"] == code);
    let what = found
        .and_then(|it| it["what"].as_str())
        .with_context(|| format!("no {code} in {health}"))?;
    let is_process = |word: &&str| word.parse::<eggs_proto::NodeId>().is_ok();
    let first = what.split([' ', ',', '(', ')']).find(is_process);
    ensure!(
        first == Some(victim),
        "{code} blames another process: {what}"
    );
    let starts = |it: &serde_json::Value| {
        it["remedy"]
            .as_str()
            .is_some_and(|it| it.contains(&format!("start {victim}")))
    };
    ensure!(
        !findings.iter().any(starts),
        "health advises starting what runs: {health}"
    );
    Ok(what.to_owned())
}
