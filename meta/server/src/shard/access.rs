//! Requests of restricted clients (ADR 57). A replica checks their rights before it does anything
//! else with them. A follower may only permit: the leader decides all other cases.

use eggs_authorize::access::{AccessNeed, InodeUse, needs};
use eggs_cluster::Deadline;
use eggs_host::read_error;
use eggs_machine::StoreRead;
use eggs_proto::settings::RateLimits;
use eggs_proto::shard::{
    HeldInode, ListXattrs, QueryRoute, ShardChange, ShardQuery, ShardReply, ShardRequest,
    SnapshotUpdate, SortedPage, UpdateSnapshot, WalkedPath,
};
use eggs_proto::snapshot::SnapshotHold;
use eggs_proto::{
    AccessProblem, AccessRight, AclKind, CallError, CallResult, ClientIdentity, Cookie,
    HOLDS_OF_IDENTITIES, InodeId, Ownership, Refusal,
};
use eggs_rpc::Peer;

use super::context::RequestContext;
use super::service::ShardService;
use crate::errors::{self, require_leader};

impl ShardService {
    /// Answers a request of a restricted client.
    pub(super) async fn answer_restricted(
        &self,
        call: &RequestContext<'_>,
        peer: &Peer,
        identity: &ClientIdentity,
        mut request: ShardRequest,
    ) -> CallResult<ShardReply> {
        if let Err(error) = self.authorize_call(call, identity, &request).await {
            // Clients also ask for leases of directories that they may only search.
            if let (ShardRequest::Lease(_), CallError::Refused(Refusal::Denied(denial))) =
                (&request, &error)
                && matches!(denial.problem, AccessProblem::User(_))
            {
                return Ok(ShardReply::Leased(None));
            }
            if let CallError::Refused(denial @ Refusal::Denied(_)) = &error {
                self.access.audit.log_denial(peer, request.kind(), denial);
            }
            let answer = Err(error);
            let outcome = [("outcome", errors::outcome_label(&answer))];
            self.metrics.queries.get_or_create(&outcome).inc();
            return answer;
        }
        if let ShardRequest::Change { change, .. } = &mut request
            && let ShardChange::UpdateSnapshot(UpdateSnapshot { update, .. }) = change
            && let SnapshotUpdate::Hold(holder) | SnapshotUpdate::Release(holder) = update
            && self.cluster.map().level.permits(&HOLDS_OF_IDENTITIES)
        {
            *holder = SnapshotHold::holder_for_identity(&identity.name, *holder);
        }
        let listed = listed_xattrs(&request);
        match self.answer_audited(call, peer, request).await? {
            // The client sees a root of its identity as the root of the file system.
            ShardReply::Directory(info)
                if info.parent != info.attributes.inode
                    && identity.has_right(info.attributes.inode, AccessRight::Read) =>
            {
                let root = self.access.make_root(info, Deadline::at(call.deadline));
                Ok(ShardReply::Directory(root.await?))
            }
            // The next request of the client shows whether it may search the next directory.
            ShardReply::Walked(WalkedPath { mut dentries, .. }) if identity.obeys_modes() => {
                dentries.truncate(1);
                let refusal = None;
                Ok(ShardReply::Walked(WalkedPath { dentries, refusal }))
            }
            ShardReply::Xattrs(mut all) if identity.obeys_modes() => {
                all.retain(|it| identity.may_see_xattr(&it.name));
                let held = listed.map(|inode| read_holder(call, inode, None));
                let owner = held.transpose()?.and_then(|held| held.ownership);
                if !owner.is_some_and(|owner| owner.is_readable_by(identity)) {
                    all.iter_mut()
                        .filter(|it| InodeUse::of_xattr_value(&it.name) == InodeUse::Content)
                        .for_each(|xattr| xattr.value.clear());
                }
                Ok(ShardReply::Xattrs(all))
            }
            // A restore needs only the original of a directory.
            ShardReply::FrozenInodes(mut all) if identity.obeys_modes() => {
                for frozen in &mut all {
                    (frozen.xattrs, frozen.digest, frozen.detail) = Default::default();
                }
                Ok(ShardReply::FrozenInodes(all))
            }
            ShardReply::Sorted(mut page) if identity.obeys_modes() => {
                hide_unreadable_values(call, identity, &mut page)?;
                Ok(ShardReply::Sorted(page))
            }
            reply => Ok(reply),
        }
    }

    async fn authorize_call(
        &self,
        call: &RequestContext<'_>,
        identity: &ClientIdentity,
        request: &ShardRequest,
    ) -> CallResult<()> {
        if let Err(not_leader) = require_leader(&call.group) {
            let permitted = self.authorize_as_follower(call, identity, request);
            return permitted.await.map_err(|_| not_leader);
        }
        let place = match request {
            ShardRequest::Query { place, .. } | ShardRequest::Change { place, .. } => {
                place.as_ref()
            }
            ShardRequest::Leases(_)
            | ShardRequest::QuietShards
            | ShardRequest::ReadLog(_)
            | ShardRequest::Lease(_)
            | ShardRequest::AwaitRecall(_)
            | ShardRequest::Quotas(_) => None,
        };
        let needs = needs::of_shard(request);
        if needs
            .iter()
            .any(|need| matches!(need, AccessNeed::Inode(..)))
        {
            call.ready_to_read().await?;
        }
        let find = |inode, cookie| read_holder(call, inode, cookie).map(Some);
        let deadline = Deadline::at(call.deadline);
        self.access
            .check_needs(identity, needs, place, find, deadline)
            .await
    }

    /// Permits a query that any replica may answer.
    async fn authorize_as_follower(
        &self,
        call: &RequestContext<'_>,
        identity: &ClientIdentity,
        request: &ShardRequest,
    ) -> CallResult<()> {
        // Each process enforces limits by itself, so followers would multiply them. Values of
        // extended attributes need a second check.
        let is_for_any_replica = matches!(
            request,
            ShardRequest::Query { route: QueryRoute::AnyReplica, query, .. }
                if !matches!(query, ShardQuery::ListXattrs(_))
        );
        if !is_for_any_replica || self.cluster.limits_of(identity) != RateLimits::default() {
            return Err(CallError::Forbidden);
        }
        let group = &call.group;
        let point = group.wait_readable_anywhere(call.deadline).await;
        let point = point.map_err(read_error)?;
        let find = |inode, cookie| {
            let read =
                |store: &dyn StoreRead| eggs_shard::inode_owner(call.shard, store, inode, cookie);
            let held = group.read_at(point, read).ok_or(CallError::Forbidden)?;
            held.map(Some)
                .map_err(|fault| self.fault.report_fault(&fault))
        };
        let (needs, deadline) = (needs::of_shard(request), Deadline::at(call.deadline));
        self.access
            .check_needs(identity, needs, None, find, deadline)
            .await
    }
}

/// The inode whose extended attributes a request lists.
const fn listed_xattrs(request: &ShardRequest) -> Option<InodeId> {
    if let ShardRequest::Query { query, .. } = request
        && let ShardQuery::ListXattrs(ListXattrs { inode }) = query
    {
        return Some(*inode);
    }
    None
}

pub(super) fn read_holder(
    call: &RequestContext<'_>,
    inode: InodeId,
    cookie: Option<Cookie>,
) -> CallResult<HeldInode> {
    call.read_state(|store| eggs_shard::inode_owner(call.shard, store, inode, cookie))
}

/// Removes the extended attributes of files that the identity may not read. An identity that may
/// list a directory may also read its extended attributes.
fn hide_unreadable_values(
    call: &RequestContext<'_>,
    identity: &ClientIdentity,
    page: &mut SortedPage,
) -> CallResult<()> {
    for entry in &mut page.entries {
        let ownership = match entry.dentry.and_then(|dentry| dentry.attributes) {
            Some(found) if AclKind::Access.is_in(found.mode) => {
                read_holder(call, found.inode, None)?.ownership
            }
            found => found.as_ref().map(Ownership::from),
        };
        if !ownership.is_some_and(|it| it.is_readable_by(identity)) {
            entry.xattr = None;
        }
    }
    Ok(())
}
