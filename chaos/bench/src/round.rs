//! A round: many clients repeat one operation until the time is over.

use std::time::Duration;

use anyhow::{Result, ensure};
use eggs_admin::bench::load::ClosedLoop;
use eggs_client::Client;
use eggs_harness::TestCluster;

use crate::outcome::{RoundOutcome, UsageMeter};

/// Number of clients and duration of a round.
#[derive(Clone, Copy)]
pub struct BenchRound<'a> {
    pub cluster: &'a TestCluster,
    /// The library that all clients share.
    pub client: &'a Client,
    pub bound: Duration,
    /// Operations in flight.
    pub clients: usize,
}

impl BenchRound<'_> {
    /// Fails if the clients have sent fewer requests than `calls` since the count `before`.
    pub fn check_requests(&self, before: u64, calls: u64) -> Result<()> {
        let sent = self.client.request_count() - before;
        ensure!(
            sent >= calls,
            "{calls} calls sent only {sent} requests, so this would measure a cache"
        );
        Ok(())
    }

    /// Repeats an operation, which must reach a server. It gets the number of the client, and the
    /// number of that client's operations so far.
    pub async fn run<E, F>(&self, operation: impl Fn(usize, u64) -> F) -> Result<RoundOutcome>
    where
        F: Future<Output = Result<(), E>>,
        anyhow::Error: From<E>,
    {
        let meter = UsageMeter::begin(self.cluster)?;
        let requests = self.client.request_count();
        let load = ClosedLoop {
            workers: self.clients,
            time: self.bound,
            count_max: u64::MAX,
        };
        let micros = load.repeat(operation).await?;
        let count = micros.len() as u64;
        self.check_requests(requests, count)?;
        meter.end(count, micros)
    }
}
