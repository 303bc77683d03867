//! Publications that a RELEASE has started. Requests that the kernel queued after that RELEASE and
//! that touch the same directory or file wait for them.
//!
//! **Invariant:** gates are closed and looked for in the one thread that reads requests, in the
//! order of their arrival; only the waiting happens elsewhere.

use std::collections::HashMap;
use std::sync::Arc;

use eggs_proto::InodeId;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The publications in progress, by the inodes that they block.
#[derive(Clone, Debug, Default)]
pub struct PublishBarrier(Arc<Mutex<HashMap<InodeId, Vec<CancellationToken>>>>);

/// A closed gate; opens when dropped, also by a panic.
#[derive(Debug)]
pub struct PublishGate {
    gates: PublishBarrier,
    bars: Vec<InodeId>,
    open: Option<DropGuard>,
}

/// Gates that were closed when a request arrived.
#[derive(Debug, Default)]
pub struct BarrierWait(Vec<CancellationToken>);

impl PublishBarrier {
    /// Blocks later requests for these inodes until the gate is dropped.
    pub fn block_inodes(&self, bars: impl IntoIterator<Item = InodeId>) -> PublishGate {
        let bars = Vec::from_iter(bars);
        let token = CancellationToken::new();
        let mut gates = self.0.lock();
        for &inode in &bars {
            gates.entry(inode).or_default().push(token.clone());
        }
        PublishGate {
            gates: self.clone(),
            bars,
            open: Some(token.drop_guard()),
        }
    }

    /// What a request that touches these inodes has to wait for.
    pub fn pending_for(&self, inodes: &[InodeId]) -> BarrierWait {
        let gates = self.0.lock();
        if gates.is_empty() {
            return BarrierWait::default();
        }
        let closed = inodes.iter().filter_map(|inode| gates.get(inode));
        BarrierWait(closed.flatten().cloned().collect())
    }

    /// What a request that touches everything has to wait for.
    pub fn all_pending(&self) -> BarrierWait {
        BarrierWait(self.0.lock().values().flatten().cloned().collect())
    }
}

impl BarrierWait {
    /// Waits until all are open.
    pub async fn wait(self) {
        for gate in self.0 {
            gate.cancelled().await;
        }
    }
}

impl Drop for PublishGate {
    fn drop(&mut self) {
        drop(self.open.take());
        let mut gates = self.gates.0.lock();
        for inode in self.bars.drain(..) {
            if let Some(closed) = gates.get_mut(&inode) {
                closed.retain(|token| !token.is_cancelled());
                if closed.is_empty() {
                    gates.remove(&inode);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    #[tokio::test]
    async fn barrier_blocks_later_requests_and_cleans_up_on_drop() {
        let file = InodeId::new(InodeKind::File, ShardId(0), 1);
        let gates = PublishBarrier::default();
        let gate = gates.block_inodes([InodeId::ROOT, file]);
        assert!(gates.pending_for(&[]).0.is_empty());
        let mut waiting = tokio_test_future(gates.pending_for(&[file]));
        assert!(
            futures::poll!(&mut waiting).is_pending(),
            "the gate is closed"
        );
        drop(gate);
        waiting.await;
        assert!(gates.0.lock().is_empty());
    }

    fn tokio_test_future(waits: BarrierWait) -> std::pin::Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(waits.wait())
    }
}
