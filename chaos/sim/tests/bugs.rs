//! Deliberate bugs, each of which the simulation must see. Needs the feature `bugs`:
//! `make test STAGES=sim-bugs`.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use eggs_machine::bugs::{Bug, plant, set_impurity};
use eggs_sim::{Config, Workload, determinism, record, run, shrink};

/// Most seeds tried for each bug. Any change of requests changes which seed meets a rare one.
const SEEDS: u64 = 40;

fn hidden_counter() -> u64 {
    static COUNTER: AtomicU64 = AtomicU64::new(0);
    u64::from(COUNTER.fetch_add(1, Ordering::Relaxed).is_multiple_of(7))
}

fn clock() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    now.map_or(0, |now| u64::from(now.subsec_nanos()) % 3)
}

fn hash_order() -> u64 {
    RandomState::new().hash_one("anything") % 2
}

fn impurity_of(bug: Bug) -> fn() -> u64 {
    match bug {
        Bug::HiddenCounter => hidden_counter,
        Bug::ClockRead => clock,
        Bug::HashOrder => hash_order,
        _ => || 0,
    }
}

fn workload_of(bug: Bug) -> Workload {
    match bug {
        Bug::HeldFileExpires
        | Bug::CatalogLeaseNotAwaited
        | Bug::HoldStaysWithFile
        | Bug::SharedEntryReleased
        | Bug::ChangedFileNotDirty
        | Bug::ChangeAfterCutForgotten
        | Bug::ExtendRewritesHeld => Workload::Snapshots,
        _ => Workload::Files,
    }
}

/// What the simulation says about a bug, and after how many seeds.
fn hunt(bug: Bug, seconds: u64) -> Option<(u64, String)> {
    set_impurity(impurity_of(bug));
    plant(Some(bug));
    let caught = (1..=SEEDS).find_map(|seed| {
        let config = Config {
            workload: workload_of(bug),
            ..Config::new(seed, seconds)
        };
        // A debug assertion may meet the bug before the checks of the simulation do. Such a seed
        // says nothing about them.
        let report = std::panic::catch_unwind(|| run(&config)).ok()?;
        report.wrong.map(|what| (seed, what))
    });
    plant(None);
    caught
}

macro_rules! bugs {
    ($($name:ident: $bug:ident, $seconds:expr;)*) => {
        const LISTED: &[Bug] = &[$(Bug::$bug),*];
        $(
            #[test]
            fn $name() {
                match hunt(Bug::$bug, $seconds) {
                    Some((seed, what)) => println!("caught by seed {seed}: {what}"),
                    None => panic!("{:?} was not seen in {SEEDS} seeds", Bug::$bug),
                }
            }
        )*
    };
}

bugs! {
    reply_before_commit: ReplyBeforeCommit, 120;
    dedup_record_lost: DedupRecordLost, 120;
    time_runs_backwards: TimeRunsBackwards, 120;
    steady_time_follows_date: SteadyTimeFollowsDate, 120;
    latest_clock_wins: LatestClockWins, 120;
    version_older_than_replaced: VersionOlderThanReplaced, 120;
    lock_leaked_on_abort: LockLeakedOnAbort, 120;
    rollback_with_wrong_creation_time: RollbackWithWrongCreationTime, 120;
    expired_transient_publishable: ExpiredTransientPublishable, 120;
    unlink_ignores_ownership: UnlinkIgnoresOwnership, 120;
    collect_ignores_ownership: CollectIgnoresOwnership, 120;
    proof_of_another_block_accepted: ProofOfAnotherBlockAccepted, 120;
    loop_check_before_commit: LoopCheckBeforeCommit, 300;
    cursor_that_skips: CursorThatSkips, 120;
    usage_counted_twice: UsageCountedTwice, 120;
    carrier_not_updated: CarrierNotUpdated, 120;
    carried_twice: CarriedTwice, 120;
    garbage_erased_forgotten: GarbageErasedForgotten, 60;
    garbage_record_dropped: GarbageRecordDropped, 120;
    stale_report_applied: StaleReportApplied, 120;
    version_collected_too_young: VersionCollectedTooYoung, 120;
    pending_blocks_forgotten: PendingBlocksForgotten, 120;
    destroy_without_deadline: DestroyWithoutDeadline, 120;
    unlink_ignores_lock: UnlinkIgnoresLock, 120;
    reader_ignores_lock: ReaderIgnoresLock, 120;
    detach_ignores_entries: DetachIgnoresEntries, 120;
    replaced_file_not_owned: ReplacedFileNotOwned, 120;
    parent_not_noted: ParentNotNoted, 120;
    ancestors_not_traced: AncestorsNotTraced, 240;
    refusal_leaves_traces: RefusalLeavesTraces, 120;
    tombstone_forgotten: TombstoneForgotten, 120;
    xattr_mode_ignored: XattrModeIgnored, 120;
    xattrs_outlive_inode: XattrsOutliveInode, 120;
    totals_reported_twice: TotalsReportedTwice, 120;
    old_totals_taken: OldTotalsTaken, 120;
    moved_totals_forgotten: MovedTotalsForgotten, 120;
    changed_totals_settled: ChangedTotalsSettled, 120;
    heartbeat_counts_for_dead_disks: HeartbeatCountsForDeadDisks, 120;
    outage_counts_as_silence: OutageCountsAsSilence, 120;
    disk_taken_twice: DiskTakenTwice, 120;
    last_name_takes_file: LastNameTakesFile, 120;
    first_reference_takes_file: FirstReferenceTakesFile, 120;
    outdated_base_accepted: OutdatedBaseAccepted, 120;
    append_loses_tail: AppendLosesTail, 120;
    draft_destroyed: DraftDestroyed, 120;
    conflicting_lock_granted: ConflictingLockGranted, 120;
    lease_not_awaited: LeaseNotAwaited, 120;
    file_lease_not_awaited: FileLeaseNotAwaited, 600;
    leased_range_too_wide: LeasedRangeTooWide, 120;
    shared_lease_not_awaited: SharedLeaseNotAwaited, 600;
    catalog_lease_not_awaited: CatalogLeaseNotAwaited, 600;
    path_lease_not_awaited: PathLeaseNotAwaited, 600;
    long_lease_forgotten: LongLeaseForgotten, 300;
    draft_not_recalled: DraftNotRecalled, 120;
    shared_blocks_discarded: SharedBlocksDiscarded, 120;
    outdated_conversion_accepted: OutdatedConversionAccepted, 120;
    converted_space_not_counted: ConvertedSpaceNotCounted, 120;
    sharers_not_repaired: SharersNotRepaired, 120;
    unanswered_step_done: UnansweredStepDone, 120;
    lost_report_settled: LostReportSettled, 120;
    unknown_size_forgotten: UnknownSizeForgotten, 120;
    registration_not_repeated: RegistrationNotRepeated, 120;
    missing_blocks_not_repaired: MissingBlocksNotRepaired, 120;
    silence_in_old_map: SilenceInOldMap, 120;
    old_transactions_dropped: OldTransactionsDropped, 120;
    held_file_expires: HeldFileExpires, 120;
    hold_stays_with_file: HoldStaysWithFile, 120;
    shared_entry_released: SharedEntryReleased, 120;
    extend_rewrites_held: ExtendRewritesHeld, 120;
    changed_file_not_dirty: ChangedFileNotDirty, 120;
    change_after_cut_forgotten: ChangeAfterCutForgotten, 120;
    hidden_counter_is_seen: HiddenCounter, 60;
    clock_read_is_seen: ClockRead, 60;
    hash_order_is_seen: HashOrder, 60;
}

#[test]
fn every_planted_bug_has_a_test() {
    let listed: BTreeSet<Bug> = LISTED.iter().copied().collect();
    assert_eq!(listed, Bug::ALL.iter().copied().collect());
}

/// The suite of `tests/sim/determinism.rs` alone must see what makes a machine depend on the world.
#[test]
fn the_determinism_suite_sees_impurity() {
    for bug in [Bug::HiddenCounter, Bug::ClockRead, Bug::HashOrder] {
        plant(None);
        let logs = record(&Config::new(1, 30));
        set_impurity(impurity_of(bug));
        plant(Some(bug));
        let seen = logs.iter().any(|log| determinism::check(log, 0).is_err());
        plant(None);
        assert!(seen, "{bug:?} was not seen");
    }
}

/// What is left of a failing run still fails, and is short enough to be read.
#[test]
fn failing_run_is_shrunk() {
    plant(Some(Bug::DetachIgnoresEntries));
    let whole = Config::new(1, 120);
    let mut runs = 0;
    let smaller = shrink(&whole, &mut || {
        runs += 1;
        runs < 2000
    });
    let (smaller, wrong) = smaller.expect("the run fails");
    let again = run(&smaller);
    plant(None);
    assert_eq!(again.wrong, Some(wrong));
    let items = smaller.only.as_ref().map_or(usize::MAX, BTreeSet::len);
    assert!(items <= 12, "{items} items are left");
    assert!(smaller.repeat().contains("--only "));
}

#[test]
fn run_without_a_planted_bug_passes() {
    plant(None);
    let report = run(&Config::new(1, 60));
    assert_eq!(report.wrong, None);
}
