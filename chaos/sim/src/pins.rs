//! The cut of a snapshot, and reads of the states that it pins (ADR 93).
//!
//! The cut is a model: it happens in one moment without transactions. Real servers create such a
//! moment by delaying changes. A pin is in the memory of a leader, and dies with its process.

use std::collections::BTreeMap;

use eggs_proto::shard::{CaptureQuery, CaptureReply};
use eggs_proto::snapshot::SnapshotId;
use eggs_proto::{CallError, CallResult, GroupId, NodeId, ShardId};
use eggs_shard::{CaptureStates, answer_capture};

use crate::coverage::label;
use crate::world::World;

pub(crate) type PinServers = BTreeMap<ShardId, NodeId>;

impl World {
    /// Pins the shards of a tree. Returns `None` while a transaction runs or a shard has no leader.
    pub(crate) fn take_cut(&mut self, snapshot: SnapshotId) -> Option<PinServers> {
        if !self.oracle.is_quiet() {
            return None;
        }
        let inodes = self.oracle.names.tree(snapshot.tree);
        let shards: Vec<ShardId> = self.shards().map(|(shard, _)| shard).collect();
        let find_leader = |shard: ShardId| {
            let group = GroupId::of_shard(shard);
            let leader = self.groups.get(&group)?.leader?;
            self.may_read(leader, group).then_some((shard, leader))
        };
        let holders: PinServers = shards.into_iter().map(find_leader).collect::<Option<_>>()?;
        for (shard, node) in &holders {
            let state = self.group(GroupId::of_shard(*shard)).state.clone();
            let pins = &mut self.processes.get_mut(node)?.memory.pins;
            pins.insert((snapshot, *shard), state);
        }
        self.watch_cut(snapshot, &inodes);
        Some(holders)
    }

    pub(crate) fn drop_pins(&mut self, snapshot: SnapshotId) {
        for process in self.processes.values_mut() {
            process.memory.pins.retain(|(of, _), _| *of != snapshot);
        }
    }

    /// Answers a read of a pinned state.
    pub(crate) fn read_pinned(
        &mut self,
        node: NodeId,
        snapshot: SnapshotId,
        shard: ShardId,
        query: &CaptureQuery,
    ) -> CallResult<CaptureReply> {
        let process = self.processes.get(&node);
        let Some(pinned) = process.and_then(|known| known.memory.pins.get(&(snapshot, shard)))
        else {
            self.coverage.hit("a pin died with its process");
            return Err(CallError::NotHosted);
        };
        let group = self.groups.get(&GroupId::of_shard(shard));
        let current = group.ok_or(CallError::NotHosted)?.known_to(node);
        match answer_capture(shard, CaptureStates { pinned, current }, query) {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(refusal)) => {
                let state = format!("refused {}: {}", label(query), label(&refusal));
                self.coverage.hit(state);
                Err(refusal.into())
            }
            Err(fault) => {
                self.violate(|| format!("shard {shard}: {query:?} is a fault: {fault}"));
                Err(CallError::NotHosted)
            }
        }
    }
}
