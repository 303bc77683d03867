//! The condition of a disk: set by the operator, observed by the registry, and the state that
//! follows.

use eggs_proto::DiskState;
use eggs_proto::registry::StateReason;
use serde::{Deserialize, Serialize};

use crate::disk_latency::DiskLatency;

/// What the operator set and what the registry observed, stored apart.
///
/// **Invariant:** an observation never changes the operator's setting, and the operator's setting
/// never changes an observation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskStanding {
    /// Set by the operator: `NoRead`, `NoWrite` or `Decommissioned`.
    pub manual: Option<DiskState>,
    /// The disk has not reported for too long.
    pub stale: bool,
    /// The disk's process refuses writes because of I/O errors.
    pub fence_reported: bool,
    /// The registry acts upon that report, see [`crate::redundancy_guard`].
    pub fenced: bool,
    /// I/O errors since its process started.
    pub io_errors: u64,
    /// Latencies of the disk; stored apart, see [`crate::disks`].
    #[serde(skip)]
    pub latency: DiskLatency,
}

impl DiskStanding {
    /// The state that clients see.
    pub const fn effective_state(&self) -> DiskState {
        match self.manual {
            Some(DiskState::Decommissioned) => DiskState::Decommissioned,
            _ if self.stale => DiskState::Stale,
            // `Stale` is the only state that allows neither reads nor writes.
            Some(DiskState::NoRead) if self.fenced => DiskState::Stale,
            Some(DiskState::NoRead) => DiskState::NoRead,
            Some(DiskState::NoWrite) => DiskState::NoWrite,
            Some(DiskState::Active | DiskState::Stale) | None
                if self.fenced || self.latency.set_aside =>
            {
                DiskState::NoWrite
            }
            Some(DiskState::Active | DiskState::Stale) | None => DiskState::Active,
        }
    }

    /// Why the disk is not active; `None` if it is.
    pub const fn reason(&self) -> Option<StateReason> {
        match self.effective_state() {
            DiskState::Active => None,
            DiskState::Stale if self.stale => Some(StateReason::Silent),
            DiskState::NoRead
            | DiskState::NoWrite
            | DiskState::Stale
            | DiskState::Decommissioned
                if self.manual.is_some() =>
            {
                Some(StateReason::ByHand)
            }
            DiskState::NoWrite if !self.fenced => Some(StateReason::Slow),
            DiskState::NoRead
            | DiskState::NoWrite
            | DiskState::Stale
            | DiskState::Decommissioned => Some(StateReason::Errors),
        }
    }

    /// Returns true if the operator has given up the disk.
    pub const fn is_decommissioned(&self) -> bool {
        matches!(self.manual, Some(DiskState::Decommissioned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_takes_no_writes_unless_overridden() {
        let slow = |manual| DiskStanding {
            manual,
            latency: DiskLatency {
                set_aside: true,
                ..DiskLatency::default()
            },
            ..DiskStanding::default()
        };
        let of = |manual| (slow(manual).effective_state(), slow(manual).reason());
        let (by_hand, is_slow) = (Some(StateReason::ByHand), Some(StateReason::Slow));
        assert_eq!(of(None), (DiskState::NoWrite, is_slow));
        let no_read = DiskState::NoRead;
        assert_eq!(of(Some(no_read)), (no_read, by_hand));
        let given_up = DiskState::Decommissioned;
        assert_eq!(of(Some(given_up)), (given_up, by_hand));
        let no_write = DiskState::NoWrite;
        assert_eq!(of(Some(no_write)), (no_write, by_hand));
    }

    #[test]
    fn manual_states_override_observations() {
        let effective = |manual, stale, fenced| {
            DiskStanding {
                manual,
                stale,
                fence_reported: fenced,
                fenced,
                ..DiskStanding::default()
            }
            .effective_state()
        };
        use DiskState::{Active, Decommissioned, NoRead, NoWrite, Stale};
        let table = [
            (None, false, false, Active),
            (None, true, false, Stale),
            (None, false, true, NoWrite),
            (None, true, true, Stale),
            (Some(NoWrite), false, false, NoWrite),
            (Some(NoWrite), true, false, Stale),
            (Some(NoWrite), false, true, NoWrite),
            (Some(NoRead), false, false, NoRead),
            (Some(NoRead), false, true, Stale),
            (Some(NoRead), true, false, Stale),
            (Some(Decommissioned), true, true, Decommissioned),
            (Some(Decommissioned), false, false, Decommissioned),
        ];
        for (manual, stale, fenced, expected) in table {
            assert_eq!(
                effective(manual, stale, fenced),
                expected,
                "{manual:?} stale={stale} fenced={fenced}"
            );
        }
    }
}
