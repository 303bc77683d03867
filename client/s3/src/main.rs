//! `eggss3`: an S3 server over a directory of EggsFS.
//!
//! Buckets are directories, and objects are files. `docs/use/s3.md` describes the mapping. The
//! crate `s3s` handles signatures, XML and routing, and `eggs-object-store` reads and changes the
//! tree.
//!
//! **Invariant:** the cluster stores all objects and uploads, so any server can take any request.
//!
//! Read `object_service.rs` first.

mod access_file;
mod access_keys;
mod arguments;
mod checked_body;
mod checksums;
mod conditions;
mod cors;
mod expiry;
mod form_fields;
mod host_names;
mod http_service;
mod object_service;
mod operations;
mod request_rules;
mod s3_errors;
mod timed_body;
mod translate;
mod unsupported;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use clap::{CommandFactory as _, Parser as _};
use eggs_object_store::{ObjectOwner, ObjectTree};
use eggs_obs::http::{HttpLimits, HttpServer, routes};
use eggs_obs::{Health, Metrics};
use eggs_rpc::HttpsAcceptor;
use tokio_util::sync::CancellationToken;

use access_keys::AccessGate;
use arguments::Arguments;
use host_names::HostNames;
use http_service::HttpService;
use object_service::ObjectService;

// What is shipped has no deliberate bugs.
const _: () = assert!(!eggs_client::BUGS);

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(Arguments::command);
    let arguments = Arguments::parse();
    eggs_obs::run_program("eggss3", arguments.log.into(), None, |stop| {
        serve(arguments, stop)
    })
}

async fn serve(arguments: Arguments, stop: CancellationToken) -> anyhow::Result<()> {
    let health = Health::default();
    if let Some(address) = arguments.http {
        let server = HttpServer::bind(address).await?;
        let routes = routes(Metrics::new("eggss3"), health.clone());
        tokio::spawn(server.run(routes, stop.clone()));
    }
    let gate = AccessGate::open(&arguments.keys)?;
    tokio::spawn(gate.clone().watch_file(arguments.keys.clone()));
    let tls = match (&arguments.tls_certificate, &arguments.tls_key) {
        (Some(chain), Some(key)) => Some(Arc::new(
            HttpsAcceptor::load(chain, key).context("TLS needs PEM files without a password")?,
        )),
        _ => None,
    };
    let client = tokio::select! {
        client = arguments.connect() => client?,
        () = stop.cancelled() => return Ok(()),
    };
    let tree = ObjectTree::open(client, &arguments.root).await;
    let tree = tree.context("open the directory of --root")?;
    let owner = ObjectOwner {
        uid: arguments.uid.unwrap_or(ObjectOwner::default().uid),
        gid: arguments.gid.unwrap_or(ObjectOwner::default().gid),
        ..ObjectOwner::default()
    };
    let tree = tree.with_owner(owner);
    let mut server = HttpServer::bind(arguments.listen).await?;
    server.tls = tls;
    let limits = HttpLimits {
        connections_max: arguments.connections as usize,
        idle_max: Duration::from_secs(60),
        lifetime: None, // a transfer may take hours
        drain_timeout: Some(Duration::from_secs(30)),
        allows_plain: false,
    };
    tokio::spawn(expiry::expire_uploads(tree.clone(), arguments.keep_uploads));

    let objects = ObjectService::new(tree, gate, HostNames::new(arguments.domain));
    health.set_ready();
    tracing::info!(address = %server.local_addr(), root = arguments.root, "serving S3");
    let service = HttpService::new(objects);
    server.run_service(service, limits, stop).await;
    Ok(())
}
