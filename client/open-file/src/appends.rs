//! When the mount stores appended bytes. A timer of the shell triggers the store, so that other
//! hosts can follow a growing log.
//!
//! The kernel splits a large `write` into parts, and does not say which part is the last. So
//! whenever a write has the largest possible size, the mount has to expect a further part.
//!
//! **Invariant:** no append of another host lands between two parts of one `write`. Either the
//! mount stores all parts together, or it holds the turn of the file from the first store to the
//! last.

use std::time::Duration;

use crate::open_file::OpenFile;

/// If the kernel has split a system call, the next part arrives within this time.
const SPLIT_PAUSE_MAX: Duration = Duration::from_secs(1);
/// The most bytes that one system call writes: see write(2). After appending so many, the mount
/// gives up the turn.
const CALL_BYTES_MAX: u64 = 2 << 30;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AppendTimer {
    #[default]
    Off,
    Running,
    /// The timer runs, and the last store that it triggered has failed.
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

    /// The timer has fired. The shell executes the steps afterwards. Returns false if the timer
    /// stops.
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

    /// Notes the time of a write that had the largest size, and so may have a further part. `None`
    /// means that no further part follows.
    pub fn note_split(&mut self, at: Option<Duration>) {
        let is_fair = (self.turn_since).is_none_or(|size| self.size() < size + CALL_BYTES_MAX);
        self.split_write = at.filter(|_| is_fair);
        if self.split_write.is_none() && self.keeps_turn() {
            self.make_durable();
        }
    }

    /// The shell calls this after the last step. The next part of a split write may have been
    /// waiting for the steps, so the time limit for that part begins again.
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
