use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use eggs_machine::{Changes, Scan, ScanDirection, StoreRead as _};
use eggs_proto::GroupId;

use super::load::{BUSY_READ, IDLE_ROUNDS};
use super::*;
use crate::storage::state::group_cache::RowCounts;
use crate::storage::state::{GroupReader, GroupView};
use crate::storage::tests::{TABLES, log_id, open_state};

/// Writes a row to every table and flushes, `times` times.
fn flush(state: &StateDb, times: u64) {
    for n in 0..times {
        let mut changes = Changes::default();
        for table in TABLES.map(|spec| spec.table).into_iter().chain([REPLIES]) {
            changes.set(table, &n.to_be_bytes(), Some(b"row"));
        }
        state
            .append_changes(GroupId(7), changes, log_id(n))
            .unwrap();
        state.flush_blocking().unwrap();
    }
}

/// Waits for a compaction, which RocksDB runs in the background without a notification.
fn eventually(what: &str, mut is_so: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_so() {
        assert!(began.elapsed() < Duration::from_secs(60), "{what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn compaction_waits_for_many_files_or_idle_time() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    let tables = TABLES.map(|spec| spec.table);
    let (early, late) = (
        tables.map(TriggerChange::Early),
        tables.map(TriggerChange::Late),
    );
    flush(&state, FILES_WHEN_IDLE - 1);
    assert_eq!(state.trigger_changes(true), [], "not worth it");
    flush(&state, FILES_WHEN_BUSY - FILES_WHEN_IDLE);
    assert_eq!(state.level0_files(tables[0]), FILES_WHEN_BUSY - 1);
    assert_eq!(state.trigger_changes(false), []);
    assert_eq!(state.trigger_changes(true), early);
    early
        .into_iter()
        .for_each(|change| state.apply_change(change).unwrap());
    // After the compaction, the high trigger returns, although the load is still low.
    eventually("merged", || state.trigger_changes(true) == late);
    late.into_iter()
        .for_each(|change| state.apply_change(change).unwrap());
    assert_eq!(
        (state.trigger_changes(true), state.trigger_changes(false)),
        (vec![], vec![])
    );
    let left = state.level0_files(tables[0]);
    assert!(left < FILES_WHEN_IDLE);
    flush(&state, FILES_WHEN_IDLE - left);
    // The trigger changes only once the load is low.
    assert_eq!(state.trigger_changes(true), early);
    flush(&state, FILES_WHEN_BUSY - 1 - state.level0_files(tables[0]));
    assert_eq!(state.level0_files(tables[0]), FILES_WHEN_BUSY - 1);
    flush(&state, 1);
    // RocksDB compacts small files with each other, so some may stay.
    eventually("merged", || state.level0_files(tables[0]) < FILES_WHEN_BUSY);
}

#[test]
fn early_compaction_stops_under_load() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    let table = TABLES[0].table;
    state.compacted_early.lock().insert(table);
    flush(&state, FILES_WHEN_IDLE);
    assert!(
        !state
            .trigger_changes(true)
            .contains(&TriggerChange::Late(table)),
        "not yet"
    );
    assert_eq!(state.trigger_changes(false), [TriggerChange::Late(table)]);
}

#[tokio::test]
async fn idle_node_compacts_and_then_restores_its_triggers() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    let table = TABLES[0].table;
    flush(&state, FILES_WHEN_BUSY - 1);
    let mut compaction = CompactionPolicy::default();
    for _ in 1..IDLE_ROUNDS {
        compaction.adjust_triggers(&state);
    }
    assert!(compaction.changing.is_none(), "not calm yet");
    compaction.adjust_triggers(&state);
    compaction.changing.take().unwrap().await.unwrap();
    assert!(state.compacted_early.lock().contains(&table));
    let late = TABLES.map(|spec| TriggerChange::Late(spec.table));
    eventually("merged", || state.trigger_changes(true) == late);
    compaction.adjust_triggers(&state);
    compaction.changing.take().unwrap().await.unwrap();
    assert!(state.compacted_early.lock().is_empty());
}

#[tokio::test]
async fn heavy_reads_delay_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    flush(&state, FILES_WHEN_BUSY - 1);
    let mut compaction = CompactionPolicy::default();
    let slot = state.slot(GroupId(7));
    let read = |times: u64| {
        for _ in 0..times {
            let reader = GroupReader::new(&state, GroupId(7), &slot);
            reader.get(TABLES[0].table, b"row").unwrap();
            reader.get(TABLES[0].table, b"another").unwrap();
        }
    };
    for _ in 0..2 * IDLE_ROUNDS {
        read(BUSY_READ);
        compaction.adjust_triggers(&state);
    }
    assert!(compaction.changing.is_none(), "somebody waits");
    for _ in 0..IDLE_ROUNDS {
        read(BUSY_READ - 1);
        compaction.adjust_triggers(&state);
    }
    compaction.changing.take().unwrap().await.unwrap();
}

#[test]
fn load_is_counted_in_rows() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    let mut changes = Changes::default();
    for key in 0..30u8 {
        changes.set(TABLES[0].table, &[key], Some(b"row"));
    }
    state
        .append_changes(GroupId(7), changes.clone(), log_id(1))
        .unwrap();
    state
        .append_changes(GroupId(9), changes, log_id(1))
        .unwrap();
    let (changed, read) = (60, 0);
    assert_eq!(state.row_counts(), RowCounts { changed, read });
    let keys: Vec<Vec<u8>> = (0..30u8).map(|key| vec![key]).collect();
    let slot = state.slot(GroupId(9));
    let reader = GroupReader::new(&state, GroupId(9), &slot);
    assert_eq!(reader.get_many(TABLES[0].table, &keys).unwrap().len(), 30);
    let read = 31;
    assert_eq!(state.row_counts(), RowCounts { changed, read });
}

#[test]
fn idle_compaction_skips_reply_tables() {
    let dir = tempfile::tempdir().unwrap();
    let state = open_state(dir.path());
    flush(&state, FILES_WHEN_IDLE);
    assert_eq!(state.level0_files(REPLIES), FILES_WHEN_IDLE);
    assert!(
        !state
            .trigger_changes(true)
            .contains(&TriggerChange::Early(REPLIES))
    );
    assert!(
        state
            .trigger_changes(true)
            .contains(&TriggerChange::Early(TABLES[0].table))
    );
}

#[tokio::test]
async fn scans_cross_runs_of_deleted_rows_and_have_them_compacted() {
    const ROWS: u64 = 30_000;
    let dir = tempfile::tempdir().unwrap();
    let (state, table) = (open_state(dir.path()), TABLES[0].table);
    let kept = [5, 6, 10_000, 20_000];
    for (index, value) in [(1, Some(&b"row"[..])), (2, None)] {
        let mut changes = Changes::default();
        for number in (0..ROWS).filter(|it| value.is_some() || !kept.contains(it)) {
            changes.set(table, &number.to_be_bytes(), value);
        }
        state
            .append_changes(GroupId(7), changes, log_id(index))
            .unwrap();
        state.flush_blocking().unwrap();
    }
    let scan = |direction| {
        let (mut found, scan) = (Vec::new(), Scan::forward(table, &[], None));
        let view = GroupView::capture(&state, GroupId(7));
        let visit = &mut |key: &[u8], _: &[u8]| {
            found.push(u64::from_be_bytes(key.try_into().unwrap()));
            ControlFlow::Continue(())
        };
        view.scan(Scan { direction, ..scan }, visit).unwrap();
        found
    };
    let stored_rows = || -> u64 {
        let files = state.db.live_files().unwrap();
        files.iter().map(|file| file.num_entries).sum()
    };
    assert!(stored_rows() > ROWS);
    assert_eq!(scan(ScanDirection::Backward), [20_000, 10_000, 6, 5]);
    let mut runs = RunCompactor::default();
    eventually("compacted", || {
        assert_eq!(scan(ScanDirection::Forward), kept);
        runs.compact_next(&state, true);
        stored_rows() < 20
    });
}
