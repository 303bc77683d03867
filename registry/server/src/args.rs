//! The command line.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Parser;
use eggs_proto::units::{parse_duration, parse_within};
use eggs_proto::{NodeId, ProcessRole};
use eggs_registry_server::{Beginning, Config, DashboardMode};
use eggs_rpc::{Credentials, HostAddress, HttpsAcceptor};

/// One replica of the EggsFS registry, with its dashboard.
#[derive(Debug, Parser)]
#[command(name = "eggsshuckle", version = eggs_obs::version_text())]
pub struct Args {
    /// Number of this registry process, as listed in --peers.
    #[arg(long, value_name = "N")]
    id: u32,
    /// Data directory for the Raft log and the state; created if missing.
    #[arg(long, value_name = "DIR")]
    dir: PathBuf,
    /// Address to listen on for clients and other servers.
    #[arg(long, value_name = "ADDR", value_parser = HostAddress::parse_own)]
    listen: SocketAddr,
    /// HTTPS address for the dashboard, the JSON API, metrics and health checks.
    #[arg(long, value_name = "ADDR", value_parser = HostAddress::parse_own)]
    http: SocketAddr,
    /// Serve plain HTTP, and show status and metrics without a sign-in. --http must be a loopback
    /// address.
    #[arg(long, conflicts_with = "tls_certificate")]
    open_dashboard: bool,
    /// Certificate chain for HTTPS, as PEM. A changed file is reloaded within a minute. Without
    /// this option, the process creates the self-signed certificate dashboard.crt in --dir.
    #[arg(
        long,
        value_name = "FILE",
        env = "EGGS_TLS_CERTIFICATE",
        requires = "tls_key"
    )]
    tls_certificate: Option<PathBuf>,
    /// Private key of --tls-certificate, as PEM.
    #[arg(
        long,
        value_name = "FILE",
        env = "EGGS_TLS_KEY",
        requires = "tls_certificate"
    )]
    tls_key: Option<PathBuf>,
    /// All registry processes, this one included: 0=ADDR,1=ADDR,…
    #[arg(long, value_name = "N=ADDR,…", value_delimiter = ',', value_parser = HostAddress::parse_peer)]
    peers: Vec<(u32, HostAddress)>,
    /// Join an existing registry: start with an empty replica, and wait for `eggscli meta replace`.
    /// Without this option, the --peers create a new registry if all their directories are empty.
    /// Always set it once the registry exists.
    #[arg(long)]
    join: bool,
    /// Create a new registry after all registry processes have lost their data directories. It
    /// cannot verify the names of existing metadata servers, so do not start any server that was
    /// replaced earlier.
    #[arg(long, conflicts_with = "join")]
    force_new_registry: bool,
    /// If this process had data and --dir is now empty, wait DURATION and then rebuild the replica
    /// from its peers under a new name. Without this option, the process exits with instructions,
    /// because the disk may only be unmounted. A corrupt directory is always rebuilt.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    rebuild_empty_after: Option<Duration>,
    /// File with the credential of this process. The process rewrites it at each renewal.
    #[arg(long, value_name = "FILE")]
    secret_file: PathBuf,
    /// Maximum number of client connections [default: one for each 256 KiB of memory, at least
    /// 16384]
    #[arg(long, value_name = "N")]
    connections_max: Option<std::num::NonZeroUsize>,
    /// Name of the cluster, as the dashboard shows it.
    #[arg(long, value_name = "NAME", default_value = "eggsfs")]
    cluster_name: String,
    /// Mark a disk or process as stale after this time without a heartbeat.
    #[arg(long, value_name = "DURATION", default_value = "8s")]
    #[arg(value_parser = parse_within(parse_duration, "1ms"..="1d"))]
    stale_after: Duration,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogOptions,
}

impl Args {
    /// Checks what clap cannot.
    pub fn into_config(self) -> anyhow::Result<Config> {
        let mut peers: BTreeMap<u32, HostAddress> = self.peers.iter().cloned().collect();
        if peers.len() != self.peers.len() {
            bail!("--peers names a process twice");
        }
        if let Some(own) = peers.get(&self.id) {
            let own = own.resolve_own().context("--peers")?;
            peers.insert(self.id, own.into());
            HostAddress::check_servers(own, &Vec::from_iter(peers.values().cloned()), &self.dir)
                .context("--peers")?;
        }
        let credentials = Credentials::of_process(
            &self.secret_file,
            NodeId::new(ProcessRole::Registry, self.id),
        )
        .context("--secret-file cannot be used")?;
        let mut config = Config::new(self.id, self.dir, peers, credentials);
        config.listen = self.listen;
        config.beginning = match (self.join, self.force_new_registry) {
            (true, _) => Beginning::Joiner,
            (false, true) => Beginning::Anew,
            (false, false) => Beginning::Founder,
        };
        config.rebuild_empty_after = self.rebuild_empty_after;
        config.http = self.http;
        config.connections_max = self.connections_max;
        if let (Some(chain), Some(key)) = (self.tls_certificate, self.tls_key) {
            config.dashboard = DashboardMode::Certified(HttpsAcceptor::load(&chain, &key)?.into());
        }
        if self.open_dashboard {
            if !self.http.ip().is_loopback() {
                bail!(
                    "--open-dashboard needs a loopback address; leave it out, or give --http 127.0.0.1:PORT"
                );
            }
            config.dashboard = DashboardMode::Open;
        }
        config.cluster_name = self.cluster_name;
        config.stale_ms = self.stale_after.as_millis() as u64;
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Args::command().debug_assert();
    }

    #[test]
    fn peers_parse_and_malformed_ones_are_refused() {
        let (number, host) = HostAddress::parse_peer("2=storage-1:80").unwrap();
        assert_eq!((number, host.to_string().as_str()), (2, "storage-1:80"));
        for bad in [
            "",
            "2",
            "2=",
            "=127.0.0.1:80",
            "x=127.0.0.1:80",
            "2=fd00::1:80",
            "2=127.0.0.1",
        ] {
            assert!(HostAddress::parse_peer(bad).is_err(), "{bad}");
        }
    }
}
