//! Requests about replicas, to one process. Most need the cluster secret.

use eggs_proto::meta::{MetaReply, MetaRequest};
use eggs_proto::{CallResult, NodeId};

use super::META_ATTEMPT;
use crate::client::Client;
use crate::error::ClientError;

impl Client {
    /// Sends one request to one process, without retries. Does not follow a hint to another leader.
    ///
    /// # Errors
    /// The [common errors](crate#errors) if the process does not answer. The inner result has its
    /// refusal. A retry is safe if the request is idempotent.
    pub async fn call_meta(
        &self,
        node: NodeId,
        request: &MetaRequest,
    ) -> Result<CallResult<MetaReply>, ClientError> {
        let cluster = &self.inner.cluster;
        cluster.refresh_if_stale();
        let timeout = self.timeout().min(META_ATTEMPT);
        Ok(cluster.call_meta(node, request, timeout).await?)
    }
}
