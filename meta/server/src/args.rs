//! Command line arguments of both servers, and their main functions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Parser;
use clap::builder::RangedU64ValueParser;
use eggs_proto::{NodeId, PLACES, ProcessRole};
use eggs_raft::{Limits, Timing};
use eggs_rpc::{Credentials, HostAddress};

use crate::{InitialMembership, RunningServer, ServerConfig};

/// Default of `--heartbeat-ms`. Election timeouts are 3 to 5 times as long.
const HEARTBEAT_MS: u64 = 100;

/// The largest value of `--cache-mb`.
const CACHE_MB_MAX: usize = 1 << 20;

/// Command line arguments of both servers.
#[derive(Clone, Debug, Parser)]
#[command(version, about = "A metadata server of EggsFS")]
pub struct ServerArgs {
    /// Number of this server among the shard servers, or among the CDC servers, counted from 0
    #[arg(long)]
    pub id: u32,
    /// Directory for the metadata and the Raft logs of this server
    #[arg(long)]
    pub dir: PathBuf,
    /// Address to listen on
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub listen: SocketAddr,
    /// All servers that run this program, including this one: 0=ADDR,1=ADDR,...
    #[arg(long, value_delimiter = ',', required = true, value_parser = HostAddress::parse_peer)]
    pub peers: Vec<(u32, HostAddress)>,
    /// Join an existing cluster without replicas; `eggscli meta` then moves replicas here. Without
    /// this option, the servers in --peers are the initial members of each Raft group
    #[arg(long)]
    pub join: bool,
    /// If this server has run before and --dir is now empty, wait SECONDS and then rebuild it from
    /// its peers under a new name. Without this option the server refuses to start, because its
    /// disk may just not be mounted. A damaged directory is always rebuilt
    #[arg(long, value_name = "SECONDS")]
    pub rebuild_empty_after: Option<u32>,
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    pub registry: Vec<HostAddress>,
    /// File with the credential of this process. The process rewrites it at each renewal
    #[arg(long)]
    pub secret_file: PathBuf,
    /// Address for /metrics and /health
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub http: Option<SocketAddr>,
    /// Number of threads that serve requests
    #[arg(long, default_value = "1")]
    pub threads: std::num::NonZeroUsize,
    /// Milliseconds between Raft heartbeats. All servers in --peers need the same value
    #[arg(long, default_value_t = HEARTBEAT_MS)]
    pub heartbeat_ms: u64,
    /// Seconds between consistency checks, which compare the replicas of each Raft group and read
    /// all database files
    #[arg(long, env = "EGGS_CHECK_SECONDS", default_value_t = 300, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub check_seconds: u64,
    /// Size of the RocksDB block cache in megabytes, allocated as needed; by default 1/96 of
    /// the machine's memory, at least 64
    #[arg(long, default_value_t = default_cache_mb(), hide_default_value = true, value_parser = RangedU64ValueParser::<usize>::from(4..=CACHE_MB_MAX as u64))]
    pub cache_mb: usize,
    /// Maximum number of client connections [default: one per 256 KiB of memory, at least 16384]
    #[arg(long, value_name = "N")]
    pub connections_max: Option<std::num::NonZeroUsize>,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogOptions,
}

impl ServerArgs {
    /// Checks the arguments and reads the secret.
    pub fn into_config(self, role: ProcessRole) -> anyhow::Result<ServerConfig> {
        let count = self.peers.len();
        let mut peers: BTreeMap<_, _> = self.peers.into_iter().collect();
        if peers.len() != count {
            bail!("--peers names a process twice");
        }
        if !peers.contains_key(&self.id) {
            bail!("--peers does not contain this process, number {}", self.id);
        }
        if self.id >= PLACES {
            bail!("--id has to be below {PLACES}");
        }
        if !(10..=10_000).contains(&self.heartbeat_ms) {
            bail!("--heartbeat-ms has to be between 10 and 10000");
        }
        let own = peers[&self.id].resolve_own().context("--peers")?;
        peers.insert(self.id, own.into());
        HostAddress::check_servers(own, &Vec::from_iter(peers.values().cloned()), &self.dir)
            .context("--peers")?;
        HostAddress::check_servers(own, &self.registry, &self.dir).context("--registry")?;
        Ok(ServerConfig {
            id: self.id,
            dir: self.dir,
            listen: self.listen,
            peers,
            beginning: if self.join {
                InitialMembership::Joiner
            } else {
                InitialMembership::Founder
            },
            rebuild_empty_after: self
                .rebuild_empty_after
                .map(|seconds| Duration::from_secs(seconds.into())),
            registry: self.registry,
            credentials: Credentials::of_process(&self.secret_file, NodeId::new(role, self.id))?,
            http: self.http,
            connections_max: self.connections_max,
            block_cache_bytes: self.cache_mb << 20,
            check_ms: self.check_seconds * 1000,
            timing: Timing {
                heartbeat_ms: self.heartbeat_ms,
                election_ms_min: self.heartbeat_ms * 3,
                election_ms_max: self.heartbeat_ms * 5,
            },
        })
    }
}

/// The default of `--cache-mb`: a part of the machine's memory.
fn default_cache_mb() -> usize {
    const MEMORY_DIVISOR: usize = 96;
    let least = Limits::default().block_cache_bytes >> 20;
    ((eggs_rpc::machine_memory_bytes() >> 20) / MEMORY_DIVISOR).clamp(least, CACHE_MB_MAX)
}

/// Runs `eggsshard`. The function is not generic, so the Raft code is compiled only once, into this
/// library.
pub fn main_shard() -> ExitCode {
    main("eggsshard", ProcessRole::Shard, crate::start_shard)
}

/// Runs `eggscdc`.
pub fn main_cdc() -> ExitCode {
    main("eggscdc", ProcessRole::Cdc, crate::start_cdc)
}

/// Runs a server until it ends. If it cannot start, prints one sentence to standard error.
fn main(
    program: &'static str,
    role: ProcessRole,
    start: impl AsyncFnOnce(ServerConfig) -> anyhow::Result<RunningServer>,
) -> ExitCode {
    let args: ServerArgs = eggs_obs::parse_options(program);
    eggs_obs::run_program(program, args.log, Some(args.threads), async |signal| {
        let config = args.into_config(role)?;
        let running = tokio::select! {
            running = start(config) => running?,
            () = signal.cancelled() => return Ok(()),
        };
        let stop = running.stop_token();
        tokio::spawn(async move {
            signal.cancelled().await;
            stop.cancel();
        });
        running.finished().await
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(extra: &[&str]) -> Result<ServerArgs, clap::Error> {
        let common = [
            "eggsshard",
            "--id=1",
            "--dir=/tmp/x",
            "--listen=127.0.0.1:7001",
            "--registry=127.0.0.1:1,127.0.0.1:2",
            "--secret-file=/nonexistent",
        ];
        ServerArgs::try_parse_from(common.iter().chain(extra))
    }

    #[test]
    fn peers_are_numbered() {
        let args = parse(&["--peers=0=127.0.0.1:7000,1=127.0.0.1:7001"]).unwrap();
        assert_eq!(args.peers[1].1.to_string(), "127.0.0.1:7001");
        assert_eq!((args.registry.len(), args.threads.get()), (2, 1));
        for bad in [
            "--peers=127.0.0.1:7000",
            "--peers=x=127.0.0.1:1",
            "--peers=0=a b:1",
        ] {
            assert!(parse(&[bad]).is_err(), "{bad}");
        }
    }

    #[test]
    fn the_cache_has_bounds() {
        let peers = "--peers=1=127.0.0.1:7001";
        let args = parse(&[peers, "--cache-mb=4096"]).unwrap();
        assert_eq!(args.cache_mb, 4096);
        for bad in ["--cache-mb=3", "--cache-mb=-1", "--cache-mb=9999999999"] {
            assert!(parse(&[peers, bad]).is_err(), "{bad}");
        }
    }

    #[test]
    fn conflicting_options_fail_with_one_sentence() {
        for (peers, sentence) in [
            ("--peers=0=127.0.0.1:7000", "does not contain this process"),
            (
                "--peers=1=127.0.0.1:7,1=127.0.0.1:8",
                "names a process twice",
            ),
            ("--peers=1=127.0.0.1:7000", "read secret file /nonexistent"),
        ] {
            let error = parse(&[peers])
                .unwrap()
                .into_config(ProcessRole::Shard)
                .unwrap_err();
            assert!(error.to_string().contains(sentence), "{error}");
        }
    }
}
