//! The entries of a frozen directory by the snapshots with which they start and end (ADR 132). With
//! these *edges*, the release of a copy reads only what sets it apart from its neighbours.
//!
//! **Invariant:** from the copy `since` on, each end of an entry has its row. So has each start,
//! unless the entry is part of the oldest copy. Each row matches an entry.

use eggs_machine::{Fault, StoredNumber};
use eggs_proto::{COLLECTION_QUEUES, Name};

use super::FoundEntry;
use crate::keys::SNAPSHOTS;
use crate::keys::snapshot::{self as key, CopySeries, SnapshotSection};
use crate::state::{ShardState, StateReader};

impl StateReader<'_> {
    /// The number of the first copy whose edges have rows. Those of 0.3.0 have none.
    pub(crate) fn edges_since(self, series: CopySeries) -> Result<Option<u64>, Fault> {
        let since = self.get(SNAPSHOTS, &series.prefix(SnapshotSection::EdgesSince))?;
        Ok(since.map(|StoredNumber(number)| number))
    }

    /// The entry that has exactly this edge.
    pub(crate) fn entry_of_edge(self, row: &[u8]) -> Result<Option<(Name, FoundEntry)>, Fault> {
        let (series, number, name, first) = key::parse_edge(row)?;
        let hashed = series.entry(
            SnapshotSection::Entries,
            &series.hashed_position(&name),
            first,
        );
        let entry = self
            .get(SNAPSHOTS, &hashed)?
            .map(|record| FoundEntry { first, record });
        let edge = (SnapshotSection::of_key(row)?, number);
        Ok(entry
            .filter(|it| it.edges().any(|own| own == edge))
            .map(|it| (name, it)))
    }

    /// The key from which to look for the entries that only the copy `number` had. `kept` has the
    /// numbers of the other copies, in order.
    pub(crate) fn first_to_sweep(
        self,
        series: CopySeries,
        number: u64,
        kept: &[u64],
    ) -> Result<Vec<u8>, Fault> {
        let since = self.edges_since(series)?.unwrap_or(u64::MAX);
        let after = |section, number: u64| series.bound(section, &(number + 1).to_be_bytes());
        Ok(match kept.last() {
            Some(&newest) if newest > number && since <= number => {
                after(SnapshotSection::Ends, number)
            }
            Some(&newest) if newest < number && since <= newest => {
                after(SnapshotSection::Starts, newest)
            }
            Some(_) | None => series.prefix(SnapshotSection::Entries),
        })
    }
}

impl FoundEntry {
    /// Its start, and its end if it has one.
    pub(crate) fn edges(self) -> impl Iterator<Item = (SnapshotSection, u64)> {
        let end = self.record.end.map(|end| (SnapshotSection::Ends, end));
        [(SnapshotSection::Starts, self.first)]
            .into_iter()
            .chain(end)
    }
}

impl ShardState<'_> {
    /// Notes the edges of a series from its new copy `number` on, if the cluster may.
    pub(crate) fn begin_edges(&mut self, series: CopySeries, number: u64) -> Result<(), Fault> {
        if self.level.permits(&COLLECTION_QUEUES) && self.read().edges_since(series)?.is_none() {
            let key = series.prefix(SnapshotSection::EdgesSince);
            self.put(SNAPSHOTS, &key, &StoredNumber(number));
        }
        Ok(())
    }

    /// Adds the row of the later edge of an entry.
    pub(crate) fn add_edge(&mut self, series: CopySeries, name: &Name, entry: FoundEntry) {
        if let Some(edge) = entry.edges().last() {
            self.store
                .put(SNAPSHOTS, &key::edge(series, edge, name, entry.first), &[]);
        }
    }
}
