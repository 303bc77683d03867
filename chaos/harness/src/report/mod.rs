//! Renders the report of a run: one HTML file that needs no network and no scripts. The charts are
//! SVG.

mod escape;
mod latency;
mod page;
mod timeline;

pub use page::page;

const WIDTH: f64 = 1200.0;

/// Maps times to the horizontal axis.
#[derive(Clone, Copy, Debug)]
struct TimeScale {
    end: u64,
}

impl TimeScale {
    fn x(self, at: u64) -> f64 {
        at.min(self.end) as f64 / self.end.max(1) as f64 * WIDTH
    }
}
