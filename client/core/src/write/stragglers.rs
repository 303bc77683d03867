//! Straggler detection among the blocks of one extent.
//!
//! **Invariant:** no write counts as a straggler before enough blocks are stored to read the
//! extent, nor while the client's own link explains its time. So a slow link causes no moves.

use std::time::Duration;

use tokio::sync::watch;

use crate::flow::{LOOK_PERIOD, Lateness, LinkTransfer};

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
    /// Number of blocks to store before the others count as stragglers.
    quorum: usize,
    /// How many are stored, up to that number, and the longest time that one of them took.
    stored: watch::Sender<(usize, Duration)>,
}

impl StragglerDetector {
    pub(super) fn new(quorum: usize) -> Self {
        Self {
            quorum,
            stored: watch::Sender::default(),
        }
    }

    /// Reports a block that was stored in this time.
    pub(super) fn note_stored(&self, took: Duration) {
        self.stored.send_if_modified(|(count, longest)| {
            if *count < self.quorum {
                (*count, *longest) = (*count + 1, took.max(*longest));
            }
            *count == self.quorum
        });
    }

    /// Returns when a transfer that has begun has exceeded its time limit, and how it is late.
    pub(super) async fn wait_until_straggling(
        &self,
        transfer: &LinkTransfer<'_>,
        action: StragglerAction,
    ) -> Lateness {
        let mut stored = self.stored.subscribe();
        let enough = stored.wait_for(|(count, _)| *count == self.quorum).await;
        let (Some(took), Some(began)) = (enough.ok().map(|it| it.1), transfer.began()) else {
            return std::future::pending().await; // the write has ended, and this future is dropped
        };
        tokio::time::sleep_until(began + action.timeout(took)).await;
        loop {
            // After its last byte, a block gets half of the time for its disk.
            match transfer.lateness(action.timeout(took) / 2) {
                Lateness::OnTime => tokio::time::sleep(LOOK_PERIOD).await,
                late @ (Lateness::Slow | Lateness::Silent) => return late,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use eggs_cluster::Deadline;

    use super::*;
    use crate::flow::{IdleDeadline, LinkFlow};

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

    #[tokio::test(start_paused = true)]
    async fn no_write_straggles_before_enough_are_stored() {
        let (stragglers, flow, hour) = (
            StragglerDetector::new(2),
            LinkFlow::default(),
            Duration::from_secs(3600),
        );
        let transfer = flow.prepare_transfer(1 << 20);
        transfer
            .begin(&IdleDeadline::new(Deadline::after(hour)))
            .await
            .unwrap();
        let mut straggling =
            std::pin::pin!(stragglers.wait_until_straggling(&transfer, StragglerAction::Move));
        stragglers.note_stored(LOOK_PERIOD);
        assert!(tokio::time::timeout(hour, &mut straggling).await.is_err());
        stragglers.note_stored(Duration::ZERO);
        stragglers.note_stored(hour);
        assert_eq!(straggling.await, Lateness::Silent);
        assert_eq!(
            *stragglers.stored.borrow(),
            (2, LOOK_PERIOD),
            "the first ones count"
        );
    }
}
