//! The role `controller`: it creates and deletes volumes and snapshots, with the cluster secret.
//!
//! Only one controller may use a directory, because claims are in its memory.

mod create_volume;
mod credentials;
mod delete_volume;
mod requests;
mod service;
mod snapshots;
mod store;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use eggs_client::{Credentials, PeerRole};
use tonic::Code;

use self::service::ControllerService;
use self::store::VolumeStore;
use crate::RoleContext;
use crate::arguments::{ClusterOptions, ControllerOptions};
use crate::calls::{CallResult, CallRunner};
use crate::cluster::{StatusContext as _, connect_cluster};
use crate::endpoint::{identity_routes, listen_at, serve_until};
use crate::spec::controller_server::ControllerServer;

const CONNECT_PAUSE: Duration = Duration::from_secs(2);

pub(crate) async fn run_controller(options: ControllerOptions, role: RoleContext) -> Result<()> {
    let key = Credentials::from_file(&options.cluster_secret_file, PeerRole::Server)?;
    let opening = await_cluster(&options.cluster, &key);
    let Some(store) = role.stop.run_until_cancelled(Box::pin(opening)).await else {
        return Ok(());
    };
    let store = Arc::new(store?);
    let (listener, _file) = listen_at(&options.endpoint)?;
    let service = ControllerService(CallRunner::new(store.clone(), role.metrics.clone()));
    let routes = identity_routes(&role.driver_name).add_service(ControllerServer::new(service));
    role.health.set_ready();
    tracing::info!(endpoint = %options.endpoint.display(), "serving");
    let upkeep = Box::pin(store.keep_volumes(&role.metrics));
    serve_until(listener, routes, role.stop.run_until_cancelled(upkeep)).await?;
    Ok(())
}

/// Waits for a cluster that is down, because it may be starting beside the driver.
async fn await_cluster(options: &ClusterOptions, key: &Credentials) -> Result<VolumeStore> {
    loop {
        match open_store(options, key).await {
            Ok(store) => return Ok(store),
            Err(error) if error.code() == Code::Unavailable => {
                tracing::warn!(error = error.message(), "waiting for the cluster");
                tokio::time::sleep(CONNECT_PAUSE).await;
            }
            Err(error) => bail!("{}", error.message()),
        }
    }
}

async fn open_store(options: &ClusterOptions, key: &Credentials) -> CallResult<VolumeStore> {
    let client = connect_cluster(&options.registry, key.clone()).await?;
    let opened = VolumeStore::open_directory(client, &options.directory).await;
    opened.or_status(format_args!("create {}", options.directory.display()))
}
