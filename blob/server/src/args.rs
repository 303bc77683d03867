//! The command line.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::str::FromStr;

use eggs_proto::StorageClass;
use eggs_proto::units::parse_size;
use eggs_rpc::HostAddress;

/// Serves the disks of one failure domain.
#[derive(Clone, Debug, clap::Parser)]
#[command(name = "eggsblocks", version = eggs_obs::version_text())]
pub struct Args {
    /// Number of this block server, unique in the cluster
    #[arg(long)]
    pub id: u32,
    /// Number of the failure domain. Give disks that can fail together, such as those of one host,
    /// the same number
    #[arg(long)]
    pub domain: u32,
    /// State directory of this server. Relative disk paths are resolved against it
    #[arg(long)]
    pub dir: PathBuf,
    /// Address to listen on
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub listen: SocketAddr,
    /// Address at which clients reach this server [default: that of --listen]
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub advertise: Option<SocketAddr>,
    /// The registry, as one or more HOST:PORT separated by commas
    #[arg(long, value_delimiter = ',', required = true)]
    pub registry: Vec<HostAddress>,
    /// File with the credential of this server. The server rewrites it at each renewal
    #[arg(long)]
    pub secret_file: PathBuf,
    /// Let clients send and receive content without encryption, after the handshake. That saves
    /// processor time, but the network can then read and alter content. Servers always encrypt
    #[arg(long, env = "EGGS_CLEAR_CONTENT")]
    pub clear_content: bool,
    /// A disk to serve: `hdd:PATH` or `flash:PATH`. A new path is initialized as an empty disk
    #[arg(long = "disk", required = true)]
    pub disks: Vec<DiskArg>,
    /// Capacity limit of each disk, for disks that share a file system on purpose. Without it, the
    /// server refuses a new disk on the file system of another one
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub disk_capacity: Option<u64>,
    /// Space to keep free on each file system [default: 1 %, at most 1G]
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    pub disk_reserve: Option<u64>,
    /// Size from which blocks are written with direct I/O, bypassing the page cache
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    #[arg(default_value_t = eggs_block_store::DiskOptions::DIRECT_BYTES_MIN)]
    pub direct_bytes_min: u64,
    /// Maximum number of small blocks per disk in pack files. Each takes 30 bytes of memory
    #[arg(long, default_value_t = eggs_block_store::DiskOptions::PACKED_BLOCKS_MAX)]
    pub packed_blocks_max: usize,
    /// Maximum number of client connections [default: one per 256 KiB of memory, at least 16384]
    #[arg(long, value_name = "N")]
    pub connections_max: Option<std::num::NonZeroUsize>,
    /// Threads that serve the network [default: one for each core, at most 8]
    #[arg(long, value_name = "N")]
    pub threads: Option<std::num::NonZeroUsize>,
    /// Address for metrics and health over HTTP
    #[arg(long, value_parser = HostAddress::parse_own)]
    pub http: Option<SocketAddr>,
    /// Options of the log
    #[command(flatten)]
    pub log: eggs_obs::LogOptions,
}

/// A disk of the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskArg {
    pub class: StorageClass,
    pub path: PathBuf,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a disk is `hdd:PATH` or `flash:PATH`")]
pub struct BadDisk;

impl FromStr for DiskArg {
    type Err = BadDisk;

    fn from_str(text: &str) -> Result<Self, BadDisk> {
        let (class, path) = text.split_once(':').ok_or(BadDisk)?;
        let class = match class {
            "hdd" => StorageClass::Hdd,
            "flash" => StorageClass::Flash,
            _ => return Err(BadDisk),
        };
        if path.is_empty() {
            return Err(BadDisk);
        }
        Ok(Self {
            class,
            path: path.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disks_have_a_class_and_a_path() {
        let disk: DiskArg = "flash:/a:b".parse().unwrap();
        assert_eq!(
            (disk.class, disk.path),
            (StorageClass::Flash, "/a:b".into())
        );
        for bad in ["", "/a", "tape:/a", "hdd:", "HDD:/a"] {
            assert_eq!(bad.parse::<DiskArg>(), Err(BadDisk), "{bad}");
        }
    }
}
