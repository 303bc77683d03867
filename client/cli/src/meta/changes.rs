//! `meta transfer`, `move`, `replace` and `balance`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError};
use eggs_cluster::moves::Move;
use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::registry::RetireNode;
use eggs_proto::{CallError, GroupId, NodeId, NodeInfo, Refusal};
use futures::StreamExt as _;
use futures::stream;
use serde_json::json;

use super::ask::{MoveResult, carry_out, leader_of, look, needs_secret};
use super::balance::{NodeHosts, balance as plan_balance};
use super::group_progress::GroupProgress;
use super::grow_back::{add_replicas, lost_process};
use super::spread::crowds;
use crate::context::VerbContext;
use crate::failure::{ExitStatus, VerbFailure};
use crate::output::{OutputFormat, VerbOutput};

/// Groups moved in parallel. Each process sends at most two checkpoints at once.
pub(super) const MOVED_AT_ONCE: usize = 8;
/// Longest transfer of leadership.
const TRANSFER: Duration = Duration::from_secs(10);
/// Time after which a transfer without effect is requested again.
const TRANSFER_AGAIN: Duration = Duration::from_secs(2);
/// Longest wait until the registry knows the new members.
const RETIRE: Duration = Duration::from_secs(30);
/// Time between two checks.
const PAUSE: Duration = Duration::from_millis(5);

/// Transfers the leadership of a group to another voter.
pub(crate) async fn transfer(
    context: &VerbContext,
    group: GroupId,
    to: NodeId,
) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    let begin = Instant::now();
    let mut asked = None;
    let mut waits = String::from("it has no leader");
    while begin.elapsed() < TRANSFER {
        match leader_of(client, group).await? {
            Some((leader, _)) if leader == to => {
                let took = asked.map_or(Duration::ZERO, |at: Instant| at.elapsed());
                return handed_over(context, group, (to, took));
            }
            // A successor that misses its moment leaves the group to an ordinary election.
            Some((leader, _)) if asked.is_none_or(|at: Instant| at.elapsed() > TRANSFER_AGAIN) => {
                let request = MetaRequest::Transfer { group, to };
                let at = Instant::now();
                match client.meta(leader, &request).await {
                    Ok(Ok(MetaReply::Done)) => asked = Some(at),
                    Ok(Ok(MetaReply::Waits(wait))) => waits = wait.to_string(),
                    Ok(Err(CallError::Forbidden)) => return Err(needs_secret()),
                    Ok(Err(error)) => waits = error.to_string(),
                    Ok(Ok(_)) | Err(_) => {}
                }
            }
            Some(_) | None => {}
        }
        tokio::time::sleep(PAUSE).await;
    }
    if asked.is_some() {
        waits = format!("{to} did not take over");
    }
    let sentence = format!("{group} is not led by {to}: {waits}");
    Err(VerbFailure::new(ExitStatus::Failed, sentence))
}

fn handed_over(
    context: &VerbContext,
    group: GroupId,
    (to, took): (NodeId, Duration),
) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    let ms = took.as_secs_f64() * 1000.0;
    match context.format {
        OutputFormat::Text => output.line(format!("{to} leads {group}, after {ms:.0} ms"))?,
        OutputFormat::Json => output.json(&json!({
            "group": group.to_string(), "leader": to.to_string(), "ms": ms,
        }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

/// Moves a group's replica from one process to another.
pub(crate) async fn move_one(
    context: &VerbContext,
    wanted: Move,
    crowding: HostCrowding,
) -> Result<ExitStatus, VerbFailure> {
    let Move { group, from, to } = wanted;
    check_target(&context.client, from, to).await?;
    check_hosts(&context.client, &[wanted], crowding).await?;
    let moved = move_all(context, &[wanted]).await?;
    if moved == 0 {
        let sentence = format!("{group} has no replica on {from} to be moved");
        return Err(VerbFailure::new(ExitStatus::Failed, sentence));
    }
    said(
        context,
        &format!("{group} is on {to} instead of {from}"),
        moved,
    )
}

/// Replaces a process in all its groups, and retires it. The disk of the old process may be lost.
pub(crate) async fn replace(
    context: &VerbContext,
    (old, new): (NodeId, NodeId),
    crowding: HostCrowding,
) -> Result<ExitStatus, VerbFailure> {
    let client = &context.client;
    check_target(client, old, new).await?;
    let view = look(client).await?;
    let mut groups = view.groups_of(old);
    // A repeated request can get this answer after the process has left all groups whose leaders
    // answered.
    let map = client.map();
    let on_map = (0u16..).zip(&map.groups);
    groups.extend(
        on_map
            .filter(|(_, g)| g.replicas.contains(&old))
            .map(|(n, _)| GroupId(n)),
    );
    let moves: Vec<Move> = groups
        .into_iter()
        .map(|group| Move {
            group,
            from: old,
            to: new,
        })
        .collect();
    check_hosts(client, &moves, crowding).await?;
    let mut moved = move_all(context, &moves).await?;
    let mut retired = old;
    if let Some(lost) = lost_process(client, old).await? {
        moved += add_replicas(context, &lost, new, crowding).await?;
        retired = lost.node;
    }
    retire(client, retired).await?;
    let groups = if moved == 1 { "group" } else { "groups" };
    let sentence =
        format!("{new} has replaced {old} in {moved} {groups}; {old} must not be started again");
    said(context, &sentence, moved)
}

/// Balances the replicas over hosts and processes. Only prints the moves unless `intent` says
/// otherwise.
pub(crate) async fn balance(
    context: &VerbContext,
    intent: ChangeIntent,
) -> Result<ExitStatus, VerbFailure> {
    let view = look(&context.client).await?;
    let map = context.client.map();
    let host = |info: &NodeInfo| (info.node, host_of(&info.address));
    let known: BTreeMap<NodeId, String> = map.nodes.iter().map(host).collect();
    let mut moves = Vec::new();
    let roles: BTreeSet<_> = view.nodes.keys().map(|node| node.role()).collect();
    for role in roles {
        let of_role = |node: &NodeId| node.role() == role;
        let there = view
            .nodes
            .iter()
            .filter(|(node, said)| of_role(node) && said.is_some());
        let hosts: NodeHosts = there
            .filter_map(|(node, _)| Some((*node, known.get(node)?.clone())))
            .collect();
        let groups: BTreeMap<GroupId, BTreeSet<NodeId>> = view
            .groups
            .iter()
            .filter(|(_, group)| group.info.voters.iter().all(of_role))
            .map(|(id, group)| (*id, group.info.voters.iter().copied().collect()))
            .collect();
        moves.extend(plan_balance(&groups, &hosts));
    }
    if intent == ChangeIntent::Tell || moves.is_empty() {
        return tell(context, &moves);
    }
    let moved = move_all(context, &moves).await?;
    said(context, &format!("{moved} replicas moved"), moved)
}

/// An address without its port.
pub(crate) fn host_of(address: &str) -> String {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.to_owned()
}

/// Whether a group may lose a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HostCrowding {
    Refused,
    Allowed,
}

impl HostCrowding {
    /// As the option says.
    pub(crate) fn of(fewer_hosts: bool) -> Self {
        if fewer_hosts {
            Self::Allowed
        } else {
            Self::Refused
        }
    }
}

/// Whether to make changes or only print them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChangeIntent {
    Tell,
    Do,
}

impl ChangeIntent {
    /// As `--apply` says.
    pub(crate) const fn of(apply: bool) -> Self {
        if apply { Self::Do } else { Self::Tell }
    }
}

fn tell(context: &VerbContext, moves: &[Move]) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Json => {
            let one = |m: &Move| {
                json!({
                    "group": m.group.to_string(), "from": m.from.to_string(), "to": m.to.to_string(),
                })
            };
            output.json(&json!({ "would_move": moves.iter().map(one).collect::<Vec<_>>() }))?;
        }
        OutputFormat::Text if moves.is_empty() => output.line("all is balanced")?,
        OutputFormat::Text => {
            for Move { group, from, to } in moves {
                output.line(format!("{group}: {from} -> {to}"))?;
            }
            let count = moves.len();
            output.line(format!(
                "{count} replicas would move; `eggscli meta balance --apply` moves them"
            ))?;
        }
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}

async fn check_target(client: &Client, from: NodeId, to: NodeId) -> Result<(), VerbFailure> {
    if from.role() != to.role() || from == to {
        let sentence =
            format!("{to} cannot take replicas of {from}: give another process of its kind");
        return Err(VerbFailure::usage(sentence));
    }
    match client
        .meta(to, &MetaRequest::Replicas { group: None })
        .await
    {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(CallError::Forbidden)) => Err(needs_secret()),
        Ok(Err(error)) => Err(VerbFailure::new(
            ExitStatus::Failed,
            format!("{to} cannot take part: {error}"),
        )),
        Err(error) => Err(VerbFailure::remote("reach", to, &error)),
    }
}

/// Refuses moves that put more replicas of a group on one host, unless the user allows them.
async fn check_hosts(
    client: &Client,
    moves: &[Move],
    crowding: HostCrowding,
) -> Result<(), VerbFailure> {
    match crowding {
        HostCrowding::Allowed => return Ok(()),
        HostCrowding::Refused => {}
    }
    let failed = |error| VerbFailure::remote("ask", "the registry", &error);
    let map = client.refresh_map().await.map_err(failed)?;
    let hosts: NodeHosts = map
        .nodes
        .iter()
        .map(|info| (info.node, host_of(&info.address)))
        .collect();
    for wanted in moves {
        let voters = map.groups.get(usize::from(wanted.group.0));
        let voters = voters.map_or(&[][..], |info| &info.replicas);
        if let Some(beside) = crowds(*wanted, voters, &hosts) {
            let Move { group, to, .. } = wanted;
            let sentence = format!(
                "{to} is on the host of {beside}, which has a replica of {group}, too: give a process on another host, or say \
                 --fewer-hosts"
            );
            return Err(VerbFailure::new(ExitStatus::Failed, sentence));
        }
    }
    Ok(())
}

/// Executes all moves, several in parallel. Returns how many were necessary.
async fn move_all(context: &VerbContext, moves: &[Move]) -> Result<u64, VerbFailure> {
    let client = &context.client;
    // Copying a group may take long, so the progress shows the reason of each delay.
    let patience = context.patience;
    let progress = &GroupProgress::new(moves.len());
    let moving = stream::iter(moves).map(|wanted| async move {
        let tell = |why: &str| progress.waits(wanted.group, why);
        let advance = async || client.cluster().advance_move(*wanted, &[]).await;
        let moved = carry_out(wanted.group, advance, patience, &tell).await;
        progress.done(wanted.group);
        moved
    });
    let ended: Vec<Result<MoveResult, VerbFailure>> =
        moving.buffer_unordered(MOVED_AT_ONCE).collect().await;
    let mut moved = 0;
    for end in ended {
        moved += u64::from(end? == MoveResult::Done);
    }
    Ok(moved)
}

async fn retire(client: &Client, node: NodeId) -> Result<(), VerbFailure> {
    let begin = Instant::now();
    loop {
        match client.registry(RetireNode { node }).await {
            Ok(()) | Err(ClientError::Refused(Refusal::NotFound)) => return Ok(()),
            // The registry has not heard of all groups yet.
            Err(ClientError::Refused(Refusal::NotEmpty)) if begin.elapsed() < RETIRE => {
                tokio::time::sleep(20 * PAUSE).await;
            }
            Err(ClientError::Refused(Refusal::NotEmpty)) => {
                let sentence =
                    format!("{node} still votes in a group; repeat the command to go on");
                return Err(VerbFailure::new(ExitStatus::Partly, sentence));
            }
            Err(error) => return Err(VerbFailure::remote("retire", node, &error)),
        }
    }
}

fn said(context: &VerbContext, sentence: &str, moved: u64) -> Result<ExitStatus, VerbFailure> {
    let mut output = VerbOutput::new();
    match context.format {
        OutputFormat::Text => output.line(sentence)?,
        OutputFormat::Json => output.json(&json!({ "moved": moved, "what": sentence }))?,
    }
    output.finish()?;
    Ok(ExitStatus::Fine)
}
