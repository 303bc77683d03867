//! Metrics of the process itself, under the [names that Prometheus
//! recommends](https://prometheus.io/docs/instrumenting/writing_clientlibs/#process-metrics).

use std::fmt;
use std::fs;

use eggs_rpc::clock;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// `/proc` counts CPU time in units of 1/100 s on every Linux machine.
const TICKS_PER_SECOND: f64 = 100.0;

/// Reads `/proc/self` when metrics are read.
#[derive(Debug)]
pub(crate) struct ProcessCollector {
    started_seconds: f64,
}

/// Resource usage from `/proc/self`.
#[derive(Debug, PartialEq)]
struct ProcessUsage {
    cpu_seconds: f64,
    threads: i64,
    resident_bytes: i64,
    open_files: i64,
}

impl Default for ProcessCollector {
    fn default() -> Self {
        Self {
            started_seconds: clock::wall().0 as f64 / 1e3,
        }
    }
}

impl Collector for ProcessCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut show = |name: &str, help: &str, metric: &dyn EncodeMetric| {
            metric.encode(encoder.encode_descriptor(name, help, None, metric.metric_type())?)
        };
        show(
            "process_start_time_seconds",
            "Start of the process, seconds since 1970",
            &ConstGauge::new(self.started_seconds),
        )?;
        show(
            "eggs_process_clock_seconds",
            "Clock of the host, seconds since 1970",
            &ConstGauge::new(clock::wall().0 as f64 / 1e3),
        )?;
        // Without `/proc`, only the start time is available.
        let Some(usage) = ProcessUsage::read() else {
            return Ok(());
        };
        show(
            "process_cpu_seconds",
            "CPU time used, user and system",
            &ConstCounter::new(usage.cpu_seconds),
        )?;
        show(
            "process_threads",
            "Threads",
            &ConstGauge::new(usage.threads),
        )?;
        show(
            "process_resident_memory_bytes",
            "Memory in use",
            &ConstGauge::new(usage.resident_bytes),
        )?;
        show(
            "process_open_fds",
            "Open files",
            &ConstGauge::new(usage.open_files),
        )
    }
}

impl ProcessUsage {
    fn read() -> Option<Self> {
        let stat = fs::read_to_string("/proc/self/stat").ok()?;
        let status = fs::read_to_string("/proc/self/status").ok()?;
        // The listing itself opens one file.
        let open_files = fs::read_dir("/proc/self/fd")
            .ok()?
            .count()
            .saturating_sub(1);
        Self::parse(&stat, &status, i64::try_from(open_files).ok()?)
    }

    fn parse(stat: &str, status: &str, open_files: i64) -> Option<Self> {
        // The program's name is in brackets and may contain any character.
        let (_, fields) = stat.rsplit_once(')')?;
        let field = |number: usize| fields.split_ascii_whitespace().nth(number - 3);
        let ticks: f64 = field(14)?.parse::<f64>().ok()? + field(15)?.parse::<f64>().ok()?;
        let resident = status.lines().find_map(|l| l.strip_prefix("VmRSS:"))?;
        let kibibytes: i64 = resident.trim().strip_suffix("kB")?.trim().parse().ok()?;
        Some(Self {
            cpu_seconds: ticks / TICKS_PER_SECOND,
            threads: field(20)?.parse().ok()?,
            resident_bytes: kibibytes * 1024,
            open_files,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stat_parses_despite_awkward_program_names() {
        let stat = "7 (a) b) S 1 2 3 4 5 6 7 8 9 10 250 50 0 0 20 0 12 0 99 1 2";
        let status = "Name:\ta\nVmRSS:\t    8 kB\nThreads:\t12\n";
        let expected = ProcessUsage {
            cpu_seconds: 3.0,
            threads: 12,
            resident_bytes: 8192,
            open_files: 5,
        };
        assert_eq!(ProcessUsage::parse(stat, status, 5), Some(expected));
        assert_eq!(ProcessUsage::parse("", status, 5), None);
        assert_eq!(ProcessUsage::parse(stat, "", 5), None);
    }

    #[test]
    fn own_usage_is_nonzero() {
        let usage = ProcessUsage::read().unwrap();
        assert!(usage.resident_bytes > 0 && usage.threads > 0 && usage.open_files > 0);
    }

    #[test]
    fn process_metrics_have_standard_names() {
        let text = crate::Metrics::new("test").encode();
        for name in [
            "process_start_time_seconds ",
            "eggs_process_clock_seconds ",
            "process_cpu_seconds_total ",
            "process_resident_memory_bytes ",
            "process_open_fds ",
            "process_threads ",
        ] {
            let start = format!("\n{name}");
            assert!(text.contains(&start), "{name} is missing in\n{text}");
        }
    }
}
