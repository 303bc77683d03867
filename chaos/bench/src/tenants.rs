//! Two identities on one cluster. The quiet one opens a file and reads 4 KiB, again and again. The
//! loud one has two clients that ask and read as fast as they can.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::Result;
use eggs_client::{Client, ClientConfig, FollowLast};
use eggs_harness::{ClusterOptions, TestCluster};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::report::BenchReport;

const FILE_BYTES: u64 = 200 << 20;
const READ_BYTES: u64 = 128 << 10;
const TURNS: u64 = 3;
/// Shares and limits have reached all processes after this time.
const SETTLE: Duration = Duration::from_secs(3);
/// Name, number of loud clients, and their limits.
const CASES: [(&str, usize, &str); 3] = [
    ("alone", 0, "--requests=none --bandwidth=none"),
    ("without limits", 2, "--requests=none --bandwidth=none"),
    (
        "limited to 1000/s and 20 MiB/s",
        2,
        "--requests=1000 --bandwidth=20M",
    ),
];

/// Requests for metadata, and reads, of the loud identity.
type FloodCounts = Arc<[AtomicU64; 2]>;

pub fn measure(seconds: u64, runtime: &Runtime, report: &mut BenchReport) -> Result<()> {
    let cluster = TestCluster::start(ClusterOptions::default())?;
    let (quiet, loud) = (cluster.tenant("quiet")?, cluster.tenant("loud")?);
    for name in ["quiet/file", "loud/file"] {
        std::fs::write(cluster.mount().join(name), vec![1; FILE_BYTES as usize])?;
    }
    runtime.block_on(crate::idle::settled(&cluster))?;
    let quiet = runtime.block_on(Client::connect(quiet))?;
    let mut results = CASES.map(|_| (Vec::new(), [0; 2]));
    for _ in 0..TURNS {
        for ((_, clients, limits), (micros, sums)) in CASES.iter().zip(&mut results) {
            cluster.operate(&format!("identity limit loud {limits}"))?;
            let (other_host, counts) = (Runtime::new()?, FloodCounts::default());
            let mut tasks = other_host.block_on(flood(&loud, *clients, &counts))?;
            std::thread::sleep(SETTLE);
            counts.iter().for_each(|count| count.store(0, Relaxed));
            micros.extend(runtime.block_on(latencies(&quiet, Duration::from_secs(seconds)))?);
            *sums = [0, 1].map(|at| sums[at] + counts[at].load(Relaxed));
            tasks.try_join_next().transpose()?.transpose()?;
        }
    }
    for ((name, ..), (micros, [requests, reads])) in CASES.iter().zip(results) {
        let rate = |count: u64| count as f64 / (TURNS * seconds) as f64;
        report.under(name);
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
