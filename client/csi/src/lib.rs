//! The [CSI](https://github.com/container-storage-interface/spec) driver, which provides volumes to
//! Kubernetes.
//!
//! A volume is a directory with a quota and an identity of its own. The program has three roles:
//! `controller` makes volumes, `mounts` runs an `eggsfuse` for each volume on a node, and `node`
//! answers kubelet. ADR 97 explains the design.
//!
//! **Invariant:** a repeated call has the same result as the first one, because Kubernetes may
//! repeat any call.
//!
//! Read `controller/create_volume.rs` first.

mod arguments;
mod calls;
mod capability;
mod cluster;
mod controller;
mod descriptors;
mod endpoint;
mod host;
mod ids;
mod metrics;
mod mounts;
mod node;

/// The messages and services of `proto/csi.proto`.
pub mod spec {
    tonic::include_proto!("csi.v1");
}

use std::process::ExitCode;

use eggs_obs::http::{HttpServer, routes};
use eggs_obs::{Health, Metrics, ONE_THREAD};
use tokio_util::sync::CancellationToken;

pub use self::arguments::DriverArguments;
use self::arguments::RoleOptions;
use self::metrics::DriverMetrics;

/// What each role needs besides its options.
struct RoleContext {
    driver_name: String,
    health: Health,
    metrics: DriverMetrics,
    stop: CancellationToken,
}

/// Runs one role until SIGTERM or SIGINT.
pub fn run_driver(arguments: DriverArguments) -> ExitCode {
    let log = arguments.role.common_options().log.into();
    // An eggsfuse is killed when the thread that has started it ends, so all tasks share one.
    eggs_obs::run_program("eggscsi", log, ONE_THREAD, |stop| {
        serve_role(arguments.role, stop)
    })
}

async fn serve_role(options: RoleOptions, stop: CancellationToken) -> anyhow::Result<()> {
    let (common, metrics) = (options.common_options(), Metrics::new("eggscsi"));
    let role = RoleContext {
        driver_name: common.driver_name.clone(),
        health: Health::default(),
        metrics: DriverMetrics::register(&metrics),
        stop,
    };
    if let Some(address) = common.http {
        let server = HttpServer::bind(address).await?;
        // Probes need an answer while a stopping process lingers.
        tokio::spawn(server.run(
            routes(metrics, role.health.clone()),
            CancellationToken::new(),
        ));
    }
    let (stop, health) = (role.stop.clone(), role.health.clone());
    tokio::spawn(async move {
        stop.cancelled().await;
        health.set_not_ready("stopping");
    });
    match options {
        RoleOptions::Controller(options) => controller::run_controller(options, role).await,
        RoleOptions::Node(options) => node::run_node(options, role).await,
        RoleOptions::Mounts(options) => mounts::run_mounts(options, role).await,
    }
}
