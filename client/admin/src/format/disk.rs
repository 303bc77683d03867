//! Reads and prints disks and their states.

use eggs_proto::registry::{Latency, StateReason};
use eggs_proto::{DiskId, DiskState};

pub const fn show_state(state: DiskState) -> &'static str {
    match state {
        DiskState::Active => "active",
        DiskState::NoRead => "no_read",
        DiskState::NoWrite => "no_write",
        DiskState::Stale => "stale",
        DiskState::Decommissioned => "decommissioned",
    }
}

/// Name of the reason why a disk is not active.
pub const fn show_reason(reason: StateReason) -> &'static str {
    match reason {
        StateReason::ByHand => "by hand",
        StateReason::Silent => "silent",
        StateReason::Errors => "errors",
        StateReason::Slow => "slow",
    }
}

/// The 95th percentile latency of the last minute in milliseconds. `-` without operations.
pub fn show_p95(latency: Latency) -> String {
    if latency.count == 0 {
        return "-".to_owned();
    }
    format!("{:.1} ms", f64::from(latency.p95_us) / 1000.0)
}

/// Reads the id of a disk, as `status` prints it.
pub fn parse_disk(text: &str) -> Result<DiskId, String> {
    let parsed = u64::from_str_radix(text, 16).ok().filter(|id| *id != 0);
    let id =
        parsed.ok_or_else(|| format!("'{text}' is not a disk such as 00f3a2…; see `disk list`"))?;
    Ok(DiskId(id))
}

/// Reads a state that people may set.
pub fn parse_state(text: &str) -> Result<DiskState, String> {
    let states = [
        DiskState::Active,
        DiskState::NoRead,
        DiskState::NoWrite,
        DiskState::Decommissioned,
    ];
    let found = states
        .into_iter()
        .find(|state| show_state(*state) == text.replace('-', "_"));
    found.ok_or_else(|| format!("'{text}' is not one of active, no_read, no_write, decommissioned"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_in_milliseconds() {
        let mut latency = Latency::default();
        assert_eq!(show_p95(latency), "-");
        (latency.count, latency.p95_us) = (1, 12_345);
        assert_eq!(show_p95(latency), "12.3 ms");
    }

    #[test]
    fn disks_and_states_parse_as_printed() {
        let id = DiskId(0xf3a2_0000_0000_0001);
        assert_eq!(parse_disk(&id.to_string()), Ok(id));
        assert!(parse_disk("0000000000000000").is_err());
        assert!(parse_disk("disk1").is_err());
        assert_eq!(parse_state("no-write"), Ok(DiskState::NoWrite));
        assert!(parse_state("stale").is_err(), "nobody wants that");
    }
}
