//! The invariants of the coordinator's state. fsck, tests and simulations check them.
//!
//! fsck reads the parents page by page. Each page lists all running transactions, because the
//! fsck skips the inodes that they change. `eggs-fsck` checks the rules that involve coordinator
//! and shards.

use std::collections::{BTreeMap, BTreeSet};

use eggs_machine::{Fault, StoreRead, StoredNumber, from_bytes};
use eggs_proto::cdc::CdcOperation;
use eggs_proto::fsck::{CdcFsckPage, Finding, FindingCode, RunningTransaction};
use eggs_proto::shard::Replace;
use eggs_proto::{DEPTH_MAX, InodeId, LIST_ENTRIES_MAX, TransactionId};

use crate::outcomes::{self, RequestRecord};
use crate::transaction::{TargetLock, Transaction, TransactionPhase, TransactionStep};
use crate::{keys, state};

pub fn check_state(store: &dyn StoreRead) -> Result<Vec<Finding>, Fault> {
    let (mut after, mut findings) = (None, Vec::new());
    loop {
        let page = check_page(store, after, LIST_ENTRIES_MAX)?;
        findings.extend(page.findings);
        match page.parents.last() {
            Some((last, _)) if page.more => after = Some(*last),
            Some(_) | None => return Ok(findings),
        }
    }
}

/// Checks one page: the directories after `after`. The first page also checks all transactions.
pub fn check_page(
    store: &dyn StoreRead,
    after: Option<InodeId>,
    limit: u32,
) -> Result<CdcFsckPage, Fault> {
    let running = state::read_transactions(store, None, usize::MAX)?;
    let mut page = CdcFsckPage::default();
    if after.is_none() {
        check_transactions(store, &running, &mut page.findings)?;
    }
    let limit = limit.clamp(1, LIST_ENTRIES_MAX) as usize;
    let mut found = state::read_parents(store, after, limit + 1)?;
    page.more = found.len() > limit;
    found.truncate(limit);
    page.running = running
        .iter()
        .map(|(id, t)| describe_transaction(*id, t))
        .collect();
    // A new directory may be inside one that is being removed.
    let moving: BTreeSet<InodeId> = page.running.iter().flat_map(|t| t.inodes.clone()).collect();
    let mut known = BTreeSet::from([InodeId::ROOT]);
    for (dir, parent) in found {
        if !moving.contains(&dir) && !leads_to_root(store, dir, &mut known)? {
            let detail = format!("by way of {parent}");
            page.findings
                .push(Finding::new(FindingCode::ParentsLoop, detail).with_inode(dir));
        }
        page.parents.push((dir, parent));
    }
    Ok(page)
}

/// Follows the parents up to root, or to a directory that is known to lead there.
fn leads_to_root(
    store: &dyn StoreRead,
    dir: InodeId,
    known: &mut BTreeSet<InodeId>,
) -> Result<bool, Fault> {
    let (mut at, mut way) = (dir, Vec::new());
    while !known.contains(&at) {
        way.push(at);
        match state::read_parent(store, at)? {
            Some(parent) if way.len() <= DEPTH_MAX => at = parent,
            None if at.is_subdirectory() => break, // only its shard knows the way from here
            Some(_) | None => return Ok(false),
        }
    }
    known.extend(way);
    Ok(true)
}

/// The inodes that a transaction creates, moves, removes or replaces.
fn describe_transaction(transaction: TransactionId, record: &Transaction) -> RunningTransaction {
    // Only a new directory is named by the step alone.
    let of_step = match record.step {
        TransactionStep::Create { dir }
        | TransactionStep::Attach { dir }
        | TransactionStep::Abandon { dir } => Some(dir),
        _other => None,
    };
    let target = match record.target {
        TargetLock::Held(inode) => inode,
        TargetLock::NotHeld => None,
    };
    let requested = record.requested_inode();
    let all = [of_step, record.source, target, record.detached, requested];
    let inodes: BTreeSet<InodeId> = all.into_iter().flatten().collect();
    RunningTransaction {
        transaction,
        inodes: inodes.into_iter().collect(),
    }
}

/// Checks the number of transactions, the pending removals, and the records of requests.
fn check_transactions(
    store: &dyn StoreRead,
    running: &[(TransactionId, Transaction)],
    findings: &mut Vec<Finding>,
) -> Result<(), Fault> {
    let mut wrong = |detail: String| {
        findings.push(Finding::new(FindingCode::CoordinatorCounters, detail));
    };
    let begun = state::read_counter(store, keys::BEGUN)?;
    let ended = state::read_counter(store, keys::ENDED)?;
    if begun.checked_sub(ended) != Some(running.len() as u64) {
        let count = running.len();
        wrong(format!("{begun} begun, {ended} ended, {count} running"));
    }
    let mut leaving: BTreeMap<Vec<u8>, u64> = BTreeMap::new();
    for (id, transaction) in running {
        if outcomes::find_request(store, transaction.request)? != Some(RequestRecord::Running(*id))
        {
            wrong(format!("transaction {id} has no record of its request"));
        }
        if let Some(dir) = pending_removal_dir(transaction) {
            *leaving.entry(keys::inode(dir).to_vec()).or_default() += 1;
        }
    }
    let mut kept = BTreeMap::new();
    for (key, value) in state::read_rows(store, keys::LEAVING, &[], usize::MAX)? {
        let count = from_bytes::<StoredNumber>(&value);
        kept.insert(key, count.unwrap_or_default().0);
    }
    if kept != leaving {
        let (kept, found) = (kept.len(), leaving.len());
        wrong(format!(
            "{kept} directories have recorded pending removals, {found} were found, or their numbers differ"
        ));
    }
    Ok(())
}

/// The directory from which a committed transaction has yet to remove a name.
fn pending_removal_dir(transaction: &Transaction) -> Option<InodeId> {
    let decided = transaction.step.phase() == TransactionPhase::Commit;
    let source_stays = match &transaction.operation {
        CdcOperation::Rename { replace, .. } => *replace == Replace::Exchange,
        CdcOperation::Link { .. } | CdcOperation::SetAside { .. } => true,
        CdcOperation::MakeDirectory { .. }
        | CdcOperation::RemoveDirectory { .. }
        | CdcOperation::UndeleteDirectory { .. } => false,
    };
    let entry = transaction
        .source_entry()
        .filter(|_| decided && !source_stays)?;
    Some(entry.dir)
}

#[cfg(test)]
mod tests {
    use eggs_machine::{MemoryStore, Store as _, to_bytes};
    use eggs_proto::{InodeKind, ShardId};

    use super::*;

    fn dir(n: u64) -> InodeId {
        InodeId::new(InodeKind::Directory, ShardId(1), n)
    }

    fn codes(store: &MemoryStore) -> Vec<FindingCode> {
        let findings = check_state(store).expect("no fault");
        findings.iter().map(|finding| finding.code).collect()
    }

    #[test]
    fn parents_lead_to_the_root() {
        let mut store = MemoryStore::default();
        state::set_parent(&mut store, dir(1), InodeId::ROOT);
        state::set_parent(&mut store, dir(2), dir(1));
        assert_eq!(codes(&store), []);
        state::set_parent(&mut store, dir(1), dir(2));
        assert_eq!(codes(&store), [FindingCode::ParentsLoop; 2]);
        state::remove_parent(&mut store, dir(1));
        assert_eq!(codes(&store), [FindingCode::ParentsLoop]);
    }

    #[test]
    fn transactions_and_leaving_names_are_counted() {
        let mut store = MemoryStore::default();
        let three = to_bytes(&StoredNumber(3));
        store.put(keys::COUNTERS, keys::BEGUN, &three);
        assert_eq!(codes(&store), [FindingCode::CoordinatorCounters]);
        store.put(keys::COUNTERS, keys::ENDED, &three);
        assert_eq!(codes(&store), []);
        state::add_removal(&mut store, dir(1)).expect("no fault");
        assert_eq!(codes(&store), [FindingCode::CoordinatorCounters]);
    }

    #[test]
    fn a_long_list_comes_in_pages() {
        let mut store = MemoryStore::default();
        for n in 1..10 {
            state::set_parent(&mut store, dir(n), InodeId::ROOT);
        }
        let (mut after, mut seen) = (None, 0);
        loop {
            let page = check_page(&store, after, 4).expect("no fault");
            seen += page.parents.len();
            after = page.parents.last().map(|(last, _)| *last);
            if !page.more {
                break;
            }
        }
        assert_eq!(seen, 9);
    }

    #[test]
    fn parent_fix_needs_the_known_parent_and_makes_no_loop() {
        use crate::{CdcAnswer, CdcCommand, CdcMachine};
        use eggs_machine::{ApplyContext, Outcome, StateMachine as _};
        use eggs_proto::Refusal;
        let mut store = MemoryStore::default();
        state::set_parent(&mut store, dir(1), InodeId::ROOT);
        state::set_parent(&mut store, dir(2), dir(1));
        let mut fix = |dir, known, parent| {
            let command = CdcCommand::FixParent { dir, known, parent }.encode();
            let context = ApplyContext::at(eggs_proto::Time(1));
            match CdcMachine.apply(&mut store, context, &command) {
                Ok(Outcome::Accepted(bytes)) => match CdcAnswer::decode(&bytes) {
                    Some(CdcAnswer::Fixed(answer)) => answer,
                    other => panic!("{other:?}"),
                },
                other => panic!("{other:?}"),
            }
        };
        let root = Some(InodeId::ROOT);
        assert_eq!(fix(dir(2), None, root), Err(Refusal::Changed));
        assert_eq!(fix(dir(1), root, Some(dir(2))), Err(Refusal::Loop));
        for _ in 0..2 {
            assert_eq!(fix(dir(2), Some(dir(1)), root), Ok(()));
            assert_eq!(fix(dir(3), None, Some(dir(1))), Ok(()));
            assert_eq!(fix(dir(1), root, None), Ok(()));
        }
        assert_eq!(state::read_parent(&store, dir(2)).expect("no fault"), root);
        assert_eq!(state::read_parent(&store, dir(1)).expect("no fault"), None);
    }
}
