//! Advisory locks against what their holders believe.

use std::collections::BTreeMap;

use eggs_proto::shard::{LockAction, LockHolder, LockKind, LockName};
use eggs_proto::{FeatureLevel, InodeId, LOCK_LEASE_MS, Name, Refusal, Time};
use proptest::prelude::{prop, proptest};

use crate::cluster::Cluster;

/// The name, the client and its number for the lock.
type LockId = (u8, u64, u64);

/// The shard has granted these locks, with their deadlines, and no holder has ended them.
#[derive(Default)]
struct GrantedLocks(BTreeMap<LockId, (LockKind, Time)>);

impl GrantedLocks {
    fn conflict(&self, (name, client, _): LockId, kind: LockKind, now: Time) -> bool {
        self.0.iter().any(|(other, (held, deadline))| {
            let excludes = [kind, *held].contains(&LockKind::Exclusive);
            other.0 == name && other.1 != client && now < *deadline && excludes
        })
    }

    fn check(&mut self, id: LockId, action: LockAction, answer: Result<(), Refusal>, now: Time) {
        let own = self.0.get(&id).copied();
        let deadline = now.plus_ms(LOCK_LEASE_MS);
        match (action, answer) {
            (LockAction::Take(kind), Ok(())) => {
                assert!(!self.conflict(id, kind, now), "two clients have the lock");
                // An expired lock that another client has overtaken must never come back.
                self.0.retain(|other, (held, _)| {
                    let excludes = [kind, *held].contains(&LockKind::Exclusive);
                    !(other.0 == id.0 && other.1 != id.1 && excludes)
                });
                self.0.insert(id, (kind, deadline));
            }
            (LockAction::Take(kind), Err(Refusal::Exists)) => {
                assert!(self.conflict(id, kind, now), "the lock is free");
            }
            (LockAction::Renew, Ok(())) => {
                let (kind, _) = own.expect("only a granted lock can be renewed");
                self.0.insert(id, (kind, deadline));
            }
            (LockAction::End, Ok(())) => assert!(self.0.remove(&id).is_some()),
            (LockAction::Renew | LockAction::End, Err(Refusal::NotFound)) => {
                assert!(own.is_none_or(|(_, end)| end <= now), "a lock ended early");
            }
            other => panic!("{other:?}"),
        }
    }
}

proptest! {
    #[test]
    fn a_lock_excludes_exactly_while_its_lease_lasts(
        steps in prop::collection::vec(((0..2u8, 0..3u64, 0..2u64), 0..5usize, 0..3u64), 1..100)
    ) {
        use LockAction::{End, Renew, Take};
        let mut cluster = Cluster::new();
        cluster.map.level = FeatureLevel(2);
        let mut granted = GrantedLocks::default();
        for (id @ (name, client, serial), action, pause) in steps {
            cluster.now = cluster.now.plus_ms(pause * LOCK_LEASE_MS / 10);
            let action = [Take(LockKind::Shared), Take(LockKind::Exclusive), Renew, Renew, End][action];
            let answer = cluster.change(LockName {
                dir: InodeId::ROOT,
                name: Name::new([b'a' + name]).unwrap(),
                holder: LockHolder { client, serial },
                action,
            });
            granted.check(id, action, answer.map(drop), cluster.now);
        }
    }
}
