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
pub struct PublishBarrier(Mutex<Vec<(InodeId, GateSignals)>>);

#[derive(Clone, Debug)]
struct GateSignals {
    done: CancellationToken,
    /// What is left of it commutes with changes of other names, and of the directory itself.
    ordered: CancellationToken,
    /// A request waits for its end.
    wanted: CancellationToken,
}

/// A publication in progress. It ends when this is dropped, also by a panic.
pub struct ClosedGate {
    /// Cancelled as soon as a request waits for the end.
    pub(crate) wanted: CancellationToken,
    ordered: CancellationToken,
    _done: DropGuard,
}

impl ClosedGate {
    /// Only the end of an unrecalled draft is left. Returns the signal that ends its deferral.
    pub(crate) fn defer_rest(&self) -> &CancellationToken {
        self.ordered.cancel();
        &self.wanted
    }
}

impl PublishBarrier {
    /// Blocks later requests for these inodes until the gate is dropped.
    pub fn block_inodes(&self, inodes: impl IntoIterator<Item = InodeId>) -> ClosedGate {
        let (mut gates, done) = (self.0.lock(), CancellationToken::new());
        let gate = GateSignals {
            ordered: done.child_token(),
            wanted: CancellationToken::new(),
            done,
        };
        gates.retain(|(_, earlier)| !earlier.done.is_cancelled());
        gates.extend(inodes.into_iter().map(|inode| (inode, gate.clone())));
        ClosedGate {
            wanted: gate.wanted,
            ordered: gate.ordered,
            _done: gate.done.drop_guard(),
        }
    }

    /// Waits for the gates of these inodes that are closed at the time of the call.
    pub fn pending_for(&self, inodes: &[InodeId]) -> impl Future<Output = ()> + use<> {
        let gates = self.0.lock();
        let closed = gates.iter().filter(|(inode, _)| inodes.contains(inode));
        pass_gates(closed.map(|(_, gate)| gate.demand_end()).collect())
    }

    /// The same for a change of these directories that needs only to come after the closes in them.
    pub fn unordered_for(&self, directories: &[InodeId]) -> impl Future<Output = ()> + use<> {
        let gates = self.0.lock();
        let closed = gates
            .iter()
            .filter(|(inode, _)| directories.contains(inode));
        pass_gates(closed.map(|(_, gate)| gate.ordered.clone()).collect())
    }

    /// Waits for all gates that are closed at the time of the call.
    pub fn all_pending(&self) -> impl Future<Output = ()> + use<> {
        pass_gates(
            self.0
                .lock()
                .iter()
                .map(|(_, gate)| gate.demand_end())
                .collect(),
        )
    }
}

impl GateSignals {
    fn demand_end(&self) -> CancellationToken {
        self.wanted.cancel();
        self.done.clone()
    }
}

async fn pass_gates(gates: Vec<CancellationToken>) {
    for gate in gates {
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
