//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use eggs_proto::units::{parse_duration, parse_size, parse_within};
use eggs_proto::{NodeId, ProcessRole};
use eggs_rpc::HostAddress;

/// Runs the background work of EggsFS: garbage collection, repair, scrubbing and rebalancing.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "eggsgc", version = eggs_obs::version_text())]
pub struct Args {
    /// Number of this process, unique among all eggsgc processes
    #[arg(long)]
    pub id: u32,
    /// Directory in which this process saves the progress of its work
    #[arg(long)]
    pub dir: PathBuf,
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    pub registry: Vec<HostAddress>,
    /// File with the credential of this process. The process rewrites it at each renewal
    #[arg(long)]
    pub secret_file: PathBuf,
    /// Time between garbage collection passes. It shrinks under load and grows while the cluster
    /// is idle
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    #[arg(value_parser = parse_within(parse_duration, "100ms"..="1h"))]
    pub collect_every: Duration,
    /// Time between searches for lost blocks
    #[arg(long, value_name = "DURATION", default_value = "15s")]
    #[arg(value_parser = parse_within(parse_duration, "100ms"..="1h"))]
    pub repair_every: Duration,
    /// Time without a heartbeat after which the blocks of a disk are rebuilt on other disks
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    pub repair_after: Duration,
    /// Limit the network traffic of repair to RATE bytes per second; 0 for no limit
    #[arg(long, value_name = "RATE", default_value = "600M", value_parser = parse_size)]
    pub repair_rate: u64,
    /// Limit rebalancing and moving old files to HDD to RATE bytes per second; 0 disables both
    #[arg(long, value_name = "RATE", default_value = "50M", value_parser = parse_size)]
    pub balance_rate: u64,
    /// Time between rebalancing rounds. Allow at least 6m, so that the old copies of moved blocks
    /// are erased before the next round
    #[arg(long, value_name = "DURATION", default_value = "10m")]
    #[arg(env = "EGGS_BALANCE_EVERY", value_parser = parse_within(parse_duration, "1s"..="30d"))]
    pub balance_every: Duration,
    /// Time between polls for the damaged blocks that block servers have reported
    #[arg(long, value_name = "DURATION", default_value = "5s")]
    #[arg(value_parser = parse_within(parse_duration, "100ms"..="1h"))]
    pub poll_every: Duration,
    /// Verify RATE bytes per second; 0 disables the scrub [default: enough to verify all blocks
    /// within --scrub-every, at least 10M]
    #[arg(long, value_name = "RATE", value_parser = parse_size)]
    pub scrub_rate: Option<u64>,
    /// Time from the start of one full scrub to the start of the next
    #[arg(long, value_name = "DURATION", default_value = "7d", value_parser = parse_duration)]
    pub scrub_every: Duration,
    /// Address for /metrics and /health. The registry lists the process under this address
    #[arg(long, default_value = "127.0.0.1:0", value_parser = HostAddress::parse_own)]
    pub http: SocketAddr,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogFormatOption,
}

impl Args {
    pub(crate) fn node(&self) -> NodeId {
        NodeId::new(ProcessRole::Gc, self.id)
    }
}
