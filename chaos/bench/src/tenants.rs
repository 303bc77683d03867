//! Two identities on one cluster. The quiet one opens a file and reads 4 KiB, again and again. The
//! loud one has two clients that ask and read as fast as they can. In one case it also stalls
//! requests, beside silent connections.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use anyhow::Result;
use eggs_client::{Client, ClientConfig, FollowLast};
use eggs_harness::{ClusterOptions, TestCluster};
use eggs_proto::{MessageKind, ProcessRole};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::hostile_peers::HostilePeers;
use crate::report::BenchReport;

const FILE_BYTES: u64 = 200 << 20;
const READ_BYTES: u64 = 128 << 10;
const TURNS: u64 = 3;
/// Shares and limits have reached all processes after this time.
const PROPAGATION_DELAY: Duration = Duration::from_secs(3);
const UNLIMITED: &str = "--requests=none --bandwidth=none";
const LIMITED: &str = "--requests=1000 --bandwidth=20M";
const HOSTILE: &str = "limited, stalling, 5,000 silent connections";
/// Name, number of loud clients, and their limits.
const CASES: [(&str, usize, &str); 4] = [
    ("alone", 0, UNLIMITED),
    (HOSTILE, 2, LIMITED),
    ("without limits", 2, UNLIMITED),
    ("limited to 1000/s and 20 MiB/s", 2, LIMITED),
];

#[derive(Clone, Debug, clap::Args)]
pub struct TenantsPlan {
    /// Measure only beside stalled requests and silent connections; takes a minute.
    #[arg(long)]
    hostile: bool,
}

/// Requests for metadata, and reads, of the loud identity.
type FloodCounts = Arc<[AtomicU64; 2]>;

pub fn measure(
    plan: &TenantsPlan,
    seconds: u64,
    runtime: &Runtime,
    report: &mut BenchReport,
) -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let (quiet, loud) = (cluster.tenant("quiet")?, cluster.tenant("loud")?);
    for name in ["quiet/file", "loud/file"] {
        std::fs::write(cluster.mount().join(name), vec![1; FILE_BYTES as usize])?;
    }
    let quiet = runtime.block_on(Client::connect(quiet))?;
    let map = quiet.cluster().map();
    let servers = map.nodes.iter().filter_map(|info| {
        let address = quiet.cluster().address_of(info.node)?;
        Some((address, request_kind(info.node.role())?))
    });
    let hostile = HostilePeers {
        servers: servers.collect(),
        dashboard: cluster.http(),
        guest: loud.clone(),
    };
    let cases = if plan.hostile { &CASES[..2] } else { &CASES };
    let mut results = CASES.map(|_| (Vec::new(), [0; 2]));
    for _ in 0..TURNS {
        for ((name, clients, limits), (micros, sums)) in cases.iter().zip(&mut results) {
            cluster.operate(&format!("access identity limit loud {limits}"))?;
            let (other_host, counts) = (Runtime::new()?, FloodCounts::default());
            let mut tasks = other_host.block_on(flood(&loud, *clients, &counts))?;
            if *name == HOSTILE {
                let _on = other_host.enter();
                hostile.spawn_tasks(&mut tasks)?;
            }
            std::thread::sleep(PROPAGATION_DELAY);
            counts.iter().for_each(|count| count.store(0, Relaxed));
            micros.extend(runtime.block_on(latencies(&quiet, Duration::from_secs(seconds)))?);
            *sums = [0, 1].map(|at| sums[at] + counts[at].load(Relaxed));
            tasks.try_join_next().transpose()?.transpose()?;
        }
    }
    let normal = p99(&mut results[0].0);
    for ((name, ..), (mut micros, [requests, reads])) in cases.iter().zip(results) {
        let rate = |count: u64| count as f64 / (TURNS * seconds) as f64;
        report.under(name);
        report.add(
            "p99 compared with alone",
            p99(&mut micros) / normal,
            "times",
        );
        report.percentiles("the quiet identity", micros);
        report.add("the loud one asks", rate(requests), "/s");
        report.add(
            "the loud one reads",
            rate(reads * READ_BYTES) / f64::from(1 << 20),
            "MiB/s",
        );
    }
    Ok(())
}

/// The requests that clients send to processes of a role.
const fn request_kind(role: ProcessRole) -> Option<MessageKind> {
    match role {
        ProcessRole::Shard => Some(MessageKind::Shard),
        ProcessRole::Cdc => Some(MessageKind::Cdc),
        ProcessRole::Blocks => Some(MessageKind::Block),
        ProcessRole::Registry => Some(MessageKind::Registry),
        ProcessRole::Gc | ProcessRole::Client => None,
    }
}

fn p99(micros: &mut [u32]) -> f64 {
    micros.sort_unstable();
    micros
        .get(micros.len() * 99 / 100)
        .map_or(f64::NAN, |found| f64::from(*found))
}

/// Starts tasks that end only with an error.
async fn flood(
    config: &ClientConfig,
    clients: usize,
    counts: &FloodCounts,
) -> Result<JoinSet<Result<()>>> {
    let mut tasks = JoinSet::new();
    for _ in 0..clients {
        let client = Client::connect(config.clone()).await?;
        let file = client.resolve("/file", FollowLast::Yes).await?.inode;
        for kind in [0, 1].repeat(32) {
            let (reader, client, counts) =
                (client.open(file).await?, client.clone(), counts.clone());
            tasks.spawn(async move {
                loop {
                    match kind {
                        0 => drop(client.open(file).await?),
                        _ => drop(reader.read_at(anywhere(), READ_BYTES as usize).await?),
                    }
                    counts[kind].fetch_add(1, Relaxed);
                }
            });
        }
    }
    Ok(tasks)
}

fn anywhere() -> u64 {
    rand::random_range(0..FILE_BYTES / READ_BYTES) * READ_BYTES
}

async fn latencies(client: &Client, time: Duration) -> Result<Vec<u32>> {
    let file = client.resolve("/file", FollowLast::Yes).await?.inode;
    let (mut micros, end) = (Vec::new(), Instant::now() + time);
    while Instant::now() < end {
        let began = Instant::now();
        client.open(file).await?.read_at(anywhere(), 4096).await?;
        micros.push(began.elapsed().as_micros() as u32);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Ok(micros)
}
