//! Locks a free name for the undelete of a directory whose old version is in the same parent. A
//! repeat by the same transaction succeeds.
//!
//! The coordinator has already barred the directory (`ReviveDirectory`). So its old version cannot
//! change until the transaction ends.

use eggs_proto::shard::{LockVersion, LockedDentry};
use eggs_proto::{InvalidArgument, Refusal};

use crate::operation::{Growth, Operation, PeerRole};
use crate::ops::names::undelete::check_restorable;
use crate::records::{DentryLock, DentryRecord, DentryTarget, LockedFor};
use crate::result::OpResult;
use crate::state::{OpenDirectory, ShardState};

impl Operation for LockVersion {
    type Decision = ();
    const CALLER: PeerRole = PeerRole::Server;
    const GROWTH: Growth = Growth::Grows;

    fn apply(self, state: &mut ShardState<'_>, (): ()) -> OpResult<LockedDentry> {
        if !self.inode.is_directory() {
            return Err(InvalidArgument::Kind.into());
        }
        let mut dir = OpenDirectory::open(state, self.dir)?;
        match dir.get(state, &self.name)? {
            None => {}
            Some(known) => {
                let held = known
                    .lock
                    .is_some_and(|lock| lock.transaction == self.transaction);
                if held {
                    let inode = known.inode();
                    return Ok(LockedDentry { inode });
                }
                known.visible_inode()?;
                return Err(Refusal::Exists.into());
            }
        }
        dir.record.check_attached()?;
        check_restorable(state, self.dir, &self.key, self.inode)?;
        let locked = DentryRecord {
            target: DentryTarget::Placeholder,
            created: state.now,
            lock: Some(DentryLock {
                transaction: self.transaction,
                purpose: LockedFor::Target,
            }),
            cached: None,
        };
        dir.set_dentry(state, &self.name, Some(locked))?;
        dir.close_untouched(state)?;
        Ok(LockedDentry { inode: None })
    }
}
