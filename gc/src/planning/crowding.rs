//! Which names of a directory may have more old versions than its policy keeps (ADR 132).
//!
//! An old version is crowded out at one of two moments: when a newer one of its name arrives, or
//! when its lock ends. Both follow the order of removal. So the collector passes each queue twice,
//! the second time by the period of the lock behind, and looks at the names that it meets.
//!
//! **Invariant:** as the index of expiries, this decides only when the collector looks.

use std::collections::BTreeSet;

use eggs_proto::{Name, Time};

use super::ExpiryRule;
use super::expiries::WALK_MS_MAX;

/// Most names with a due old version that the collector remembers for a directory.
pub const WAITING_NAMES_MAX: usize = 1024;

/// How far the collector has looked at the names of a directory.
#[derive(Clone, Debug)]
pub struct CrowdingCursor {
    rule: ExpiryRule,
    /// The time of the last look at all names.
    began: Time,
    /// The time of the last look.
    looked: Time,
    /// The names that had a due old version which could not be collected.
    pub waiting: BTreeSet<Name>,
}

impl CrowdingCursor {
    /// The cursor after a look at all names.
    pub const fn new(rule: ExpiryRule, now: Time) -> Self {
        Self {
            rule,
            began: now,
            looked: now,
            waiting: BTreeSet::new(),
        }
    }

    /// Returns false if the collector has to look at all names again.
    pub fn is_valid(&self, rule: ExpiryRule, now: Time) -> bool {
        let is_recent = (self.began..self.began.plus_ms(WALK_MS_MAX)).contains(&now);
        self.rule == rule && is_recent && self.waiting.len() < WAITING_NAMES_MAX
    }

    /// The times of removal whose names need a look now, each range with its first and last time.
    pub const fn windows(&self, now: Time) -> [[Time; 2]; 2] {
        let locked = Time(self.rule.locked_ms);
        let unlocked = [
            Time(self.looked.ms_since(locked)),
            Time(now.ms_since(locked)),
        ];
        [unlocked, [self.looked, now]]
    }

    pub const fn advance(&mut self, now: Time) {
        self.looked = now;
    }
}
