//! Advisory locks against what their holders believe.

use std::collections::BTreeMap;

use eggs_proto::shard::{
    LockKind, LockRange, LockSpace, SetLocks, ShardQuery, ShardReply, TestLock,
};
use eggs_proto::{InodeId, InodeKind, LOCK_LEASE_MS, Refusal, Time};
use proptest::prelude::{any, prop, proptest};

use crate::cluster::{Cluster, SHARD};

/// The shard has granted these locks, with their deadlines, and no holder has ended them.
#[derive(Default)]
struct GrantedLocks(BTreeMap<(InodeId, u64), (Vec<LockRange>, Time)>);

/// Compares byte by byte, and not as the shard does.
fn excludes(one: &LockRange, other: &LockRange) -> bool {
    one.space == other.space
        && [one.kind, other.kind].contains(&LockKind::Exclusive)
        && (one.first..=one.last).any(|byte| (other.first..=other.last).contains(&byte))
}

impl GrantedLocks {
    /// The locks of other clients that are in the way, expired or not, with holder and deadline.
    fn obstacles(&self, set: &SetLocks) -> Vec<(LockRange, u64, Time)> {
        let others = self.0.iter();
        others
            .filter(|((file, client), _)| *file == set.file && *client != set.client)
            .flat_map(|((_, client), (held, end))| held.iter().map(|lock| (*lock, *client, *end)))
            .filter(|(held, ..)| set.locks.iter().any(|lock| excludes(lock, held)))
            .collect()
    }

    fn check(&mut self, set: SetLocks, answer: Result<ShardReply, Refusal>, now: Time) {
        let (id, obstacles) = ((set.file, set.client), self.obstacles(&set));
        let own = self.0.get(&id).map(|(_, end)| *end);
        match answer {
            Ok(ShardReply::LockConflict(None)) => {
                assert!(own.is_some() || !set.continues, "lost locks came back");
                for (_, client, end) in obstacles {
                    assert!(end <= now, "two clients have the lock");
                    self.0.remove(&(set.file, client));
                }
                self.0.remove(&id);
                if !set.locks.is_empty() {
                    self.0.insert(id, (set.locks, now.plus_ms(LOCK_LEASE_MS)));
                }
            }
            Ok(ShardReply::LockConflict(Some(told))) => {
                let is_held = obstacles
                    .iter()
                    .any(|(held, _, end)| *held == told && now < *end);
                assert!(is_held, "the lock is free");
            }
            Err(Refusal::Expired) => {
                assert!(
                    set.continues && own.is_none_or(|end| end <= now),
                    "a lock ended early"
                );
            }
            other => panic!("{other:?}"),
        }
    }
}

fn range((space, kind, first, more): (usize, usize, u64, u64)) -> LockRange {
    LockRange {
        space: [LockSpace::Flock, LockSpace::Record][space],
        first,
        last: first + more,
        kind: [LockKind::Shared, LockKind::Exclusive][kind],
    }
}

proptest! {
    #[test]
    fn lock_excludes_others_exactly_during_its_lease(
        steps in prop::collection::vec(
            (
                (0..2u64, 0..3u64, any::<bool>(), 0..3u64),
                prop::collection::vec((0..2usize, 0..2usize, 0..4u64, 0..3u64), 0..3),
            ),
            1..100,
        )
    ) {
        let mut cluster = Cluster::new();
        let mut granted = GrantedLocks::default();
        for ((file, client, continues, pause), locks) in steps {
            cluster.now = cluster.now.plus_ms(pause * LOCK_LEASE_MS / 10);
            let file = InodeId::new(InodeKind::File, SHARD, file);
            let locks: Vec<_> = locks.into_iter().map(range).collect();
            let set = SetLocks { file, client, continues, locks };
            let answer = cluster.change(set.clone());
            if let ([wanted], Ok(_)) = (set.locks.as_slice(), &answer) {
                let test = ShardQuery::TestLock(TestLock { file, client, wanted: *wanted });
                assert_eq!(cluster.query(&test), answer);
            }
            granted.check(set, answer, cluster.now);
        }
    }
}
