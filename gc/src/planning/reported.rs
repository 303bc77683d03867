//! Decides which reported blocks to repair now, and which block servers to probe.
//!
//! Disks repeat a report until the block is erased. After an attempt, the collector
//! therefore ignores the report for a while, whatever the result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use eggs_proto::block::DamagedBlock;
use eggs_proto::damage::EXAMPLES_MAX;
use eggs_proto::{DiskId, InodeId, NodeId};

/// Time until the next attempt for the same report.
const RETRY: Duration = Duration::from_secs(60);
const EXTENTS_MAX: usize = 256;
/// Most remembered attempts. Further reports wait.
const TRIED_MAX: usize = 1 << 16;

/// Block servers that a round probes, besides the silent ones.
const PROBED: usize = 16;
/// A block server is unreachable after so long without an answer. A dead one is stale before that.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportedExtent {
    /// The file, as the client claims.
    pub file: InodeId,
    /// First byte of the extent, as the client claims.
    pub offset: u64,
    pub blocks: Vec<DamagedBlock>,
}

/// Recent attempts with their times, measured from any fixed moment.
#[derive(Clone, Debug, Default)]
pub struct RecentAttempts(BTreeMap<DamagedBlock, Duration>);

impl RecentAttempts {
    /// Returns the reports to handle now, grouped by extent, because an extent is repaired as a
    /// whole. Marks them as attempted.
    pub fn select_due(&mut self, reported: &[DamagedBlock], now: Duration) -> Vec<ReportedExtent> {
        self.0
            .retain(|_, attempts| now.saturating_sub(*attempts) < RETRY);
        let mut extents: BTreeMap<(InodeId, u64), Vec<DamagedBlock>> = BTreeMap::new();
        for block in reported {
            let place = (block.file, block.offset);
            let full = extents.len() >= EXTENTS_MAX && !extents.contains_key(&place);
            if full || self.0.len() >= TRIED_MAX || self.0.contains_key(block) {
                continue;
            }
            self.0.insert(*block, now);
            extents.entry(place).or_default().push(*block);
        }
        let in_order = extents.into_iter();
        in_order
            .map(|((file, offset), blocks)| ReportedExtent {
                file,
                offset,
                blocks,
            })
            .collect()
    }
}

/// Finds block servers that send heartbeats, but no answers. A round has the same cost in a cluster
/// of any size, so a large cluster finds such a server later.
#[derive(Debug, Default)]
pub struct ServerProbes {
    /// The last server whose turn it was.
    last: Option<NodeId>,
    silent_since: BTreeMap<NodeId, Duration>,
}

impl ServerProbes {
    /// Chooses the next servers in turn, and those that were silent. Each has one of its disks.
    pub fn choose_servers(
        &mut self,
        servers: &BTreeMap<NodeId, DiskId>,
    ) -> BTreeMap<NodeId, DiskId> {
        let (earlier, later): (Vec<_>, Vec<_>) =
            servers.keys().partition(|node| Some(**node) <= self.last);
        let next: Vec<&NodeId> = later.into_iter().chain(earlier).take(PROBED).collect();
        self.last = next.last().map(|node| **node);
        let chosen = next.into_iter().chain(self.silent_since.keys());
        (chosen.filter_map(|node| Some((*node, *servers.get(node)?)))).collect()
    }

    /// Notes which of the chosen servers gave no answer to a request at `now`. Returns those that
    /// count as unreachable.
    pub fn note_silent(
        &mut self,
        silent: impl Iterator<Item = NodeId>,
        now: Duration,
    ) -> BTreeSet<NodeId> {
        let since = |node| (self.silent_since.get(&node).copied().unwrap_or(now), node);
        let longest: BTreeSet<_> = silent.map(since).collect();
        let longest = longest.into_iter().take(EXAMPLES_MAX);
        self.silent_since = longest.map(|(since, node)| (node, since)).collect();
        let mut unreachable = self.silent_since.clone();
        unreachable.retain(|_, since| now.saturating_sub(*since) >= UNREACHABLE_AFTER);
        unreachable.into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::{BlockId, ProcessRole};

    use super::*;

    fn block(block: u64, offset: u64) -> DamagedBlock {
        DamagedBlock {
            disk_id: DiskId(1),
            block: BlockId(block),
            file: InodeId::ROOT,
            offset,
        }
    }

    #[test]
    fn reports_are_grouped_by_extent_and_rate_limited() {
        let mut attempts = RecentAttempts::default();
        let reported = [block(1, 0), block(2, 4096), block(3, 0)];
        let first = attempts.select_due(&reported, Duration::ZERO);
        let of: Vec<_> = first.iter().map(|e| (e.offset, e.blocks.len())).collect();
        assert_eq!(of, [(0, 2), (4096, 1)]);
        let more = [&reported[..], &[block(4, 0)]].concat();
        let second = attempts.select_due(&more, RETRY / 2);
        assert_eq!(second.len(), 1);
        assert_eq!(second[0].blocks, [block(4, 0)]);
        assert_eq!(attempts.select_due(&more, RETRY).len(), 2);
    }

    #[test]
    fn few_probes_in_each_round_find_a_silent_server_among_many() {
        let node = |index| NodeId::new(ProcessRole::Blocks, index);
        let servers = (0..1000).map(|at| (node(at), DiskId(at.into()))).collect();
        let (mut probes, mut found) = (ServerProbes::default(), BTreeSet::new());
        for round in 0..70 {
            let chosen = probes.choose_servers(&servers);
            assert!(chosen.len() <= PROBED + 1);
            let silent = chosen.into_keys().filter(|chosen| *chosen == node(900));
            found = probes.note_silent(silent, Duration::from_secs(5 * round));
        }
        assert_eq!(found, [node(900)].into());
    }

    #[test]
    fn a_round_is_bounded_and_the_next_one_goes_on() {
        let mut attempts = RecentAttempts::default();
        let many: Vec<_> = (0..1000).map(|at| block(at, at)).collect();
        let mut seen = 0;
        for round in 1..5 {
            let due = attempts.select_due(&many, Duration::from_secs(round));
            assert!(due.len() <= EXTENTS_MAX);
            seen += due.len();
        }
        assert_eq!(seen, 1000);
    }
}
