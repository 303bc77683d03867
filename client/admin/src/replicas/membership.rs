//! Moves replicas between processes. Each operation continues where an interrupted run stopped.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use eggs_client::{Client, ClientError, RunMode};
use eggs_cluster::moves::Move;
use eggs_cluster::{GroupError, MoveProgress};
use eggs_proto::meta::MetaRequest;
use eggs_proto::recovery::LostProcess;
use eggs_proto::registry::{ListLostProcesses, RetireNode};
use eggs_proto::{CallError, GroupId, NodeId, ProcessRole, Refusal};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::placement::{
    GroupVoters, find_crowded_voter, find_neighbor, node_hosts, plan_balance, voters_on_map,
};
use super::status::fetch_replicas;
use crate::error::{AdminError, AdminResult, ErrorContext as _, reject};
use crate::outcome::ChangeReceipt;
use crate::requests::fetch_map;
use crate::session::{AdminSession, ProgressStep};

/// The number of groups that move concurrently. Each process sends at most two checkpoints at once.
const MOVES_IN_FLIGHT: usize = 8;
/// The longest wait until the registry knows the new members of all groups.
const RETIRE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Whether a change may put two replicas of a group on one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostCrowding {
    /// Refuse the change, because the group would survive fewer host failures.
    Refused,
    /// Make the change anyway.
    Allowed,
}

/// A process that leaves the cluster, and its successor.
#[derive(Clone, Copy, Debug)]
pub struct ProcessReplacement {
    pub from: NodeId,
    /// The process that takes over its replicas.
    pub to: NodeId,
}

/// What happens to the other groups after the change of one group has failed.
#[derive(Clone, Copy)]
enum AfterFailure {
    Continue,
    Stop,
}

/// Moves one replica of a group to another process.
///
/// # Errors
/// `Rejected` if the source has no such replica or `crowding` forbids the move. `Incomplete` after
/// the session's group timeout; a retry continues the move.
pub async fn move_replica(
    session: &AdminSession,
    wanted: Move,
    crowding: HostCrowding,
) -> AdminResult<ChangeReceipt> {
    let Move { group, from, to } = wanted;
    check_target(&session.client, from, to).await?;
    if run_moves(session, &[wanted], crowding).await? == 0 {
        reject!("{group} has no replica on {from}; see `eggscli meta status {group}`");
    }
    Ok(move_receipt(
        1,
        format!("{group} is on {to} instead of {from}"),
    ))
}

/// Replaces a process in all its groups, and retires its name. Its disk may be lost.
///
/// # Errors
/// `Rejected` if `crowding` forbids a move, or if the cluster never had the process. After
/// `Incomplete`, a retry continues.
pub async fn replace_process(
    session: &AdminSession,
    ProcessReplacement { from, to }: ProcessReplacement,
    crowding: HostCrowding,
) -> AdminResult<ChangeReceipt> {
    let client = &session.client;
    check_target(client, from, to).await?;
    let mut reported = fetch_replicas(client, None).await?.groups;
    reported.retain(|group| group.members.iter().any(|member| member.node == from));
    let mut groups: BTreeSet<_> = reported.iter().map(|status| status.group).collect();
    // The map also knows the groups whose replicas did not answer.
    let map = client.map();
    let all_groups = (0..=GroupId::REGISTRY.0).map(GroupId);
    groups.extend(all_groups.filter(|group| voters_on_map(&map, *group).contains(&from)));
    let moves = Vec::from_iter(groups.into_iter().map(|group| Move { group, from, to }));
    let mut moved = run_moves(session, &moves, crowding).await?;

    let lost = client.call_registry(ListLostProcesses).await;
    let lost: Vec<LostProcess> = lost.context("list the lost processes")?;
    let is_replaced = |lost: &LostProcess| lost.node == from || lost.node.place() == from;
    let lost = lost.into_iter().find(is_replaced);
    if let Some(lost) = &lost {
        add_voter(session, lost, to, crowding).await?;
        moved += lost.groups.len();
    }
    let mut running = map.nodes.iter().map(|info| info.node);
    let renamed = running.find(|node| node.place() == from && ![from, to].contains(node));
    if let (0, Some(renamed)) = (moved, renamed) {
        reject!("{from} has rebuilt itself as {renamed}: replace that process instead");
    }
    let retirement = retire_process(client, lost.map_or(from, |lost| lost.node)).await?;
    if moved == 0 && retirement == Retirement::Unknown {
        reject!("the cluster has no process {from}; see `eggscli meta status`");
    }
    let groups = if moved == 1 { "group" } else { "groups" };
    let message =
        format!("{to} has replaced {from} in {moved} {groups}; {from} must not be started again");
    Ok(move_receipt(moved, message))
}

/// Spreads each group over distinct hosts, and evens out the replicas of the running processes.
///
/// # Errors
/// `Incomplete` if a move exceeds the session's group timeout. A retry is safe.
pub async fn balance_replicas(session: &AdminSession, mode: RunMode) -> AdminResult<ChangeReceipt> {
    let mut report = fetch_replicas(&session.client, None).await?;
    report.nodes.retain(|server| server.answers);
    let running: BTreeSet<_> = report.nodes.iter().map(|server| server.node).collect();
    let mut moves = Vec::new();
    for role in BTreeSet::from_iter(running.iter().map(|node| node.role())) {
        let mut hosts = node_hosts(&session.client.map());
        hosts.retain(|node, _| node.role() == role && running.contains(node));
        let mut groups = GroupVoters::new();
        for status in &report.groups {
            let voters = status.members.iter().filter(|member| member.votes);
            groups.insert(status.group, voters.map(|member| member.node).collect());
        }
        groups.retain(|_, voters| voters.iter().all(|voter| voter.role() == role));
        moves.extend(plan_balance(&groups, &hosts));
    }
    if mode == RunMode::Plan || moves.is_empty() {
        return Ok(describe_plan(&moves));
    }
    // The planner has checked the hosts, with knowledge of the earlier moves.
    let moved = run_moves(session, &moves, HostCrowding::Allowed).await?;
    Ok(move_receipt(moved, format!("{moved} replicas moved")))
}

fn describe_plan(moves: &[Move]) -> ChangeReceipt {
    let (mut text, mut listed) = (String::new(), Vec::new());
    for Move { group, from, to } in moves {
        text += &format!("{group}: {from} -> {to}\n");
        listed.push(BTreeMap::from([
            ("group", group.to_string()),
            ("from", from.to_string()),
            ("to", to.to_string()),
        ]));
    }
    text += &match moves.len() {
        0 => "all is balanced".into(),
        count => format!("{count} replicas would move; `eggscli meta balance` moves them"),
    };
    ChangeReceipt::new(text).with_value("would_move", listed)
}

fn move_receipt(moved: usize, message: String) -> ChangeReceipt {
    let receipt = ChangeReceipt::new(message.clone());
    receipt
        .with_value("moved", moved)
        .with_value("what", message)
}

async fn check_target(client: &Client, from: NodeId, to: NodeId) -> AdminResult<()> {
    if from.role() != to.role() || from == to {
        return Err(AdminError::InvalidArgument(format!(
            "{to} cannot take replicas of {from}: choose another process with the same role"
        )));
    }
    // A collector has no replicas, and answers no requests.
    if to.role() == ProcessRole::Gc {
        let map = fetch_map(client).await?;
        if !map.current_nodes().any(|info| info.node == to) {
            reject!("{to} has not registered: start it first");
        }
        return Ok(());
    }
    let answer = client.call_meta(to, &MetaRequest::Replicas { group: None });
    match answer.await.context(format!("reach {to}"))? {
        Ok(_) => Ok(()),
        Err(CallError::Forbidden) => Err(AdminError::NeedsClusterSecret),
        Err(error) => reject!("{to} cannot accept replicas: {error}"),
    }
}

fn reject_crowding(Move { group, to, .. }: Move, neighbor: Option<NodeId>) -> AdminResult<()> {
    if let Some(neighbor) = neighbor {
        reject!(
            "{to} is on the host of {neighbor}, which also has a replica of {group}; choose a \
             process on another host, or add --fewer-hosts"
        );
    }
    Ok(())
}

/// Returns how many of the moves were necessary.
async fn run_moves(
    session: &AdminSession,
    moves: &[Move],
    crowding: HostCrowding,
) -> AdminResult<usize> {
    if crowding == HostCrowding::Refused {
        let map = fetch_map(&session.client).await?;
        let hosts = node_hosts(&map);
        for &step in moves {
            let voters = voters_on_map(&map, step.group);
            reject_crowding(step, find_crowded_voter(step, &voters, &hosts))?;
        }
    }
    let advance = async |step| session.client.cluster().advance_move(step, &[]).await;
    change_groups(session, moves, AfterFailure::Continue, advance).await
}

/// Makes `to` a voter in the groups from which a recovery has removed a lost process.
async fn add_voter(
    session: &AdminSession,
    lost: &LostProcess,
    to: NodeId,
    crowding: HostCrowding,
) -> AdminResult<()> {
    let (cluster, map, from) = (session.client.cluster(), session.client.map(), lost.node);
    let moves = Vec::from_iter(lost.groups.iter().map(|&group| Move { group, from, to }));
    let hosts = node_hosts(&map);
    let has_other_hosts = hosts.values().any(|host| Some(host) != hosts.get(&to));
    if crowding == HostCrowding::Refused && has_other_hosts {
        for &step in &moves {
            let voters = voters_on_map(&map, step.group);
            reject_crowding(step, find_neighbor(to, to, &voters, &hosts))?;
        }
    }
    let advance = async |step: Move| cluster.advance_addition(step.group, to).await;
    // All groups wait for the same process, so each of them would run into the same timeout.
    let added = change_groups(session, &moves, AfterFailure::Stop, advance);
    added.await.map(drop)
}

/// Calls `advance` for each move until it is done. Returns how many groups have changed.
async fn change_groups(
    session: &AdminSession,
    moves: &[Move],
    after_failure: AfterFailure,
    advance: impl AsyncFn(Move) -> Result<MoveProgress, GroupError>,
) -> AdminResult<usize> {
    let progress = (session.begin_step)(ProgressStep::Groups(moves.len()));
    let changes = stream::iter(moves.to_vec()).map(async |step| {
        let (begin, group) = (Instant::now(), step.group);
        loop {
            let reason = match advance(step).await {
                Ok(MoveProgress::Done) => return Ok(1),
                Ok(MoveProgress::Nothing) => return Ok(0),
                Ok(MoveProgress::Advanced) => continue,
                Ok(MoveProgress::Waits(reason)) => reason,
                Err(_) => return Err(AdminError::NeedsClusterSecret),
            };
            progress.report_delay(format!("{group}: {reason}"));
            if begin.elapsed() > session.group_timeout {
                let cause = format!("{group} is not moved yet: {reason}");
                return Err(AdminError::incomplete(cause));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    });
    let changes = changes.buffer_unordered(MOVES_IN_FLIGHT);
    let changes = changes.inspect(|_| progress.advance(1));
    match after_failure {
        AfterFailure::Continue => changes.collect::<Vec<_>>().await.into_iter().sum(),
        AfterFailure::Stop => Ok(changes.try_collect::<Vec<usize>>().await?.iter().sum()),
    }
}

async fn retire_process(client: &Client, node: NodeId) -> AdminResult<Retirement> {
    let begin = Instant::now();
    // The registry learns of the new members with the next heartbeats.
    loop {
        let retirement = try_retire(client, node).await?;
        if retirement != Retirement::HasReplicas {
            return Ok(retirement);
        }
        if begin.elapsed() >= RETIRE_TIMEOUT {
            let cause = format!("{node} still votes in a group");
            return Err(AdminError::incomplete(cause));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The registry's answer to the request to retire a process.
#[derive(PartialEq, Eq)]
pub(crate) enum Retirement {
    Done,
    Unknown,
    HasReplicas,
}

/// Removes a process from the cluster permanently.
pub(crate) async fn try_retire(client: &Client, node: NodeId) -> AdminResult<Retirement> {
    match client.call_registry(RetireNode { node }).await {
        Ok(()) => Ok(Retirement::Done),
        Err(ClientError::Refused(Refusal::NotFound)) => Ok(Retirement::Unknown),
        Err(ClientError::Refused(Refusal::NotEmpty)) => Ok(Retirement::HasReplicas),
        Err(error) => Err(error).context(format!("retire {node}")),
    }
}
