//! Shows what a mirror does: as a bar on a terminal, and otherwise as a line now and then.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use eggs_admin::format::show_name;
use eggs_admin::format::size::show_size;
use eggs_mirror::{MirrorStage, TransferState};
use indicatif::ProgressBar;

use crate::progress::styled_bar;

const REDRAW: Duration = Duration::from_millis(200);
/// Without a terminal, long work prints a line this often.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct MirrorProgress<'a> {
    transfer: &'a TransferState,
    bar: ProgressBar,
}

impl<'a> MirrorProgress<'a> {
    pub(super) fn new(transfer: &'a TransferState) -> Self {
        let bar = styled_bar(ProgressBar::no_length(), "{msg}, {binary_bytes_per_sec}");
        Self { transfer, bar }
    }

    /// Hides the bar while `print` runs.
    pub(super) fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }

    pub(super) async fn show_during<T>(&self, mut work: impl Future<Output = T> + Unpin) -> T {
        let (mut ticks, mut last_line) = (tokio::time::interval(REDRAW), Instant::now());
        loop {
            tokio::select! {
                done = &mut work => {
                    self.bar.finish_and_clear();
                    return done;
                }
                _ = ticks.tick() => {}
            }
            let text = self.describe_stage();
            match &text {
                None => last_line = Instant::now(),
                Some(text) if self.bar.is_hidden() && last_line.elapsed() >= LINE_INTERVAL => {
                    last_line = Instant::now();
                    eprintln!("{text}");
                }
                Some(_) => {}
            }
            self.bar
                .set_message(text.unwrap_or_else(|| "waiting".to_owned()));
            self.bar.set_position(self.transfer.sent_bytes());
        }
    }

    fn describe_stage(&self) -> Option<String> {
        let (stage, name) = self.transfer.current_stage()?;
        let verb = match stage {
            MirrorStage::Preparing => "preparing",
            MirrorStage::Sending => "sending",
            MirrorStage::Verifying => "verifying",
        };
        Some(format!(
            "{verb} {}: {} files and {} transferred, {} hashed",
            show_name(&name),
            self.transfer.sent_files(),
            show_size(self.transfer.sent_bytes()),
            show_size(self.transfer.snapshots.hashed_bytes.load(Ordering::Relaxed)),
        ))
    }
}
