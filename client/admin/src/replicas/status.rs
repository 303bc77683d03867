//! Combines what all metadata servers report about their replicas.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use eggs_client::{Client, ClientError};
use eggs_proto::meta::{MetaReply, MetaRequest, ReplicaInfo};
use eggs_proto::{CallError, GroupId, NodeId, NodeInfo};
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::placement::metadata_servers;
use crate::error::{AdminError, AdminResult, ErrorContext as _};
use crate::format::table::TextTable;
use crate::format::{as_text, show_list};
use crate::outcome::ReportVerdict;
use crate::requests::fetch_map;

/// The number of servers that are queried concurrently.
const SERVERS_IN_FLIGHT: usize = 32;
/// A replica that lacks at most this many log entries counts as up to date.
const LAG_ENTRIES_MAX: u64 = 100;
/// A replica is alive if it answered its leader within this time.
const SILENCE_MS_MAX: u64 = 3_000;
/// The text names at most this many degraded groups.
const NAMED_GROUPS_MAX: usize = 10;

/// The state of the Raft groups, and of the processes that hold their replicas.
#[derive(Debug, Serialize)]
pub struct ReplicaReport {
    pub(crate) nodes: Vec<ServerStatus>,
    pub(crate) groups: Vec<GroupStatus>,
    #[serde(skip)]
    only_group: Option<GroupId>,
}

#[derive(Debug, Serialize)]
pub(crate) struct ServerStatus {
    #[serde(serialize_with = "as_text")]
    pub(crate) node: NodeId,
    address: String,
    pub(crate) answers: bool,
    leads: usize,
    votes: usize,
    learns: usize,
    lag_max: u64,
    /// The number of replicas that do not answer their leader.
    silent: usize,
}

/// A group according to its leader or, without one, to its most recent replica.
#[derive(Debug, Serialize)]
pub(crate) struct GroupStatus {
    #[serde(serialize_with = "as_text")]
    pub(crate) group: GroupId,
    pub(crate) term: u64,
    /// `None` unless the leader itself has answered.
    pub(crate) leader: Option<String>,
    last_log: u64,
    applied: u64,
    members_version: u64,
    changing: bool,
    /// Whether the group has a leader and a stable set of voters, which are all up to date.
    whole: bool,
    pub(crate) members: Vec<MemberStatus>,
}

#[derive(Debug, Serialize)]
pub(crate) struct MemberStatus {
    #[serde(serialize_with = "as_text")]
    pub(crate) node: NodeId,
    pub(crate) votes: bool,
    /// Missing log entries. `None` if the member does not answer a leader.
    lag: Option<u64>,
}

/// Asks all metadata servers about their replicas of one group, or of all groups.
///
/// # Errors
/// Fails if the registry is unreachable. The report lists other servers that do not answer.
pub async fn fetch_replicas(
    client: &Client,
    only_group: Option<GroupId>,
) -> AdminResult<ReplicaReport> {
    let map = fetch_map(client).await?;
    let nodes = stream::iter(metadata_servers(&map).map(|server| server.node));
    let answers = nodes.map(async |node| (node, ask_for_replicas(client, node).await));
    let answers: BTreeMap<_, _> = answers.buffer_unordered(SERVERS_IN_FLIGHT).collect().await;
    let rank = |group: &GroupStatus| (group.leader.is_some(), group.term, group.members_version);
    let (mut best, mut servers) = (BTreeMap::new(), Vec::new());
    for (node, answer) in answers {
        let replicas = answer?;
        servers.extend(map.node(node).map(|server| (server, replicas.is_some())));
        for info in replicas.into_iter().flatten() {
            let (status, known) = (GroupStatus::new(node, &info), best.get(&info.group));
            if known.is_none_or(|known| rank(known) < rank(&status)) {
                best.insert(info.group, status);
            }
        }
    }
    best.retain(|group, _| only_group.is_none_or(|wanted| wanted == *group));
    let groups: Vec<_> = best.into_values().collect();
    let summarize = |(server, answers): (&NodeInfo, bool)| {
        let members = groups.iter().flat_map(|group| &group.members);
        let own: Vec<_> = members.filter(|m| m.node == server.node).collect();
        let name = Some(server.node.to_string());
        ServerStatus {
            node: server.node,
            address: server.address.clone(),
            answers,
            leads: groups.iter().filter(|group| group.leader == name).count(),
            votes: own.iter().filter(|member| member.votes).count(),
            learns: own.iter().filter(|member| !member.votes).count(),
            lag_max: own.iter().filter_map(|m| m.lag).max().unwrap_or(0),
            silent: own.iter().filter(|member| member.lag.is_none()).count(),
        }
    };
    Ok(ReplicaReport {
        nodes: servers.into_iter().map(summarize).collect(),
        groups,
        only_group,
    })
}

/// Returns `None` if the server does not answer.
async fn ask_for_replicas(client: &Client, node: NodeId) -> AdminResult<Option<Vec<ReplicaInfo>>> {
    let request = MetaRequest::Replicas { group: None };
    match client.call_meta(node, &request).await {
        Ok(Ok(MetaReply::Replicas(replicas))) => Ok(Some(replicas)),
        Ok(Err(CallError::Forbidden)) => Err(AdminError::NeedsClusterSecret),
        Err(error @ ClientError::Unauthorized { .. }) => Err(error).context(format!("ask {node}")),
        Ok(_) | Err(_) => Ok(None),
    }
}

impl GroupStatus {
    fn new(reporter: NodeId, info: &ReplicaInfo) -> Self {
        let leader = info.leader.filter(|leader| *leader == reporter);
        let lag_of = |node: NodeId| {
            if leader? == node {
                return Some(0);
            }
            let progress = info.progress.iter().find(|peer| peer.node == node)?;
            progress.heard_ms.filter(|ms| *ms < SILENCE_MS_MAX)?;
            Some(info.last_log.saturating_sub(progress.matched?))
        };
        let is_current = |node: &NodeId| lag_of(*node).is_some_and(|lag| lag <= LAG_ENTRIES_MAX);
        let members = info.voters.iter().chain(&info.learners);
        let members = members.map(|&node| MemberStatus {
            node,
            votes: info.voters.contains(&node),
            lag: lag_of(node),
        });
        Self {
            group: info.group,
            term: info.term,
            leader: leader.map(|leader| leader.to_string()),
            last_log: info.last_log,
            applied: info.applied,
            members_version: info.version,
            changing: info.changing,
            whole: leader.is_some() && !info.changing && info.voters.iter().all(is_current),
            members: members.collect(),
        }
    }
}

impl ReplicaReport {
    /// Returns `Degraded` unless each group has a leader and all its voters are up to date.
    pub fn verdict(&self) -> ReportVerdict {
        let all_whole = self.groups.iter().all(|group| group.whole);
        ReportVerdict::Degraded.when(self.groups.is_empty() || !all_whole)
    }
}

impl Display for ReplicaReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.only_group.is_some() {
            return self.groups.iter().try_for_each(|group| {
                writeln!(
                    f,
                    "{group}\n  log to {}, applied to {}, members as of {}",
                    group.last_log, group.applied, group.members_version
                )
            });
        }
        let mut table = TextTable::new("PROCESS|ADDRESS|>LEADS|>VOTES|>LEARNS|>LAG|STATE");
        for server in &self.nodes {
            let state = match server.silent {
                _ if !server.answers => "does not answer",
                0 if server.votes + server.learns == 0 => "has no replicas",
                0 if server.lag_max <= LAG_ENTRIES_MAX => "ok",
                0 => "catching up",
                silent => &format!("{silent} replicas do not answer"),
            };
            table.add_row(&[
                &server.node,
                &server.address,
                &server.leads,
                &server.votes,
                &server.learns,
                &server.lag_max,
                &state,
            ]);
        }
        let count = |test: fn(&&GroupStatus) -> bool| self.groups.iter().filter(test).count();
        writeln!(
            f,
            "{table}\ngroups: {}, led: {}, with all members up to date: {}, changing: {}",
            self.groups.len(),
            count(|group| group.leader.is_some()),
            count(|group| group.whole),
            count(|group| group.changing || group.members.iter().any(|member| !member.votes)),
        )?;
        let mut degraded = self.groups.iter().filter(|group| !group.whole);
        for group in degraded.by_ref().take(NAMED_GROUPS_MAX) {
            writeln!(f, "{group}")?;
        }
        match degraded.count() {
            0 => Ok(()),
            more => writeln!(f, "and {more} more degraded groups"),
        }
    }
}

impl Display for GroupStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: term {}, ", self.group, self.term)?;
        match &self.leader {
            Some(leader) => write!(f, "led by {leader}")?,
            None => write!(f, "without a leader that answers")?,
        }
        let show_member = |MemberStatus { node, votes, lag }: &_| {
            let role = if *votes { "" } else { " (learns)" };
            match lag {
                Some(0) => format!("{node}{role}"),
                Some(lag) => format!("{node}{role} lacks {lag}"),
                None => format!("{node}{role} does not answer"),
            }
        };
        let changing = if self.changing { ", changing" } else { "" };
        let members = show_list(self.members.iter().map(show_member));
        write!(f, "{changing}; {members}")
    }
}
