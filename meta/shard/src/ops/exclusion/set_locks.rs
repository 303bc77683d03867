//! Sets the advisory locks that one client has of a file (ADR 68).
//!
//! Files share a limited number of rows. Each change drops the expired locks of its row. So the
//! locks of dead clients take bounded space, and no collector has to look for them.
//!
//! **Invariant:** a row never has conflicting locks of two clients. A lock is granted only after
//! the conflicting ones have left the row, and those cannot be continued then.

use eggs_machine::bugs::{Bug, planted};
use eggs_proto::shard::{LockKind, LockRange, LockSpace, SetLocks};
use eggs_proto::{InvalidArgument, LOCK_LEASE_MS, LOCK_RANGES_MAX, LOCKS_MAX, Refusal, TURN_MS};

use crate::operation::{Growth, Operation, PeerRole};
use crate::records::ClientLocks;
use crate::result::OpResult;
use crate::state::ShardState;

impl Operation for SetLocks {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Client;
    // Programs take locks in order to read or delete, too.
    const GROWTH: Growth = Growth::Finishes;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<Option<LockRange>> {
        let Self { file, client, .. } = self;
        let read = state.read();
        read.check_shard(file)?;
        if self.locks.len() > LOCK_RANGES_MAX {
            return Err(InvalidArgument::List.into());
        }
        let is_invalid = |range: &LockRange| {
            range.last < range.first
                || (range.space, range.kind) == (LockSpace::Open, LockKind::Exclusive)
                || (range.space == LockSpace::Recall && *range != LockRange::RECALLABLE)
        };
        if self.locks.iter().any(is_invalid) {
            return Err(InvalidArgument::Range.into());
        }
        let mut row = read.locks(file)?;
        let is_own = |held: &ClientLocks| (held.file, held.client) == (file, client);
        if self.continues && !row.iter().any(is_own) {
            return Err(Refusal::Expired.into());
        }
        let conflict = read.lock_conflict(file, client, &self.locks, state.steady)?;
        if conflict.is_some() && !planted(Bug::ConflictingLockGranted) {
            return Ok(conflict);
        }
        row.retain(|held| state.steady < held.deadline && !is_own(held));
        if !self.locks.is_empty() {
            // The mounts that merely have a file open leave room for the locks of programs.
            let is_open = self.locks.iter().all(|lock| lock.space == LockSpace::Open);
            if row.len() >= if is_open { LOCKS_MAX / 2 } else { LOCKS_MAX } {
                return Err(InvalidArgument::List.into());
            }
            let has_turn = self.locks.iter().any(|lock| lock.space == LockSpace::Turn);
            let lease_ms = if has_turn { TURN_MS } else { LOCK_LEASE_MS };
            row.push(ClientLocks {
                file,
                client,
                deadline: state.steady.plus_ms(lease_ms),
                ranges: self.locks,
            });
        }
        state.put_locks(file, row);
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use eggs_proto::shard::{LockKind, ShardReply};
    use eggs_proto::{InodeId, InodeKind, ShardId};

    use super::*;
    use crate::testing::Bench;

    fn lock(counter: u64, client: u64, kind: LockKind) -> SetLocks {
        SetLocks {
            file: InodeId::new(InodeKind::File, ShardId(0), counter),
            client,
            continues: false,
            locks: vec![LockRange::whole(LockSpace::Flock, kind)],
        }
    }

    #[test]
    fn locks_are_limited_and_expired_ones_make_room() {
        let mut bench = Bench::new();
        let share = |client| lock(1, client, LockKind::Shared);
        for client in 1..=LOCKS_MAX as u64 {
            bench.change(share(client)).unwrap();
        }
        let too_many = Err(Refusal::Invalid(InvalidArgument::List));
        assert_eq!(bench.change(share(0)), too_many);
        bench.wait_ms(LOCK_LEASE_MS);
        bench.change(share(0)).unwrap();
    }

    #[test]
    fn files_of_one_row_have_separate_locks() {
        let mut bench = Bench::new();
        for (counter, client) in [(1, 1), (4097, 2)] {
            let granted = bench.change(lock(counter, client, LockKind::Exclusive));
            assert_eq!(granted, Ok(ShardReply::LockConflict(None)));
        }
    }
}
