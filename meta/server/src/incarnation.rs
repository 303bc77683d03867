//! Binds the name of a metadata server to its directory.

use std::time::Duration;

use eggs_cluster::{ClusterClient, GroupError};
use eggs_host::{HostError, ProcessIncarnation, ReplicaHost};
use eggs_proto::Refusal;
use eggs_proto::registry::{ClaimName, ConfirmName};

use crate::fault::FaultBox;

/// The timeout of one request to the registry.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause between requests.
const PAUSE: Duration = Duration::from_millis(200);

/// Waits until the replicas may start. The registry binds the name of a server with a new
/// directory.
pub(crate) async fn confirm_name(host: &mut ReplicaHost) -> Result<(), HostError> {
    if !host.is_new() {
        return host.check_store().await;
    }
    let (node, incarnation) = (host.incarnation.node, host.incarnation.id);
    let mut complained = false;
    loop {
        let request = ClaimName { node, incarnation };
        match host.cluster.call_registry(request, TIMEOUT).await {
            Ok(()) => return host.bind_name(Vec::new()),
            Err(GroupError::Refused(Refusal::Exists)) => return host.replace_directory().await,
            Err(error) if !complained => {
                complained = true;
                tracing::info!(%node, %error, "waiting for the registry to confirm the name of this server");
            }
            Err(_) => {}
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Confirms the name in the background. Another server may have taken its place, or the registry
/// may be a different one.
pub(crate) async fn confirm_again(
    cluster: ClusterClient,
    incarnation: ProcessIncarnation,
    fault: FaultBox,
) {
    let (node, incarnation) = (incarnation.node, incarnation.id);
    let request = ConfirmName(ClaimName { node, incarnation });
    loop {
        let error = match cluster.call_registry(request, TIMEOUT).await {
            Ok(()) => return,
            Err(GroupError::Refused(Refusal::Exists)) => HostError::NameTaken(node),
            Err(GroupError::Refused(Refusal::NotFound)) => HostError::NameUnknown(node),
            Err(_) => {
                tokio::time::sleep(PAUSE).await;
                continue;
            }
        };
        return fault.0.report_fault(error.to_string());
    }
}
