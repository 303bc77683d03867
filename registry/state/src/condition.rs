//! The condition of a disk: set by the operator, observed by the registry, and the state that
//! follows.

use eggs_proto::ServiceState;
use eggs_proto::registry::StateReason;
use serde::{Deserialize, Serialize};

use crate::disk_latency::DiskLatency;

/// What the operator set and what the registry observed, stored apart.
///
/// **Invariant:** an observation never changes the operator's setting, and the operator's setting
/// never changes an observation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceCondition {
    /// Set by the operator: `NoRead`, `NoWrite` or `Decommissioned`.
    pub manual: Option<ServiceState>,
    /// The disk has not reported for too long.
    pub stale: bool,
    /// The disk's process refuses writes because of I/O errors.
    pub fence_reported: bool,
    /// The registry acts upon that report, see [`crate::redundancy_guard`].
    pub fenced: bool,
    /// I/O errors since its process started.
    pub io_errors: u64,
    /// Latencies of the disk; stored apart, see [`crate::services`].
    #[serde(skip)]
    pub latency: DiskLatency,
}

impl ServiceCondition {
    /// The state that clients see.
    pub const fn effective_state(&self) -> ServiceState {
        match self.manual {
            Some(ServiceState::Decommissioned) => ServiceState::Decommissioned,
            _ if self.stale => ServiceState::Stale,
            // `Stale` is the only state that allows neither reads nor writes.
            Some(ServiceState::NoRead) if self.fenced => ServiceState::Stale,
            Some(ServiceState::NoRead) => ServiceState::NoRead,
            Some(ServiceState::NoWrite) => ServiceState::NoWrite,
            Some(ServiceState::Active | ServiceState::Stale) | None
                if self.fenced || self.latency.set_aside =>
            {
                ServiceState::NoWrite
            }
            Some(ServiceState::Active | ServiceState::Stale) | None => ServiceState::Active,
        }
    }

    /// Why the disk is not active; `None` if it is.
    pub const fn reason(&self) -> Option<StateReason> {
        match self.effective_state() {
            ServiceState::Active => None,
            ServiceState::Stale if self.stale => Some(StateReason::Silent),
            ServiceState::NoRead
            | ServiceState::NoWrite
            | ServiceState::Stale
            | ServiceState::Decommissioned
                if self.manual.is_some() =>
            {
                Some(StateReason::ByHand)
            }
            ServiceState::NoWrite if !self.fenced => Some(StateReason::Slow),
            ServiceState::NoRead
            | ServiceState::NoWrite
            | ServiceState::Stale
            | ServiceState::Decommissioned => Some(StateReason::Errors),
        }
    }

    /// Returns true if the operator has given up the disk.
    pub const fn is_decommissioned(&self) -> bool {
        matches!(self.manual, Some(ServiceState::Decommissioned))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_disk_takes_no_writes_unless_overridden() {
        let slow = |manual| ServiceCondition {
            manual,
            latency: DiskLatency {
                set_aside: true,
                ..DiskLatency::default()
            },
            ..ServiceCondition::default()
        };
        let of = |manual| (slow(manual).effective_state(), slow(manual).reason());
        let (by_hand, is_slow) = (Some(StateReason::ByHand), Some(StateReason::Slow));
        assert_eq!(of(None), (ServiceState::NoWrite, is_slow));
        let no_read = ServiceState::NoRead;
        assert_eq!(of(Some(no_read)), (no_read, by_hand));
        let given_up = ServiceState::Decommissioned;
        assert_eq!(of(Some(given_up)), (given_up, by_hand));
        let no_write = ServiceState::NoWrite;
        assert_eq!(of(Some(no_write)), (no_write, by_hand));
    }

    #[test]
    fn manual_states_override_observations() {
        let effective = |manual, stale, fenced| {
            ServiceCondition {
                manual,
                stale,
                fence_reported: fenced,
                fenced,
                ..ServiceCondition::default()
            }
            .effective_state()
        };
        use ServiceState::{Active, Decommissioned, NoRead, NoWrite, Stale};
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
