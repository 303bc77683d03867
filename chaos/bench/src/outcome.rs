//! The result and the cost of measured work.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Result;
use eggs_harness::TestCluster;

use crate::cpu;
use crate::report::BenchReport;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CountedUnit {
    Operations,
    Entries,
}

/// Sums over one or more rounds.
#[derive(Debug, Default)]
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

/// How to treat compactions that are due after a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LateTables {
    Left,
    /// Wait for them and count them, so that they do not disturb the next round.
    Counted,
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
    pub async fn end(self, count: u64, micros: Vec<u32>, late: LateTables) -> Result<RoundOutcome> {
        let seconds = self.began.elapsed().as_secs_f64();
        let client = cpu::own() - self.client;
        if late == LateTables::Counted {
            quiet(self.cluster).await?;
        }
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

/// Waits until no compaction runs, for at most half a minute.
async fn quiet(cluster: &TestCluster) -> Result<()> {
    const WINDOW: Duration = Duration::from_millis(200);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(30) {
        let before = cpu::seconds_of_tables(cluster)?;
        tokio::time::sleep(WINDOW).await;
        if cpu::seconds_of_tables(cluster)? - before < 0.015 {
            return Ok(());
        }
    }
    Ok(())
}

impl RoundOutcome {
    /// Adds another round of the same work.
    pub fn add(&mut self, other: Self) {
        self.count += other.count;
        self.seconds += other.seconds;
        self.micros.extend(other.micros);
        for (role, seconds) in other.used {
            *self.used.entry(role).or_default() += seconds;
        }
        self.tables += other.tables;
        self.client += other.client;
    }

    /// Operations per second.
    pub fn rate(&self) -> f64 {
        self.count / self.seconds
    }

    /// CPU microseconds of all servers per operation.
    pub fn server_micros(&self) -> f64 {
        cpu::servers(&self.used) * 1e6 / self.count.max(1.0)
    }

    /// Like `server_micros`, without flushes and compactions. These come in bursts and serve
    /// earlier operations, too.
    pub fn calm_server_micros(&self) -> f64 {
        self.server_micros() - self.tables * 1e6 / self.count.max(1.0)
    }

    /// CPU microseconds of the benchmark per operation.
    pub fn client_micros(&self) -> f64 {
        self.client * 1e6 / self.count.max(1.0)
    }

    /// CPU microseconds of mount and servers per operation.
    pub fn mounted_micros(&self) -> f64 {
        self.mount_micros() + self.server_micros()
    }

    fn mount_micros(&self) -> f64 {
        self.used.get("fuse").copied().unwrap_or(0.0) * 1e6 / self.count.max(1.0)
    }

    /// Reports the figures of work through the mount.
    pub fn tell_mount(&self, what: &str, report: &mut BenchReport) {
        report.add(what, self.rate(), "1/s");
        if !self.micros.is_empty() {
            report.percentiles(what, self.micros.clone());
        }
        for (part, micros) in [
            ("CPU of mount and servers", self.mounted_micros()),
            ("of it the mount", self.mount_micros()),
            ("of it the servers", self.server_micros()),
        ] {
            report.add(&format!("{what}: {part}"), micros, "us/op");
        }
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
        let tables = self.server_micros() - self.calm_server_micros();
        add(report, "of it writing and merging tables", tables);
        add(report, "client CPU", self.client_micros());
    }
}
