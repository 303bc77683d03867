//! Reports the progress of long work.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use futures::future::{Either, select};
use indicatif::{ProgressBar, ProgressStyle};

/// Time between two reports.
const TOLD: Duration = Duration::from_secs(1);

/// Runs `work`, and shows a progress bar on the terminal.
pub async fn telling<T>(
    what: &str,
    done: &AtomicU64,
    all: u64,
    work: impl Future<Output = Result<T>>,
) -> Result<T> {
    let style =
        ProgressStyle::with_template("{msg} {wide_bar} {human_pos} of {human_len}, {eta} left")?;
    let bar = ProgressBar::new(all)
        .with_style(style)
        .with_message(what.to_owned());
    let tell = async {
        loop {
            tokio::time::sleep(TOLD).await;
            bar.set_position(done.load(Ordering::Relaxed));
        }
    };
    match select(std::pin::pin!(work), std::pin::pin!(tell)).await {
        Either::Left((done, _)) => done,
        Either::Right((never, _)) => never,
    }
}
