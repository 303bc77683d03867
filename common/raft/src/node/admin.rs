//! Answers [`MetaRequest`]s: the status of this node's replicas, leadership transfers and
//! membership changes.

use std::time::{Duration, Instant};

use eggs_proto::meta::{
    GroupMembers, MetaReply, MetaRequest, ReplicaInfo, ReplicaProgress, Standing, Wait,
};
use eggs_proto::{CallError, CallResult, GroupId, NodeId};
use futures::future::BoxFuture;

use crate::group::members::ChangeError;
use crate::{Group, Node};

impl Node {
    /// Answers an administrative request. The caller has checked the connection's permission.
    pub fn handle_meta(
        &self,
        request: MetaRequest,
        deadline: Instant,
    ) -> BoxFuture<'_, CallResult<MetaReply>> {
        Box::pin(async move {
            match request {
                MetaRequest::Replicas { group: Some(group) } => {
                    let group = self.group(group).ok_or(CallError::NotHosted)?;
                    Ok(MetaReply::Replicas(vec![describe_replica(&group)]))
                }
                MetaRequest::Replicas { group: None } => {
                    let groups = self.groups().filter(Group::is_member);
                    Ok(MetaReply::Replicas(
                        groups.map(|g| describe_replica(&g)).collect(),
                    ))
                }
                MetaRequest::Transfer { group, to } => self.transfer_leadership(group, to).await,
                MetaRequest::Change { group, change } => {
                    let group = self.group(group).ok_or(CallError::NotHosted)?;
                    change_reply(group.change_members(change, deadline).await)
                }
                MetaRequest::Standing => {
                    let founders = Vec::new();
                    Ok(MetaReply::Standing(Standing::Started { founders }))
                }
                MetaRequest::Space => Ok(MetaReply::Space(self.space())),
                // The server around the node answers these.
                MetaRequest::Barrier { .. }
                | MetaRequest::Capture { .. }
                | MetaRequest::Refresh
                | MetaRequest::Recovery(_) => Err(CallError::NotHosted),
                MetaRequest::Pin { pin } => self.pin_groups(pin, deadline).await,
                MetaRequest::Piece {
                    pin,
                    group,
                    after,
                    known,
                } => self.read_piece(pin, group, after, known).await,
                MetaRequest::TrackChanges { mark } => {
                    for group in self.groups().filter(Group::is_leader) {
                        self.shared.state.slot(group.id()).add_mark(mark);
                    }
                    Ok(MetaReply::Done)
                }
                MetaRequest::ChangesSince { mark, group } => {
                    self.group(group).ok_or(CallError::NotHosted)?;
                    let slot = self.shared.state.slot(group);
                    Ok(MetaReply::Changed(slot.changes_since(mark)))
                }
                MetaRequest::Unpin { pin } => {
                    self.shared.pins.unpin(pin);
                    Ok(MetaReply::Done)
                }
                MetaRequest::Restore {
                    group,
                    restore,
                    step,
                } => self.run_restore_step(group, restore, step, deadline).await,
                MetaRequest::Digest { group, id } => {
                    self.compute_digests(group, id, deadline).await
                }
                MetaRequest::DigestOf { group, id } => Ok(MetaReply::Digest(
                    self.shared.digests.find_digest(group, id),
                )),
            }
        })
    }

    /// The voters of this node's groups, except of those with a change in progress.
    pub fn decided_members(&self) -> Vec<GroupMembers> {
        self.groups()
            .filter_map(|group| decided_voters(&group))
            .collect()
    }

    /// True if all groups have been quiesced for some seconds and all peers answer, so that
    /// members and leaders are the same.
    pub fn is_at_rest(&self) -> bool {
        let now = tokio::time::Instant::now();
        self.groups()
            .all(|group| group.replica.quiesce_state.is_resting(now))
            && self.shared.monitor.detector().are_all_alive()
    }

    /// Learns newer memberships from the registry. This node may have been removed from a group
    /// without receiving the log entry.
    pub fn learn_members(&self, newer: &[GroupMembers]) {
        let without_us = |known: &&GroupMembers| !known.voters.contains(&self.id());
        for known in newer.iter().filter(without_us) {
            if let Some(group) = self.group(known.group) {
                group.leave(known.version);
            }
        }
    }

    async fn transfer_leadership(&self, group: GroupId, to: NodeId) -> CallResult<MetaReply> {
        let group = self.group(group).ok_or(CallError::NotHosted)?;
        if !group.is_leader() {
            let leader = group.leader().filter(|leader| *leader != self.id());
            return Err(CallError::NotLeader { leader });
        }
        if !group.status().members.target.contains(&to) {
            return Ok(MetaReply::Waits(Wait::NotMember(to)));
        }
        let near = group.replica.change_context();
        if near.is_some_and(|(known, _)| !known.is_up_to_date(to)) {
            return Ok(MetaReply::Waits(Wait::Behind(to)));
        }
        tracing::info!(group = %group.id(), %to, "transfers leadership on request");
        group.transfer_leader(to).await;
        Ok(MetaReply::Done)
    }
}

fn change_reply(changed: Result<(), ChangeError>) -> CallResult<MetaReply> {
    let wait = match changed {
        Ok(()) => return Ok(MetaReply::Done),
        Err(ChangeError::NotLeader { leader }) => return Err(CallError::NotLeader { leader }),
        Err(ChangeError::Deadline) => return Err(CallError::Deadline),
        Err(error @ ChangeError::Stopped) => return Err(CallError::Unavailable(error.to_string())),
        Err(ChangeError::Busy) => Wait::Busy,
        Err(ChangeError::Behind { node }) => Wait::Behind(node),
        Err(ChangeError::NotMember(node)) => Wait::NotMember(node),
        Err(ChangeError::NoMajority(_)) => Wait::NoMajority,
        Err(ChangeError::TooMany) => Wait::TooMany,
    };
    Ok(MetaReply::Waits(wait))
}

fn decided_voters(group: &Group) -> Option<GroupMembers> {
    let members = group.members();
    if members.is_joint || members.voters.is_empty() {
        return None;
    }
    Some(GroupMembers {
        group: group.id(),
        version: members.version?,
        voters: members.voters.into_iter().collect(),
    })
}

fn describe_replica(group: &Group) -> ReplicaInfo {
    let status = group.status();
    let ms = |ago: Duration| u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
    let progress = status
        .progress
        .iter()
        .map(|(node, progress)| ReplicaProgress {
            node: *node,
            matched: progress.matched,
            heard_ms: progress.heard.map(ms),
        });
    ReplicaInfo {
        group: status.group,
        term: status.term,
        leader: status.leader,
        last_log: status.last_log.unwrap_or(0),
        applied: status.applied.unwrap_or(0),
        version: status.members.version.unwrap_or(0),
        changing: status.members.is_joint,
        progress: progress.collect(),
        voters: status.members.voters.into_iter().collect(),
        learners: status.members.learners.into_iter().collect(),
    }
}
