//! A timer of the shell stores appended bytes, so that other hosts can follow a log.

use std::time::Duration;

use crate::open_file::OpenFile;

/// The next part of a system call that the kernel has split comes within this time.
const SPLIT_PAUSE_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AppendTimer {
    #[default]
    Off,
    Running,
    /// It runs, and its last store has failed.
    Failed,
}

impl OpenFile {
    /// Returns true if the shell has to start the timer.
    pub fn start_timer(&mut self) -> bool {
        let starts = self.timer == AppendTimer::Off && self.has_unsaved_appends();
        if starts {
            self.timer = AppendTimer::Running;
        }
        starts
    }

    /// The timer fires, and the steps follow. Returns false if it ends.
    pub fn on_timer(&mut self, now: Duration) -> bool {
        if !self.has_unsaved_appends() {
            self.timer = AppendTimer::Off;
        } else if !self.is_within_append(now) {
            self.timer = AppendTimer::Failed; // until the commit
            self.make_durable();
        }
        self.timer != AppendTimer::Off
    }

    /// Notes the time of a write that had the largest size, and `None` for any other.
    pub const fn note_split(&mut self, at: Option<Duration>) {
        self.split_write = at;
    }

    /// Returns true if the kernel may be about to send the next part of the last append. The parts
    /// have to be stored together.
    pub fn is_within_append(&self, now: Duration) -> bool {
        self.has_unsaved_appends()
            && self
                .split_write
                .is_some_and(|at| now < at + SPLIT_PAUSE_MAX)
    }
}
