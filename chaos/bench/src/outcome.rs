//! The result and the cost of measured work.

use std::collections::BTreeMap;
use std::time::Instant;

use anyhow::Result;
use eggs_harness::TestCluster;

use crate::cpu;
use crate::report::BenchReport;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountedUnit {
    Operations,
    Entries,
}

/// The sums of one round.
#[derive(Debug)]
pub struct RoundOutcome {
    count: f64,
    seconds: f64,
    /// Latency of each operation. Empty if operations were not timed.
    micros: Vec<u32>,
    /// CPU seconds by role.
    used: BTreeMap<String, f64>,
    /// CPU seconds for flushes and compactions. Included in `used`.
    tables: f64,
    /// CPU seconds of the benchmark.
    client: f64,
}

/// Measures the resources of a cluster during a round.
pub struct UsageMeter<'a> {
    cluster: &'a TestCluster,
    used: BTreeMap<String, f64>,
    tables: f64,
    client: f64,
    began: Instant,
}

impl<'a> UsageMeter<'a> {
    pub fn begin(cluster: &'a TestCluster) -> Result<Self> {
        Ok(Self {
            cluster,
            used: cpu::seconds_by_role(cluster)?,
            tables: cpu::seconds_of_tables(cluster)?,
            client: cpu::own(),
            began: Instant::now(),
        })
    }

    /// Ends the measurement of `count` operations.
    pub fn end(self, count: u64, micros: Vec<u32>) -> Result<RoundOutcome> {
        let seconds = self.began.elapsed().as_secs_f64();
        let client = cpu::own() - self.client;
        Ok(RoundOutcome {
            count: count as f64,
            seconds,
            micros,
            used: cpu::difference(&self.used, &cpu::seconds_by_role(self.cluster)?),
            tables: cpu::seconds_of_tables(self.cluster)? - self.tables,
            client,
        })
    }
}

impl RoundOutcome {
    /// Operations per second.
    fn rate(&self) -> f64 {
        self.count / self.seconds
    }

    /// CPU microseconds of all servers per operation.
    fn server_micros(&self) -> f64 {
        cpu::servers(&self.used) * 1e6 / self.count.max(1.0)
    }

    /// CPU microseconds of the benchmark per operation.
    fn client_micros(&self) -> f64 {
        self.client * 1e6 / self.count.max(1.0)
    }

    /// Reports throughput, latency and CPU.
    pub fn tell(&self, what: &str, unit: CountedUnit, report: &mut BenchReport) {
        let (rate, each) = match unit {
            CountedUnit::Operations => ("1/s", "us/op"),
            CountedUnit::Entries => ("entries/s", "us/entry"),
        };
        report.add(what, self.rate(), rate);
        if !self.micros.is_empty() {
            report.percentiles(what, self.micros.clone());
        }
        let add = |report: &mut BenchReport, part: &str, micros: f64| {
            report.add(&format!("{what}: {part}"), micros, each);
        };
        add(report, "server CPU", self.server_micros());
        let count = self.count.max(1.0);
        for (role, micros) in cpu::shares(&self.used, count) {
            add(report, &format!("of it {role}"), micros);
        }
        let tables = self.tables * 1e6 / count;
        add(report, "of it writing and merging tables", tables);
        add(report, "client CPU", self.client_micros());
    }
}
