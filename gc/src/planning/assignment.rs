//! Divides the shards among all collectors.
//!
//! Each collector computes this from the cluster map by [rendezvous hashing]. They need no leases.
//! If a collector stops, the others take over its shards.
//!
//! While their maps differ, two collectors may work on the same shard. That costs time, but does no
//! harm: the shard accepts only one result for each extent. The other blocks become garbage.
//!
//! [rendezvous hashing]: https://en.wikipedia.org/wiki/Rendezvous_hashing

use std::ops::Range;

use eggs_proto::{Checksum, ClusterMap, InodeId, NodeId, ProcessRole, SHARD_COUNT, ShardId};

/// A collector has stopped if the registry has not heard from it for so many milliseconds.
const SILENT_MS_MAX: u64 = 15_000;

/// So many collectors share the repair of one shard. Each of them reads its lists.
const SLICES: u64 = 16;

pub fn is_shard_of(map: &ClusterMap, collector: NodeId, shard: ShardId) -> bool {
    let chosen =
        running_collectors(map).max_by_key(|node| (rendezvous_weight(*node, shard), *node));
    chosen.is_none_or(|chosen| chosen == collector)
}

fn running_collectors(map: &ClusterMap) -> impl Iterator<Item = NodeId> {
    let heard = map
        .nodes
        .iter()
        .filter(|info| map.time.ms_since(info.last_seen) < SILENT_MS_MAX);
    heard
        .map(|info| info.node)
        .filter(|node| node.role() == ProcessRole::Gc)
}

/// The files whose lost blocks one collector rebuilds.
///
/// Repair ends with its slowest collector, and whole shards divide unevenly: of 100 collectors, one
/// gets about three times the average. And one directory, so one shard, may have most files.
///
/// So a hash cuts each shard into slices. All files are ordered by slice, shard and hash, and each
/// collector takes an equal range. It lists only the shards of that range.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardAssignment(Range<u64>);

impl ShardAssignment {
    pub const ALL: Self = Self(0..SLICES << 40);

    /// The assignment of a collector among those that run.
    pub fn for_collector(map: &ClusterMap, collector: NodeId) -> Self {
        let count = running_collectors(map).count() as u64;
        match running_collectors(map).position(|node| node == collector) {
            Some(at) => {
                let border = |at: usize| Self::ALL.0.end * at as u64 / count;
                Self(border(at)..border(at + 1))
            }
            None if count == 0 => Self::ALL,
            None => Self(0..0),
        }
    }

    pub fn shards(&self) -> impl Iterator<Item = ShardId> + use<> {
        (self.0.start >> 32..self.0.end.div_ceil(1 << 32))
            .take(SHARD_COUNT)
            .map(|shard| ShardId(shard as u8))
    }

    pub fn contains(&self, file: InodeId) -> bool {
        let hash = Checksum::of_block(&file.get().to_be_bytes()).0;
        self.0
            .contains(&((hash % SLICES) << 40 | u64::from(file.shard().0) << 32 | hash >> 32))
    }
}

fn rendezvous_weight(collector: NodeId, shard: ShardId) -> u64 {
    let [a, b, c, d] = collector.index().to_be_bytes();
    Checksum::of_block(&[a, b, c, d, shard.0]).0
}

#[cfg(test)]
mod tests {
    use eggs_proto::{InodeKind, NodeInfo, Time};

    use super::*;

    fn map_of(collectors: u32) -> ClusterMap {
        let info = |role, index| NodeInfo {
            node: NodeId::new(role, index),
            address: String::new(),
            last_seen: Time(100_000),
            started: Time(0),
        };
        let mut nodes: Vec<_> = (0..collectors)
            .map(|index| info(ProcessRole::Gc, index))
            .collect();
        nodes.push(info(ProcessRole::Shard, 0));
        ClusterMap {
            time: Time(100_000),
            nodes,
            ..ClusterMap::default()
        }
    }

    fn shards(map: &ClusterMap, index: u32) -> Vec<ShardId> {
        let collector = NodeId::new(ProcessRole::Gc, index);
        ShardId::all()
            .filter(|shard| is_shard_of(map, collector, *shard))
            .collect()
    }

    #[test]
    fn each_file_has_one_repairer_and_all_get_about_as_many() {
        let file = |at: u64| InodeId::new(InodeKind::File, ShardId(at as u8), at);
        let files: Vec<_> = (0..100_000).map(file).collect();
        for count in [1, 3, 100, 300] {
            let (map, mut all) = (map_of(count), Vec::<&InodeId>::new());
            for index in 0..count {
                let assignment =
                    ShardAssignment::for_collector(&map, NodeId::new(ProcessRole::Gc, index));
                let listed = assignment
                    .shards()
                    .flat_map(|shard| files[usize::from(shard.0)..].iter().step_by(256));
                let mine: Vec<_> = listed.filter(|file| assignment.contains(**file)).collect();
                assert!(mine.len() * (count as usize) < files.len() * 5 / 4);
                all.extend(mine);
            }
            all.sort();
            assert!(all.into_iter().eq(&files), "{count} collectors");
        }
    }

    #[test]
    fn collectors_share_the_files_of_one_directory() {
        for index in 0..4 {
            let assignment =
                ShardAssignment::for_collector(&map_of(4), NodeId::new(ProcessRole::Gc, index));
            let files = (0..1000).map(|at| InodeId::new(InodeKind::File, ShardId(7), at));
            assert!((200..300).contains(&files.filter(|file| assignment.contains(*file)).count()));
        }
    }

    #[test]
    fn each_shard_has_one_collector_and_the_others_take_over() {
        assert_eq!(shards(&map_of(0), 0).len(), 256, "not registered yet");
        let mut map = map_of(4);
        let before: Vec<_> = (0..4).map(|index| shards(&map, index)).collect();
        let mut all = before.concat();
        all.sort();
        assert!(all.into_iter().eq(ShardId::all()));
        assert!(before.iter().all(|part| (40..90).contains(&part.len())));
        map.nodes[2].last_seen = Time(100_000 - SILENT_MS_MAX);
        assert_eq!(shards(&map, 2), []);
        for index in [0, 1, 3] {
            let after = shards(&map, index);
            let kept = &before[index as usize];
            assert!(after.len() > kept.len() && kept.iter().all(|shard| after.contains(shard)));
        }
    }
}
