//! Measures creates, stats, listings and directories through the client library.

use std::time::Duration;

use anyhow::Result;
use eggs_client::Client;
use eggs_harness::TestCluster;

use crate::report::BenchReport;
use crate::round::BenchRound;
use crate::workloads::{BenchDataset, BenchOperation};

/// Each operation with its number of clients, in the order of the measurement.
const ROUNDS: [(BenchOperation, usize); 11] = [
    (BenchOperation::CreateSpread, 1),
    (BenchOperation::CreateInOne, 1),
    (BenchOperation::CreateSpread, 64),
    (BenchOperation::CreateInOne, 64),
    (BenchOperation::Stat, 1),
    (BenchOperation::Lookup, 1),
    (BenchOperation::Stat, 64),
    (BenchOperation::Lookup, 64),
    (BenchOperation::MakeDirectory, 64),
    (BenchOperation::Rename, 64),
    (BenchOperation::List, 64),
];

/// Runs each round for the time `bound`. The files stay.
pub async fn measure(
    cluster: &TestCluster,
    client: &Client,
    bound: Duration,
    report: &mut BenchReport,
) -> Result<()> {
    let dataset = BenchDataset::make(client).await?;
    for (work, clients) in ROUNDS {
        let round = BenchRound {
            cluster,
            client,
            bound,
            clients,
        };
        let what = format!("{}, {}", work.name(), plural(clients));
        dataset
            .run(work, round)
            .await?
            .tell(&what, work.unit(), report);
    }
    Ok(())
}

fn plural(clients: usize) -> String {
    match clients {
        1 => "1 client".into(),
        many => format!("{many} clients"),
    }
}
