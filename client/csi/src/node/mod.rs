//! The role `node`: it answers kubelet. It has no secret, and no volume depends on its process.
//!
//! It passes `NodeStageVolume` and `NodeUnstageVolume` to the role `mounts` unchanged.

mod bind_mount;
mod registration;
mod targets;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use self::registration::serve_registration;
use self::targets::PodTargets;
use crate::RoleContext;
use crate::arguments::NodeOptions;
use crate::calls::{CallReply, CallResult, CallRunner, PendingCalls};
use crate::descriptors::{DescriptorStore, KeeperRole};
use crate::endpoint::{identity_routes, listen_at, serve_until};
use crate::host::{HostDirectory, POLL_PAUSE, await_lock};
use crate::spec::node_client::NodeClient;
use crate::spec::node_server::{Node, NodeServer};
use crate::spec::node_service_capability::{Rpc, Type, rpc};
use crate::spec::{
    NodeGetCapabilitiesRequest, NodeGetCapabilitiesResponse, NodeGetInfoRequest,
    NodeGetInfoResponse, NodeGetVolumeStatsRequest, NodeGetVolumeStatsResponse,
    NodePublishVolumeRequest, NodePublishVolumeResponse, NodeServiceCapability,
    NodeStageVolumeRequest, NodeStageVolumeResponse, NodeUnpublishVolumeRequest,
    NodeUnpublishVolumeResponse, NodeUnstageVolumeRequest, NodeUnstageVolumeResponse,
};

/// Without `VOLUME_MOUNT_GROUP`: the CSIDriver object tells kubelet to leave `fsGroup` alone.
const CAPABILITIES: [rpc::Type; 3] = [
    rpc::Type::StageUnstageVolume,
    rpc::Type::GetVolumeStats,
    rpc::Type::VolumeCondition,
];
/// How long a call waits for a process of `mounts`, and then for its answer.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(15);
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(300);

pub(crate) async fn run_node(options: NodeOptions, role: RoleContext) -> Result<()> {
    let host = HostDirectory::create_below(&options.host.kubelet_dir, &role.driver_name)?;
    let held = role.metrics.held_volumes.clone();
    let (store, _keeper) = DescriptorStore::join_keepers(&host, KeeperRole::Node, held).await?;
    tokio::spawn(store.clone().keep_copies(options.host.outage));
    // Kubernetes stops the previous pod only when this one is ready.
    role.health.set_ready();
    let leaving = async {
        role.stop.cancelled().await;
        let heirs = [KeeperRole::Node, KeeperRole::Mounts];
        if !store.await_heir(&heirs, options.host.linger).await {
            tracing::warn!("no other process has come to keep the volumes of this node");
        }
    };
    let (mut leaving, lock) = (Box::pin(leaving), host.state_path("node.lock"));
    let _lock = tokio::select! {
        lock = await_lock(&lock) => lock?,
        () = &mut leaving => return Ok(()),
    };

    let endpoint = host.state_path("csi.sock");
    let (listener, _endpoint) = listen_at(&endpoint)?;
    let plugins = host.kubelet.join("plugins_registry");
    std::fs::create_dir_all(&plugins).with_context(|| format!("create {}", plugins.display()))?;
    let (registrar, _file) = listen_at(&plugins.join(format!("{}-reg.sock", role.driver_name)))?;
    let pending = PendingCalls::default();
    let service = NodeService {
        node_id: options.node_id,
        calls: CallRunner::new(Arc::new(PodTargets { host, pending }), role.metrics.clone()),
    };
    let routes = identity_routes(&role.driver_name).add_service(NodeServer::new(service));
    tracing::info!(endpoint = %endpoint.display(), "serving");
    let end = async {
        tokio::select! {
            () = leaving => {}
            never = serve_registration(registrar, &role.driver_name, &endpoint) => match never {},
        }
    };
    serve_until(listener, routes, end).await
}

async fn connect_mounts(socket: &Path) -> CallResult<NodeClient<Channel>> {
    let endpoint = Endpoint::from_shared(format!("unix://{}", socket.display()));
    let endpoint = endpoint.map_err(|error| Status::internal(error.to_string()))?;
    let (endpoint, start) = (endpoint.timeout(ANSWER_WAIT_MAX), Instant::now());
    while start.elapsed() < CONNECT_WAIT_MAX {
        if let Ok(channel) = endpoint.connect().await {
            return Ok(NodeClient::new(channel));
        }
        tokio::time::sleep(POLL_PAUSE).await;
    }
    Err(Status::unavailable(
        "`eggscsi mounts` does not run on this node; check its pod",
    ))
}

/// Tells kubelet that the outcome is unknown if the connection broke, so that it cleans up.
fn relay_reply<T>(reply: CallReply<T>) -> CallResult<T> {
    reply.map(Response::into_inner).map_err(|status| {
        if std::error::Error::source(&status).is_some() || status.code() == Code::Unknown {
            return Status::unavailable("`eggscsi mounts` has not answered; repeat the call");
        }
        Status::new(status.code(), status.message())
    })
}

struct NodeService {
    node_id: String,
    calls: CallRunner<PodTargets>,
}

#[tonic::async_trait]
impl Node for NodeService {
    async fn node_get_info(
        &self,
        _: Request<NodeGetInfoRequest>,
    ) -> CallReply<NodeGetInfoResponse> {
        let node_id = self.node_id.clone();
        Ok(Response::new(NodeGetInfoResponse { node_id }))
    }

    async fn node_get_capabilities(
        &self,
        _: Request<NodeGetCapabilitiesRequest>,
    ) -> CallReply<NodeGetCapabilitiesResponse> {
        let capabilities = CAPABILITIES.map(|it| NodeServiceCapability {
            r#type: Some(Type::Rpc(Rpc { r#type: it.into() })),
        });
        Ok(Response::new(NodeGetCapabilitiesResponse {
            capabilities: capabilities.into(),
        }))
    }

    async fn node_stage_volume(
        &self,
        request: Request<NodeStageVolumeRequest>,
    ) -> CallReply<NodeStageVolumeResponse> {
        let request = request.into_inner();
        let work = async move |node: &PodTargets| {
            let mut mounts = connect_mounts(&node.host.mounts_socket()).await?;
            relay_reply(mounts.node_stage_volume(request).await)
        };
        self.calls.run_call("NodeStageVolume", work).await
    }

    async fn node_publish_volume(
        &self,
        request: Request<NodePublishVolumeRequest>,
    ) -> CallReply<NodePublishVolumeResponse> {
        let request = request.into_inner();
        let work = async move |node: &PodTargets| {
            node.publish_volume(&request)?;
            Ok(NodePublishVolumeResponse {})
        };
        self.calls.run_call("NodePublishVolume", work).await
    }

    async fn node_get_volume_stats(
        &self,
        request: Request<NodeGetVolumeStatsRequest>,
    ) -> CallReply<NodeGetVolumeStatsResponse> {
        let request = request.into_inner();
        let work = async move |node: &PodTargets| node.measure_volume(&request).await;
        self.calls.run_call("NodeGetVolumeStats", work).await
    }

    async fn node_unpublish_volume(
        &self,
        request: Request<NodeUnpublishVolumeRequest>,
    ) -> CallReply<NodeUnpublishVolumeResponse> {
        let request = request.into_inner();
        let work = async move |node: &PodTargets| {
            node.unpublish_volume(&request)?;
            Ok(NodeUnpublishVolumeResponse {})
        };
        self.calls.run_call("NodeUnpublishVolume", work).await
    }

    async fn node_unstage_volume(
        &self,
        request: Request<NodeUnstageVolumeRequest>,
    ) -> CallReply<NodeUnstageVolumeResponse> {
        let request = request.into_inner();
        let work = async move |node: &PodTargets| {
            let mut mounts = connect_mounts(&node.host.mounts_socket()).await?;
            relay_reply(mounts.node_unstage_volume(request).await)
        };
        self.calls.run_call("NodeUnstageVolume", work).await
    }
}
