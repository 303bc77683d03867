//! The space levels of this process and its peers.

use std::collections::BTreeMap;
use std::time::Duration;

use eggs_proto::NodeId;
use eggs_proto::registry::{SpaceLevel, SpaceReport};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::space_level;

/// After this time without an answer, a peer counts as low on space.
const SILENT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
struct PeerReport {
    level: SpaceLevel,
    at: Instant,
}

/// The last known space levels of this process and its peers.
pub(crate) struct PeerSpace {
    node: NodeId,
    known: Mutex<KnownSpace>,
}

#[derive(Default)]
struct KnownSpace {
    own: SpaceReport,
    peers: BTreeMap<NodeId, PeerReport>,
}

impl PeerSpace {
    pub(crate) fn new(node: NodeId) -> Self {
        Self {
            node,
            known: Mutex::default(),
        }
    }

    /// The space of this process's own disk.
    pub(crate) fn own_report(&self) -> SpaceReport {
        self.known.lock().own
    }

    pub(super) fn set_own(&self, report: SpaceReport) {
        self.known.lock().own = report;
    }

    pub(crate) fn record_peer(&self, peer: NodeId, level: SpaceLevel, at: Instant) {
        self.known
            .lock()
            .peers
            .insert(peer, PeerReport { level, at });
    }

    /// True if the process is known to have ample space, or has never answered.
    pub(crate) fn is_ample(&self, node: NodeId, now: Instant) -> bool {
        self.peer_level(&self.known.lock(), node, now) == SpaceLevel::Ample
    }

    /// True if all known processes have ample space, so that every group has it, too.
    pub(crate) fn is_ample_everywhere(&self, now: Instant) -> bool {
        let known = self.known.lock();
        let mut nodes = known.peers.keys().chain([&self.node]);
        nodes.all(|node| self.peer_level(&known, *node, now) == SpaceLevel::Ample)
    }

    /// The space level of a group with these voters. Silence counts only beside a voter that has
    /// reported a lack of space: a group whose followers stall lacks a quorum, not space.
    pub(crate) fn group_level<'a>(
        &self,
        voters: impl Iterator<Item = &'a NodeId>,
        now: Instant,
    ) -> SpaceLevel {
        let known = self.known.lock();
        let mut is_any_short = false;
        let level = space_level::majority_level(voters.map(|voter| {
            is_any_short |= self.reported_level(&known, *voter) != SpaceLevel::Ample;
            self.peer_level(&known, *voter, now)
        }));
        if is_any_short {
            level
        } else {
            SpaceLevel::Ample
        }
    }

    /// A peer that has never answered does not block its groups. A peer that has stopped answering
    /// does not count towards a majority with space.
    fn peer_level(&self, known: &KnownSpace, node: NodeId, now: Instant) -> SpaceLevel {
        let level = self.reported_level(known, node);
        match known.peers.get(&node) {
            Some(said) if node != self.node && now.duration_since(said.at) > SILENT => {
                level.max(SpaceLevel::Low)
            }
            Some(_) | None => level,
        }
    }

    fn reported_level(&self, known: &KnownSpace, node: NodeId) -> SpaceLevel {
        if node == self.node {
            return known.own.level;
        }
        (known.peers.get(&node)).map_or(SpaceLevel::Ample, |said| said.level)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::ProcessRole;

    use super::*;

    #[test]
    fn a_silent_peer_is_not_counted_on() {
        let [one, two, three] = [1, 2, 3].map(|index| NodeId::new(ProcessRole::Shard, index));
        let voters = [one, two, three];
        let peer_space = PeerSpace::new(one);
        let of_group = |now| {
            let level = peer_space.group_level(voters.iter(), now);
            assert!(!peer_space.is_ample_everywhere(now) || level == SpaceLevel::Ample);
            level
        };
        assert!(peer_space.is_ample_everywhere(Instant::now()));
        let low = SpaceReport {
            level: SpaceLevel::Low,
            ..SpaceReport::default()
        };
        peer_space.set_own(low);
        let start = Instant::now();
        assert_eq!(of_group(start), SpaceLevel::Ample);
        peer_space.record_peer(two, SpaceLevel::Ample, start);
        peer_space.record_peer(three, SpaceLevel::Ample, start);
        peer_space.record_peer(two, SpaceLevel::Ample, start + SILENT);
        assert!(!peer_space.is_ample(one, start) && peer_space.is_ample(three, start));
        assert!(!peer_space.is_ample_everywhere(start));
        assert_eq!(of_group(start + SILENT), SpaceLevel::Ample);
        let later = start + SILENT * 3 / 2;
        assert!(!peer_space.is_ample(three, later));
        assert_eq!(of_group(later), SpaceLevel::Low);
        peer_space.set_own(SpaceReport::default());
        assert_eq!(of_group(later), SpaceLevel::Ample);
        assert_eq!(of_group(later + SILENT), SpaceLevel::Ample);
    }
}
