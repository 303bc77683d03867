//! Finds the changes of a shard that belong into the audit log.

use eggs_proto::CallResult;
use eggs_proto::shard::{ShardReply, ShardRequest};
use eggs_rpc::Peer;

use super::access::read_holder;
use super::audited_read::subject_of;
use super::context::RequestContext;
use super::service::ShardService;
use crate::audited_change::AuditedChange;

impl ShardService {
    /// Answers a request, and logs it if it changes or reads an audited directory.
    pub(super) async fn answer_audited(
        &self,
        call: &RequestContext<'_>,
        peer: &Peer,
        request: ShardRequest,
    ) -> CallResult<ShardReply> {
        if !self.access.is_auditing() {
            return Box::pin(self.answer_request(call, peer, request)).await;
        }
        let change = match &request {
            // The CDC logs its transactions itself.
            ShardRequest::Change {
                client: Some(_), ..
            } => None,
            ShardRequest::Change { id, change, .. } => AuditedChange::of_shard(*id, change),
            ShardRequest::Query { .. }
            | ShardRequest::Leases(_)
            | ShardRequest::QuietShards
            | ShardRequest::ReadLog(_)
            | ShardRequest::Lease(_)
            | ShardRequest::AwaitRecall(_)
            | ShardRequest::Quotas(_) => None,
        };
        let read = subject_of(&request).filter(|_| peer.is_client);
        let answer = Box::pin(self.answer_request(call, peer, request));
        let Some(change) = change else {
            let reply = answer.await?;
            if let Some((verb, inode)) = read.filter(|_| self.access.is_auditing_reads()) {
                self.log_read(call, peer, verb, inode).await?;
            }
            return Ok(reply);
        };
        call.ready_to_read().await?;
        let found = change.inode.map(|inode| read_holder(call, inode, None));
        let holder = found.transpose()?.map(|found| found.holder);
        change.run_logged(&self.access, peer, holder, answer).await
    }
}
