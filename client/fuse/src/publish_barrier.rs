//! Publications that a RELEASE has started. Requests that the kernel queued after that RELEASE and
//! that touch the same directory or file wait for them.
//!
//! **Invariant:** gates are closed and looked for in the one thread that reads requests, in the
//! order of their arrival; only the waiting happens elsewhere.

use eggs_proto::InodeId;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

/// The publications in progress, with the inodes that they block. The kernel bounds their number.
#[derive(Default)]
pub struct PublishBarrier(Mutex<Vec<(InodeId, CancellationToken)>>);

impl PublishBarrier {
    /// Blocks later requests for these inodes until the gate is dropped, also by a panic.
    pub fn block_inodes(&self, inodes: impl IntoIterator<Item = InodeId>) -> DropGuard {
        let (mut gates, gate) = (self.0.lock(), CancellationToken::new());
        gates.retain(|(_, earlier)| !earlier.is_cancelled());
        gates.extend(inodes.into_iter().map(|inode| (inode, gate.clone())));
        gate.drop_guard()
    }

    /// Waits for the gates of these inodes that are closed at the time of the call.
    pub fn pending_for(&self, inodes: &[InodeId]) -> impl Future<Output = ()> + use<> {
        let gates = self.0.lock();
        let closed = gates.iter().filter(|(inode, _)| inodes.contains(inode));
        pass_gates(closed.cloned().collect())
    }

    /// The same for all inodes.
    pub fn all_pending(&self) -> impl Future<Output = ()> + use<> {
        pass_gates(self.0.lock().clone())
    }
}

async fn pass_gates(gates: Vec<(InodeId, CancellationToken)>) {
    for (_, gate) in gates {
        gate.cancelled().await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn barrier_blocks_only_later_requests_and_forgets_open_gates() {
        let (gates, dir) = (PublishBarrier::default(), [InodeId::ROOT]);
        let (gate, mut waiting) = (gates.block_inodes(dir), gates.pending_for(&dir).boxed());
        assert!(gates.pending_for(&[]).now_or_never().is_some());
        assert!((&mut waiting).now_or_never().is_none());
        drop(gate);
        let _later = gates.block_inodes(dir);
        assert!(waiting.now_or_never().is_some());
        assert_eq!(gates.0.lock().len(), 1);
    }
}
