//! Membership changes, executed by the leader's replica.
//!
//! **Invariant:** a step is based on a committed membership, and takes effect only if that
//! membership is still the newest.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::meta::MemberStep;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use openraft::{ChangeMembers, EmptyNode, EntryPayload, Instant as _};
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;

use crate::group::members::{ChangeContext, ChangeError, ChangeStep, Members, Progress};
use crate::group::{Group, Replica};
use crate::published::PublishedState as _;
use crate::types::{LogId, Membership, TypeConfig};

/// Members of a group that woke within this time may not have answered a heartbeat yet.
const JUST_WOKEN: Duration = Duration::from_secs(1);

impl Group {
    /// Executes one step of a membership change on the leader. A step that is already done succeeds
    /// at once, so callers may repeat it. A step that misses the `deadline` continues.
    pub async fn change_members(
        &self,
        change: MemberStep,
        deadline: std::time::Instant,
    ) -> Result<(), ChangeError> {
        let Ok(turn) = Arc::clone(&self.replica.changing).try_lock_owned() else {
            return Err(ChangeError::Busy);
        };
        self.wake(Instant::from_std(deadline)).await;
        let replica = Arc::clone(&self.replica);
        let task = tokio::spawn(async move { replica.apply_change(change, turn).await });
        match tokio::time::timeout_at(Instant::from_std(deadline), task).await {
            Ok(Ok(changed)) => changed,
            Ok(Err(_)) => Err(ChangeError::Stopped), // the runtime is shutting down
            Err(_) => Err(ChangeError::Deadline),
        }
    }
}

impl Replica {
    /// What this leader knows about its members, and the log id of that membership.
    pub(crate) fn change_context(&self) -> Option<(ChangeContext, Option<LogId>)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        if metrics.current_leader != Some(self.node.get()) {
            return None;
        }
        let members = Members::from_stored(&metrics.membership_config);
        let all = members.voters.iter().chain(&members.learners);
        let rested = self.quiesce_state.was_quiesced_within(JUST_WOKEN);
        let progress = all.map(|node| {
            let matched = metrics.replication.as_ref();
            let matched = matched.and_then(|all| all.get(&node.get())?.as_ref());
            let heard = metrics.heartbeat.as_ref();
            let heard = heard.and_then(|all| all.get(&node.get())?.as_ref());
            let heard = heard.map(|at| at.elapsed());
            // Members of a quiesced group get no heartbeats. Their processes answer probes instead.
            let probe = self.monitor.since_answer(*node).filter(|_| rested);
            let progress = Progress {
                matched: matched.map(LogId::index),
                heard: heard.into_iter().chain(probe).min(),
                is_stalled: self.stalls.is_stalled(*node, matched),
            };
            (*node, progress)
        });
        let change_context = ChangeContext {
            node: self.node,
            progress: progress.collect(),
            last_log: metrics.last_log_index.unwrap_or(0),
            members,
        };
        Some((change_context, *metrics.membership_config.log_id()))
    }

    async fn apply_change(
        &self,
        change: MemberStep,
        _turn: OwnedMutexGuard<()>,
    ) -> Result<(), ChangeError> {
        let Some((change_context, mut version)) = self.change_context() else {
            let leader = self.raft.known_leader();
            return Err(ChangeError::NotLeader { leader });
        };
        let committed = self.raft.metrics().borrow_watched().local_committed;
        if version > committed {
            return Err(ChangeError::Busy);
        }
        let step = change_context.decide_step(change)?;
        let members = match step {
            ChangeStep::Done => return Ok(()),
            ChangeStep::HandOver(successor) => {
                tracing::info!(group = %self.group, %successor, "transfers leadership, because this replica leaves the group");
                self.hand_over(successor).await;
                return Err(ChangeError::NotLeader {
                    leader: Some(successor),
                });
            }
            ChangeStep::Learn(node) => ChangeMembers::AddNodes([(node.get(), EmptyNode {})].into()),
            ChangeStep::Forget(node) => ChangeMembers::RemoveNodes([node.get()].into()),
            ChangeStep::Vote(voters) => {
                let voters: BTreeSet<u64> = voters.iter().map(|node| node.get()).collect();
                ChangeMembers::ReplaceAllVoters(voters)
            }
        };
        tracing::info!(group = %self.group, ?change, "changing the members");
        if let ChangeMembers::ReplaceAllVoters(target) = &members {
            version = self.enter_joint(version, target).await?;
        }
        // `false`: voters that leave do not stay as learners.
        let changing = self
            .raft
            .change_membership_if(members, false, [is_newest(version)]);
        changing.await.map(drop).map_err(to_change_error)
    }

    /// Commits the joint configuration of the current voters and `target`, unless the membership
    /// `version` has `target` already. Returns the log id of the membership that has it.
    ///
    /// openraft skips the joint configuration if only one voter comes or goes. But every replica,
    /// also one of release 0.3.0, stops at a membership that shares no set of voters with the last.
    async fn enter_joint(
        &self,
        version: Option<LogId>,
        target: &BTreeSet<u64>,
    ) -> Result<Option<LogId>, ChangeError> {
        let stored = Arc::clone(&self.raft.metrics().borrow_watched().membership_config);
        let current = stored.membership().get_joint_config();
        if current.contains(target) {
            return Ok(version);
        }
        let sets = current
            .last()
            .into_iter()
            .chain([target])
            .cloned()
            .collect();
        let nodes = stored.membership().nodes().map(|(node, _)| *node);
        let joint = Membership::new_with_defaults(sets, nodes);
        let appending =
            self.raft
                .append_membership(joint, EntryPayload::Blank, [is_newest(version)]);
        Ok(Some(appending.await.map_err(to_change_error)?.log_id))
    }
}

/// The condition that no membership has followed the one with this log id.
const fn is_newest(version: Option<LogId>) -> Precondition<TypeConfig> {
    Precondition::LastMembershipLogId {
        last_membership_log_id: version,
    }
}

fn to_change_error(error: RaftError<TypeConfig, ClientWriteError<TypeConfig>>) -> ChangeError {
    let RaftError::APIError(error) = error else {
        return ChangeError::Stopped;
    };
    match error {
        ClientWriteError::ForwardToLeader(forward)
        | ClientWriteError::LogEntryDiscarded(forward) => ChangeError::NotLeader {
            leader: forward.leader_id.and_then(NodeId::from_u64),
        },
        ClientWriteError::PreconditionFailed(_) => ChangeError::Busy,
        ClientWriteError::ChangeMembershipError(error) => match error {
            ChangeMembershipError::LearnerNotFound(missing) => {
                NodeId::from_u64(missing.node_id).map_or(ChangeError::Busy, ChangeError::NotMember)
            }
            // All others mean that the last change, or this leader's first entry, is not committed
            // yet.
            _ => ChangeError::Busy,
        },
    }
}
