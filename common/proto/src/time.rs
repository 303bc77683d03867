//! Times of the metadata and of files. Functions get the time as an argument.

use derive_more::Display;
use serde::{Deserialize, Serialize};

/// A date in milliseconds since the Unix epoch, or a *steady time*: the milliseconds that monotonic
/// clocks have counted since a group began. Deadlines and ages are in steady time.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    Display,
)]
#[display("{_0}ms")]
pub struct Time(pub u64);

impl Time {
    /// Adds `ms` milliseconds. Stops at the largest time.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Milliseconds since `earlier`. 0 if `earlier` is later.
    pub const fn ms_since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Nanoseconds since the Unix epoch, signed, as in `stat` and `utimensat`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct FileTime(pub i64);

impl From<Time> for FileTime {
    fn from(time: Time) -> Self {
        Self(
            i64::try_from(time.0)
                .unwrap_or(i64::MAX)
                .saturating_mul(1_000_000),
        )
    }
}
