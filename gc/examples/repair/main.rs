//! `make bench WHAT=sim-repair`: how long repair takes after two disks of 20 TB die together.
//!
//! The repair passes of `eggsgc` run unchanged, in simulated time, against the disks of
//! `model.rs`. Times count from the moment at which the collectors give the disks up. Of the files
//! that lost one block, the model has a sample, and their time is scaled up.

mod clock;
mod model;

use std::time::Duration;

use eggs_proto::Scheme;
use futures::future::join_all;

use model::{ModelCluster, ModelCollector};

const SAMPLE: u64 = 20;
const TICK_US: u64 = 100_000;
/// Disks, hosts, data blocks, parity blocks, and the limit of each collector in MB/s.
const CASES: [(u64, u64, u8, u8, u64); 7] = [
    (1000, 100, 10, 4, 600),
    (1000, 100, 10, 4, 25),
    (1000, 100, 6, 3, 600),
    (1000, 100, 4, 2, 600),
    (100, 20, 10, 4, 600),
    (100, 20, 6, 3, 600),
    (10_000, 1000, 10, 4, 600),
];

fn main() {
    println!(
        "| disks | hosts | scheme | limit, MB/s | two blocks lost | all whole | readers' p99 |"
    );
    println!("|---|---|---|---|---|---|---|");
    for (disks, hosts, data, parity, limit) in CASES {
        let cluster = || ModelCluster::new(disks, hosts, Scheme { data, parity }, SAMPLE);
        let (calm, busy) = (cluster(), cluster());
        calm.serve_readers(0, 10_000_000_000);
        let [endangered, all] = repair(&busy, limit);
        let (hours, slower) = (all / 3600.0, p99(&busy) / p99(&calm));
        println!(
            "| {disks} | {hosts} | {data}+{parity} | {limit} | {endangered:.0} s | {hours:.2} h | {slower:.1} times |"
        );
    }
}

/// Returns the seconds until no extent lacks two blocks, and until none lacks any. The cluster
/// keeps the latencies of readers between these moments.
fn repair(cluster: &ModelCluster, limit: u64) -> [f64; 2] {
    let collect = async |host| {
        let collector = ModelCollector {
            cluster,
            host,
            limit,
            queues: Default::default(),
        };
        let mut memory = eggs_gc::RepairMemory::default();
        let mut pass =
            async || eggs_gc::repair_pass(&collector, Duration::ZERO, &mut memory, &|_| {}).await;
        while pass().await.blocks > 0 {}
    };
    let (clock, [single, double]) = (&cluster.clock, &cluster.damaged);
    let (sampled, mut seconds) = (single.get(), [0.0; 2]);
    let until = async |holds: &dyn Fn() -> bool| {
        while !holds() {
            clock.until(clock.now() + TICK_US).await;
        }
        clock.now() as f64 / 1e6
    };
    let watch = async {
        let endangered = until(&|| double.get() == 0).await;
        cluster.latencies.borrow_mut().clear();
        // The rest of the files would take as long as these, for which all collectors are busy.
        let left = single.get();
        let half = until(&|| single.get() <= left / 2).await - endangered;
        let rest = half * ((SAMPLE - 1) * sampled) as f64 / (left - single.get()) as f64;
        seconds = [endangered, until(&|| single.get() == 0).await + rest];
    };
    clock.run(async { futures::join!(watch, join_all((0..cluster.hosts as u32).map(collect))) });
    seconds
}

fn p99(cluster: &ModelCluster) -> f64 {
    let mut latencies = cluster.latencies.borrow_mut();
    let at = latencies.len() * 99 / 100;
    f64::from(*latencies.select_nth_unstable(at).1)
}
