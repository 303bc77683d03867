//! The clock for the time in proposals.

use std::time::{SystemTime, UNIX_EPOCH};

use eggs_proto::Time;

/// Returns the wall clock time. Log time never runs backwards, so a clock that jumps back does
/// little harm.
pub fn now() -> Time {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Time(u64::try_from(since.as_millis()).unwrap_or(u64::MAX))
}
