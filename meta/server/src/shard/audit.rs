//! Finds the changes of a shard that belong into the audit log.

use eggs_host::not_read;
use eggs_proto::shard::{InodeHolder, ShardCall, ShardReply, ShardRequest};
use eggs_proto::{CallError, CallResult, GroupId, decode_request};
use eggs_raft::Node;
use eggs_rpc::Peer;

use super::service::{RequestContext, ShardService};
use crate::audited_change::AuditedChange;

impl ShardService {
    /// Answers a request, and logs it if it changes or reads an audited directory.
    pub(super) async fn answer_audited(
        &self,
        node: &Node,
        peer: &Peer,
        caller: RequestContext,
        body: &[u8],
    ) -> CallResult<ShardReply> {
        let answer = Box::pin(self.answer(node, caller, body));
        if !self.access.is_auditing() {
            return answer.await;
        }
        let ShardCall { shard, request } = decode_request(body)?;
        let change = match &request {
            // The CDC logs its transactions itself.
            ShardRequest::Change {
                client: Some(_), ..
            } => None,
            ShardRequest::Change { id, change, .. } => AuditedChange::of_shard(*id, change),
            ShardRequest::Query { .. } | ShardRequest::Lease(_) | ShardRequest::AwaitRecall(_) => {
                None
            }
        };
        let Some(change) = change else {
            let reply = answer.await?;
            self.log_read(node, peer, &request).await?;
            return Ok(reply);
        };
        let group = node
            .group(GroupId::of_shard(shard))
            .ok_or(CallError::NotHosted)?;
        group
            .ready_to_read(caller.deadline)
            .await
            .map_err(not_read)?;
        let holder_of =
            |inode| group.read_local(|store| eggs_shard::inode_holder(shard, store, inode, None));
        let found = change.inode.map(holder_of).transpose();
        let holder = match found
            .map_err(|fault| self.fault.report(&fault))?
            .map(|found| found.holder)
        {
            Some(InodeHolder::Directory(dir)) => Some(dir),
            Some(InodeHolder::Writer | InodeHolder::Unknown) | None => None,
        };
        change.run((&self.access, peer), holder, answer).await
    }
}
