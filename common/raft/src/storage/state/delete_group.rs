//! Deletes the rows of a group whose replica has left it, see [`crate::node::reclaim`].

use eggs_machine::Fault;
use eggs_proto::GroupId;

use super::StateDb;
use super::db::{APPLIED, MEMBERS, RECLAIMED};
use super::view::{group_end, group_key};
use crate::storage::codec;
use crate::storage::kv::{CompactOptions, WriteBatch};
use crate::types::LogId;

impl StateDb {
    /// Deletes all rows of a group. Raft's own data about the group stays.
    pub(super) fn delete_group(&self, group: GroupId, applied: &LogId) -> Result<(), Fault> {
        self.write_pending(group)?;
        let mut batch = WriteBatch::default();
        self.clear_group(&mut batch, group)?;
        batch.delete_cf(self.raft_family()?, group_key(group, APPLIED));
        let applied = codec::encode_log_id(applied);
        batch.put_cf(self.raft_family()?, group_key(group, RECLAIMED), applied);
        self.write_around(group, batch)
    }

    /// Deletes all of a group that has not started yet, also Raft's own data.
    pub(crate) fn forget_group(&self, group: GroupId) -> Result<(), Fault> {
        let mut batch = WriteBatch::default();
        self.clear_group(&mut batch, group)?;
        for tag in [APPLIED, MEMBERS, RECLAIMED] {
            batch.delete_cf(self.raft_family()?, group_key(group, tag));
        }
        self.write_around(group, batch)
    }

    /// Frees the space of a group's deleted rows; blocks.
    pub(crate) fn compact_group(&self, group: GroupId) {
        let Ok(end) = group_end(group) else {
            return; // the highest group number is reserved
        };
        let mut options = CompactOptions::default();
        options.set_exclusive_manual_compaction(false); // do not block automatic compactions
        for family in self.tables().filter_map(|table| self.family(table).ok()) {
            let (start, end): (&[u8], &[u8]) = (&group.0.to_be_bytes(), end.as_ref());
            self.db
                .compact_range_cf_opt(family, Some(start), Some(end), &options);
        }
    }
}

#[cfg(test)]
#[cfg(not(feature = "sim"))]
mod tests {
    use eggs_machine::{Changes, StoreRead as _};

    use super::*;
    use crate::storage::state::{AppliedState, ChunkWriter, GroupReader, GroupView, RowChunk};
    use crate::storage::tests::{TABLES, log_id, open_state};

    const GROUP: GroupId = GroupId(7);
    const NEIGHBOURS: [GroupId; 2] = [GroupId(6), GroupId(8)];

    /// Changes one row in every table.
    fn entry(value: u8) -> Changes {
        let mut changes = Changes::default();
        for spec in TABLES {
            changes.set(spec.table, b"", Some(&[value]));
            changes.set(spec.table, &[0xff; 20], Some(&[value]));
        }
        changes
    }

    fn count(state: &StateDb, group: GroupId) -> usize {
        let view = GroupView::newest(state, group);
        let mut count = 0;
        for spec in TABLES {
            view.for_each_row(spec.table, &mut |_, _| {
                count += 1;
                true
            })
            .unwrap();
        }
        count
    }

    /// Rows in the files of all groups. Deleted rows count until a compaction removes them.
    fn entries_in_files(state: &StateDb) -> u64 {
        let files = state.db.live_files().unwrap();
        let of_raft = |file: &rocksdb::LiveFile| file.column_family_name == "raft";
        let tables = files.iter().filter(|file| !of_raft(file));
        tables.map(|file| file.num_entries).sum()
    }

    fn is_hollow(state: &StateDb) -> bool {
        state.applied_state(GROUP).unwrap().reclaimed
    }

    #[test]
    fn delete_removes_rows_and_keeps_raft_state_until_a_checkpoint() {
        let dir = tempfile::tempdir().unwrap();
        let state = open_state(dir.path());
        for group in NEIGHBOURS.into_iter().chain([GROUP]) {
            state.append_changes(group, entry(1), log_id(4)).unwrap();
            state.flush_blocking().unwrap();
            state.append_changes(group, entry(2), log_id(5)).unwrap(); // pending
        }
        let (all, before) = (count(&state, GROUP), GroupView::capture(&state, GROUP));
        assert!(before.applied_if_complete().unwrap().is_some());
        state.write_pending(GROUP).unwrap();
        let slot = state.slot(GROUP);
        let read = || GroupReader::new(&state, GROUP, &slot).get(TABLES[0].table, b"");
        assert!((0..3).all(|_| read().unwrap().is_some()));
        state.delete_group(GROUP, &log_id(5)).unwrap();
        assert_eq!(read().unwrap(), None);
        assert_eq!((count(&state, GROUP), is_hollow(&state)), (0, true));
        assert!(
            GroupView::capture(&state, GROUP)
                .applied_if_complete()
                .unwrap()
                .is_none()
        );
        // Existing snapshots still show the old rows.
        assert!(before.get(TABLES[0].table, b"").unwrap().is_some());
        drop(before);
        state.flush_blocking().unwrap();
        state.compact_group(GROUP);
        assert_eq!(entries_in_files(&state), 2 * 2 * TABLES.len() as u64);
        drop(state);
        let state = open_state(dir.path());
        assert_eq!((count(&state, GROUP), is_hollow(&state)), (0, true));
        assert_eq!(state.applied_state(GROUP).unwrap().last, Some(log_id(5)));
        for neighbour in NEIGHBOURS {
            assert_eq!(count(&state, neighbour), all);
        }
        // An older program must find no applied entry.
        let key = group_key(GROUP, APPLIED);
        assert!(
            state
                .db
                .get_cf(state.raft_family().unwrap(), key)
                .unwrap()
                .is_none()
        );
        let mut chunk = RowChunk::default();
        chunk.push_row(TABLES[0].table.0, b"new", b"2");
        let mut writer = ChunkWriter::create(state.staging.join("7")).unwrap();
        writer.write_chunk(&chunk.take_bytes()).unwrap();
        let applied = AppliedState {
            last: Some(log_id(9)),
            ..AppliedState::default()
        };
        state
            .install_checkpoint(GROUP, &writer.finish().unwrap(), &applied)
            .unwrap();
        assert_eq!((count(&state, GROUP), is_hollow(&state)), (1, false));
        let whole = GroupView::capture(&state, GROUP)
            .applied_if_complete()
            .unwrap();
        assert_eq!(whole.unwrap().last, Some(log_id(9)));
    }
}
