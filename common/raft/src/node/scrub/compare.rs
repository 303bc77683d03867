//! Compares the replicas of the groups that this node leads.
//!
//! All replicas compute a digest of their state as of the same log entry. The leader tells a
//! replica if its digest differs from the majority's. That replica then ends its process.
//!
//! **Invariant:** a replica ends its process only if its own digest differs from the majority's.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use eggs_proto::meta::StateDigest;
use eggs_proto::{GroupId, NodeId};
use tokio::time::Instant;

use super::{DIFFERS, SHARE};
use crate::Group;
use crate::net::{PeerRequest, PeerResponse};
use crate::node::NodeInner;
use crate::node::backup::DigestStore;
use crate::node::maintenance::LogPositions;
use crate::storage::system_entry::SystemEntry;

/// Minimum pause between two groups.
const PAUSE: Duration = Duration::from_secs(1);
/// Time limits for the system entry, and for the digests.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
const DIGEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval of the requests for a digest.
const POLL: Duration = Duration::from_millis(100);

/// Time and log position of a group's last comparison.
#[derive(Clone, Copy)]
struct LastComparison {
    at: Instant,
    applied: u64,
}

/// Runs until the node is dropped. It skips groups without new entries, so that they stay quiesced.
pub(crate) async fn run(node: Weak<NodeInner>) {
    let mut compared: BTreeMap<GroupId, LastComparison> = BTreeMap::new();
    let mut pause = PAUSE;
    loop {
        tokio::time::sleep(pause).await;
        let Some(node) = node.upgrade() else {
            return;
        };
        let every = Duration::from_millis(node.limits.check_ms);
        pause = PAUSE.min(every.max(POLL));
        let Some(group) = next(&node, &mut compared, every) else {
            continue;
        };
        if let Err(cause) = compare(&node, &group).await {
            tracing::debug!(group = %group.id(), cause, "the replicas were not compared");
        }
        pause = pause.max(node.digests.took(group.id()) * SHARE);
        let applied = LogPositions::of(&group).applied;
        let at = Instant::now();
        compared.insert(group.id(), LastComparison { at, applied });
    }
}

/// The group whose last comparison is the oldest, among those with new entries.
fn next(
    node: &NodeInner,
    compared: &mut BTreeMap<GroupId, LastComparison>,
    every: Duration,
) -> Option<Group> {
    let now = Instant::now();
    let led = node.groups.iter().filter(|group| group.is_leader());
    let due = led.filter_map(|group| {
        let applied = LogPositions::of(group).applied;
        let last = compared
            .entry(group.id())
            .or_insert(LastComparison { at: now, applied });
        let is_due = last.applied != applied && now.duration_since(last.at) >= every;
        is_due.then_some((last.at, group))
    });
    due.min_by_key(|(at, _)| *at)
        .map(|(_, group)| group.clone())
}

async fn compare(node: &Arc<NodeInner>, group: &Group) -> Result<(), &'static str> {
    let voters = group.members().voters;
    if voters.len() < 2 {
        return Ok(()); // a single replica has no counterpart
    }
    let id = rand::random();
    let entry = SystemEntry::Digest { id };
    let proposed = group.propose_system(&entry, std::time::Instant::now() + PROPOSE_TIMEOUT);
    proposed
        .await
        .map_err(|_| "the log entry was not accepted")?;
    let end = Instant::now() + DIGEST_TIMEOUT;
    let digests = voters
        .iter()
        .map(|voter| digest_of(node, group.id(), id, *voter, end));
    let digests = futures::future::join_all(digests).await;
    let digests: Vec<_> = voters.iter().copied().zip(digests).collect();
    match compare_digests(&digests) {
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
                    let link = node.peer_links.read_link(voter);
                    // A replica that misses this message gets it after the next comparison.
                    let _ = link
                        .ask(group.id(), request.encode(), PROPOSE_TIMEOUT)
                        .await;
                }
            }
        }
    }
    Ok(())
}

/// The digest of a replica. `None` if it is not finished in time or the replica does not answer.
async fn digest_of(
    node: &NodeInner,
    group: GroupId,
    id: u64,
    voter: NodeId,
    end: Instant,
) -> Option<StateDigest> {
    while Instant::now() < end && !node.is_stopping() {
        let made = if voter == node.node {
            node.digests.of(group, id)
        } else {
            let request = PeerRequest::Digest { id }.encode();
            let link = node.peer_links.read_link(voter);
            match link.ask(group, request, PROPOSE_TIMEOUT).await {
                Ok(PeerResponse::Digest(made)) => made,
                // Do not wait for an unreachable replica; compare the others now.
                Ok(_) | Err(_) => return None,
            }
        };
        if made.is_some() {
            return made;
        }
        tokio::time::sleep(POLL).await;
    }
    None
}

/// Result of a comparison.
#[derive(Debug, PartialEq, Eq)]
enum ReplicaVerdict {
    /// All known digests are equal.
    Same,
    /// A majority of the voters has the digest `right`; the voters in `wrong` have others.
    Differ {
        right: StateDigest,
        wrong: Vec<NodeId>,
    },
    /// The digests differ, and none has a majority.
    Unclear,
}

fn compare_digests(digests: &[(NodeId, Option<StateDigest>)]) -> ReplicaVerdict {
    let made = || digests.iter().filter_map(|(_, digest)| digest.as_ref());
    let Some(first) = made().next() else {
        return ReplicaVerdict::Same;
    };
    if made().all(|digest| digest == first) {
        return ReplicaVerdict::Same;
    }
    let agree = |right: &&StateDigest| made().filter(|other| other == right).count();
    let Some(right) = made().find(|right| agree(right) * 2 > digests.len()) else {
        return ReplicaVerdict::Unclear;
    };
    let wrong = digests.iter().filter(|(_, digest)| {
        let digest = digest.as_ref();
        digest.is_some_and(|digest| digest != right)
    });
    ReplicaVerdict::Differ {
        right: right.clone(),
        wrong: wrong.map(|(node, _)| *node).collect(),
    }
}

/// Compares the majority's digest with this replica's own. Ends the process if they differ.
pub(crate) fn check_own_digest(
    digests: &DigestStore,
    fatal: &crate::fatal::FaultReporter,
    group: GroupId,
    id: u64,
    right: &StateDigest,
) {
    let own = digests.of(group, id);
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
    fatal.report(format!(
        "the replica of {group} {DIFFERS}, as of entry {}, in the tables {tables:?}",
        own.index
    ));
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    fn digests(indexes: &[u64]) -> Vec<(NodeId, Option<StateDigest>)> {
        let one = |(at, index): (usize, &u64)| {
            let digest = (*index > 0).then(|| StateDigest {
                index: *index,
                tables: Vec::new(),
            });
            (NodeId::new(ProcessRole::Shard, at as u32), digest)
        };
        indexes.iter().enumerate().map(one).collect()
    }

    #[test]
    fn only_a_majority_of_all_voters_is_right() {
        assert_eq!(compare_digests(&digests(&[])), ReplicaVerdict::Same);
        assert_eq!(compare_digests(&digests(&[0, 0, 0])), ReplicaVerdict::Same);
        assert_eq!(compare_digests(&digests(&[7, 0, 7])), ReplicaVerdict::Same);
        assert_eq!(
            compare_digests(&digests(&[7, 0, 8])),
            ReplicaVerdict::Unclear
        );
        assert_eq!(compare_digests(&digests(&[7, 8])), ReplicaVerdict::Unclear);
        assert_eq!(
            compare_digests(&digests(&[7, 7, 8, 8, 0])),
            ReplicaVerdict::Unclear
        );
        let all = digests(&[9, 7, 7]);
        let expected = ReplicaVerdict::Differ {
            right: all[1].1.clone().unwrap(),
            wrong: vec![all[0].0],
        };
        assert_eq!(compare_digests(&all), expected);
    }
}
