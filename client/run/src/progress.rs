//! Tells what `eggsrun` is doing: in one changing line on a terminal, and in a file for `--daemon`.

use std::cell::RefCell;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressFinish};

/// Without a terminal, the status is printed after each such time.
const PRINT_EVERY: Duration = Duration::from_secs(10);

/// The progress of a start or stop.
pub enum StartProgress {
    /// A person or a log sees it.
    Shown(RefCell<Option<StatusLine>>, PathBuf),
    /// The process that was started with `--daemon` shows it.
    Detached(PathBuf),
}

impl StartProgress {
    pub fn show_line(&self, text: &str) {
        let (Self::Shown(_, file) | Self::Detached(file)) = self;
        fs::write(file, text).ok(); // only a hint
        if let Self::Shown(line, _) = self {
            line.borrow_mut()
                .get_or_insert_with(StatusLine::new)
                .set(text);
        }
    }

    /// Removes the line from the terminal.
    pub fn finish(&self) {
        if let Self::Shown(line, _) = self {
            line.take();
        }
    }
}

/// One line that changes on a terminal, and disappears when it is dropped.
pub struct StatusLine {
    spinner: ProgressBar,
    printed: Instant,
}

impl StatusLine {
    pub fn new() -> Self {
        let spinner = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
        if !spinner.is_hidden() {
            spinner.enable_steady_tick(Duration::from_millis(100));
        }
        let printed = Instant::now();
        Self { spinner, printed }
    }

    pub fn set(&mut self, text: &str) {
        if !self.spinner.is_hidden() {
            self.spinner.set_message(text.to_owned());
        } else if self.printed.elapsed() > PRINT_EVERY && !text.is_empty() {
            self.printed = Instant::now();
            eprintln!("eggsrun: {text}");
        }
    }
}
