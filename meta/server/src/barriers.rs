//! Delays changes while a client takes a cut of the cluster (ADR 14 and ADR 93).
//!
//! A restarted process or a new leader knows no barrier. So the client checks afterwards that its
//! barriers have lasted.
//!
//! **Invariant:** a change waits only for the barriers that it finds at its arrival. So overlapping
//! cuts do not add up, and none of them needs more: the change began before the later barrier did.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::meta::BARRIER_MS_MAX;
use eggs_proto::{CallError, CallResult};
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Most barriers at once.
const BARRIERS_MAX: usize = 64;

/// The barriers of a process, by their pins.
#[derive(Default)]
pub(crate) struct WriteBarriers(Mutex<BTreeMap<u64, WriteBarrier>>);

struct WriteBarrier {
    until: Instant,
    ended: CancellationToken,
    _ends_on_drop: DropGuard,
}

impl WriteBarriers {
    /// Starts a barrier of `ms` milliseconds in place of the pin's last one. Zero only ends that.
    pub fn set_barrier(&self, pin: u64, ms: u32) -> CallResult<()> {
        let (mut barriers, now) = (self.0.lock(), Instant::now());
        barriers.retain(|other, barrier| *other != pin && now < barrier.until);
        if ms == 0 {
            return Ok(());
        }
        if barriers.len() >= BARRIERS_MAX {
            return Err(CallError::Overloaded);
        }
        let ended = CancellationToken::new();
        let barrier = WriteBarrier {
            until: now + Duration::from_millis(ms.min(BARRIER_MS_MAX).into()),
            _ends_on_drop: ended.clone().drop_guard(),
            ended,
        };
        barriers.insert(pin, barrier);
        Ok(())
    }

    /// Waits for the end of the present barriers. Fails if one lasts beyond the deadline.
    pub async fn wait_for_end(&self, deadline: Instant) -> CallResult<()> {
        let copy = |barrier: &WriteBarrier| (barrier.until, barrier.ended.clone());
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
        let barriers = WriteBarriers::default();
        assert_eq!(barriers.wait_for_end(in_a_minute()).await, Ok(()));
        barriers.set_barrier(1, 20_000).unwrap();
        barriers.set_barrier(2, 0).unwrap();
        let soon = Instant::now() + Duration::from_millis(20);
        assert_eq!(barriers.wait_for_end(soon).await, Err(CallError::Deadline));
        let begin = Instant::now();
        barriers.set_barrier(1, 30).unwrap();
        assert_eq!(barriers.wait_for_end(in_a_minute()).await, Ok(()));
        assert!(begin.elapsed() >= Duration::from_millis(30));
    }

    #[tokio::test]
    async fn later_barrier_does_not_delay_a_waiting_change() {
        let barriers = WriteBarriers::default();
        barriers.set_barrier(1, 30_000).unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        let (waited, ()) = tokio::join!(barriers.wait_for_end(deadline), async {
            barriers.set_barrier(2, 30_000).unwrap();
            barriers.set_barrier(1, 0).unwrap();
        });
        assert_eq!(waited, Ok(()));
    }
}
