//! The state store of a node, shared by all groups.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::RwLock;

use crate::storage::blocking::spawn_blocking;
use crate::storage::kv::{
    Bug, ColumnFamily, FlushOptions, ReadOptions, WriteBatch, WriteOptions, planted,
};
use eggs_machine::{Changes, Fault, REPLY_TABLES, Table, TableSpec};
use eggs_proto::GroupId;
use tokio::sync::Mutex;

use super::GroupView;
use super::compaction::DeletedRuns;
use super::group_cache::{GroupSlot, RowCounts};
use super::view::{group_end, group_key, store_fault};
use super::write_buffer::WriteBuffer;
use crate::storage::codec;
use crate::storage::rocks::{self, SharedMemory, StoreKind};
use crate::types::{LogId, StoredMembership};
use crate::{Limits, StartError};

/// Column family of Raft's own data about each group.
const RAFT: &str = "raft";
pub(super) const APPLIED: &[u8] = b"applied";
pub(super) const MEMBERS: &[u8] = b"members";
pub(super) const INSTALLING: &[u8] = b"installing";
/// Replaces the key `applied` when the rows were deleted. An older program then finds no applied
/// entry, although the log has been purged, and does not start.
pub(super) const RECLAIMED: &[u8] = b"hollow";

/// The state of all groups of one node.
pub(crate) struct StateDb {
    pub(super) db: rocks::LockedStore,
    pub(super) newest: ReadOptions,
    /// Name of the column family of each table, by number.
    names: Vec<Option<&'static str>>,
    /// In-memory data of each group that has applied or read an entry.
    recent: RwLock<BTreeMap<GroupId, Arc<GroupSlot>>>,
    /// Tables with the low compaction trigger.
    pub(super) compacted_early: parking_lot::Mutex<BTreeSet<Table>>,
    pub(super) deleted_runs: DeletedRuns,
    /// Directory of received checkpoints.
    pub(crate) staging: PathBuf,
    /// Requested and finished flushes. Tasks that wait at the same time share a flush.
    flush_wanted: AtomicU64,
    flush_done: Mutex<u64>,
}

/// What Raft stores about a group's state.
#[derive(Clone, Debug, Default)]
pub(crate) struct AppliedState {
    pub(crate) last: Option<LogId>,
    pub(crate) members: StoredMembership,
    /// True if the rows were deleted.
    pub(crate) reclaimed: bool,
}

impl StateDb {
    pub(crate) fn open(
        dir: &Path,
        tables: &[TableSpec],
        limits: &Limits,
        memory: &SharedMemory,
    ) -> Result<Arc<Self>, StartError> {
        let mut names = vec![None; usize::from(u8::MAX) + 1];
        let mut families = BTreeSet::from(["default", RAFT]);
        for spec in REPLY_TABLES.iter().chain(tables) {
            let slot = &mut names[usize::from(spec.table.0)];
            if slot.replace(spec.name).is_some() || !families.insert(spec.name) {
                return Err(StartError::Config(format!(
                    "table {} ({}) is declared twice",
                    spec.table.0, spec.name
                )));
            }
        }
        let families: Vec<&str> = families.into_iter().collect();
        let db = rocks::open(
            StoreKind::State,
            &dir.join("state"),
            &families,
            limits,
            memory,
        )?;
        let staging = dir.join("staging");
        std::fs::create_dir_all(&staging).map_err(|source| StartError::Io {
            action: format!("create {}", staging.display()),
            source,
        })?;
        Ok(Arc::new(Self {
            db,
            newest: ReadOptions::default(),
            names,
            recent: RwLock::default(),
            compacted_early: parking_lot::Mutex::default(),
            deleted_runs: DeletedRuns::default(),
            staging,
            flush_wanted: AtomicU64::new(0),
            flush_done: Mutex::new(0),
        }))
    }

    pub(super) fn family(&self, table: Table) -> Result<&ColumnFamily, Fault> {
        let name = self.names.get(usize::from(table.0)).copied().flatten();
        let family = name.and_then(|name| self.db.cf_handle(name));
        family.ok_or_else(|| Fault::Store(format!("there is no table {}", table.0)))
    }

    /// All tables, ordered by number.
    pub(super) fn tables(&self) -> impl Iterator<Item = Table> + '_ {
        (0..=u8::MAX).map(Table).filter(|table| {
            self.names
                .get(usize::from(table.0))
                .is_some_and(Option::is_some)
        })
    }

    pub(super) fn raft_family(&self) -> Result<&ColumnFamily, Fault> {
        let family = self.db.cf_handle(RAFT);
        family.ok_or_else(|| Fault::Store("no column family raft".into()))
    }

    /// The last applied entry and membership of a group.
    pub(crate) fn applied_state(&self, group: GroupId) -> Result<AppliedState, Fault> {
        GroupView::newest(self, group).applied_state()
    }

    /// The in-memory data of a group.
    pub(crate) fn slot(&self, group: GroupId) -> Arc<GroupSlot> {
        let slots = self.recent.read();
        if let Some(slot) = slots.get(&group) {
            return Arc::clone(slot);
        }
        drop(slots);
        let mut slots = self.recent.write();
        Arc::clone(slots.entry(group).or_default())
    }

    /// A snapshot of a group and the index of its last applied entry. `None` if the state is
    /// incomplete. The index is cached.
    pub(crate) fn complete_view<'a>(
        &'a self,
        group: GroupId,
        slot: &GroupSlot,
    ) -> Result<Option<(GroupView<'a>, u64)>, Fault> {
        let (view, changes) = {
            let recent = slot.lock();
            (
                GroupView::capture_locked(self, group, &recent),
                recent.changes,
            )
        };
        let Some(last) = view.applied_if_complete()?.and_then(|applied| applied.last) else {
            return Ok(None);
        };
        let mut recent = slot.lock();
        if recent.changes == changes {
            recent.applied_index = Some(last.index());
        }
        drop(recent);
        Ok(Some((view, last.index())))
    }

    /// Row counts of all groups together.
    pub(super) fn row_counts(&self) -> RowCounts {
        let slots: Vec<Arc<GroupSlot>> = {
            let slots = self.recent.read();
            slots.values().cloned().collect()
        };
        let done = slots.iter().map(|slot| slot.lock().counts);
        done.fold(RowCounts::default(), RowCounts::plus)
    }

    /// Adds the changes of one entry. Readers see them at once. Returns after a write to the store
    /// if the write buffer is full.
    pub(super) fn append_changes(
        &self,
        group: GroupId,
        changes: Changes,
        applied: LogId,
    ) -> Result<(), Fault> {
        if self.slot(group).add_changes(changes, applied) {
            self.write_pending(group)
        } else {
            Ok(())
        }
    }

    /// Writes a group's write buffer to the store.
    pub(super) fn write_pending(&self, group: GroupId) -> Result<(), Fault> {
        let slot = self.slot(group);
        // Hold the lock until the rows are in the store, so that readers always find them in one of
        // the two places.
        let mut recent = slot.lock();
        let pending = &recent.pending;
        let Some(applied) = &pending.applied else {
            return Ok(());
        };
        let mut batch = WriteBatch::default();
        self.put_changes(&mut batch, group, &pending.changes)?;
        self.put_applied(&mut batch, group, applied)?;
        self.write_batch(batch)?;
        recent.pending = Arc::new(WriteBuffer::default());
        Ok(())
    }

    fn write_all_pending(&self) -> Result<(), Fault> {
        let slots = self.recent.read();
        let groups: Vec<GroupId> = slots.keys().copied().collect();
        drop(slots);
        groups
            .into_iter()
            .try_for_each(|group| self.write_pending(group))
    }

    pub(super) fn applied_in(
        &self,
        group: GroupId,
        options: &ReadOptions,
    ) -> Result<AppliedState, Fault> {
        let get = |key: &[u8]| {
            self.db
                .get_cf_opt(self.raft_family()?, group_key(group, key), options)
                .map_err(store_fault)
        };
        let damaged = |cause: codec::Undecodable| Fault::Damaged(cause.to_string());
        let (last, reclaimed) = match get(APPLIED)? {
            Some(last) => (Some(last), false),
            None => {
                let last = get(RECLAIMED)?;
                let reclaimed = last.is_some();
                (last, reclaimed)
            }
        };
        let last = last.map(|bytes| codec::decode_log_id(&bytes));
        let members = get(MEMBERS)?.map(|bytes| codec::decode_membership(&bytes));
        Ok(AppliedState {
            last: last.transpose().map_err(damaged)?,
            members: members.transpose().map_err(damaged)?.unwrap_or_default(),
            reclaimed,
        })
    }

    /// Adds the index of the last applied entry to a batch.
    pub(super) fn put_applied(
        &self,
        batch: &mut WriteBatch,
        group: GroupId,
        last: &LogId,
    ) -> Result<(), Fault> {
        let value = codec::encode_log_id(last);
        batch.put_cf(self.raft_family()?, group_key(group, APPLIED), value);
        Ok(())
    }

    /// Adds the membership to a batch.
    pub(super) fn put_members(
        &self,
        batch: &mut WriteBatch,
        group: GroupId,
        members: &StoredMembership,
    ) -> Result<(), Fault> {
        let value = codec::encode_membership(members);
        batch.put_cf(self.raft_family()?, group_key(group, MEMBERS), value);
        Ok(())
    }

    /// Adds the changes of a state machine to a batch.
    pub(crate) fn put_changes(
        &self,
        batch: &mut WriteBatch,
        group: GroupId,
        changes: &Changes,
    ) -> Result<(), Fault> {
        for (table, from, until) in changes.dropped_spans() {
            let end = match until {
                Some(until) => group_key(group, until),
                None => group_end(group)?.to_vec(),
            };
            batch.delete_range_cf(self.family(table)?, group_key(group, from), end);
        }
        for (table, key, value) in changes.iter() {
            let family = self.family(table)?;
            let key = group_key(group, key);
            match value {
                Some(value) => batch.put_cf(family, key, value),
                None => batch.delete_cf(family, key),
            }
        }
        Ok(())
    }

    /// Changes one row without a log entry. For tests.
    pub(crate) fn alter_row(
        &self,
        group: GroupId,
        table: Table,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<(), Fault> {
        let mut changes = Changes::default();
        changes.set(table, key, value);
        let mut batch = WriteBatch::default();
        self.put_changes(&mut batch, group, &changes)?;
        self.write_pending(group)?;
        self.write_around(group, batch)
    }

    /// Writes changes that do not come from commands. The group's write buffer must be empty.
    pub(crate) fn write_around(&self, group: GroupId, batch: WriteBatch) -> Result<(), Fault> {
        let slot = self.slot(group);
        let mut recent = slot.lock();
        let written = self.write_batch(batch);
        recent.invalidate();
        recent.marks = Default::default();
        written
    }

    /// Like [`StateDb::write_around`], for a batch with only Raft's own data.
    pub(super) fn write_raft_data(&self, group: GroupId, batch: WriteBatch) -> Result<(), Fault> {
        let slot = self.slot(group);
        let mut recent = slot.lock();
        let written = self.write_batch(batch);
        recent.invalidate();
        written
    }

    /// Writes a batch atomically. It is durable only after a flush.
    pub(super) fn write_batch(&self, batch: WriteBatch) -> Result<(), Fault> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.db.write_opt(batch, &options).map_err(store_fault)
    }

    /// Makes all earlier writes durable; blocks.
    pub(crate) fn flush_blocking(&self) -> Result<(), Fault> {
        match planted(Bug::PurgedBeforeFlush) {
            false => self.flush_families(),
            true => Ok(()),
        }
    }

    fn flush_families(&self) -> Result<(), Fault> {
        if !planted(Bug::FlushedWithoutPending) {
            self.write_all_pending()?;
        }
        let mut families = vec![self.raft_family()?];
        for table in self.tables() {
            families.push(self.family(table)?);
        }
        let mut options = FlushOptions::default();
        options.set_wait(true);
        self.db
            .flush_cfs_opt(&families, &options)
            .map_err(store_fault)
    }

    /// Makes all earlier writes durable. Tasks that wait at the same time share a flush.
    pub(crate) async fn flush(self: &Arc<Self>) -> Result<(), Fault> {
        let wanted = self.flush_wanted.fetch_add(1, Ordering::SeqCst) + 1;
        let mut done = self.flush_done.lock().await;
        if *done >= wanted {
            return Ok(());
        }
        let covered = self.flush_wanted.load(Ordering::SeqCst);
        let state = Arc::clone(self);
        spawn_blocking(move || state.flush_blocking())
            .await
            .map_err(|cause| Fault::Store(cause.to_string()))??;
        *done = covered;
        Ok(())
    }
}
