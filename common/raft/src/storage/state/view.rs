//! The rows of one group in the state store, with the write buffer on top.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::storage::kv::{DB, ReadOptions, SnapshotWithThreadMode, is_incomplete};
use eggs_machine::{Fault, Over, Scan, ScanDirection, StoreRead, Table, Visit};
use eggs_proto::GroupId;

use super::StateDb;
use super::compaction::RUN_ROWS_MIN;
use super::db::INSTALLING;
use super::group_cache::GroupCache;
use super::write_buffer::WriteBuffer;
use crate::LOG_COUNTERS;

/// A scan that takes longer than this for each row has lost time at deleted ones.
const ROW_TIME: Duration = Duration::from_micros(10);
/// The range that a scan reports ends after so many rows, so that its compaction stays small.
const REPORTED_ROWS_MAX: u32 = 2048;

/// A view of one group's tables: a snapshot, or the newest rows.
pub(crate) struct GroupView<'a> {
    state: &'a StateDb,
    group: GroupId,
    pending: Arc<WriteBuffer>,
    /// `None` for the newest rows.
    snapshot: Option<StoreSnapshot<'a>>,
}

/// A snapshot of the store. The fields are dropped in order: the options refer to the snapshot.
struct StoreSnapshot<'a> {
    options: ReadOptions,
    snapshot: SnapshotWithThreadMode<'a, DB>,
}

impl<'a> GroupView<'a> {
    /// The newest rows. Only for the task that changes the group, which drops the view before its
    /// next write.
    pub(crate) fn newest(state: &'a StateDb, group: GroupId) -> Self {
        let pending = Arc::clone(&state.slot(group).lock().pending);
        Self {
            state,
            group,
            pending,
            snapshot: None,
        }
    }

    /// A snapshot of the current state.
    pub(crate) fn capture(state: &'a StateDb, group: GroupId) -> Self {
        Self::capture_locked(state, group, &state.slot(group).lock())
    }

    /// A snapshot of the current state. The caller holds the group's lock, so no rows move from
    /// the buffer to the store meanwhile.
    pub(super) fn capture_locked(state: &'a StateDb, group: GroupId, recent: &GroupCache) -> Self {
        let snapshot = state.db.snapshot();
        let mut options = ReadOptions::default();
        options.set_snapshot(&snapshot);
        Self {
            state,
            group,
            pending: Arc::clone(&recent.pending),
            snapshot: Some(StoreSnapshot { options, snapshot }),
        }
    }

    pub(super) const fn state(&self) -> &'a StateDb {
        self.state
    }

    fn options(&self) -> &ReadOptions {
        let snapshot = self.snapshot.as_ref();
        snapshot.map_or(&self.state.newest, |snapshot| &snapshot.options)
    }

    /// Options for a scan; the caller sets the bounds.
    fn scan_options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        if let Some(snapshot) = &self.snapshot {
            options.set_snapshot(&snapshot.snapshot);
        }
        options
    }
}

/// The key of a row, with the group's prefix.
pub(crate) fn group_key(group: GroupId, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(2 + key.len());
    full.extend_from_slice(&group.0.to_be_bytes());
    full.extend_from_slice(key);
    full
}

/// The first key after all keys of a group.
pub(crate) fn group_end(group: GroupId) -> Result<[u8; 2], Fault> {
    let next = group.0.checked_add(1).map(u16::to_be_bytes);
    next.ok_or_else(|| Fault::Store("the last group number is reserved".into()))
}

/// The rows in the store, without the write buffer.
struct StoredRows<'v, 'a>(&'v GroupView<'a>);

impl StoreRead for StoredRows<'_, '_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        let view = self.0;
        let key = group_key(view.group, key);
        view.state
            .db
            .get_cf_opt(view.state.family(table)?, key, view.options())
            .map_err(store_fault)
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        let view = self.0;
        let keys: Vec<_> = keys.iter().map(|key| group_key(view.group, key)).collect();
        let sorted = keys.is_sorted();
        let family = view.state.family(table)?;
        let found = view
            .state
            .db
            .batched_multi_get_cf_opt(family, &keys, sorted, view.options());
        let owned = |value: Option<_>| value.map(|value| AsRef::<[u8]>::as_ref(&value).to_vec());
        let found = found.into_iter().map(|value| value.map(owned));
        found.collect::<Result<_, _>>().map_err(store_fault)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        if scan.until.is_some_and(|until| until <= scan.from) {
            return Ok(());
        }
        let view = self.0;
        let until = match scan.until {
            Some(until) => group_key(view.group, until),
            None => group_end(view.group)?.to_vec(),
        };
        let mut left = [group_key(view.group, scan.from), until];
        while !self.scan_keys(scan, &mut left, RUN_ROWS_MIN, visit)? {
            if self.scan_past_run(scan, &mut left, visit)? {
                break;
            }
        }
        Ok(())
    }
}

impl StoredRows<'_, '_> {
    /// Steps over the run of deleted rows at the start of `left`, visits a limited number of rows,
    /// and reports their range. Returns true if the scan has ended.
    fn scan_past_run(
        &self,
        scan: Scan<'_>,
        left: &mut [Vec<u8>; 2],
        visit: &mut Visit<'_>,
    ) -> Result<bool, Fault> {
        let (began, mut met) = (Instant::now(), left.clone());
        let mut rows = 0;
        self.scan_keys(scan, left, 0, &mut |key, value| {
            visit(key, value)?;
            rows += 1;
            match rows < REPORTED_ROWS_MAX {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            }
        })?;
        match scan.direction {
            ScanDirection::Forward => met[1].clone_from(&left[0]),
            ScanDirection::Backward => met[0].clone_from(&left[1]),
        }
        let lost = began.elapsed().saturating_sub(ROW_TIME * rows);
        self.0.state.deleted_runs.report(scan.table, met, lost);
        Ok(rows < REPORTED_ROWS_MAX)
    }

    /// Visits the rows from one key of the store until before another, and takes those that it has
    /// passed out of that range. Returns false if it has given up at a run of `deleted_max` deleted
    /// rows. With zero, it never does.
    fn scan_keys(
        &self,
        scan: Scan<'_>,
        [from, until]: &mut [Vec<u8>; 2],
        deleted_max: u64,
        visit: &mut Visit<'_>,
    ) -> Result<bool, Fault> {
        let view = self.0;
        let mut options = view.scan_options();
        options.set_iterate_lower_bound(from.clone());
        options.set_iterate_upper_bound(until.clone());
        options.set_max_skippable_internal_keys(deleted_max);
        let family = view.state.family(scan.table)?;
        let mut iterator = view.state.db.raw_iterator_cf_opt(family, options);
        match scan.direction {
            ScanDirection::Forward => iterator.seek_to_first(),
            ScanDirection::Backward => iterator.seek_to_last(),
        }
        while let Some((full, value)) = iterator.item() {
            let (passed, successor): (_, &[u8]) = match scan.direction {
                ScanDirection::Forward => (&mut *from, &[0]),
                ScanDirection::Backward => (&mut *until, &[]),
            };
            passed.clear();
            passed.extend_from_slice(full);
            passed.extend_from_slice(successor);
            let key = full
                .get(2..)
                .ok_or_else(|| Fault::Damaged("a key without a group".into()))?;
            if visit(key, value).is_break() {
                return Ok(true);
            }
            match scan.direction {
                ScanDirection::Forward => iterator.next(),
                ScanDirection::Backward => iterator.prev(),
            }
        }
        match (iterator.status(), scan.direction) {
            (Err(cause), _) if is_incomplete(&cause) && deleted_max > 0 => return Ok(false),
            (Err(cause), _) => return Err(store_fault(cause)),
            (Ok(()), ScanDirection::Forward) => from.clone_from(until),
            (Ok(()), ScanDirection::Backward) => until.clone_from(from),
        }
        Ok(true)
    }
}

impl StoreRead for GroupView<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, Fault> {
        Over::new(&StoredRows(self), &self.pending.changes).get(table, key)
    }

    fn get_many(&self, table: Table, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Fault> {
        (LOG_COUNTERS.scanned_rows).fetch_add(keys.len() as u64, Ordering::Relaxed);
        Over::new(&StoredRows(self), &self.pending.changes).get_many(table, keys)
    }

    fn scan(&self, scan: Scan<'_>, visit: &mut Visit<'_>) -> Result<(), Fault> {
        let mut rows = 1;
        let scanned =
            Over::new(&StoredRows(self), &self.pending.changes).scan(scan, &mut |key, value| {
                rows += 1;
                visit(key, value)
            });
        (LOG_COUNTERS.scanned_rows).fetch_add(rows, Ordering::Relaxed);
        scanned
    }
}

pub(crate) fn store_fault(cause: crate::storage::kv::Error) -> Fault {
    match crate::storage::kv::is_corruption(&cause) {
        true => Fault::Corrupt(cause.into_string()),
        false => Fault::Store(cause.into_string()),
    }
}

impl GroupView<'_> {
    /// Passes all rows of a table to `visit` until it returns false.
    pub(crate) fn for_each_row(
        &self,
        table: Table,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), Fault> {
        let scan = Scan::forward(table, &[], None);
        self.scan(scan, &mut |key, value| {
            if visit(key, value) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })
    }

    /// The last applied entry and membership. `None` if the rows were deleted, or are being
    /// replaced by a checkpoint.
    pub(crate) fn applied_if_complete(&self) -> Result<Option<super::db::AppliedState>, Fault> {
        let note = group_key(self.group, INSTALLING);
        let being_replaced =
            self.state
                .db
                .get_cf_opt(self.state.raft_family()?, note, self.options());
        match being_replaced.map_err(store_fault)? {
            Some(_) => Ok(None),
            None => Ok(Some(self.applied_state()?).filter(|applied| !applied.reclaimed)),
        }
    }

    /// The last applied entry and membership.
    pub(crate) fn applied_state(&self) -> Result<super::db::AppliedState, Fault> {
        let mut applied = self.state.applied_in(self.group, self.options())?;
        applied.last = self.pending.applied.or(applied.last);
        Ok(applied)
    }
}
