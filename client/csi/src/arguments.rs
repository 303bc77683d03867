//! The command line.

use eggs_client::HostAddress;
use eggs_proto::units::parse_duration;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Serve volumes to Kubernetes, as a driver of the Container Storage Interface.
#[derive(Debug, clap::Parser)]
#[command(name = "eggscsi", version = eggs_obs::version_text())]
pub struct DriverArguments {
    #[command(subcommand)]
    pub(crate) role: RoleOptions,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RoleOptions {
    /// Create, expand and delete volumes and snapshots. Run one for each --directory.
    Controller(ControllerOptions),
    /// Answer kubelet, and bind volumes into pods. Run one on each node.
    Node(NodeOptions),
    /// Run an eggsfuse for each volume that pods use. Run one on each node.
    Mounts(MountsOptions),
}

impl RoleOptions {
    pub(crate) const fn common_options(&self) -> &CommonOptions {
        match self {
            Self::Controller(options) => &options.common,
            Self::Node(options) => &options.common,
            Self::Mounts(options) => &options.common,
        }
    }
}

#[derive(Debug, clap::Args)]
pub(crate) struct CommonOptions {
    /// The name of the driver in StorageClasses and PersistentVolumes
    #[arg(long, value_name = "NAME", default_value = "eggsfs.csi", value_parser = parse_driver)]
    pub(crate) driver_name: String,
    /// Address for /metrics and /health
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub(crate) http: Option<SocketAddr>,
    #[command(flatten)]
    pub(crate) log: eggs_obs::LogFormatOption,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ClusterOptions {
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(long, env = "EGGS_REGISTRY", value_delimiter = ',', required = true)]
    pub(crate) registry: Vec<HostAddress>,
    /// The directory in the cluster for volumes and their credentials
    #[arg(long, value_name = "PATH", default_value = "/kubernetes")]
    pub(crate) directory: PathBuf,
}

#[derive(Debug, clap::Args)]
pub(crate) struct HostOptions {
    /// The root directory of kubelet, at the same path as on the host
    #[arg(long, value_name = "DIR", default_value = "/var/lib/kubelet")]
    pub(crate) kubelet_dir: PathBuf,
    /// After SIGTERM, how long to wait for another process that keeps the volumes alive
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
    pub(crate) linger: Duration,
    /// How long programs wait for a volume without an eggsfuse, before they get ENOTCONN
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = parse_duration)]
    pub(crate) outage: Duration,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ControllerOptions {
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
    /// File with the cluster secret
    #[arg(long, value_name = "FILE", env = "EGGS_CLUSTER_SECRET_FILE")]
    pub(crate) cluster_secret_file: PathBuf,
    /// The Unix socket for the sidecars
    #[arg(long, value_name = "SOCKET", default_value = "/csi/csi.sock")]
    pub(crate) endpoint: PathBuf,
    #[command(flatten)]
    common: CommonOptions,
}

#[derive(Debug, clap::Args)]
pub(crate) struct NodeOptions {
    /// The name of this node in Kubernetes
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) node_id: String,
    #[command(flatten)]
    pub(crate) host: HostOptions,
    #[command(flatten)]
    common: CommonOptions,
}

#[derive(Debug, clap::Args)]
pub(crate) struct MountsOptions {
    #[command(flatten)]
    pub(crate) cluster: ClusterOptions,
    /// File with the client secret, or with an identity whose only root is `credentials` in
    /// --directory. Static volumes do not need it
    #[arg(long, value_name = "FILE", env = "EGGS_SECRET_FILE")]
    pub(crate) secret_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) host: HostOptions,
    #[command(flatten)]
    common: CommonOptions,
    /// Further options for each eggsfuse, such as `--log-format json`
    #[arg(last = true, value_name = "OPTION")]
    pub(crate) fuse_options: Vec<OsString>,
}

fn parse_driver(text: &str) -> Result<String, &'static str> {
    let is_inner = |c: char| c == '.' || c == '-';
    let is_plain = text
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || is_inner(c));
    let is_valid =
        is_plain && (1..=63).contains(&text.len()) && text.trim_matches(is_inner) == text;
    let name = is_valid.then(|| text.to_owned());
    name.ok_or("give a domain name of at most 63 characters")
}
