//! Requests to the CDC.

use eggs_cluster::{GroupCall, extract_reply};
use eggs_proto::cdc::{CdcOperation, CdcReply, CdcRequest, CdcStatus};
use eggs_proto::fsck::CdcFsckPage;
use eggs_proto::{GroupId, Refusal, RequestId, TransactionId};

use super::TRANSACTION_ATTEMPT;
use crate::client::Client;
use crate::error::ClientError;
use crate::shards::QueueNeed;
use crate::shards::{LockWait, QUERY_ATTEMPT};

impl Client {
    /// Runs a transaction across directories and returns the reply to this kind of operation. It
    /// happens exactly once if the CDC answers.
    ///
    /// # Errors
    /// The refusals of the operation. Also the [common errors](crate#errors). A retry is a new
    /// transaction, so it is safe only if the operation is idempotent.
    pub async fn run_transaction<T: TryFrom<CdcReply>>(
        &self,
        operation: CdcOperation,
    ) -> Result<T, ClientError> {
        for entry in operation.entries() {
            self.inner
                .shards
                .await_queue(QueueNeed::Directory(entry.dir))
                .await;
        }
        let deadline = self.deadline();
        let mut lock_wait = LockWait::default();
        loop {
            let under_way = self.inner.shards.leases.begin_transaction(&operation);
            let id = RequestId {
                client: under_way.client,
                ..self.inner.shards.next_request_id()
            };
            let request = CdcRequest::Run {
                id,
                operation: operation.clone(),
            };
            let call = GroupCall::to_cdc(&request, TRANSACTION_ATTEMPT);
            let answer = self.inner.cluster.call_group(&call, deadline).await;
            let answer: Result<CdcReply, _> = answer.map_err(ClientError::from);
            under_way.record_outcome(&answer);
            if let (Some(places), Ok(_)) = (&self.inner.shards.places, &answer) {
                places.learn_hard_link(&operation);
            }
            match answer {
                Err(ClientError::Refused(Refusal::Locked))
                    if lock_wait.back_off(deadline).await => {}
                decided => return Ok(extract_reply(GroupId::CDC, decided?)?),
            }
        }
    }

    /// Returns what the CDC is working on.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn cdc_status(&self) -> Result<CdcStatus, ClientError> {
        self.call_cdc(&CdcRequest::Status).await
    }

    /// Returns the transactions that the CDC has begun and not ended.
    ///
    /// # Errors
    /// Only the [common errors](crate#errors). A retry is safe.
    pub async fn running_transactions(&self) -> Result<Vec<TransactionId>, ClientError> {
        let (after, limit) = (None, 1);
        let page: CdcFsckPage = self.call_cdc(&CdcRequest::Fsck { after, limit }).await?;
        Ok(page.running.iter().map(|one| one.transaction).collect())
    }

    /// Sends an idempotent request to the CDC and returns the reply that belongs to it.
    ///
    /// # Errors
    /// Fails if the CDC refuses the request or is unreachable. A retry is safe.
    pub async fn call_cdc<T: TryFrom<CdcReply>>(
        &self,
        request: &CdcRequest,
    ) -> Result<T, ClientError> {
        let call = GroupCall::to_cdc(request, QUERY_ATTEMPT);
        let reply: CdcReply = self
            .inner
            .cluster
            .call_group(&call, self.deadline())
            .await?;
        Ok(extract_reply(GroupId::CDC, reply)?)
    }
}
