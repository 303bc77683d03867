//! The role `mounts`: it runs an `eggsfuse` for each volume that is staged on this host.
//!
//! A new process first only holds descriptors. It becomes active when the previous one has handed
//! its volumes over, or has died.

mod credential;
mod daemon;
mod launch;
mod staging;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use eggs_client::{Credentials, HostAddress, PeerRole};
use tonic::Request;

use self::daemon::DaemonOrder;
use self::staging::StagingArea;
use crate::RoleContext;
use crate::arguments::MountsOptions;
use crate::calls::{CallReply, CallRunner};
use crate::descriptors::{DescriptorStore, KeeperRole};
use crate::endpoint::{identity_routes, listen_at, serve_until};
use crate::host::{HostDirectory, await_lock};
use crate::metrics::DriverMetrics;
use crate::spec::node_server::{Node, NodeServer};
use crate::spec::{
    NodeStageVolumeRequest, NodeStageVolumeResponse, NodeUnstageVolumeRequest,
    NodeUnstageVolumeResponse,
};

const ALL_ROLES: [KeeperRole; 2] = [KeeperRole::Node, KeeperRole::Mounts];

/// What all volumes of the process share.
struct MountsContext {
    options: MountsOptions,
    host: HostDirectory,
    store: Arc<DescriptorStore>,
    metrics: DriverMetrics,
}

pub(crate) async fn run_mounts(options: MountsOptions, role: RoleContext) -> Result<()> {
    // A process that cannot work must not become ready, or it would replace one that can.
    if let Some(file) = &options.secret_file {
        Credentials::from_file(file, PeerRole::Client)?;
    }
    launch::check_options(&options.fuse_options).await?;
    HostAddress::resolve_any(&options.cluster.registry)?;
    let host = HostDirectory::create_below(&options.host.kubelet_dir, &role.driver_name)?;
    let (held, linger) = (role.metrics.held_volumes.clone(), options.host.linger);
    let (store, _keeper) = DescriptorStore::join_keepers(&host, KeeperRole::Mounts, held).await?;
    tokio::spawn(store.clone().keep_copies(options.host.outage));
    role.health.set_ready();
    let lock = host.state_path("mounts.lock");
    if let Some(lock) = role.stop.run_until_cancelled(await_lock(&lock)).await {
        let _lock = lock?;
        store.fetch_sets().await;
        let context = MountsContext {
            options,
            host,
            store: store.clone(),
            metrics: role.metrics.clone(),
        };
        serve_volumes(Arc::new(context), &role).await?;
    }
    if !store.await_heir(&ALL_ROLES, linger).await {
        tracing::warn!("no other process has come to keep the volumes of this node");
    }
    Ok(())
}

async fn serve_volumes(context: Arc<MountsContext>, role: &RoleContext) -> Result<()> {
    let socket = context.host.mounts_socket();
    let (listener, file) = listen_at(&socket)?;
    let area = Arc::new(StagingArea::resume_volumes(context.clone())?);
    let service = StagingService(CallRunner::new(area.clone(), role.metrics.clone()));
    let routes = identity_routes(&role.driver_name).add_service(NodeServer::new(service));
    tracing::info!(endpoint = %socket.display(), "serving");
    let end = async {
        role.stop.cancelled().await;
        let order = choose_order(&context).await;
        drop(file);
        area.end_daemons(order).await;
    };
    serve_until(listener, routes, end).await
}

/// Waits for the next process while the daemons still serve, so that programs pause only briefly.
async fn choose_order(context: &MountsContext) -> DaemonOrder {
    let (store, linger) = (&context.store, context.options.host.linger);
    if store.await_heir(&[KeeperRole::Mounts], linger).await
        || store.await_heir(&ALL_ROLES, Duration::ZERO).await
    {
        return DaemonOrder::HandOver;
    }
    tracing::warn!("no other process has come to keep the volumes of this node; unmounting them");
    DaemonOrder::Unmount
}

/// The two calls of the service `Node` that the role `node` passes on.
struct StagingService(CallRunner<StagingArea>);

#[tonic::async_trait]
impl Node for StagingService {
    async fn node_stage_volume(
        &self,
        request: Request<NodeStageVolumeRequest>,
    ) -> CallReply<NodeStageVolumeResponse> {
        let request = request.into_inner();
        let work = async move |area: &StagingArea| {
            area.stage_volume(&request).await?;
            Ok(NodeStageVolumeResponse {})
        };
        self.0.run_call("NodeStageVolume", work).await
    }

    async fn node_unstage_volume(
        &self,
        request: Request<NodeUnstageVolumeRequest>,
    ) -> CallReply<NodeUnstageVolumeResponse> {
        let request = request.into_inner();
        let work = async move |area: &StagingArea| {
            area.unstage_volume(&request).await?;
            Ok(NodeUnstageVolumeResponse {})
        };
        self.0.run_call("NodeUnstageVolume", work).await
    }
}
