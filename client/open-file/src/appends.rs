//! A timer of the shell stores appended bytes, so that other hosts can follow a log.
//!
//! The kernel splits a large `write` into parts, and does not say which one is the last. So each
//! part of the largest size may have a successor.
//!
//! **Invariant:** no append of another host lands between two parts. The mount stores them
//! together, or it keeps the turn of the file from the first store to the last.

use std::time::Duration;

use crate::open_file::OpenFile;

/// The next part of a system call that the kernel has split comes within this time.
const SPLIT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// No system call writes more, in bytes: see write(2). Other hosts get the turn after so many.
const CALL_BYTES_MAX: u64 = 2 << 30;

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
        let starts = self.timer == AppendTimer::Off && self.needs_timer();
        if starts {
            self.timer = AppendTimer::Running;
        }
        starts
    }

    /// The timer fires, and the steps follow. Returns false if it ends.
    pub fn on_timer(&mut self, now: Duration) -> bool {
        if !self.needs_timer() {
            self.timer = AppendTimer::Off;
        } else if !self.is_within_append(now) {
            self.note_split(None);
            if self.has_unsaved_appends() {
                self.timer = AppendTimer::Failed; // until the commit
                self.make_durable();
            }
        }
        self.timer != AppendTimer::Off
    }

    /// Notes the time of a write that had the largest size. With `None`, no further part follows.
    pub fn note_split(&mut self, at: Option<Duration>) {
        let is_fair = (self.turn_since).is_none_or(|size| self.size() < size + CALL_BYTES_MAX);
        self.split_write = at.filter(|_| is_fair);
        if self.split_write.is_none() && self.keeps_turn() {
            self.make_durable();
        }
    }

    /// The steps have ended. The next part may have waited for them, so its pause begins now.
    pub fn prolong_split(&mut self, now: Duration) {
        self.split_write = self.split_write.map(|_| now);
    }

    /// Returns true if the kernel may be about to send the next part of the last append.
    pub fn is_within_append(&self, now: Duration) -> bool {
        self.needs_timer() && (self.split_write).is_some_and(|at| now < at + SPLIT_PAUSE_MAX)
    }

    /// Returns true if the shell has to keep the turn, although no step is left.
    pub const fn keeps_turn(&self) -> bool {
        self.turn_since.is_some()
    }

    const fn needs_timer(&self) -> bool {
        self.has_unsaved_appends() || self.keeps_turn()
    }
}
