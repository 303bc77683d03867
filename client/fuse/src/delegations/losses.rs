//! The directories that have lost queued changes since their last `fsync`.

use std::collections::HashMap;

use eggs_proto::InodeId;
use parking_lot::Mutex;

use crate::kernel::errno::Errno;
use crate::ledger::{Ledger, LedgerKey, LedgerRecord};

/// Most directories whose losses are remembered one by one.
const LOSSES_MAX: usize = 4096;

/// The ledger has a copy, so that a loss outlasts the daemon.
pub(crate) struct DirectoryLosses {
    known: Mutex<KnownLosses>,
    ledger: Ledger,
}

#[derive(Default)]
struct KnownLosses {
    reasons: HashMap<InodeId, Errno>,
    has_further: bool,
}

impl DirectoryLosses {
    pub(super) fn new(ledger: Ledger) -> Self {
        let known = Mutex::default();
        Self { known, ledger }
    }

    /// Makes the next `fsync` of a directory fail.
    pub(crate) fn record_loss(&self, dir: InodeId, errno: Errno) {
        let mut known = self.known.lock();
        if known.reasons.len() < LOSSES_MAX {
            self.ledger.put(|| LedgerRecord::Loss(dir, errno.0));
            known.reasons.insert(dir, errno);
        } else {
            drop(known);
            self.record_further_losses();
        }
    }

    /// Makes `fsync` fail for each directory that the mount may acquire.
    pub(crate) fn record_further_losses(&self) {
        self.ledger.put(|| LedgerRecord::FurtherLosses);
        self.known.lock().has_further = true;
    }

    /// Returns why a directory has lost changes since the last call, if it has.
    pub(crate) fn take_loss(&self, dir: InodeId) -> Option<Errno> {
        let mut known = self.known.lock();
        self.ledger.remove(LedgerKey::Loss(dir));
        known.reasons.remove(&dir)
    }

    /// Returns true if more directories have lost changes than the mount can remember.
    pub(crate) fn has_further_losses(&self) -> bool {
        self.known.lock().has_further
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    #[test]
    fn loss_is_reported_once_and_stays_in_the_ledger_until_then() {
        let ledger = Ledger::create().unwrap();
        let losses = DirectoryLosses::new(ledger.clone());
        losses.record_loss(InodeId::ROOT, Errno::NOSPC);
        assert_eq!(
            ledger.records(),
            [LedgerRecord::Loss(InodeId::ROOT, libc::ENOSPC)]
        );
        assert_eq!(
            [(); 2].map(|()| losses.take_loss(InodeId::ROOT)),
            [Some(Errno::NOSPC), None]
        );
        assert_eq!(ledger.records(), []);
    }

    #[test]
    fn losses_beyond_the_table_are_not_forgotten() {
        let losses = DirectoryLosses::new(Ledger::default());
        for counter in 0..=LOSSES_MAX as u64 {
            assert!(!losses.has_further_losses());
            losses.record_loss(
                InodeId::new(InodeKind::Directory, ShardId(0), counter),
                Errno::IO,
            );
        }
        assert!(losses.has_further_losses());
    }
}
