//! The parts of a group's state that have changed, in a bounded amount of memory (ADR 130).
//!
//! **Invariant:** the ranges cover each row that was added to them. They may cover further rows.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Most ranges of a set. Beyond that, the nearest neighbours merge.
const RANGES_MAX: usize = if cfg!(test) { 8 } else { 1024 };

/// The place of a row in the order of a whole state: its table, and the first bytes of its key.
/// A later row never has an earlier position, but it may have the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RowPosition([u8; 32]);

impl RowPosition {
    pub fn of_row(table: u8, key: &[u8]) -> Self {
        let mut bytes = [0; 32];
        let length = key.len().min(bytes.len() - 1);
        bytes[0] = table;
        bytes[1..=length].copy_from_slice(&key[..length]);
        Self(bytes)
    }

    /// The last position of a table.
    pub const fn end_of(table: u8) -> Self {
        let mut bytes = [u8::MAX; 32];
        bytes[0] = table;
        Self(bytes)
    }

    /// The number of leading bits that two positions share. Near rows share many.
    fn common_bits(self, other: Self) -> u32 {
        let differences = self.0.iter().zip(other.0).map(|(own, other)| own ^ other);
        let first = (0..).zip(differences).find(|(_, bits)| *bits != 0);
        first.map_or(u32::MAX, |(at, bits)| 8 * at + bits.leading_zeros())
    }
}

/// Disjoint ranges of positions. Each maps its first position to its last one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedRows(BTreeMap<RowPosition, RowPosition>);

impl ChangedRows {
    /// Adds the rows from one position to another, both included.
    pub fn add_range(&mut self, [mut first, mut last]: [RowPosition; 2]) {
        while let Some((&from, &to)) = self.0.range(..=last).next_back()
            && to >= first
        {
            if from <= first && last <= to {
                return;
            }
            self.0.remove(&from);
            (first, last) = (first.min(from), last.max(to));
        }
        self.0.insert(first, last);
        if self.0.len() > RANGES_MAX {
            self.merge_neighbours();
        }
    }

    pub fn add_all(&mut self, other: &Self) {
        for (first, last) in &other.0 {
            self.add_range([*first, *last]);
        }
    }

    /// Returns true if a row from one position to another, both included, may have changed.
    pub fn intersects(&self, [first, last]: [RowPosition; 2]) -> bool {
        let before = self.0.range(..=last).next_back();
        before.is_some_and(|(_, to)| *to >= first)
    }

    /// Closes the narrower half of the gaps.
    fn merge_neighbours(&mut self) {
        let ranges = Vec::from_iter(std::mem::take(&mut self.0));
        let mut starts = Vec::from_iter(1..ranges.len());
        starts.sort_by_cached_key(|at| ranges[at - 1].1.common_bits(ranges[*at].0));
        starts.truncate(RANGES_MAX / 2);
        starts.extend([0, ranges.len()]);
        starts.sort_unstable();
        let merged = starts.windows(2);
        self.0 = BTreeMap::from_iter(merged.map(|it| (ranges[it[0]].0, ranges[it[1] - 1].1)));
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::{any, prop, prop_assert, proptest};

    use super::*;

    fn row(table: u8, number: u16) -> [RowPosition; 2] {
        [RowPosition::of_row(table, &number.to_be_bytes()); 2]
    }

    #[test]
    fn many_near_changes_leave_the_rest_of_a_table_unchanged() {
        let mut changed = ChangedRows::default();
        changed.add_range(row(1, 5));
        (60_000..61_000).for_each(|number| changed.add_range(row(1, number)));
        changed.add_range(row(2, 30_000));
        assert!(changed.intersects(row(1, 5)) && changed.intersects(row(1, 60_500)));
        assert!(!changed.intersects([row(1, 6)[0], row(1, 59_999)[0]]));
        assert!(!changed.intersects([row(1, 61_000)[0], row(2, 29_999)[0]]));
    }

    proptest! {
        #[test]
        fn each_added_row_stays_covered(
            ranges in prop::collection::vec((0..3u8, any::<u16>(), 0..3000u16), 0..60),
        ) {
            let mut changed = ChangedRows::default();
            for (table, first, length) in &ranges {
                let last = first.saturating_add(*length);
                changed.add_range([row(*table, *first)[0], row(*table, last)[0]]);
                prop_assert!(changed.0.len() <= RANGES_MAX);
            }
            for (table, first, length) in ranges {
                for step in [0, length / 2, length] {
                    prop_assert!(changed.intersects(row(table, first.saturating_add(step))));
                }
            }
        }

        #[test]
        fn positions_keep_the_order_of_keys(
            a in prop::collection::vec(0..2u8, 0..40),
            b in prop::collection::vec(0..2u8, 0..40),
        ) {
            let [low, high] = [(&a).min(&b), (&a).max(&b)].map(|key| RowPosition::of_row(7, key));
            prop_assert!(low <= high && high <= RowPosition::end_of(7));
        }
    }
}
