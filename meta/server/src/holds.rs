//! Delays changes while a client takes a cut of the cluster (ADR 14 and ADR 93).
//!
//! A restarted process or a new leader knows no hold. So the client checks afterwards that its
//! holds have lasted.
//!
//! **Invariant:** a change waits only for the holds that it finds at its arrival. So overlapping
//! cuts do not add up, and none of them needs more: the change began before the later hold did.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::meta::HOLD_MS_MAX;
use eggs_proto::{CallError, CallResult};
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Most holds at once.
const HOLDS_MAX: usize = 64;

/// The holds of a process, by their pins.
#[derive(Default)]
pub(crate) struct ChangeHolds(Mutex<BTreeMap<u64, ChangeHold>>);

struct ChangeHold {
    until: Instant,
    ended: CancellationToken,
    _ends_on_drop: DropGuard,
}

impl ChangeHolds {
    /// Starts a hold of `ms` milliseconds in place of the pin's last one. Zero only ends that.
    pub fn set_hold(&self, pin: u64, ms: u32) -> CallResult<()> {
        let (mut holds, now) = (self.0.lock(), Instant::now());
        holds.retain(|other, hold| *other != pin && now < hold.until);
        if ms == 0 {
            return Ok(());
        }
        if holds.len() >= HOLDS_MAX {
            return Err(CallError::Overloaded);
        }
        let ended = CancellationToken::new();
        let hold = ChangeHold {
            until: now + Duration::from_millis(ms.min(HOLD_MS_MAX).into()),
            _ends_on_drop: ended.clone().drop_guard(),
            ended,
        };
        holds.insert(pin, hold);
        Ok(())
    }

    /// Waits for the end of the present holds. Fails if one lasts beyond the deadline.
    pub async fn wait_for_end(&self, deadline: Instant) -> CallResult<()> {
        let copy = |hold: &ChangeHold| (hold.until, hold.ended.clone());
        let present: Vec<_> = self.0.lock().values().map(copy).collect();
        for (until, ended) in present {
            if Instant::now() >= until {
                continue;
            }
            let ended = tokio::time::timeout_at(until.min(deadline).into(), ended.cancelled());
            // In a box, because changes that do not wait must not pay for its size.
            if Box::pin(ended).await.is_err() && deadline < until {
                return Err(CallError::Deadline);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_a_minute() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    #[tokio::test]
    async fn held_change_waits_until_the_end_or_its_deadline() {
        let holds = ChangeHolds::default();
        assert_eq!(holds.wait_for_end(in_a_minute()).await, Ok(()));
        holds.set_hold(1, 20_000).unwrap();
        holds.set_hold(2, 0).unwrap();
        let soon = Instant::now() + Duration::from_millis(20);
        assert_eq!(holds.wait_for_end(soon).await, Err(CallError::Deadline));
        let begin = Instant::now();
        holds.set_hold(1, 30).unwrap();
        assert_eq!(holds.wait_for_end(in_a_minute()).await, Ok(()));
        assert!(begin.elapsed() >= Duration::from_millis(30));
    }

    #[tokio::test]
    async fn later_hold_does_not_delay_a_waiting_change() {
        let holds = ChangeHolds::default();
        holds.set_hold(1, 30_000).unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        let (waited, ()) = tokio::join!(holds.wait_for_end(deadline), async {
            holds.set_hold(2, 30_000).unwrap();
            holds.set_hold(1, 0).unwrap();
        });
        assert_eq!(waited, Ok(()));
    }
}
