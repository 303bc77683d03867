//! Figures with names and units.

use eggs_admin::bench::load::percentiles_ms;
use serde_json::json;

/// All figures of a run, in order.
#[derive(Debug, Default)]
pub struct BenchReport {
    rows: Vec<(String, f64, String)>,
    /// Prefix for the names of all figures.
    circumstance: String,
}

impl BenchReport {
    /// Adds a figure, and prints it to standard error at once.
    pub fn add(&mut self, what: &str, value: f64, unit: impl Into<String>) {
        let unit = unit.into();
        let what = format!("{}{what}", self.circumstance);
        eprintln!("{what}: {value:.2} {unit}");
        self.rows.push((what, value, unit));
    }

    /// Sets the prefix for all later figures.
    pub fn under(&mut self, circumstance: &str) {
        self.circumstance = format!("{circumstance}: ");
    }

    /// Adds the median and the 99th percentile of latencies in microseconds.
    pub fn percentiles(&mut self, what: &str, micros: Vec<u32>) {
        for (percent, ms) in [50, 99].into_iter().zip(percentiles_ms(micros)) {
            self.add(&format!("{what}: p{percent}"), ms, "ms");
        }
    }

    pub fn print_text(&self) {
        let width = self
            .rows
            .iter()
            .map(|(what, ..)| what.len())
            .max()
            .unwrap_or(0);
        for (what, value, unit) in &self.rows {
            let digits = if *value >= 100.0 { 0 } else { 2 };
            println!("{what:<width$}  {value:>12.digits$}  {unit}");
        }
    }

    pub fn print_json(&self) {
        let rows: Vec<_> = self
            .rows
            .iter()
            .map(|(what, value, unit)| json!({"what": what, "value": value, "unit": unit}))
            .collect();
        println!("{:#}", json!(rows));
    }
}
