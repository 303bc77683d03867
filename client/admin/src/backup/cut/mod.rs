//! Takes a consistent cut of all groups: a state without a transaction in progress.
//!
//! The groups are pinned one after the other, within a few milliseconds. Changes within a single
//! group need no coordination. Only transactions of the coordinator change several groups. So the
//! coordinator is asked to start none, and to count finished ones. If none was in progress before
//! and after, and the count did not change, there was none in between. This also holds if an answer
//! was lost.
//!
//! **Invariant:** no transaction was in progress at any time between pinning the first and the last
//! group.

mod cluster;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use eggs_proto::meta::PinnedGroup;
use eggs_proto::{GroupId, NodeId};

use crate::error::{AdminResult, reject};

pub(super) use cluster::{ATTEMPTS, GROUPS_AT_ONCE, RETRY_PAUSE};

/// How long one request holds the coordinator.
const HOLD_MS: u32 = 8_000;
/// Longest wait for transactions in progress. Each gives up waiting for names after 10 s.
const QUIESCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Longest series of attempts.
const CUT_TIMEOUT: Duration = Duration::from_secs(60);
/// All shards, the coordinator and the registry.
const GROUPS: u16 = 258;

/// The pinned state of each group, with its process.
type PinnedGroups = BTreeMap<GroupId, (NodeId, PinnedGroup)>;

/// Pinned states of all groups without a transaction in progress.
pub(super) struct ConsistentCut {
    pin: u64,
    pub(super) groups: PinnedGroups,
}

/// Counts of the coordinator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TransactionCount {
    running: usize,
    finished: u64,
}

/// Requests to a cluster that a cut needs. Tests simulate them.
trait CutRequests {
    /// Asks the coordinator to start no transaction for a while. The count shows whether it
    /// complies.
    async fn pause_transactions(&self, ms: u32);
    /// Returns the counts of the coordinator.
    async fn count_transactions(&self) -> AdminResult<TransactionCount>;
    /// Pins the current state of each group. Groups without a certain leader are missing.
    async fn pin_all(&self, pin: u64) -> AdminResult<PinnedGroups>;
    /// Releases the pinned groups.
    async fn unpin(&self, pin: u64);
    /// Waits between two checks.
    async fn pause(&self);
}

impl ConsistentCut {
    async fn take_of(cluster: &impl CutRequests, pin: u64) -> AdminResult<Self> {
        let begin = Instant::now();
        let mut why = String::new();
        while begin.elapsed() < CUT_TIMEOUT {
            let taken = Self::try_cut(cluster, pin).await;
            cluster.pause_transactions(0).await;
            match taken? {
                Ok(cut) => return Ok(cut),
                Err(reason) => why = reason,
            }
            cluster.unpin(pin).await;
            for _ in 0..20 {
                cluster.pause().await;
            }
        }
        reject!("cannot capture a consistent state of the metadata: {why}; try again")
    }

    /// The inner error is the reason for another attempt.
    async fn try_cut(cluster: &impl CutRequests, pin: u64) -> AdminResult<Result<Self, String>> {
        let begin = Instant::now();
        let calm = loop {
            cluster.pause_transactions(HOLD_MS).await;
            let count = cluster.count_transactions().await?;
            if count.running == 0 {
                break count;
            }
            if begin.elapsed() > QUIESCE_TIMEOUT {
                return Ok(Err("the coordinator did not become idle".into()));
            }
            cluster.pause().await;
        };
        let groups = cluster.pin_all(pin).await?;
        if cluster.count_transactions().await? != calm {
            return Ok(Err("a transaction ran while groups were pinned".into()));
        }
        let missing = (0..GROUPS)
            .map(GroupId)
            .find(|group| !groups.contains_key(group));
        Ok(match missing {
            Some(group) => Err(format!("{group} has no confirmed leader")),
            None => Ok(Self { pin, groups }),
        })
    }
}
