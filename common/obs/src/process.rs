//! Metrics of the process itself, under the [names that Prometheus
//! recommends](https://prometheus.io/docs/instrumenting/writing_clientlibs/#process-metrics).

use std::fmt;

use eggs_rpc::clock;
use procfs::process::Process;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;

/// Reads `/proc/self` when metrics are read.
#[derive(Debug)]
pub(crate) struct ProcessCollector {
    started_seconds: f64,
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
        let Ok((stat, files)) = Process::myself().and_then(|it| Ok((it.stat()?, it.fd_count()?)))
        else {
            return Ok(());
        };
        show(
            "process_cpu_seconds",
            "CPU time used, user and system",
            &ConstCounter::new(
                (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64,
            ),
        )?;
        show(
            "process_threads",
            "Threads",
            &ConstGauge::new(stat.num_threads),
        )?;
        show(
            "process_resident_memory_bytes",
            "Memory in use",
            &ConstGauge::new((stat.rss * procfs::page_size()) as i64),
        )?;
        show(
            "process_open_fds",
            "Open files",
            &ConstGauge::new(files as i64),
        )
    }
}

#[cfg(test)]
mod tests {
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
            assert!(!text.contains(&(start + "0\n")), "{name} is zero");
        }
    }
}
