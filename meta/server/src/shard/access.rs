//! Requests of restricted clients (ADR 57). The leader checks their rights before it does anything
//! else with them.

use eggs_cluster::Deadline;
use eggs_cluster::access::{AccessNeed, needs};
use eggs_host::not_read;
use eggs_proto::shard::{DirectoryInfo, FilePlace, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{
    AccessRight, CallError, CallResult, ClientIdentity, Cookie, GroupId, InodeId, Refusal, ShardId,
    decode_request,
};
use eggs_raft::{Group, Node};
use eggs_rpc::Peer;
use eggs_shard::InodeHolder;

use super::service::{RequestContext, ShardService};
use crate::errors;

/// What a restricted client says about the file of its request.
struct FileClaim<'a> {
    identity: &'a ClientIdentity,
    place: Option<&'a FilePlace>,
    deadline: Deadline,
}

impl ShardService {
    /// Answers a request of a restricted client.
    pub(super) async fn answer_restricted(
        &self,
        node: &Node,
        (peer, identity): (&Peer, &ClientIdentity),
        caller: RequestContext,
        body: &[u8],
    ) -> CallResult<ShardReply> {
        let call: ShardCall = decode_request(body)?;
        let deadline = Deadline::at(caller.deadline);
        let permitted = self.permit(node, identity, &call, caller, deadline).await;
        if let Err(error) = permitted {
            if let CallError::Refused(denial @ Refusal::Denied(_)) = &error {
                let kind = call.request.kind();
                self.access.audit.denied(peer, kind, denial);
            }
            let answer = Err(error);
            let outcome = [("outcome", errors::outcome(&answer))];
            self.metrics.queries.get_or_create(&outcome).inc();
            return answer;
        }
        match self.answer_audited(node, peer, caller, body).await? {
            ShardReply::Directory(info) => {
                let info = self.as_root(identity, info, deadline).await?;
                Ok(ShardReply::Directory(info))
            }
            reply => Ok(reply),
        }
    }

    async fn permit(
        &self,
        node: &Node,
        identity: &ClientIdentity,
        call: &ShardCall,
        caller: RequestContext,
        deadline: Deadline,
    ) -> CallResult<()> {
        let group = node.group(GroupId::of_shard(call.shard));
        let group = group.ok_or(CallError::NotHosted)?;
        if !group.is_leader() {
            // Only the leader knows where all files are.
            let leader = group.leader();
            return Err(CallError::NotLeader { leader });
        }
        let claim = FileClaim {
            identity,
            place: match &call.request {
                ShardRequest::QueryPlaced { place, .. }
                | ShardRequest::ChangePlaced { place, .. } => Some(place),
                ShardRequest::Query(_)
                | ShardRequest::QueryAny(_)
                | ShardRequest::Change { .. }
                | ShardRequest::ChangeFor { .. }
                | ShardRequest::Lease(_)
                | ShardRequest::HoldName(_) => None,
            },
            deadline,
        };
        for need in needs::of_shard(&call.request) {
            match need {
                AccessNeed::Inode(inode, right, cookie) => {
                    group
                        .ready_to_read(caller.deadline)
                        .await
                        .map_err(not_read)?;
                    self.permit_inode(&group, call.shard, &claim, (inode, right, cookie))
                        .await?;
                }
                AccessNeed::Directory(..) | AccessNeed::Owner(_) | AccessNeed::Unrestricted => {
                    self.access.check(identity, need, deadline).await?;
                }
            }
        }
        Ok(())
    }

    /// Checks the right to an inode by the directory that holds it.
    async fn permit_inode(
        &self,
        group: &Group,
        shard: ShardId,
        claim: &FileClaim<'_>,
        (inode, right, cookie): (InodeId, AccessRight, Option<Cookie>),
    ) -> CallResult<()> {
        let FileClaim {
            identity,
            place,
            deadline,
        } = *claim;
        let cookie = cookie.or(match place {
            Some(FilePlace::Writer(cookie)) => Some(*cookie),
            Some(FilePlace::Name(_)) | None => None,
        });
        let found = group
            .read_local(|store| eggs_shard::inode_holder(shard, store, inode, cookie))
            .map_err(|fault| self.fault.report(&fault))?;
        let needs_dir = |dir| AccessNeed::Directory(dir, right);
        match (found.holder, place) {
            (InodeHolder::Writer, _) => return Ok(()),
            (InodeHolder::Directory(dir), _) => {
                self.access
                    .check(identity, needs_dir(dir), deadline)
                    .await?;
            }
            (InodeHolder::Unknown, Some(FilePlace::Name(entry))) => {
                let need = needs_dir(entry.dir);
                self.access.check(identity, need, deadline).await?;
                let wanted = (inode, right);
                if !self.access.holds(entry, wanted, deadline).await? {
                    return Err(Refusal::NotFound.into()); // the name was removed or replaced
                }
            }
            (InodeHolder::Unknown, Some(FilePlace::Writer(_)) | None) => {
                let need = AccessNeed::Inode(inode, right, None);
                return self.access.check(identity, need, deadline).await;
            }
        }
        match found.uid {
            Some(uid) if right == AccessRight::Write => {
                let need = AccessNeed::Owner(uid);
                self.access.check(identity, need, deadline).await
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Shows a root of an identity as a root: it is its own parent, and has all policies that it
    /// inherits.
    async fn as_root(
        &self,
        identity: &ClientIdentity,
        mut info: DirectoryInfo,
        deadline: Deadline,
    ) -> CallResult<DirectoryInfo> {
        let dir = info.attributes.inode;
        if info.parent == dir || !identity.grants(dir, AccessRight::Read) {
            return Ok(info);
        }
        let mut policies = self
            .access
            .inherited_policies(info.parent, deadline)
            .await?;
        policies.extend(info.policies.into_iter().map(|own| (own.kind(), own)));
        info.policies = policies.into_values().collect();
        info.parent = dir;
        Ok(info)
    }
}
