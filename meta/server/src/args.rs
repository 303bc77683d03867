//! Command line arguments of both servers, and their main functions.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Parser;
use eggs_proto::units::{parse_duration, parse_size, parse_within};
use eggs_proto::{NodeId, PLACES, ProcessRole};
use eggs_raft::{Limits, Timing};
use eggs_rpc::{Credentials, HostAddress};

use crate::{InitialMembership, RunningServer, ServerConfig};

/// Command line arguments of both servers.
#[derive(Clone, Debug, Parser)]
#[command(version = eggs_obs::version_text(), about = "A metadata server of EggsFS")]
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
    /// If this server has run before and --dir is now empty, wait DURATION and then rebuild it from
    /// its peers under a new name. Without this option the server refuses to start, because its
    /// disk may just not be mounted. A damaged directory is always rebuilt
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub rebuild_empty_after: Option<Duration>,
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    pub registry: Vec<HostAddress>,
    /// File with the credential of this process. The process rewrites it at each renewal
    #[arg(long)]
    pub secret_file: PathBuf,
    /// Address for /metrics and /health
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub http: Option<SocketAddr>,
    /// Threads that serve requests [default: one for each core, at most 8]
    #[arg(long, value_name = "N")]
    pub threads: Option<std::num::NonZeroUsize>,
    /// Time between Raft heartbeats. All servers in --peers need the same value
    #[arg(long, value_name = "DURATION", default_value = "100ms")]
    #[arg(value_parser = parse_within(parse_duration, "10ms"..="10s"))]
    pub heartbeat: Duration,
    /// Time between consistency checks, which compare the replicas of each Raft group and read
    /// all database files
    #[arg(
        long,
        value_name = "DURATION",
        default_value = "5m",
        env = "EGGS_CHECK_EVERY"
    )]
    #[arg(value_parser = parse_within(parse_duration, "1s"..="30d"))]
    pub check_every: Duration,
    /// Size of the RocksDB block cache, allocated as needed [default: 1/96 of the machine's
    /// memory, at least 64M]
    #[arg(long, value_name = "SIZE", value_parser = parse_within(parse_size, "4M"..="1T"))]
    pub cache_size: Option<u64>,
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
        let heartbeat_ms = self.heartbeat.as_millis() as u64;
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
            rebuild_empty_after: self.rebuild_empty_after,
            registry: self.registry,
            credentials: Credentials::of_process(&self.secret_file, NodeId::new(role, self.id))?,
            http: self.http,
            connections_max: self.connections_max,
            block_cache_bytes: self
                .cache_size
                .map_or_else(default_cache_bytes, |it| it as usize),
            check_ms: self.check_every.as_millis() as u64,
            timing: Timing {
                heartbeat_ms,
                election_ms_min: heartbeat_ms * 3,
                election_ms_max: heartbeat_ms * 5,
            },
        })
    }
}

fn default_cache_bytes() -> usize {
    (eggs_rpc::machine_memory_bytes() / 96).max(Limits::default().block_cache_bytes)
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
    let threads = args.threads.or_else(eggs_obs::server_threads);
    eggs_obs::run_program(program, args.log, threads, async |signal| {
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
        assert_eq!((args.registry.len(), args.threads), (2, None));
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
        let args = parse(&[peers, "--cache-size=4096M"]).unwrap();
        assert_eq!(args.cache_size, Some(4 << 30));
        for bad in [
            "--cache-size=3M",
            "--cache-size=-1",
            "--cache-size=9999999999M",
        ] {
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
