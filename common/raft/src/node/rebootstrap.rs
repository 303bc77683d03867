//! Bootstraps a group anew from one replica, after the loss of its majority.
//!
//! The replica plays the leader of a much higher term, and sends itself three committed entries.
//! The first skips the ids that the lost majority may have given out. The other two change the
//! voters to the survivors, through joint consensus as usual. Then the survivors elect a leader.
//!
//! This commits the whole log of the replica. Its last entries may have been acknowledged, and the
//! replica cannot know.
//!
//! **Invariant:** the caller has fenced the lost members off. Otherwise two groups would exist.

use std::collections::BTreeSet;
use std::time::Duration;

use eggs_machine::Entry;
use eggs_proto::recovery::{NewGroup, ReplicaSurvey};
use eggs_proto::{NodeId, ProcessRole, Time};
use openraft::async_runtime::WatchReceiver;
use openraft::entry::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::RaftLogReader as _;

use crate::storage::system_entry::SystemEntry;
use crate::types::{LogEntry, LogId, Membership, Vote};
use crate::{Group, Node};

/// The leader of the first term of a new group. No process has this name.
const NO_LEADER: NodeId = NodeId::new(ProcessRole::Client, 0);
/// A peer counts as alive for this long after its last answer.
const HEARD_WITHIN: Duration = Duration::from_secs(3);
/// How many entries at the end of a log are searched for the last change.
const LAST_ENTRIES: u64 = 16;

/// Why a replica has not bootstrapped its group anew. Another attempt may succeed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct RebootstrapError(String);

impl Node {
    /// What each replica of this node has in its log.
    pub async fn survey_replicas(&self) -> Vec<ReplicaSurvey> {
        let mut replicas = Vec::new();
        for group in &self.shared.groups {
            replicas.extend(group.survey_log().await);
        }
        replicas
    }

    /// The other members of this node's groups that have answered in the last seconds.
    pub fn heard_peers(&self) -> Vec<NodeId> {
        let monitor = &self.shared.monitor;
        let mut peers: Vec<NodeId> = monitor.detector().watched_peers().collect();
        peers.retain(|peer| {
            monitor
                .since_answer(*peer)
                .is_some_and(|ago| ago < HEARD_WITHIN)
        });
        peers
    }
}

impl Group {
    /// What this replica has in its log. `None` if it is no member of its group.
    pub async fn survey_log(&self) -> Option<ReplicaSurvey> {
        let last = self.replica.log.ends().1?;
        let nodes = |ids: BTreeSet<u64>| ids.into_iter().filter_map(NodeId::from_u64).collect();
        let voters: Vec<_> = self.voter_sets().into_iter().map(nodes).collect();
        if voters.is_empty() || !self.replica.is_participant() {
            return None;
        }
        Some(ReplicaSurvey {
            group: self.id(),
            last_entry: (**last.committed_leader_id(), last.index()),
            last_change: self.last_change(last.index()).await,
            voters,
        })
    }

    /// The voters of the newest membership in the log.
    fn voter_sets(&self) -> Vec<BTreeSet<u64>> {
        let metrics = self.replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        membership.get_joint_config().clone()
    }

    async fn last_change(&self, last: u64) -> Option<Time> {
        let mut log = self.replica.log.clone();
        let entries = log.try_get_log_entries(last.saturating_sub(LAST_ENTRIES)..=last);
        entries.await.ok()?.iter().rev().find_map(|entry| {
            let EntryPayload::Normal(proposal) = &entry.payload else {
                return None;
            };
            if SystemEntry::decode(proposal).is_some() {
                return None;
            }
            let entry: Entry = postcard::from_bytes(&proposal.0).ok()?;
            Some(entry.commands.last()?.header.clock.date)
        })
    }

    /// Makes the log of this replica that of a new group. A repeat has no effect.
    pub async fn rebootstrap(&self, new: &NewGroup, now: Time) -> Result<(), RebootstrapError> {
        let replica = &self.replica;
        let (Some(last), Some(old)) = (replica.log.ends().1, self.voter_sets().pop()) else {
            return Err(RebootstrapError("its log is empty".into()));
        };
        if **last.committed_leader_id() >= new.term {
            return Ok(());
        }
        let voters: BTreeSet<u64> = new.voters.iter().map(|node| node.get()).collect();
        let members = |sets| EntryPayload::Membership(Membership::new_with_defaults(sets, []));
        let payloads = [
            EntryPayload::Normal(SystemEntry::SkipIds { now }.encode()),
            members(vec![old, voters.clone()]),
            members(vec![voters]),
        ];
        let entries = (last.index() + 1..).zip(payloads);
        let entries: Vec<LogEntry> = entries
            .map(|(index, payload)| LogEntry {
                log_id: LogId::new_term_index(new.term, index),
                payload,
            })
            .collect();
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(new.term, NO_LEADER.get()),
            prev_log_id: Some(last),
            leader_commit: entries.last().map(|entry| entry.log_id),
            entries,
        };
        replica.quiesce_state.wake_follower();
        match replica.raft.append_entries(request).await {
            Ok(Ok(_)) => {}
            Ok(Err(refusal)) => return Err(RebootstrapError(refusal.to_string())),
            Err(error) => return Err(RebootstrapError(error.to_string())),
        }
        // An error means that the group has stopped. After a restart, its timer starts an election.
        let _ = replica.raft.trigger().elect(false).await;
        Ok(())
    }
}
