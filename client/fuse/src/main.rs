//! `eggsfuse`: mounts an EggsFS.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;

use std::time::Duration;

use anyhow::{Context, bail};
use clap::{CommandFactory as _, Parser};
use eggs_client::{Client, ClientConfig, FollowLast, HostAddress, InodeId, ReadCache, ReadFrom};
use eggs_fuse::mount::cache_metrics::{CacheMetrics, export_cache_metrics};
use eggs_fuse::mount::{Mount, MountPlan, has_supervisor, mount};
use eggs_fuse::{FileSystem, Inheritance, Ledger, MountSettings};
use eggs_obs::http::{HttpServer, routes};
use eggs_obs::{Health, Metrics};
use eggs_proto::units::{parse_size, parse_within};
use fuser::SessionACL;
use sd_notify::NotifyState;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

// What is shipped has no deliberate bugs.
const _: () = assert!(!eggs_client::BUGS && !eggs_fuse::bugs::COMPILED_IN);

/// How long requests under way may take when asked to stop; a little more than the client's own
/// bound.
const STOP_MAX: Duration = Duration::from_secs(35);
/// The exit code that asks the supervisor for the next daemon: `EX_TEMPFAIL` of sysexits(3).
const HANDED_OVER: i32 = 75;
/// The exit code of a panic. The supervisor starts the next daemon, too.
const CRASHED: i32 = 101;

/// Mount an EggsFS.
#[derive(Parser)]
#[command(name = "eggsfuse", version = eggs_obs::version_text())]
struct Arguments {
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        value_delimiter = ',',
        default_value = "127.0.0.1:10001"
    )]
    registry: Vec<HostAddress>,
    /// File with the client secret, or with the credential of an identity [default: where eggsrun
    /// puts it]
    #[arg(long, env = "EGGS_SECRET_FILE")]
    secret_file: Option<PathBuf>,
    /// Which root of the identity to mount, if it has several
    #[arg(long, value_name = "NAME")]
    root: Option<String>,
    /// Mount only this directory. `DIR/.snapshots/NAME` mounts a snapshot
    #[arg(long, value_name = "PATH", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    subdirectory: Option<String>,
    /// Refuse each change
    #[arg(long)]
    read_only: bool,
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
    /// Mount for an NFS server, as eggsfs-nfs(8) does. Other hosts see a file after each fsync
    #[arg(long, conflicts_with = "inode32")]
    gateway: bool,
    /// Allow other users to access the mount. This is the default when root mounts
    #[arg(long)]
    allow_other: bool,
    /// Cache file content in DIR on a local disk. Processes of one user can share DIR
    #[arg(long, value_name = "DIR")]
    cache: Option<PathBuf>,
    /// Maximum size of the cache, 16M to 16T [default: what DIR had before, or 10G]
    #[arg(long, value_name = "SIZE",  value_parser = parse_size)]
    cache_size: Option<u64>,
    /// Memory for the content that is read ahead or not stored yet, at least 128M [default: an
    /// eighth of the memory of the host or cgroup, up to 4G]
    #[arg(long, env = "EGGS_MEMORY", value_name = "SIZE", value_parser = parse_within(parse_size, "128M"..="1T"))]
    memory: Option<u64>,
    /// Local directory that buffers random writes to large files and what exceeds --memory. It also
    /// keeps bytes that the cluster has refused
    #[arg(long, env = "EGGS_SPOOL_DIR", default_value = "/var/tmp")]
    spool_dir: PathBuf,
    /// Address for /metrics and /health
    #[arg(long, value_parser = HostAddress::parse_own)]
    http: Option<SocketAddr>,
    /// Write the process id to this file when the mount is ready
    #[arg(long)]
    ready_file: Option<PathBuf>,
    /// Options of the log
    #[command(flatten)]
    log: eggs_obs::LogOptions,
}

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(Arguments::command);
    let arguments = Arguments::parse();
    eggs_obs::run_program("eggsfuse", arguments.log, None, |stop| {
        serve_mount(arguments, stop)
    })
}

async fn serve_mount(arguments: Arguments, stop: CancellationToken) -> anyhow::Result<()> {
    let leave = signal(SignalKind::user_defined1()).context("listen for SIGUSR1")?;
    let plan = plan_mount(&arguments)?;
    let earlier = match Inheritance::receive(&plan)? {
        Inheritance::Nothing => None,
        Inheritance::Mount(earlier) => Some(earlier),
        Inheritance::Unmounted => {
            tracing::info!("unmounted by another program");
            return Ok(());
        }
    };
    let health = Health::default();
    let metrics = Metrics::new("eggsfuse");
    eggs_fuse::metrics::register_metrics(&metrics);
    if let Some(address) = arguments.http {
        let server = HttpServer::bind(address).await?;
        let routes = routes(metrics.clone(), health.clone());
        tokio::spawn(server.run(routes, stop.clone()));
    }
    let spool = arguments.spool_dir.as_path();
    let unusable = || format!("--spool-dir {} cannot be written to", spool.display());
    tempfile::tempfile_in(spool).with_context(unusable)?;
    let cache = match &arguments.cache {
        Some(dir) => Some(ReadCache::open(dir, arguments.cache_size).context("--cache")?),
        None => None,
    };
    if let Some(cache) = &cache {
        let table = CacheMetrics::register(&metrics);
        tokio::spawn(export_cache_metrics(table, cache.clone()));
    }
    let settings = MountSettings {
        inode32: arguments.inode32,
        gateway: arguments.gateway,
        read_only: arguments.read_only,
        spool_dir: spool.into(),
        subdirectory: subdirectory_of(&arguments),
    };
    let (config, is_new) = (client_config(&arguments, cache)?, earlier.is_none());
    let mount = if let Some(earlier) = earlier {
        // Programs are waiting. Without the cluster, their calls fail after the usual time.
        let client = Client::connect_anyway(config).await?;
        let taken = earlier.take_over(client, settings, &plan).await;
        taken.context("cannot take over the mount")?
    } else {
        let Some(connected) = stop.run_until_cancelled(connect(&arguments, config)).await else {
            return Ok(());
        };
        // Under the next daemon, an NFS server would not notice that it has lost writes.
        let ledger = match has_supervisor() && !arguments.gateway {
            true => Ledger::create().context("create the ledger for the next daemon")?,
            false => Ledger::default(),
        };
        let (client, root) = connected?;
        mount(FileSystem::new(client, root, settings, ledger), &plan).await?
    };
    if let Err(error) = write_ready_file(&arguments) {
        if is_new {
            mount.unmount(STOP_MAX).await;
            return Err(error);
        }
        tracing::warn!("{error:#}");
    }
    if let Err(error) = sd_notify::notify(&[NotifyState::Ready]) {
        tracing::warn!(%error, "cannot tell the supervisor that the mount is ready");
    }
    health.set_ready();
    tracing::info!(point = %plan.point.display(), "mounted");
    serve_until_end(mount, leave, stop).await;
    Ok(())
}

async fn serve_until_end(mut mount: Mount, mut leave: Signal, stop: CancellationToken) {
    let code = loop {
        tokio::select! {
            () = stop.cancelled() => {
                mount.unmount(STOP_MAX).await;
                return tracing::info!("unmounted");
            }
            ended = mount.wait_unmounted() => {
                let Err(error) = ended else { break None };
                tracing::error!(%error, "cannot read the requests of the kernel");
                break Some(CRASHED);
            }
            _ = leave.recv() => {
                if mount.can_hand_over() {
                    tracing::info!("handing the mount over to the next daemon");
                    break mount.hand_over().await.then_some(HANDED_OVER);
                }
                tracing::warn!("ignoring SIGUSR1: no supervisor keeps this mount for a next daemon");
            }
        }
    };
    let Some(code) = code else {
        tracing::info!("unmounted by another program");
        return mount.finish(STOP_MAX).await;
    };
    eggs_trace::finish_export();
    std::process::exit(code);
}

fn write_ready_file(arguments: &Arguments) -> anyhow::Result<()> {
    if let Some(file) = &arguments.ready_file {
        let pid = format!("{}\n", std::process::id());
        std::fs::write(file, pid).with_context(|| format!("write {}", file.display()))?;
    }
    Ok(())
}

fn plan_mount(arguments: &Arguments) -> anyhow::Result<MountPlan> {
    let point = std::path::absolute(&arguments.mount).context("--mount")?;
    let is_shared = arguments.allow_other || rustix::process::geteuid().is_root();
    Ok(MountPlan {
        point: point.components().collect(),
        access: if is_shared {
            SessionACL::All
        } else {
            SessionACL::Owner
        },
        options: format!(
            "{}\0{}\0{}\0{}",
            arguments.root.as_deref().unwrap_or_default(),
            subdirectory_of(arguments),
            arguments.read_only,
            arguments.gateway,
        ),
    })
}

/// With a slash before it and none behind it; empty for the root.
fn subdirectory_of(arguments: &Arguments) -> String {
    let names = arguments.subdirectory.iter().flat_map(|all| all.split('/'));
    let names = names.filter(|name| !name.is_empty());
    names.flat_map(|name| ["/", name]).collect()
}

fn client_config(arguments: &Arguments, cache: Option<ReadCache>) -> anyhow::Result<ClientConfig> {
    let (registry, secret) = (arguments.registry.clone(), arguments.secret_file.as_deref());
    let mut config = ClientConfig::from_secret_file(registry, secret, "eggsfuse")?;
    config.accepts_long_leases = true;
    config.reports_reads = false; // it reports opens, because the kernel answers many reads
    config.read_from = arguments.read_from;
    config.cache = cache;
    config.memory_bytes = arguments.memory.unwrap_or(config.memory_bytes);
    config.spool_dir.clone_from(&arguments.spool_dir);
    config.root.clone_from(&arguments.root);
    Ok(config)
}

/// Connects, and finds the directory to mount.
async fn connect(arguments: &Arguments, config: ClientConfig) -> anyhow::Result<(Client, InodeId)> {
    let Some(first) = arguments.registry.first() else {
        bail!("--registry needs an address");
    };
    let connected = Client::connect(config).await;
    let client = connected.with_context(|| format!("cannot connect to the cluster at {first}"))?;
    let roots = client.root_names().join(", ");
    let choose = || format!("choose one of these directories with --root: {roots}");
    let mut root = client.root().with_context(choose)?;
    if let Some(path) = &arguments.subdirectory {
        let found = client.resolve(format!("{path}/"), FollowLast::Yes).await;
        root = (found.with_context(|| format!("cannot mount the subdirectory {path}"))?).inode;
    }
    Ok((client, root))
}
