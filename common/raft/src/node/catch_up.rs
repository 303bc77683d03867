//! Keeps the log entries that a follower needs to catch up (ADR 73).
//!
//! A follower that has installed a checkpoint needs all entries after it. If the leader purged them
//! during the transfer, it would have to send its state again, for as long as clients write.
//!
//! **Invariant:** the logs that a node keeps for followers stay within its [`LogBudget`].

use std::collections::BTreeMap;

use eggs_proto::NodeId;
use eggs_proto::registry::{SpaceLevel, SpaceReport};
use parking_lot::Mutex;

use crate::Group;
use crate::group::members::LAG_MAX;
use crate::net::RECEIVER_SILENCE;

/// Kept logs may be as large as one in so many of the free bytes of the disk.
const FREE_SPACE_DIVISOR: u64 = 4;

/// A follower that gets a checkpoint, or the entries after one.
#[derive(Clone, Copy, Debug)]
struct CatchUp {
    /// Index of the first entry after the checkpoint.
    next: u64,
    is_installed: bool,
}

/// The followers of one group that catch up from a checkpoint.
#[derive(Debug, Default)]
pub(crate) struct CatchUps(Mutex<BTreeMap<NodeId, CatchUp>>);

/// A transfer under way. If it fails, the leader keeps no entries for it.
pub(crate) struct TransferGuard<'a> {
    catch_ups: &'a CatchUps,
    peer: NodeId,
    next: u64,
}

impl CatchUps {
    /// Keeps the entries from `next` on for a follower.
    pub(crate) fn begin_transfer(&self, peer: NodeId, next: u64) -> TransferGuard<'_> {
        let is_installed = false;
        self.0.lock().insert(peer, CatchUp { next, is_installed });
        TransferGuard {
            catch_ups: self,
            peer,
            next,
        }
    }

    /// Index of the first entry after any of the checkpoints.
    pub(crate) fn first_needed(&self) -> Option<u64> {
        self.0.lock().values().map(|catch_up| catch_up.next).min()
    }

    /// The follower has no state. If it had installed a checkpoint, it has deleted that, and the
    /// entries after it would only keep the leader from sending another.
    pub(crate) fn forget_installed(&self, peer: NodeId) {
        let mut all = self.0.lock();
        all.retain(|it, catch_up| *it != peer || !catch_up.is_installed);
    }

    pub(crate) fn contains(&self, peer: NodeId) -> bool {
        self.0.lock().contains_key(&peer)
    }
}

impl TransferGuard<'_> {
    /// The follower has installed the checkpoint.
    pub(crate) fn mark_installed(self) {
        if let Some(catch_up) = self.catch_ups.0.lock().get_mut(&self.peer) {
            catch_up.is_installed = true;
        }
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        let is_failed = |peer: &NodeId, catch_up: &CatchUp| {
            *peer == self.peer && catch_up.next == self.next && !catch_up.is_installed
        };
        let mut all = self.catch_ups.0.lock();
        all.retain(|peer, catch_up| !is_failed(peer, catch_up));
    }
}

/// Index of the first entry that a follower needs and the log still has. The log has the entries
/// from `purged` on. Forgets the followers that have caught up or are gone.
pub(crate) fn first_needed(group: &Group, purged: u64) -> Option<u64> {
    let replica = &group.replica;
    let Some((leader, _)) = replica.change_context() else {
        replica.catch_ups.0.lock().clear();
        return None;
    };
    let next_of = |peer: &NodeId| Some(leader.progress.get(peer)?.matched?.saturating_add(1));
    let mut catch_ups = replica.catch_ups.0.lock();
    catch_ups.retain(|peer, catch_up| {
        let has_caught_up = next_of(peer).is_some_and(|next| next + LAG_MAX > leader.last_log);
        let heard = replica.monitor.since_answer(*peer);
        let is_gone =
            !leader.progress.contains_key(peer) || heard.is_none_or(|ago| ago > RECEIVER_SILENCE);
        !(catch_up.is_installed && (has_caught_up || is_gone))
    });
    let followers = leader.progress.keys().filter(|peer| **peer != leader.node);
    let needed = followers.filter_map(|peer| match catch_ups.get(peer) {
        Some(catch_up) => Some(catch_up.next.max(next_of(peer).unwrap_or(0))),
        None => next_of(peer).filter(|_| replica.monitor.status(*peer).is_alive()),
    });
    needed.filter(|needed| *needed >= purged).min()
}

/// The bytes of logs that a node may still keep for followers, in one round of maintenance.
#[derive(Debug)]
pub(crate) struct LogBudget(u64);

impl LogBudget {
    pub(crate) fn new(bytes_max: u64, space: &SpaceReport) -> Self {
        Self(match space.level {
            SpaceLevel::Ample if space.capacity_bytes == 0 => bytes_max, // not measured
            SpaceLevel::Ample => bytes_max.min(space.available_bytes / FREE_SPACE_DIVISOR),
            SpaceLevel::Low | SpaceLevel::Critical => 0,
        })
    }

    /// Returns false if a log of this size does not fit.
    pub(crate) fn try_reserve(&mut self, bytes: u64) -> bool {
        let left = self.0.checked_sub(bytes);
        self.0 = left.unwrap_or(self.0);
        left.is_some()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn only_a_transfer_that_succeeds_keeps_its_entries() {
        let (catch_ups, peer) = (CatchUps::default(), NodeId::new(ProcessRole::Shard, 1));
        let transfer = catch_ups.begin_transfer(peer, 7);
        assert_eq!(catch_ups.first_needed(), Some(7));
        drop(transfer);
        assert_eq!(catch_ups.first_needed(), None);
        catch_ups.begin_transfer(peer, 9).mark_installed();
        assert_eq!(catch_ups.first_needed(), Some(9));
    }

    #[test]
    fn all_logs_share_a_budget_that_follows_the_free_space() {
        let budget = |level, available_bytes| {
            let space = SpaceReport {
                level,
                available_bytes,
                capacity_bytes: 10_000,
            };
            LogBudget::new(100, &space)
        };
        let mut ample = budget(SpaceLevel::Ample, 9000);
        assert!(ample.try_reserve(60) && !ample.try_reserve(41) && ample.try_reserve(40));
        assert!(!budget(SpaceLevel::Ample, 200).try_reserve(51));
        assert!(!budget(SpaceLevel::Low, 9000).try_reserve(1));
    }
}
