//! Straggler detection among the blocks of one extent.
//!
//! **Invariant:** no write counts as a straggler before enough blocks are stored to read the
//! extent. So a generally slow network causes no moves.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;

/// What to do with a straggler. Each action has its own time limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StragglerAction {
    /// Write the block elsewhere. This costs a metadata change and leaves garbage.
    Move,
    /// Give up the block. This costs redundancy until it is repaired, and repair reads other
    /// blocks.
    GiveUp,
}

impl StragglerAction {
    /// Returns how long a straggler may take, if the others took `others`.
    fn timeout(self, others: Duration) -> Duration {
        let (factor, least) = match self {
            Self::Move => (3, Duration::from_millis(500)),
            Self::GiveUp => (10, Duration::from_secs(2)),
        };
        others.saturating_mul(factor).max(least)
    }
}

/// Progress of the blocks of one extent.
#[derive(Debug)]
pub(super) struct StragglerDetector {
    began: Instant,
    /// Number of blocks to store before the others count as stragglers.
    quorum: usize,
    /// How long it took to store that many.
    took: watch::Sender<Option<Duration>>,
}

impl StragglerDetector {
    pub(super) fn new(quorum: usize) -> Self {
        Self {
            began: Instant::now(),
            quorum,
            took: watch::Sender::new(None),
        }
    }

    /// Reports how many blocks are stored now.
    pub(super) fn set_stored(&self, count: usize) {
        if count == self.quorum {
            self.took.send_replace(Some(self.began.elapsed()));
        }
    }

    /// Returns when a block whose write began at `began` has exceeded its time limit.
    pub(super) async fn wait_until_straggling(&self, began: Instant, lead: StragglerAction) {
        let mut took = self.took.subscribe();
        let known = took.wait_for(Option::is_some).await;
        let Some(took) = known.ok().and_then(|known| *known) else {
            return std::future::pending().await; // the detector was dropped, and this future will be, too
        };
        tokio::time::sleep_until(began + lead.timeout(took)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stragglers_get_several_times_as_long_as_the_others_took() {
        let seconds = Duration::from_secs;
        assert_eq!(
            StragglerAction::Move.timeout(Duration::from_millis(1)),
            Duration::from_millis(500)
        );
        assert_eq!(StragglerAction::Move.timeout(seconds(2)), seconds(6));
        assert_eq!(
            StragglerAction::GiveUp.timeout(Duration::from_millis(1)),
            seconds(2)
        );
        assert_eq!(StragglerAction::GiveUp.timeout(seconds(2)), seconds(20));
    }

    #[tokio::test]
    async fn no_write_straggles_before_enough_are_stored() {
        let stragglers = StragglerDetector::new(2);
        let began = Instant::now();
        let mut wait_until_straggling =
            std::pin::pin!(stragglers.wait_until_straggling(began, StragglerAction::Move));
        stragglers.set_stored(1);
        assert!(futures::poll!(&mut wait_until_straggling).is_pending());
        stragglers.set_stored(2);
        wait_until_straggling.await;
        let known = *stragglers.took.borrow();
        stragglers.set_stored(3);
        assert_eq!(*stragglers.took.borrow(), known, "the first ones count");
    }
}
