//! What the last run knows about the pieces of each group (ADR 130).
//!
//! The next run needs only the pieces whose rows have changed since. It may be a later attempt at
//! the same image. All of this is a hint: without it, a backup reads all rows.
//!
//! **Invariant:** a *current* piece has the rows that its server had at a pin after the mark.

use std::collections::BTreeMap;

use eggs_proto::changed_rows::{ChangedRows, RowPosition};
use eggs_proto::image::{PieceId, StateKey};
use eggs_proto::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

pub(super) type KnownGroups = BTreeMap<GroupId, KnownGroup>;

/// A server that notes changes, and the mark since which it does.
pub(super) type ServerMark = (NodeId, u64);

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct KnownGroup {
    pub(super) mark: Option<ServerMark>,
    /// By the row after which each of them begins.
    pub(super) pieces: BTreeMap<Option<StateKey>, KnownPiece>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct KnownPiece {
    pub(super) id: PieceId,
    pub(super) bytes: u64,
    /// Its last row.
    pub(super) until: StateKey,
    pub(super) is_current: bool,
}

impl KnownGroup {
    /// Moves on to a later pin. `changed` has the rows that have changed since the old mark; `None`
    /// if any may have.
    pub(super) fn move_to(&mut self, mark: Option<ServerMark>, changed: Option<&ChangedRows>) {
        let position = |key: &StateKey| RowPosition::of_row(key.table, &key.key);
        let ends = Vec::from_iter(self.pieces.values().map(|piece| {
            // New rows at the end of a table belong to its last piece.
            match self.pieces.get(&Some(piece.until.clone())) {
                Some(next) if next.until.table == piece.until.table => position(&piece.until),
                Some(_) | None => RowPosition::end_of(piece.until.table),
            }
        }));
        for ((after, piece), end) in self.pieces.iter_mut().zip(ends) {
            let start = after.as_ref().map_or(RowPosition::of_row(0, &[]), position);
            piece.is_current &= changed.is_some_and(|rows| !rows.intersects([start, end]));
        }
        self.mark = mark;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_outdates_only_the_pieces_around_it() {
        let current_after = |table, key: u8| {
            let (mut group, mut after) = (KnownGroup::default(), None);
            for (table, key) in [(16, 10), (16, 20), (16, 30), (18, 10), (18, 20)] {
                let until = StateKey {
                    table,
                    key: vec![key],
                };
                let (id, start) = (PieceId([key; 32]), after.replace(until.clone()));
                group.pieces.insert(
                    start,
                    KnownPiece {
                        id,
                        bytes: 1,
                        until,
                        is_current: true,
                    },
                );
            }
            let mut changed = ChangedRows::default();
            changed.add_range([RowPosition::of_row(table, &[key]); 2]);
            group.move_to(None, Some(&changed));
            String::from_iter(
                group
                    .pieces
                    .values()
                    .map(|it| if it.is_current { '.' } else { 'x' }),
            )
        };
        assert_eq!(current_after(3, 0), "x....");
        assert_eq!(current_after(16, 15), ".x...");
        assert_eq!(current_after(16, 99), "..xx.", "the end of a table");
        assert_eq!(current_after(17, 5), "...x.", "a table that was empty");
        assert_eq!(current_after(18, 99), "....x");
    }
}
