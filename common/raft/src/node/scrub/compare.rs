//! Compares the replicas of the groups that this node leads.
//!
//! All replicas compute a digest of a range of their state, as of the same log entry. Each
//! comparison goes on where the last equal one has ended. The leader tells a
//! replica if its digest differs from the majority's. That replica then ends its process.
//!
//! **Invariant:** a replica ends its process only if its own digest differs from the majority's.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::image::StateKey;
use eggs_proto::meta::StateDigest;
use eggs_proto::{GroupId, NodeId};
use tokio::time::Instant;

use super::comparisons::{DigestAnswer, ReplicaVerdict};
use super::{DIFFERS, PAUSE_FACTOR};
use crate::Group;
use crate::fatal::FatalFault;
use crate::net::{PeerRequest, PeerResponse};
use crate::node::NodeInner;
use crate::node::backup::DigestStore;
use crate::node::maintenance::LogPositions;
use crate::storage::system_entry::{DigestRange, SystemEntry};

/// Minimum pause between two groups.
const PAUSE: Duration = Duration::from_secs(1);
/// Time limits for the system entry, and for digests after that of the leader.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
const DIGEST_TIMEOUT: Duration = Duration::from_secs(120);
/// A follower may take this many times as long as the leader, in addition.
const SLOWER_MAX: u32 = 3;
/// Interval of the requests for a digest.
const POLL: Duration = Duration::from_millis(100);

/// Time and log position of a group's last comparison.
#[derive(Clone, Copy)]
struct LastComparison {
    at: Instant,
    applied: u64,
}

/// Runs until the node is dropped. It skips groups that were equal and have no new entries, so that
/// they stay quiesced.
pub(crate) async fn compare_groups(node: Weak<NodeInner>) {
    let mut compared: BTreeMap<GroupId, LastComparison> = BTreeMap::new();
    let mut pause = PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        let every = Duration::from_millis(node.limits.check_ms);
        pause = PAUSE.min(every.max(POLL));
        let Some(group) = next_group(&node, &mut compared, every) else {
            continue;
        };
        if let Err(cause) = compare_replicas(&node, &group).await {
            tracing::debug!(group = %group.id(), cause, "the replicas were not compared");
        }
        pause = pause.max(node.digests.last_duration(group.id()) * PAUSE_FACTOR);
        let applied = LogPositions::of_group(&group).applied;
        let at = Instant::now();
        compared.insert(group.id(), LastComparison { at, applied });
    }
}

/// The group whose last comparison is the oldest, among those that are not known to be equal.
fn next_group(
    node: &NodeInner,
    compared: &mut BTreeMap<GroupId, LastComparison>,
    every: Duration,
) -> Option<Group> {
    let now = Instant::now();
    let led = node.groups.iter().filter(|group| group.is_leader());
    let due = led.filter_map(|group| {
        let applied = LogPositions::of_group(group).applied;
        let last = compared.entry(group.id()).or_insert(LastComparison {
            at: now,
            applied: 0,
        });
        let is_open = last.applied != applied || node.comparisons.is_open(group.id());
        let is_due = is_open && now.duration_since(last.at) >= every;
        is_due.then_some((last.at, group))
    });
    due.min_by_key(|(at, _)| *at)
        .map(|(_, group)| group.clone())
}

async fn compare_replicas(node: &Arc<NodeInner>, group: &Group) -> Result<(), &'static str> {
    if group.members().voters.len() < 2 {
        return Ok(()); // a single replica has no counterpart
    }
    let id = rand::random();
    let after = node.comparisons.next_range(group.id());
    let range = DigestRange {
        after: after.clone(),
        bytes_max: node.limits.check_bytes,
    };
    let entry = SystemEntry::Digest { id, range };
    let proposed = group.propose_system(&entry, std::time::Instant::now() + PROPOSE_TIMEOUT);
    proposed
        .await
        .map_err(|_| "the log entry was not accepted")?;
    let verdict = collect_digests(node, group, id, after).await;
    match verdict.ok_or("another comparison has begun")? {
        ReplicaVerdict::Unknown => return Err("a replica gave no digest"),
        ReplicaVerdict::Same => tracing::debug!(group = %group.id(), "the replicas are equal"),
        ReplicaVerdict::Unclear => tracing::error!(
            group = %group.id(),
            "its replicas differ, and no majority agrees; `eggscli meta verify` shows the differences"
        ),
        ReplicaVerdict::Differ { right, wrong } => {
            for voter in wrong {
                tracing::error!(group = %group.id(), %voter, "this replica {DIFFERS}; it will be rebuilt");
                if voter == node.node {
                    check_own_digest(&node.digests, &node.fatal, group.id(), id, &right);
                } else {
                    let request = PeerRequest::Differs {
                        id,
                        right: right.clone(),
                    };
                    let channel = node.peer_channels.read_channel(voter);
                    // A replica that misses this message gets it after the next comparison.
                    let _ = channel
                        .call_peer(group.id(), request.encode(), PROPOSE_TIMEOUT)
                        .await;
                }
            }
        }
    }
    Ok(())
}

/// Collects the digests for a system entry that this leader has applied, and records the verdict.
/// `None` if a newer comparison has replaced this one.
pub(crate) async fn collect_digests(
    node: &NodeInner,
    group: &Group,
    id: u64,
    after: Option<StateKey>,
) -> Option<ReplicaVerdict> {
    let (voters, group) = (group.members().voters, group.id());
    node.comparisons.begin_range(group, id, after);
    let is_wanted = || node.comparisons.is_newest(group, id) && !node.is_stopping();
    // A large state takes long everywhere. So the time limit follows the leader's own digest.
    let began = Instant::now();
    while node.digests.is_running(group, id) && is_wanted() {
        tokio::time::sleep(POLL).await;
    }
    let end = Instant::now() + DIGEST_TIMEOUT + began.elapsed() * SLOWER_MAX;
    let is_awaited = || is_wanted() && Instant::now() < end;
    let answers = voters
        .iter()
        .map(|voter| digest_of(node, group, id, *voter, &is_awaited));
    let answers = futures::future::join_all(answers).await;
    let answers: Vec<_> = voters.iter().copied().zip(answers).collect();
    let next = node.digests.next_range(group, id);
    is_wanted().then(|| node.comparisons.finish_range(group, &answers, next))
}

/// Asks a replica for its digest while that is awaited.
async fn digest_of(
    node: &NodeInner,
    group: GroupId,
    id: u64,
    voter: NodeId,
    is_awaited: &(dyn Fn() -> bool + Sync),
) -> DigestAnswer {
    if voter == node.node {
        let made = node.digests.find_digest(group, id);
        return made.map_or(DigestAnswer::TimedOut, DigestAnswer::Made);
    }
    while is_awaited() {
        let request = PeerRequest::Digest { id }.encode();
        let channel = node.peer_channels.read_channel(voter);
        match channel.call_peer(group, request, PROPOSE_TIMEOUT).await {
            Ok(PeerResponse::Digest(Some(digest))) => return DigestAnswer::Made(digest),
            Ok(PeerResponse::Digest(None)) => tokio::time::sleep(POLL).await,
            // Do not wait for an unreachable replica; compare the others now.
            Ok(_) | Err(_) => return DigestAnswer::Unreachable,
        }
    }
    DigestAnswer::TimedOut
}

/// Compares the majority's digest with this replica's own. Ends the process if they differ.
pub(crate) fn check_own_digest(
    digests: &DigestStore,
    fatal: &crate::fatal::FaultReporter,
    group: GroupId,
    id: u64,
    right: &StateDigest,
) {
    let own = digests.find_digest(group, id);
    let Some(own) = own.filter(|own| own.index == right.index && own != right) else {
        return;
    };
    let differs = |table: &&eggs_proto::image::TableDigest| !right.tables.contains(table);
    let missing = right
        .tables
        .iter()
        .filter(|table| !own.tables.contains(table));
    let tables: std::collections::BTreeSet<u8> = own
        .tables
        .iter()
        .filter(differs)
        .chain(missing)
        .map(|table| table.table)
        .collect();
    fatal.report_fault(FatalFault::Corrupt(format!(
        "the replica of {group} {DIFFERS}, as of entry {}, in the tables {tables:?}",
        own.index
    )));
}
