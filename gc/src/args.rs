//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;

use eggs_proto::{NodeId, ProcessRole};

/// Collects expired transient files, expired snapshots and garbage.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "eggsgc", version)]
pub struct Args {
    /// Number of this process among all eggsgc
    #[arg(long)]
    pub id: u32,
    /// Directory of this process
    #[arg(long)]
    pub dir: PathBuf,
    /// Addresses of the registry, separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    pub registry: Vec<SocketAddr>,
    /// File with the credential of this process, which replaces it at each renewal
    #[arg(long)]
    pub secret_file: PathBuf,
    /// Milliseconds between passes; shorter when there is much to do, longer when nothing happens
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub interval_ms: u64,
    /// Milliseconds between looks for blocks to be made again
    #[arg(long, default_value_t = 15_000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub heal_interval_ms: u64,
    /// Seconds after which the blocks of a silent disk are made again elsewhere
    #[arg(long, default_value_t = 600)]
    pub heal_after_s: u64,
    /// MB per second that making blocks again may read and write over the network; 0 for no limit
    #[arg(long, default_value_t = 600)]
    pub heal_mb_per_s: u64,
    /// MB per second for moving blocks to emptier disks, and old files to HDD; 0 turns both off
    #[arg(long, default_value_t = 50)]
    pub balance_mb_per_s: u64,
    /// Seconds between rounds of balancing. Moved blocks must be erased meanwhile, which takes up
    /// to six minutes
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub balance_every_s: u64,
    /// Milliseconds between questions for the damage that block servers have reported
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u64).range(100..=3_600_000))]
    pub report_interval_ms: u64,
    /// MB of blocks per second to be read and verified; 0 for none [default: enough to verify
    /// everything within --scrub-every-h, at least 10]
    #[arg(long)]
    pub scrub_mb_per_s: Option<u64>,
    /// Hours between the beginnings of two scrubs of everything
    #[arg(long, default_value_t = 168.0, value_parser = parse_hours)]
    pub scrub_every_h: f64,
    /// Address for metrics and health over HTTP; also the address that the registry shows
    #[arg(long, default_value = "127.0.0.1:0")]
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
    hours.ok_or("give a number from 0 to 1000000")
}

impl Args {
    /// The name of this process.
    pub(crate) fn node(&self) -> NodeId {
        NodeId::new(ProcessRole::Gc, self.id)
    }
}
