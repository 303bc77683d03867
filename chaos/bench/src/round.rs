//! A round: many clients repeat one operation until the time is over.

use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_admin::bench::load::ClosedLoop;
use eggs_client::Client;
use eggs_harness::TestCluster;

use crate::outcome::{LateTables, RoundOutcome, UsageMeter};

/// Number of clients and duration of a round.
#[derive(Clone, Copy)]
pub struct BenchRound<'a> {
    pub cluster: &'a TestCluster,
    /// Client libraries with separate connections. The clients share them evenly.
    pub machines: &'a [Client],
    pub bound: Duration,
    /// Operations in flight.
    pub clients: usize,
    pub late_tables: LateTables,
}

#[derive(Clone, Copy)]
pub struct RoundClient<'a> {
    pub client: &'a Client,
    /// Number of the client, from zero.
    pub index: usize,
}

impl<'a> BenchRound<'a> {
    /// The requests that all clients have sent so far.
    pub fn count_requests(&self) -> u64 {
        self.machines.iter().map(Client::request_count).sum()
    }

    /// Fails if the clients have sent fewer requests than `calls` since the count `before`.
    pub fn check_requests(&self, before: u64, calls: u64) -> Result<()> {
        let sent = self.count_requests() - before;
        ensure!(
            sent >= calls,
            "{calls} calls sent only {sent} requests, so this would measure a cache"
        );
        Ok(())
    }

    /// Repeats an operation, which must reach a server. It gets the client and the number of its
    /// operations so far.
    pub async fn run<E, F>(
        &self,
        operation: impl Fn(RoundClient<'a>, u64) -> F,
    ) -> Result<RoundOutcome>
    where
        F: Future<Output = Result<(), E>>,
        anyhow::Error: From<E>,
    {
        let meter = UsageMeter::begin(self.cluster)?;
        let requests = self.count_requests();
        let load = ClosedLoop {
            workers: self.clients,
            time: self.bound,
            count_max: u64::MAX,
        };
        let work = |index: usize, count| {
            let client = &self.machines[index % self.machines.len()];
            operation(RoundClient { client, index }, count)
        };
        let micros = load.repeat(work).await?;
        let count = micros.len() as u64;
        self.check_requests(requests, count)?;
        meter.end(count, micros, self.late_tables).await
    }
}
