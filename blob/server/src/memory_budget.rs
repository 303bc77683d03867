//! A memory budget shared by all disks. It keeps one disk from taking the memory of the others.
//!
//! A disk may hold as much as it leaves free. So the first slow disk gets half of the budget, a
//! second one half of the rest, and the others continue.
//!
//! **Invariant:** reservations never exceed the budget.
//!
//! **Invariant:** when a disk gets memory, it holds no more than it left free before.

use std::collections::BTreeMap;
use std::sync::Arc;

use eggs_proto::DiskId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::disk_threads::Overloaded;

/// Most requests per disk that wait for memory.
const WAITING_MAX: usize = 128;

/// The memory budget. Clones share one state.
#[derive(Clone, Debug)]
pub(crate) struct MemoryBudget(Arc<BudgetInner>);

#[derive(Debug)]
struct BudgetInner {
    state: Mutex<BudgetState>,
    freed: Notify,
}

#[derive(Debug)]
struct BudgetState {
    free: u64,
    disks: BTreeMap<DiskId, DiskReservations>,
}

#[derive(Debug, Default)]
struct DiskReservations {
    bytes: u64,
    waiting: usize,
}

/// The memory of one request. Dropping it returns the memory.
#[derive(Debug)]
pub(crate) struct MemoryReservation {
    of: MemoryBudget,
    disk_id: DiskId,
    bytes: u64,
    /// The same memory in a narrower budget.
    narrower: Option<Box<Self>>,
}

impl MemoryReservation {
    /// Keeps a reservation of a narrower budget as long as this one.
    pub fn together_with(mut self, narrower: Self) -> Self {
        self.narrower = Some(Box::new(narrower));
        self
    }
}

/// A request that waits for memory.
struct WaitingRequest<'a> {
    of: &'a MemoryBudget,
    disk_id: DiskId,
}

impl MemoryBudget {
    pub fn new(bytes: u64) -> Self {
        Self(Arc::new(BudgetInner {
            state: Mutex::new(BudgetState {
                free: bytes,
                disks: BTreeMap::new(),
            }),
            freed: Notify::new(),
        }))
    }

    /// Returns true if a clone or a reservation exists.
    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    /// Reserves memory for a disk if it may have that much now.
    pub fn try_reserve(
        &self,
        disk_id: DiskId,
        bytes: u64,
    ) -> Result<MemoryReservation, Overloaded> {
        let mut state = self.0.state.lock();
        let BudgetState { free, disks } = &mut *state;
        let held = disks.entry(disk_id).or_default();
        if held.bytes.saturating_add(bytes) > *free {
            return Err(Overloaded);
        }
        held.bytes += bytes;
        *free -= bytes;
        Ok(MemoryReservation {
            of: self.clone(),
            disk_id,
            bytes,
            narrower: None,
        })
    }

    /// Waits for memory for a disk. Fails if too many requests wait already.
    pub async fn reserve(
        &self,
        disk_id: DiskId,
        bytes: u64,
    ) -> Result<MemoryReservation, Overloaded> {
        if let Ok(reservation) = self.try_reserve(disk_id, bytes) {
            return Ok(reservation);
        }
        let _waiting = self.wait_for(disk_id)?;
        loop {
            let mut freed = std::pin::pin!(self.0.freed.notified());
            // Register before the attempt, so that no release is missed.
            freed.as_mut().enable();
            if let Ok(reservation) = self.try_reserve(disk_id, bytes) {
                return Ok(reservation);
            }
            freed.await;
        }
    }

    fn wait_for(&self, disk_id: DiskId) -> Result<WaitingRequest<'_>, Overloaded> {
        let mut state = self.0.state.lock();
        let held = state.disks.entry(disk_id).or_default();
        if held.waiting >= WAITING_MAX {
            return Err(Overloaded);
        }
        held.waiting += 1;
        Ok(WaitingRequest { of: self, disk_id })
    }
}

impl Drop for MemoryReservation {
    fn drop(&mut self) {
        let mut state = self.of.0.state.lock();
        state.free += self.bytes;
        if let Some(held) = state.disks.get_mut(&self.disk_id) {
            held.bytes = held.bytes.saturating_sub(self.bytes);
        }
        drop(state);
        self.of.0.freed.notify_waiters();
    }
}

impl Drop for WaitingRequest<'_> {
    fn drop(&mut self) {
        if let Some(held) = self.of.0.state.lock().disks.get_mut(&self.disk_id) {
            held.waiting = held.waiting.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const SLOW: DiskId = DiskId(1);
    const WELL: DiskId = DiskId(2);

    fn greedy(budget: &MemoryBudget, disk_id: DiskId) -> Vec<MemoryReservation> {
        std::iter::from_fn(|| budget.try_reserve(disk_id, 1).ok()).collect()
    }

    #[test]
    fn one_disk_reserves_at_most_half_and_releases_on_drop() {
        let budget = MemoryBudget::new(1000);
        let slow = greedy(&budget, SLOW);
        assert_eq!(slow.len(), 500);
        let well = greedy(&budget, WELL);
        assert_eq!(well.len(), 250);
        assert_eq!(greedy(&budget, DiskId(3)).len(), 125);
        drop(slow);
        // The other disk may now hold more than before, but no more than it leaves.
        assert_eq!(greedy(&budget, WELL).len(), 250);
        drop(well);
        assert_eq!(budget.0.state.lock().free, 1000);
    }

    #[test]
    fn full_reservation_succeeds_when_the_budget_is_unused() {
        let budget = MemoryBudget::new(1000);
        assert!(budget.try_reserve(SLOW, 1001).is_err());
        let all = budget.try_reserve(SLOW, 1000).unwrap();
        assert!(budget.try_reserve(WELL, 1).is_err());
        drop(all);
        assert!(budget.try_reserve(WELL, 1).is_ok());
    }

    #[tokio::test]
    async fn released_memory_wakes_a_bounded_queue_of_waiters() {
        let budget = MemoryBudget::new(100);
        let first = budget.reserve(SLOW, 50).await.unwrap();
        let mut waiting = Vec::new();
        for _ in 0..WAITING_MAX {
            let budget = budget.clone();
            waiting.push(tokio::spawn(async move {
                budget.reserve(SLOW, 50).await.map(drop)
            }));
        }
        let all_wait = async {
            while budget.0.state.lock().disks[&SLOW].waiting < WAITING_MAX {
                tokio::task::yield_now().await;
            }
        };
        tokio::time::timeout(Duration::from_secs(30), all_wait)
            .await
            .unwrap();
        assert_eq!(budget.reserve(SLOW, 50).await.err(), Some(Overloaded));
        drop(first);
        for waited in waiting {
            assert_eq!(waited.await.unwrap(), Ok(()));
        }
        let state = budget.0.state.lock();
        assert_eq!((state.free, state.disks[&SLOW].waiting), (100, 0));
    }
}
