//! The erasure scheme `D+P`.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::{DATA_BLOCKS_MAX, PARITY_BLOCKS_MAX};

/// `D` data blocks and `P` parity blocks. Any `D` of them restore the data. With `D` = 1 all blocks
/// are copies.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display,
)]
#[display("{data}+{parity}")]
pub struct Scheme {
    /// Data blocks, at least 1.
    pub data: u8,
    /// Parity blocks, possibly none.
    pub parity: u8,
}

impl Scheme {
    /// Checks the numbers against their limits.
    pub fn new(data: u8, parity: u8) -> Option<Self> {
        let scheme = Self { data, parity };
        scheme.is_valid().then_some(scheme)
    }

    /// Whether the numbers are within their limits.
    pub const fn is_valid(self) -> bool {
        self.data >= 1
            && self.data as usize <= DATA_BLOCKS_MAX
            && self.parity as usize <= PARITY_BLOCKS_MAX
    }

    /// `D + P`.
    pub const fn blocks(self) -> usize {
        self.data as usize + self.parity as usize
    }

    /// Fewest blocks for a degraded write, each on another disk: one more than a reader needs,
    /// unless there is no parity.
    pub const fn blocks_min(self) -> usize {
        self.data as usize + if self.parity > 0 { 1 } else { 0 }
    }
}
