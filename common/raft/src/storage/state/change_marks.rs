//! The rows of a group that have changed since its last backups (ADR 130).
//!
//! A backup sets a *mark* before it pins the state. The next one asks what has changed since, and
//! reads only that. Marks are in memory: without one, a backup compares all rows.
//!
//! **Invariant:** a mark ends when a row changes without being noted.

use std::collections::VecDeque;

use eggs_machine::Changes;
use eggs_proto::changed_rows::{ChangedRows, RowPosition};

/// Most marks of a group. Each takes up to 100 KB.
const MARKS_MAX: usize = 4;

/// The marks, the oldest one first, each with the rows that have changed until the next one.
#[derive(Default)]
pub(super) struct ChangeMarks(VecDeque<(u64, ChangedRows)>);

impl ChangeMarks {
    pub(super) fn add_mark(&mut self, mark: u64) {
        if self.0.iter().all(|(known, _)| *known != mark) {
            self.0.push_back((mark, ChangedRows::default()));
        }
        if self.0.len() > MARKS_MAX {
            self.0.pop_front();
        }
    }

    pub(super) fn note_changes(&mut self, changes: &Changes) {
        let Some((_, rows)) = self.0.back_mut() else {
            return;
        };
        for (table, from, until) in changes.dropped_spans() {
            let position = |key| RowPosition::of_row(table.0, key);
            rows.add_range([
                position(from),
                until.map_or(RowPosition::end_of(table.0), position),
            ]);
        }
        for (table, key, _) in changes.iter() {
            rows.add_range([RowPosition::of_row(table.0, key); 2]);
        }
    }

    pub(super) fn changes_since(&self, mark: u64) -> Option<ChangedRows> {
        let mut later = self.0.iter().skip_while(|(known, _)| *known != mark);
        let mut rows = later.next()?.1.clone();
        later.for_each(|(_, further)| rows.add_all(further));
        Some(rows)
    }
}

#[cfg(test)]
mod tests {
    use eggs_machine::Table;

    use super::*;

    #[test]
    fn a_mark_knows_all_later_changes_until_newer_marks_replace_it() {
        let mut marks = ChangeMarks::default();
        for number in 0..=MARKS_MAX as u8 {
            marks.add_mark(number.into());
            marks.add_mark(number.into());
            let mut changes = Changes::default();
            changes.set(Table(16), &[number], None);
            changes.drop_span(Table(17 + number), &[5], None);
            marks.note_changes(&changes);
        }
        assert!(marks.changes_since(0).is_none());
        let since = marks.changes_since(2).unwrap();
        let has = |table, key| since.intersects([RowPosition::of_row(table, &[key]); 2]);
        assert_eq!([1, 2, 4].map(|key| has(16, key)), [false, true, true]);
        assert_eq!([has(18, 9), has(19, 4), has(19, 9)], [false, false, true]);
    }
}
