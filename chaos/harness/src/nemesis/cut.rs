//! Network partitions, and slow or unreliable connections.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::Result;
use eggs_proto::GroupId;

use super::context::NemesisContext;
use crate::Random;
use crate::network::{CLIENTS, NetworkRule, ProcessSet, RuleEffect};

/// Cuts some processes off from others for a while.
pub(super) async fn partition(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let metadata = context.processes(&["shard", "cdc", "shuckle"])?;
    let Some(victim) = random.pick(&metadata).cloned() else {
        return Ok(());
    };
    let rest = || ProcessSet::AllBut(BTreeSet::from([victim.clone()]));
    let me = || ProcessSet::one(&victim);
    let (what, rules) = match random.below(6) {
        0 => (format!("cut off {victim}"), both(&me(), &rest())),
        1 => cut_from_servers(&victim),
        2 => (
            format!("nothing reaches {victim}"),
            vec![hold(rest(), me())],
        ),
        3 => (
            format!("nothing comes from {victim}"),
            vec![hold(me(), rest())],
        ),
        4 => {
            // The two other replicas still see this one, but not each other.
            let kind = victim.trim_end_matches(|c: char| c.is_ascii_digit());
            let others = context.processes(&[kind])?;
            let others: Vec<_> = others.into_iter().filter(|name| *name != victim).collect();
            let (Some(one), Some(other)) = (others.first(), others.last()) else {
                return Ok(());
            };
            let rules = both(&ProcessSet::one(one), &ProcessSet::one(other));
            (
                format!("cut {one} off from {other}; {victim} sees both"),
                rules,
            )
        }
        _ => host(context, random)?,
    };
    let millis = random.between(500, 9000);
    hold_for(context, &what, rules, millis).await
}

/// Cuts the leader of a shard in use off from the servers, for long enough that its successor
/// accepts changes. Few random partitions do that.
pub(super) async fn depose(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let dirs = context.workload.directories();
    let group = random
        .pick(&dirs)
        .map_or(GroupId::CDC, |dir| GroupId::of_shard(dir.shard()));
    let millis = random.between(8000, 14_000);
    let Some(leader) = context.leader(group).await? else {
        return Ok(());
    };
    let (what, rules) = cut_from_servers(&leader);
    hold_for(context, &what, rules, millis).await
}

/// Clients still reach the victim, which must not serve stale reads.
fn cut_from_servers(victim: &str) -> (String, Vec<NetworkRule>) {
    let servers = ProcessSet::AllBut(BTreeSet::from([victim.to_owned(), CLIENTS.to_owned()]));
    (
        format!("cut {victim} off from servers, not from clients"),
        both(&ProcessSet::one(victim), &servers),
    )
}

/// Delays or breaks connections for a while.
pub(super) async fn flaky(context: &NemesisContext, random: &mut Random) -> Result<()> {
    let (what, effect) = if random.percent(50) {
        let ms_max = random.between(5, 120);
        (
            format!("delay of up to {ms_max} ms"),
            RuleEffect::Delay { ms_max },
        )
    } else {
        let permille = random.between(2, 40);
        (
            format!("connections break, {permille} of 1000 messages"),
            RuleEffect::Break { permille },
        )
    };
    let (whom, from) = match context.any_process(random)? {
        Some(victim) if random.percent(50) => (format!(" from {victim}"), ProcessSet::one(&victim)),
        Some(_) | None => (String::new(), ProcessSet::all()),
    };
    let to = ProcessSet::all();
    let rule = NetworkRule { from, to, effect };
    let millis = random.between(1000, 6000);
    hold_for(context, &format!("{what}{whom}"), vec![rule], millis).await
}

/// Cuts off all processes that would share one of three hosts.
fn host(context: &NemesisContext, random: &mut Random) -> Result<(String, Vec<NetworkRule>)> {
    const HOSTS: usize = 3;
    let host = random.below(HOSTS);
    let all = context.processes(&["shard", "cdc", "shuckle", "blocks"])?;
    let number = |name: &String| {
        name.trim_start_matches(|c: char| !c.is_ascii_digit())
            .parse()
            .ok()
    };
    let mut here: BTreeSet<String> = all
        .into_iter()
        .filter(|name| number(name).is_some_and(|n: usize| n % HOSTS == host))
        .collect();
    let clients = if random.percent(25) {
        here.insert(CLIENTS.to_owned());
        " together with all clients"
    } else {
        ""
    };
    let rules = both(&ProcessSet::Of(here.clone()), &ProcessSet::AllBut(here));
    Ok((format!("cut off host {host} of {HOSTS}{clients}"), rules))
}

const fn hold(from: ProcessSet, to: ProcessSet) -> NetworkRule {
    let effect = RuleEffect::Hold;
    NetworkRule { from, to, effect }
}

fn both(one: &ProcessSet, other: &ProcessSet) -> Vec<NetworkRule> {
    vec![
        hold(one.clone(), other.clone()),
        hold(other.clone(), one.clone()),
    ]
}

async fn hold_for(
    context: &NemesisContext,
    what: &str,
    rules: Vec<NetworkRule>,
    millis: u64,
) -> Result<()> {
    let Some(interposer) = &context.interposer else {
        return Ok(());
    };
    let fault = context.recorder.fault(what);
    let imposed = interposer.network().impose(rules);
    tokio::time::sleep(Duration::from_millis(millis)).await;
    interposer.network().lift(imposed);
    context.recorder.healed(fault, what);
    Ok(())
}
