//! Reports of damaged blocks on one disk, and the confirmed ones among them.
//!
//! A client reports a damaged block. The disk checks the block when idle. If the block is damaged,
//! the report stays until repair erases the block. Reports are not stored on the disk, because the
//! next reader of the block repeats them.
//!
//! The module is pure apart from its lock: time is an argument.
//!
//! **Invariant:** only damage that the disk itself confirmed is remembered. The owner of the block
//! is the client's claim.
//!
//! **Invariant:** the numbers of damaged, intact and pending blocks are bounded. No block is
//! checked twice within [`REST`]. So reports cost a disk little, even malicious ones.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eggs_proto::{BlockId, InodeId};
use parking_lot::Mutex;

/// Most damaged blocks of a disk. Further ones wait until some are repaired or fetched.
const DAMAGED_MAX: usize = 64;
/// Damage of this age makes room for new reports. The collector has marked it in the metadata by
/// then, and a block that cannot be repaired is never erased.
const FETCHED: Duration = Duration::from_secs(20);
/// Most owners of one block. With a single one, a false report could hide the true owner.
const PLACES_MAX: usize = 4;
/// Most blocks with a running or pending check.
const CHECKS_MAX: usize = 16;
/// Most blocks that are exempt from checks.
const RESTING_MAX: usize = 1024;
/// How long a block is exempt after a check that found no damage.
const REST: Duration = Duration::from_secs(60);
/// Age at which damage is forgotten. The block may have lost its owner.
const REMEMBERED: Duration = Duration::from_secs(600);

/// The owner of a block, as a client claims: a file and the first byte of its extent.
pub(crate) type BlockOwner = (InodeId, u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CheckResult {
    Intact,
    /// The block is damaged, missing or unreadable.
    Damaged,
    /// The check failed for another reason.
    Unknown,
}

#[derive(Debug)]
pub(crate) enum ReportDecision {
    /// The block is known already, or was checked recently.
    Known,
    TooMany,
    /// The caller has to check the block.
    Check(PendingCheck),
}

/// Reports of damage on one disk. Clones share one state.
#[derive(Clone, Debug, Default)]
pub(crate) struct DamageReports(Arc<Mutex<ReportState>>);

#[derive(Debug, Default)]
struct ReportState {
    damaged: BTreeMap<BlockId, KnownDamage>,
    checking: BTreeMap<BlockId, Vec<BlockOwner>>,
    /// Blocks exempt from checks, and until when.
    resting: BTreeMap<BlockId, Instant>,
}

#[derive(Debug)]
struct KnownDamage {
    since: Instant,
    owners: Vec<BlockOwner>,
}

/// A block that needs a check. If dropped without a result, the block may be reported again at
/// once.
#[derive(Debug)]
pub(crate) struct PendingCheck {
    damage: DamageReports,
    block: BlockId,
}

impl DamageReports {
    /// Takes a client's report of a damaged block.
    pub(crate) fn receive_report(
        &self,
        block: BlockId,
        owner: BlockOwner,
        now: Instant,
    ) -> ReportDecision {
        let mut state = self.0.lock();
        state.forget_expired(now);
        if let Some(owners) = state.owners_mut(block) {
            remember_owner(owners, owner);
            return ReportDecision::Known;
        }
        if state.resting.contains_key(&block) {
            return ReportDecision::Known;
        }
        let checking = state.checking.len();
        if state.damaged.len() + checking >= DAMAGED_MAX {
            let is_new = |known: &KnownDamage| now.saturating_duration_since(known.since) < FETCHED;
            state.damaged.retain(|_, known| is_new(known));
        }
        if checking >= CHECKS_MAX || state.damaged.len() + checking >= DAMAGED_MAX {
            return ReportDecision::TooMany;
        }
        state.checking.insert(block, vec![owner]);
        drop(state);
        let damage = self.clone();
        ReportDecision::Check(PendingCheck { damage, block })
    }

    /// Forgets a block that was erased.
    pub(crate) fn forget_block(&self, block: BlockId) {
        self.0.lock().damaged.remove(&block);
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().damaged.len()
    }

    /// All damaged blocks with each of their owners.
    pub(crate) fn list_damaged(&self, now: Instant) -> Vec<(BlockId, BlockOwner)> {
        let mut state = self.0.lock();
        state.forget_expired(now);
        let blocks = state.damaged.iter();
        blocks
            .flat_map(|(block, known)| known.owners.iter().map(|owner| (*block, *owner)))
            .collect()
    }
}

impl PendingCheck {
    pub(crate) const fn block(&self) -> BlockId {
        self.block
    }

    pub(crate) fn record_result(self, finding: CheckResult, now: Instant) {
        let mut state = self.damage.0.lock();
        let owners = state.checking.remove(&self.block).unwrap_or_default();
        match finding {
            CheckResult::Damaged => {
                let since = now;
                state
                    .damaged
                    .insert(self.block, KnownDamage { since, owners });
            }
            CheckResult::Intact | CheckResult::Unknown => {
                if state.resting.len() < RESTING_MAX {
                    state.resting.insert(self.block, now + REST);
                }
            }
        }
    }
}

impl Drop for PendingCheck {
    fn drop(&mut self) {
        self.damage.0.lock().checking.remove(&self.block);
    }
}

impl ReportState {
    /// The owners of a damaged or pending block.
    fn owners_mut(&mut self, block: BlockId) -> Option<&mut Vec<BlockOwner>> {
        let Self {
            damaged, checking, ..
        } = self;
        let known = damaged.get_mut(&block).map(|known| &mut known.owners);
        known.or_else(|| checking.get_mut(&block))
    }

    fn forget_expired(&mut self, now: Instant) {
        let fresh = |known: &KnownDamage| now.saturating_duration_since(known.since) < REMEMBERED;
        self.damaged.retain(|_, known| fresh(known));
        self.resting.retain(|_, until| *until > now);
    }
}

/// Adds an owner; the oldest one makes room.
fn remember_owner(owners: &mut Vec<BlockOwner>, owner: BlockOwner) {
    if owners.contains(&owner) {
        return;
    }
    if owners.len() >= PLACES_MAX {
        owners.remove(0);
    }
    owners.push(owner);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn owner(offset: u64) -> BlockOwner {
        (InodeId::ROOT, offset)
    }

    fn look(damage: &DamageReports, block: u64, now: Instant) -> PendingCheck {
        match damage.receive_report(BlockId(block), owner(0), now) {
            ReportDecision::Check(checking) => checking,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn only_confirmed_damage_is_listed_until_erased() {
        let (damage, now) = (DamageReports::default(), Instant::now());
        let (bad, good) = (look(&damage, 1, now), look(&damage, 2, now));
        assert_eq!(damage.list_damaged(now), []);
        bad.record_result(CheckResult::Damaged, now);
        good.record_result(CheckResult::Intact, now);
        assert_eq!(damage.list_damaged(now), [(BlockId(1), owner(0))]);
        damage.forget_block(BlockId(1));
        assert_eq!((damage.list_damaged(now), damage.len()), (vec![], 0));
    }

    #[test]
    fn duplicate_reports_cause_one_check() {
        let (damage, now) = (DamageReports::default(), Instant::now());
        let receive = |block, now| damage.receive_report(BlockId(block), owner(0), now);
        let checking = look(&damage, 1, now);
        assert!(matches!(receive(1, now), ReportDecision::Known));
        checking.record_result(CheckResult::Intact, now);
        assert!(matches!(receive(1, now), ReportDecision::Known));
        look(&damage, 1, now + REST).record_result(CheckResult::Damaged, now + REST);
        assert!(matches!(receive(1, now + REST * 2), ReportDecision::Known));
        // Given up before its turn.
        drop(look(&damage, 2, now));
        drop(look(&damage, 2, now));
        // What was not repaired is looked at anew.
        look(&damage, 1, now + REST + REMEMBERED).record_result(CheckResult::Intact, now);
        assert_eq!(damage.len(), 0);
    }

    #[test]
    fn false_report_does_not_hide_the_true_owner() {
        let (damage, now) = (DamageReports::default(), Instant::now());
        let checking = look(&damage, 1, now);
        assert!(matches!(
            damage.receive_report(BlockId(1), owner(1), now),
            ReportDecision::Known
        ));
        checking.record_result(CheckResult::Damaged, now);
        for offset in 2..100 {
            damage.receive_report(BlockId(1), owner(offset), now);
        }
        damage.receive_report(BlockId(1), owner(7), now);
        let owners: Vec<u64> = damage
            .list_damaged(now)
            .iter()
            .map(|(_, owner)| owner.1)
            .collect();
        assert_eq!(owners, [97, 98, 99, 7]);
    }

    #[test]
    fn damage_table_is_bounded() {
        let (damage, now) = (DamageReports::default(), Instant::now());
        let mut checking: Vec<_> = (0..CHECKS_MAX as u64)
            .map(|block| look(&damage, block, now))
            .collect();
        let receive = |block, now| damage.receive_report(BlockId(block), owner(0), now);
        assert!(matches!(receive(1000, now), ReportDecision::TooMany));
        checking.clear();
        for block in 0..DAMAGED_MAX as u64 {
            look(&damage, block, now).record_result(CheckResult::Damaged, now);
        }
        assert!(matches!(receive(1000, now), ReportDecision::TooMany));
        damage.forget_block(BlockId(0));
        look(&damage, 1000, now).record_result(CheckResult::Unknown, now);
        for block in 1001..1001 + 2 * RESTING_MAX as u64 {
            look(&damage, block, now).record_result(CheckResult::Intact, now);
        }
        assert!(damage.0.lock().resting.len() <= RESTING_MAX);
    }

    #[test]
    fn blocks_that_cannot_be_repaired_make_room_for_new_reports() {
        let (damage, now) = (DamageReports::default(), Instant::now());
        for block in 0..DAMAGED_MAX as u64 {
            look(&damage, block, now).record_result(CheckResult::Damaged, now);
        }
        let decision = damage.receive_report(BlockId(1000), owner(0), now + FETCHED);
        assert!(matches!(decision, ReportDecision::Check(_)));
    }
}
