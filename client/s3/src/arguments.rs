//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;

use anyhow::Context;
use clap::Parser;
use eggs_client::{Client, ClientConfig, ReadFrom};
use eggs_rpc::{Credentials, PeerRole};

/// Serve a directory of EggsFS by the protocol of S3.
#[derive(Parser)]
#[command(name = "eggss3", version)]
pub struct Arguments {
    /// Addresses of the registry, separated by commas
    #[arg(
        long,
        env = "EGGS_REGISTRY",
        value_delimiter = ',',
        default_value = "127.0.0.1:10001"
    )]
    pub registry: Vec<SocketAddr>,
    /// File with the client secret [default: where eggsrun puts it]
    #[arg(long, env = "EGGS_SECRET_FILE")]
    pub secret_file: Option<PathBuf>,
    /// The directory whose directories are the buckets
    #[arg(long, default_value = "/")]
    pub root: String,
    /// File with the access keys and their secrets, which only its owner may read: see
    /// docs/use/s3.md
    #[arg(long, value_name = "FILE")]
    pub keys: PathBuf,
    /// Where to listen
    #[arg(long, default_value = "127.0.0.1:9000")]
    pub listen: SocketAddr,
    /// Serve HTTPS with this chain of certificates, as PEM. A new one is used within a minute
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    pub tls_certificate: Option<PathBuf>,
    /// Its private key, as PEM
    #[arg(long, value_name = "FILE", requires = "tls_certificate")]
    pub tls_key: Option<PathBuf>,
    /// Most connections at the same time; a further one displaces a silent one
    #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=65_536))]
    pub connections: u32,
    /// Uploads in parts that were not completed are removed after so many days
    #[arg(long, value_name = "DAYS", default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..=3650))]
    pub keep_uploads_days: u32,
    /// Owner of files that are written [default: of this process]
    #[arg(long)]
    pub uid: Option<u32>,
    /// Group of files that are written [default: of this process]
    #[arg(long)]
    pub gid: Option<u32>,
    /// Which replicas of the metadata answer reads: `leader` or `any`; neither reads anything old
    #[arg(long, default_value_t = ReadFrom::Leader)]
    pub read_from: ReadFrom,
    /// Address for /metrics and /health
    #[arg(long)]
    pub http: Option<SocketAddr>,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogFormatOption,
}

impl Arguments {
    /// Connects to the cluster.
    pub async fn connect(&self) -> anyhow::Result<Client> {
        let first = self
            .registry
            .first()
            .context("--registry needs an address")?;
        let secret = match &self.secret_file {
            Some(file) => file.clone(),
            None => eggs_client::credentials::default_secret_path(*first).context(
                "find the client secret: give --secret-file, there is no home directory",
            )?,
        };
        let credentials = Credentials::from_file(&secret, PeerRole::Client)?;
        let mut config = ClientConfig::new(self.registry.clone(), credentials, "eggss3");
        config.read_from = self.read_from;
        let client = Client::connect(config).await;
        let client = client.with_context(|| format!("the cluster at {first} cannot be used"))?;
        Ok(client)
    }
}
