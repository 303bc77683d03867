//! Takes, renews or ends an advisory lock (ADR 64).
//!
//! Names share [`BUCKETS`] rows. Each change drops the expired locks of its row. So the locks of
//! dead clients take bounded space, and no collector has to look for them.
//!
//! **Invariant:** a row never has conflicting locks of two clients. A lock is granted only after
//! the conflicting ones have left the row, and those cannot be renewed then.

use eggs_proto::shard::{LockAction, LockKind, LockName};
use eggs_proto::{Feature, InvalidArgument, LOCK_LEASE_MS, LOCKS_MAX, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::NameLock;
use crate::result::OpResult;
use crate::state::ShardState;

/// Part of the stored format.
const BUCKETS: u64 = 4096;

impl Operation for LockName {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    // Programs take locks in order to read or delete, too.
    const GROWTH: Growth = Growth::Finishes;

    fn feature(&self) -> Option<Feature> {
        Some(Feature::NAME_LOCKS)
    }

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<()> {
        let Self { dir, holder, .. } = self;
        state.read().check_shard(dir)?;
        let hash = self.name.hash_in(dir);
        let bucket = (hash.0 % BUCKETS) as u16;
        let mut locks = state.read().locks(bucket)?;
        let is_of_name = |lock: &NameLock| (lock.dir, lock.hash) == (dir, hash);
        let own = locks
            .iter()
            .position(|lock| is_of_name(lock) && lock.holder == holder);
        let own = own.map(|at| locks.swap_remove(at));
        locks.retain(|lock| state.now < lock.deadline);
        let kind = match self.action {
            LockAction::Take(kind) => {
                state.read().directory(dir)?;
                let conflicts = |lock: &NameLock| {
                    let both_share = (lock.kind, kind) == (LockKind::Shared, LockKind::Shared);
                    is_of_name(lock) && lock.holder.client != holder.client && !both_share
                };
                if locks.iter().any(conflicts) {
                    return Err(Refusal::Exists.into());
                }
                if locks.len() >= LOCKS_MAX {
                    return Err(InvalidArgument::List.into());
                }
                Some(kind)
            }
            LockAction::Renew => Some(own.ok_or(Refusal::NotFound)?.kind),
            LockAction::End => own.map(|_| None).ok_or(Refusal::NotFound)?,
        };
        locks.extend(kind.map(|kind| NameLock {
            dir,
            hash,
            holder,
            kind,
            deadline: state.now.plus_ms(LOCK_LEASE_MS),
        }));
        state.put_locks(bucket, locks);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{LockHolder, ShardChange};

    use super::*;
    use crate::testing::{Bench, ROOT, name};

    fn share(client: u64) -> LockName {
        LockName {
            dir: ROOT,
            name: name("a"),
            holder: LockHolder { client, serial: 0 },
            action: LockAction::Take(LockKind::Shared),
        }
    }

    #[test]
    fn locks_are_limited_and_expired_ones_make_room() {
        let mut bench = Bench::new();
        for client in 1..=LOCKS_MAX as u64 {
            bench.change(share(client)).unwrap();
        }
        assert_eq!(
            bench.change(share(0)),
            Err(Refusal::Invalid(InvalidArgument::List))
        );
        bench.wait_ms(LOCK_LEASE_MS);
        bench.change(share(0)).unwrap();
    }

    #[test]
    fn old_replicas_never_see_a_lock() {
        let mut bench = Bench::new();
        bench.map.level = eggs_proto::FeatureLevel::FIRST;
        let refused = bench.prepare(PeerRole::Client, ShardChange::LockName(share(1)));
        assert_eq!(refused.err(), Some(Refusal::Unsupported));
    }
}
