//! Compares the replicas of each group at one log index.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display};
use std::time::{Duration, Instant};

use eggs_client::Client;
use eggs_proto::meta::{MetaReply, MetaRequest, StateDigest};
use eggs_proto::{GroupId, NodeId};
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::status::fetch_replicas;
use crate::error::AdminResult;
use crate::format::show_list;
use crate::outcome::ReportVerdict;
use crate::requests::{ask_server, find_leader, new_unique_id};
use crate::session::AdminSession;

/// Groups compared in parallel. A process computes few digests at once.
const COMPARED_AT_ONCE: usize = 4;
/// Longest comparison of a group with a small state.
const GROUP_TIMEOUT: Duration = Duration::from_secs(60);
/// Longest wait for all digests before they are requested again.
const ROUND: Duration = Duration::from_secs(10);
/// The wait grows up to this while no replica has a digest, because the state is large.
const ROUND_MAX: Duration = Duration::from_secs(3 * 3600);
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, PartialEq, Eq)]
enum GroupVerdict {
    Same,
    /// Replicas that differ from the majority, with their different tables.
    Differs(Vec<(NodeId, Vec<u8>)>),
    /// Replicas without a digest.
    Silent(Vec<NodeId>),
    /// No digest could be requested, for this reason.
    Refused(String),
}

/// Which replicas differ from the others of their group.
#[derive(Debug, Default, Serialize)]
pub struct ComparisonReport {
    groups: usize,
    same: usize,
    differ: Vec<SuspectReplica>,
    silent: Vec<SuspectReplica>,
    refused: Vec<SkippedGroup>,
}

#[derive(Debug, Serialize)]
struct SuspectReplica {
    group: String,
    node: String,
    tables: Vec<u8>,
}

#[derive(Debug, Serialize)]
struct SkippedGroup {
    group: String,
    why: String,
}

/// Compares the digests of all replicas while the cluster is in use.
///
/// # Errors
/// Fails if the registry is unreachable. The report lists the groups that could not be compared.
pub async fn compare_replicas(session: &AdminSession) -> AdminResult<ComparisonReport> {
    let client = &session.client;
    let groups = fetch_replicas(client, None).await?.groups;
    let progress = session.count_items("groups compared", groups.len());
    let mut verdicts = stream::iter(groups)
        .map(async |status| (status.group, compare_group(client, status.group).await))
        .buffered(COMPARED_AT_ONCE);
    let mut report = ComparisonReport::default();
    while let Some((group, verdict)) = verdicts.next().await {
        report.add_group(group.to_string(), verdict?);
        progress.advance(1);
    }
    Ok(report)
}

impl ComparisonReport {
    fn add_group(&mut self, group: String, verdict: GroupVerdict) {
        let describe = |(node, tables): (NodeId, _)| SuspectReplica {
            group: group.clone(),
            node: node.to_string(),
            tables,
        };
        let describe_silent = |node| describe((node, Vec::new()));
        self.groups += 1;
        match verdict {
            GroupVerdict::Same => self.same += 1,
            GroupVerdict::Differs(all) => self.differ.extend(all.into_iter().map(describe)),
            GroupVerdict::Silent(all) => self.silent.extend(all.into_iter().map(describe_silent)),
            GroupVerdict::Refused(why) => self.refused.push(SkippedGroup { group, why }),
        }
    }

    /// Returns `Degraded` unless all replicas were compared and are equal.
    pub const fn verdict(&self) -> ReportVerdict {
        ReportVerdict::Degraded.when(self.same != self.groups)
    }
}

impl Display for ComparisonReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for replica in &self.differ {
            let (group, node, tables) = (&replica.group, &replica.node, show_list(&replica.tables));
            write!(f, "{group} on {node} DIFFERS in tables {tables}: ")?;
            writeln!(f, "replace it (`eggscli meta replace`)")?;
        }
        for SuspectReplica { group, node, .. } in &self.silent {
            writeln!(
                f,
                "{group} on {node} was not compared: it sent no digest in time"
            )?;
        }
        for SkippedGroup { group, why } in &self.refused {
            writeln!(f, "{group} was not compared: {why}")?;
        }
        let Self { same, groups, .. } = self;
        writeln!(f, "{same} of {groups} groups are the same on all replicas")
    }
}

async fn compare_group(client: &Client, group: GroupId) -> AdminResult<GroupVerdict> {
    let (mut begin, mut round) = (Instant::now(), ROUND);
    let mut last = GroupVerdict::Refused("it has no leader".into());
    while begin.elapsed() < GROUP_TIMEOUT {
        if let Some((leader, info)) = find_leader(client, group).await? {
            last = compare_once(client, group, leader, &info.voters, round).await?;
            if last == GroupVerdict::Silent(info.voters) && round < ROUND_MAX {
                (begin, round) = (Instant::now(), round * 4);
            }
            if matches!(last, GroupVerdict::Same | GroupVerdict::Differs(_)) {
                break;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(last)
}

/// Makes all replicas compute a digest, and compares those that arrive within `round`.
async fn compare_once(
    client: &Client,
    group: GroupId,
    leader: NodeId,
    voters: &[NodeId],
    round: Duration,
) -> AdminResult<GroupVerdict> {
    let id = new_unique_id(client);
    if let Err(reason) = ask_server(client, leader, &MetaRequest::Digest { group, id }).await? {
        return Ok(GroupVerdict::Refused(format!("{leader}: {reason}")));
    }
    let (begin, request) = (Instant::now(), MetaRequest::DigestOf { group, id });
    let (mut digests, mut silent) = (BTreeMap::new(), voters.to_vec());
    while begin.elapsed() < round && !silent.is_empty() {
        for &node in &silent {
            if let Ok(MetaReply::Digest(Some(digest))) = ask_server(client, node, &request).await? {
                digests.insert(node, digest);
            }
        }
        silent.retain(|node| !digests.contains_key(node));
        if !silent.is_empty() {
            tokio::time::sleep(PAUSE / 10).await;
        }
    }
    Ok(match judge_digests(&digests) {
        GroupVerdict::Same if !silent.is_empty() => GroupVerdict::Silent(silent),
        verdict => verdict,
    })
}

/// A replica differs if its digest is not that of the majority. Without a majority, all differ.
fn judge_digests(digests: &BTreeMap<NodeId, StateDigest>) -> GroupVerdict {
    let votes = |digest: &StateDigest| digests.values().filter(|other| *other == digest).count();
    let right = digests.values().max_by_key(|digest| votes(digest));
    let Some(right) = right.filter(|right| votes(right) < digests.len()) else {
        return GroupVerdict::Same;
    };
    let decided = votes(right) * 2 > digests.len();
    let differs = digests
        .iter()
        .filter(|(_, digest)| !decided || *digest != right)
        .map(|(node, digest)| (*node, differing_tables(digest, right)));
    GroupVerdict::Differs(differs.collect())
}

fn differing_tables(one: &StateDigest, other: &StateDigest) -> Vec<u8> {
    let all = one.tables.iter().chain(&other.tables);
    let differing = all.filter(|it| !one.tables.contains(it) || !other.tables.contains(it));
    Vec::from_iter(BTreeSet::from_iter(differing.map(|digest| digest.table)))
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;
    use eggs_proto::image::TableDigest;

    use super::*;

    fn digest(values: &[(u8, u64)]) -> StateDigest {
        let table = |(table, digest): &(u8, u64)| TableDigest {
            table: *table,
            rows: 1,
            digest: *digest,
        };
        StateDigest {
            index: 5,
            tables: values.iter().map(table).collect(),
        }
    }

    #[test]
    fn comparison_blames_the_minority() {
        let node = |index| NodeId::new(ProcessRole::Shard, index);
        let of = |all: [StateDigest; 3]| (0..).map(node).zip(all).collect();
        let (good, bad) = (digest(&[(16, 1), (17, 2)]), digest(&[(16, 1), (17, 3)]));
        assert_eq!(
            judge_digests(&of([good.clone(), good.clone(), good.clone()])),
            GroupVerdict::Same
        );
        assert_eq!(
            judge_digests(&of([good.clone(), bad.clone(), good.clone()])),
            GroupVerdict::Differs(vec![(node(1), vec![17])])
        );
        let gone = digest(&[(16, 1)]);
        assert_eq!(
            judge_digests(&of([good.clone(), good.clone(), gone.clone()])),
            GroupVerdict::Differs(vec![(node(2), vec![17])])
        );
        let GroupVerdict::Differs(all) = judge_digests(&of([good, bad, gone])) else {
            panic!("they differ");
        };
        assert_eq!(all.len(), 3);
    }
}
