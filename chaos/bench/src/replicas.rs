//! Compares reads from the leader of a directory with reads from any replica.
//!
//! Each metadata process may use the same share of a core. So the measurement shows what more
//! replicas can do.

use anyhow::Result;
use eggs_client::{Client, ReadFrom};
use eggs_harness::TestCluster;
use rustix::process::Pid;

use crate::cpu_shares::CpuShares;
use crate::metadata::MetadataPlan;
use crate::report::BenchReport;
use crate::workloads::{BenchDataset, BenchOperation};

/// CPU share of each process in percent. The shares are small enough to leave CPU for the load.
const PERCENT: u32 = 20;

/// Client libraries of each kind. Each library picks one replica at random.
pub const MACHINES: usize = 16;

/// Measures both kinds, or reports why it cannot.
pub async fn measure(
    plan: &MetadataPlan<'_>,
    machines: [(ReadFrom, &[Client]); 2],
    report: &mut BenchReport,
) -> Result<()> {
    let operations = [BenchOperation::Stat, BenchOperation::Lookup];
    let dataset = BenchDataset::make(&plan.machines[0], "hot", 1, &operations).await?;
    let _shares = match CpuShares::hold(&metadata_processes(plan.cluster)?, PERCENT) {
        Ok(shares) => shares,
        Err(error) => {
            eprintln!("reads by replicas are left out: {error:#}");
            return Ok(());
        }
    };
    for clients in [64, 256] {
        for work in operations {
            let what = format!("{} in one directory, {clients} clients", work.name(1));
            let mut rates = Vec::new();
            for (from, machines) in machines {
                let plan = MetadataPlan { machines, ..*plan };
                let done = dataset.run(work, plan.round(clients)).await?;
                rates.push(done.rate());
                let what = format!("{what}, processes with {PERCENT} % of a core, by {from}");
                done.tell(&what, work.unit(), report);
            }
            let times = rates[1] / rates[0];
            report.add(
                &format!("{what}: any replica beside the leader"),
                times,
                "times",
            );
        }
    }
    Ok(())
}

fn metadata_processes(cluster: &TestCluster) -> Result<Vec<Pid>> {
    let names = cluster.process_names()?;
    let names = names.iter().filter(|name| name.starts_with("shard"));
    names.map(|name| cluster.pid(name)).collect()
}
