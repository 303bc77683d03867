//! Confirms suspects by repeated runs of fsck.

use std::collections::BTreeSet;

use eggs_proto::fsck::Finding;

/// The number of runs that must find a suspect.
pub const LOOKS: usize = 3;

/// The suspects that all runs so far have found.
#[derive(Debug, Default)]
pub struct Suspects {
    looks: usize,
    common: BTreeSet<Finding>,
}

impl Suspects {
    /// Adds the result of fsck.
    pub fn add_pass(&mut self, found: Vec<Finding>) {
        let found: BTreeSet<Finding> = found.into_iter().collect();
        self.common = match self.looks {
            0 => found,
            _ => self.common.intersection(&found).cloned().collect(),
        };
        self.looks += 1;
    }

    /// Returns true if another fsck is needed.
    pub fn has_unconfirmed(&self) -> bool {
        self.looks == 0 || (self.looks < LOOKS && !self.common.is_empty())
    }

    /// The confirmed findings, once no further fsck is needed.
    pub fn confirmed(self) -> Vec<Finding> {
        if self.looks < LOOKS {
            return Vec::new();
        }
        self.common.into_iter().collect()
    }
}
