//! `eggsfuse`: mounts an EggsFS.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{CommandFactory as _, Parser};
use eggs_client::{Client, ClientConfig, ReadCache, ReadFrom, parse_size};
use eggs_fuse::cache_metrics::{CacheMetrics, export_cache_metrics};
use eggs_fuse::mount::{Access, mount};
use eggs_fuse::{Cluster, FileSystem, MountSettings, mount_metrics};
use eggs_obs::http::{HttpServer, routes};
use eggs_obs::{Health, Metrics};
use tokio_util::sync::CancellationToken;

// What is shipped has no deliberate bugs.
const _: () = assert!(!eggs_client::BUGS);

/// How long requests under way may take when asked to stop; a little more than the client's own
/// bound.
const STOP_MAX: Duration = Duration::from_secs(35);

/// Mount an EggsFS.
#[derive(Parser)]
#[command(name = "eggsfuse", version)]
struct Arguments {
    /// Addresses of the registry, separated by commas
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        value_delimiter = ',',
        default_value = "127.0.0.1:10001"
    )]
    registry: Vec<SocketAddr>,
    /// File with the client secret, or with the credential of an identity [default: where eggsrun
    /// puts it]
    #[arg(long, env = "EGGS_SECRET_FILE")]
    secret_file: Option<PathBuf>,
    /// Which root of the identity to mount, if it has several
    #[arg(long, value_name = "NAME")]
    root: Option<String>,
    /// Where to mount: an empty directory
    #[arg(long)]
    mount: PathBuf,
    /// Which metadata replicas serve reads: `leader`, or `any` to spread the load. Both return
    /// current data
    #[arg(long, default_value_t = ReadFrom::Leader)]
    read_from: ReadFrom,
    /// Show inode numbers of 32 bits, for programs that fail with longer ones. Two files may then
    /// have the same number
    #[arg(long)]
    inode32: bool,
    /// Allow other users to access the mount. This is the default when root mounts
    #[arg(long)]
    allow_other: bool,
    /// Cache file content in DIR on a local disk. If another process uses DIR, the mount runs
    /// without this cache
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Maximum size of the cache, 16M to 16T. Changing the size empties the cache
    #[arg(long, value_name = "SIZE", default_value = "10G", value_parser = parse_size)]
    cache_size: u64,
    /// Local directory that buffers random writes to large files until they are uploaded
    #[arg(long, default_value = "/var/tmp")]
    spool_dir: PathBuf,
    /// Address for /metrics and /health
    #[arg(long)]
    http: Option<SocketAddr>,
    /// Write the process id to this file when the mount is ready
    #[arg(long)]
    ready_file: Option<PathBuf>,
    /// Options of the log
    #[command(flatten)]
    log: eggs_obs::LogOptions,
}

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(Arguments::command);
    let arguments = Arguments::parse();
    eggs_obs::run_program("eggsfuse", arguments.log, None, |stop| {
        serve_mount(arguments, stop)
    })
}

async fn serve_mount(arguments: Arguments, stop: CancellationToken) -> anyhow::Result<()> {
    let health = Health::default();
    let metrics = Metrics::new("eggsfuse");
    mount_metrics::register_metrics(&metrics);
    if let Some(address) = arguments.http {
        let server = HttpServer::bind(address).await?;
        let routes = routes(metrics.clone(), health.clone());
        tokio::spawn(server.run(routes, stop.clone()));
    }
    check_spool(&arguments.spool_dir)?;
    let cache = match &arguments.cache {
        Some(dir) => ReadCache::open_unless_in_use(dir, arguments.cache_size).context("--cache")?,
        None => None,
    };
    if let Some(cache) = &cache {
        tokio::spawn(export_cache_metrics(
            CacheMetrics::register(&metrics),
            cache.clone(),
        ));
    }
    let Some(client) = connect(&arguments, cache, &stop).await? else {
        return Ok(());
    };
    let settings = MountSettings {
        inode32: arguments.inode32,
        spool_dir: Arc::from(arguments.spool_dir.as_path()),
    };
    let roots = client.root_names().join(", ");
    let choose = || format!("choose one of these directories with --root: {roots}");
    let cluster = Cluster::new(client).with_context(choose)?;
    let fs = FileSystem::new(cluster, settings);
    let access = if arguments.allow_other || rustix::process::geteuid().is_root() {
        Access::All
    } else {
        Access::Owner
    };
    let mut mount = mount(fs, &arguments.mount, access).await?;
    if let Some(file) = &arguments.ready_file {
        let pid = format!("{}\n", std::process::id());
        std::fs::write(file, pid).with_context(|| format!("write {}", file.display()))?;
    }
    health.set_ready();
    tracing::info!(point = %mount.point().display(), "mounted");
    tokio::select! {
        () = stop.cancelled() => {
            mount.unmount(STOP_MAX).await;
            tracing::info!("unmounted");
            Ok(())
        }
        ended = mount.wait_unmounted() => {
            tracing::info!("unmounted by another program");
            mount.store_files(STOP_MAX).await;
            ended.context("read requests of the kernel")
        }
    }
}

/// `None` when asked to stop meanwhile.
async fn connect(
    arguments: &Arguments,
    cache: Option<ReadCache>,
    stop: &CancellationToken,
) -> anyhow::Result<Option<Client>> {
    let Some(first) = arguments.registry.first() else {
        bail!("--registry needs an address");
    };
    let (registry, secret) = (arguments.registry.clone(), arguments.secret_file.as_deref());
    let mut config = ClientConfig::from_secret_file(registry, secret, "eggsfuse")?;
    config.accepts_long_leases = true;
    config.read_from = arguments.read_from;
    config.cache = cache;
    config.root.clone_from(&arguments.root);
    let connected = tokio::select! {
        connected = Client::connect(config) => connected,
        () = stop.cancelled() => return Ok(None),
    };
    let client = connected.with_context(|| format!("cannot connect to the cluster at {first}"))?;
    Ok(Some(client))
}

fn check_spool(dir: &Path) -> anyhow::Result<()> {
    tempfile::tempfile_in(dir)
        .map(drop)
        .with_context(|| format!("--spool-dir {} cannot be written to", dir.display()))
}
