//! The allowance of each identity in the memory for reads (ADR 80). Pages keep their memory until
//! the client has read them, so an identity that reads no replies must not get all of it.

use std::collections::HashMap;

use eggs_proto::{DiskId, IDENTITIES_MAX, PAYLOAD_BYTES_MAX};
use parking_lot::Mutex;

use crate::disk_threads::Overloaded;
use crate::memory_budget::{MemoryBudget, MemoryReservation};

/// A quarter of the smallest common budget.
const ALLOWANCE_BYTES: u64 = PAYLOAD_BYTES_MAX as u64 / 4;

/// The allowances of all identities. Each is a budget, so that a slow disk gets only half of it.
pub(crate) struct IdentityReads {
    allowances: Mutex<HashMap<String, MemoryBudget>>,
    /// Replaces the common budget for reads that are larger than an allowance.
    oversized: MemoryBudget,
}

impl IdentityReads {
    pub(crate) fn new() -> Self {
        Self {
            allowances: Mutex::default(),
            oversized: MemoryBudget::new(PAYLOAD_BYTES_MAX.into()),
        }
    }

    /// Waits for memory of the identity's allowance, and then of the common budget.
    pub(crate) async fn reserve_memory(
        &self,
        identity: &str,
        common: &MemoryBudget,
        disk_id: DiskId,
        bytes: u64,
    ) -> Result<MemoryReservation, Overloaded> {
        let own = self
            .budget_of(identity)
            .reserve(disk_id, bytes.min(ALLOWANCE_BYTES))
            .await?;
        let wider = if bytes > ALLOWANCE_BYTES {
            &self.oversized
        } else {
            common
        };
        Ok(wider.reserve(disk_id, bytes).await?.together_with(own))
    }

    fn budget_of(&self, identity: &str) -> MemoryBudget {
        let mut allowances = self.allowances.lock();
        if allowances.len() > IDENTITIES_MAX {
            allowances.retain(|_, allowance| allowance.is_in_use());
        }
        let allowance = allowances.entry(identity.into());
        allowance
            .or_insert_with(|| MemoryBudget::new(ALLOWANCE_BYTES))
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Poll, Waker};

    use super::*;

    #[test]
    fn an_identity_that_keeps_its_pages_leaves_memory_for_another() {
        let (reads, common) = (IdentityReads::new(), MemoryBudget::new(4 * ALLOWANCE_BYTES));
        let take = |identity, bytes| {
            let taking = std::pin::pin!(reads.reserve_memory(identity, &common, DiskId(1), bytes));
            match taking.poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(taken) => taken.ok(),
                Poll::Pending => None,
            }
        };
        for bytes in [1 << 20, ALLOWANCE_BYTES, 4 * ALLOWANCE_BYTES] {
            let kept: Vec<_> = std::iter::from_fn(|| take("deaf", bytes)).collect();
            assert!(!kept.is_empty() && take("other", 10 << 20).is_some());
        }
    }
}
