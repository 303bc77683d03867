//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::Parser;
use eggs_client::{Client, ClientConfig, HostAddress, ReadFrom};
use eggs_proto::units::{parse_duration, parse_size, parse_within};

use crate::host_names::parse_domain;

/// Serve a directory of EggsFS through the S3 API.
#[derive(Parser)]
#[command(name = "eggss3", version = eggs_obs::version_text())]
pub struct Arguments {
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        value_delimiter = ',',
        default_value = "127.0.0.1:10001"
    )]
    pub registry: Vec<HostAddress>,
    /// File with the client secret [default: where eggsrun puts it]
    #[arg(long, env = "EGGS_SECRET_FILE")]
    pub secret_file: Option<PathBuf>,
    /// Directory of the cluster to serve. Its subdirectories are the buckets
    #[arg(long, default_value = "/")]
    pub root: String,
    /// File with the access keys and their secrets, which only its owner may read: see
    /// docs/use/s3.md
    #[arg(long, value_name = "FILE")]
    pub keys: PathBuf,
    /// Address on which to accept S3 requests
    #[arg(long, default_value = "127.0.0.1:9000", value_parser = HostAddress::parse_own)]
    pub listen: SocketAddr,
    /// Host name of this server, such as s3.example.org. Clients may then also address a bucket as
    /// BUCKET.s3.example.org. Separate several names by commas
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = parse_domain)]
    pub domain: Vec<String>,
    /// Serve HTTPS with this PEM certificate chain. The server reloads it within a minute
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_certificate: Option<PathBuf>,
    /// PEM file with the private key of --tls-certificate
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    pub tls_key: Option<PathBuf>,
    /// Maximum number of connections. At the limit, a new connection replaces an idle one
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub connections: u32,
    /// Remove incomplete multipart uploads after this time
    #[arg(long, value_name = "DURATION", default_value = "7d")]
    #[arg(value_parser = parse_within(parse_duration, "1h"..="3650d"))]
    pub keep_uploads: Duration,
    /// User id that owns new files [default: the user of this process]
    #[arg(long)]
    pub uid: Option<u32>,
    /// Group id of new files [default: the group of this process]
    #[arg(long)]
    pub gid: Option<u32>,
    /// Which metadata replicas serve reads: `leader`, or `any` to spread the load. Both return
    /// current data
    #[arg(long, default_value_t = ReadFrom::Leader)]
    pub read_from: ReadFrom,
    /// Memory for the content that is read ahead or not stored yet, at least 128M [default: an
    /// eighth of the memory of the host or cgroup, up to 4G]
    #[arg(long, env = "EGGS_MEMORY", value_name = "SIZE", value_parser = parse_within(parse_size, "128M"..="1T"))]
    pub memory: Option<u64>,
    /// Address for /metrics and /health
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub http: Option<SocketAddr>,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogFormatOption,
}

impl Arguments {
    pub async fn connect(&self) -> anyhow::Result<Client> {
        let first = self
            .registry
            .first()
            .context("--registry needs an address")?;
        let secret = self.secret_file.as_deref();
        let mut config = ClientConfig::from_secret_file(self.registry.clone(), secret, "eggss3")?;
        config.read_from = self.read_from;
        config.memory_bytes = self.memory.unwrap_or(config.memory_bytes);
        let client = Client::connect(config).await;
        let client = client.with_context(|| format!("cannot connect to the cluster at {first}"))?;
        Ok(client)
    }
}
