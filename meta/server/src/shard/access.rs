//! Requests of restricted clients (ADR 57). A replica checks their rights before it does anything
//! else with them. A follower may only permit: the leader decides all other cases.

use eggs_authorize::access::{AccessNeed, needs};
use eggs_cluster::Deadline;
use eggs_host::not_read;
use eggs_machine::StoreRead;
use eggs_proto::settings::RateLimits;
use eggs_proto::shard::{
    DirectoryInfo, HeldInode, QueryRoute, ShardCall, ShardQuery, ShardReply, ShardRequest,
    SortedPage,
};
use eggs_proto::{
    AccessProblem, AccessRight, CallError, CallResult, ClientIdentity, Cookie, GroupId, InodeId,
    Ownership, Refusal, ShardId, decode_request,
};
use eggs_raft::{Group, Node};
use eggs_rpc::Peer;

use super::leader::require_leader;
use super::service::{RequestContext, ShardService};
use crate::errors;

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
            // Clients also ask for leases of directories that they may only search.
            if let (ShardRequest::Lease(_), CallError::Refused(Refusal::Denied(denial))) =
                (&call.request, &error)
                && matches!(denial.problem, AccessProblem::User(_))
            {
                return Ok(ShardReply::Leased(None));
            }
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
            // The next request of the client shows whether it may search the next directory.
            ShardReply::Walked { mut dentries, .. } if identity.obeys_modes() => {
                dentries.truncate(1);
                let refusal = None;
                Ok(ShardReply::Walked { dentries, refusal })
            }
            ShardReply::Xattrs(mut all) if self.hides_values(node, identity, &call)? => {
                all.iter_mut().for_each(|xattr| xattr.value.clear());
                Ok(ShardReply::Xattrs(all))
            }
            ShardReply::Sorted(mut page) if identity.obeys_modes() => {
                hide_unreadable_values(identity, &mut page);
                Ok(ShardReply::Sorted(page))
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
        if let Err(not_leader) = require_leader(&group) {
            let permitted = self.permit_as_follower(&group, identity, call, caller);
            return permitted.await.map_err(|_| not_leader);
        }
        let place = match &call.request {
            ShardRequest::Query { place, .. } | ShardRequest::Change { place, .. } => {
                place.as_ref()
            }
            ShardRequest::Lease(_) | ShardRequest::AwaitRecall(_) => None,
        };
        let needs = needs::of_shard(&call.request);
        if needs
            .iter()
            .any(|need| matches!(need, AccessNeed::Inode(..)))
        {
            let ready = group.ready_to_read(caller.deadline);
            ready.await.map_err(not_read)?;
        }
        let find = |inode, cookie| {
            let held = self.held_inode(&group, call.shard, (inode, cookie));
            held.map(Some)
        };
        self.access
            .check(identity, needs, place, find, deadline)
            .await
    }

    /// Permits a query that any replica may answer.
    async fn permit_as_follower(
        &self,
        group: &Group,
        identity: &ClientIdentity,
        call: &ShardCall,
        caller: RequestContext,
    ) -> CallResult<()> {
        // Each process enforces limits by itself, so followers would multiply them. Values of
        // extended attributes need a second check.
        let is_for_any_replica = matches!(
            &call.request,
            ShardRequest::Query { route: QueryRoute::AnyReplica, query, .. }
                if !matches!(query, ShardQuery::ListXattrs { .. })
        );
        if !is_for_any_replica || self.cluster.limits(identity) != RateLimits::default() {
            return Err(CallError::Forbidden);
        }
        let point = group.ready_to_read_anywhere(caller.deadline).await;
        let point = point.map_err(not_read)?;
        let find = |inode, cookie| {
            let read =
                |store: &dyn StoreRead| eggs_shard::inode_holder(call.shard, store, inode, cookie);
            let held = group.read_at(point, read).ok_or(CallError::Forbidden)?;
            held.map(Some).map_err(|fault| self.fault.report(&fault))
        };
        let (needs, deadline) = (
            needs::of_shard(&call.request),
            Deadline::at(caller.deadline),
        );
        self.access
            .check(identity, needs, None, find, deadline)
            .await
    }

    fn held_inode(
        &self,
        group: &Group,
        shard: ShardId,
        (inode, cookie): (InodeId, Option<Cookie>),
    ) -> CallResult<HeldInode> {
        group
            .read_local(|store| eggs_shard::inode_holder(shard, store, inode, cookie))
            .map_err(|fault| self.fault.report(&fault))
    }

    /// Returns true if the request lists the extended attributes of an inode that the identity may
    /// not read.
    fn hides_values(
        &self,
        node: &Node,
        identity: &ClientIdentity,
        call: &ShardCall,
    ) -> CallResult<bool> {
        let ShardRequest::Query {
            query: ShardQuery::ListXattrs { inode },
            ..
        } = &call.request
        else {
            return Ok(false);
        };
        let group = node.group(GroupId::of_shard(call.shard));
        let group = group.ok_or(CallError::NotHosted)?;
        let found = self
            .held_inode(&group, call.shard, (*inode, None))?
            .ownership;
        Ok(identity.obeys_modes() && !found.is_some_and(|own| own.is_readable_by(identity)))
    }

    /// Shows a root of an identity as a root: it is its own parent, and has all policies that it
    /// inherits.
    async fn as_root(
        &self,
        identity: &ClientIdentity,
        info: DirectoryInfo,
        deadline: Deadline,
    ) -> CallResult<DirectoryInfo> {
        let dir = info.attributes.inode;
        if info.parent == dir || !identity.grants(dir, AccessRight::Read) {
            return Ok(info);
        }
        self.access.make_root(info, deadline).await
    }
}

/// Removes the extended attributes of files that the identity may not read. An identity that may
/// list a directory may also read its extended attributes.
fn hide_unreadable_values(identity: &ClientIdentity, page: &mut SortedPage) {
    for entry in &mut page.entries {
        let attributes = entry.dentry.and_then(|dentry| dentry.attributes);
        if !attributes.is_some_and(|found| Ownership::from(&found).is_readable_by(identity)) {
            entry.xattr = None;
        }
    }
}
