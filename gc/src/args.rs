//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;

use eggs_proto::{NodeId, ProcessRole};
use eggs_rpc::HostAddress;

/// Runs the background work of EggsFS: garbage collection, repair, scrubbing and rebalancing.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "eggsgc", version)]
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
    /// Milliseconds between garbage collection passes. The pause shrinks under load and grows while
    /// the cluster is idle
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub interval_ms: u64,
    /// Milliseconds between searches for lost blocks
    #[arg(long, default_value_t = 15_000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub repair_interval_ms: u64,
    /// Seconds without a heartbeat after which the blocks of a disk are rebuilt on other disks
    #[arg(long, default_value_t = 600)]
    pub repair_after_s: u64,
    /// Limit for the network traffic of rebuilding blocks, in MB per second; 0 for no limit
    #[arg(long, default_value_t = 600)]
    pub repair_mb_per_s: u64,
    /// Limit for rebalancing disks and moving old files to HDD, in MB per second; 0 disables both
    #[arg(long, default_value_t = 50)]
    pub balance_mb_per_s: u64,
    /// Seconds between rebalancing rounds. Allow at least six minutes, so that the old copies of
    /// moved blocks are erased before the next round
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub balance_every_s: u64,
    /// Milliseconds between polls for the damaged blocks that block servers have reported
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub report_interval_ms: u64,
    /// Rate at which the scrub reads and verifies blocks, in MB per second; 0 disables the scrub
    /// [default: enough to verify all blocks within --scrub-every-h, at least 10]
    #[arg(long)]
    pub scrub_mb_per_s: Option<u64>,
    /// Hours from the start of one full scrub to the start of the next
    #[arg(long, default_value_t = 168.0, value_parser = parse_hours)]
    pub scrub_every_h: f64,
    /// Address for /metrics and /health. The registry lists the process under this address
    #[arg(long, default_value = "127.0.0.1:0", value_parser = HostAddress::parse_own)]
    pub http: SocketAddr,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogFormatOption,
}

fn parse_hours(text: &str) -> Result<f64, &'static str> {
    let hours = text
        .parse()
        .ok()
        .filter(|hours| (0.0..=1e6).contains(hours));
    hours.ok_or("expected a number of hours from 0 to 1000000")
}

impl Args {
    /// The name of this process.
    pub(crate) fn node(&self) -> NodeId {
        NodeId::new(ProcessRole::Gc, self.id)
    }
}
