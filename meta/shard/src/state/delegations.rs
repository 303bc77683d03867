//! The rows of delegations. A row stays after its deadline until the directory changes or is gone.

use eggs_machine::{Fault, Stored};
use eggs_proto::{InodeId, Time};
use serde::{Deserialize, Serialize};

use super::{ShardState, StateReader};
use crate::keys;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DelegationRecord {
    pub(crate) holder: u64,
    /// From this steady time on, other clients no longer wait for the holder.
    pub(crate) deadline: Time,
}

impl Stored for DelegationRecord {
    const WHAT: &'static str = "delegations";
}

impl StateReader<'_> {
    /// The delegation of a directory, also after its deadline.
    pub(crate) fn delegation(self, dir: InodeId) -> Result<Option<DelegationRecord>, Fault> {
        self.get(keys::DELEGATIONS, &keys::inode(dir))
    }

    /// Returns true if a holder may know newer attributes of an inode. A reply about its name then
    /// leaves them out, so that the client asks for them, which recalls the delegation.
    pub(crate) fn is_delegated(self, inode: InodeId) -> Result<bool, Fault> {
        Ok(inode.is_directory() && self.delegation(inode)?.is_some())
    }

    /// The client that other clients have to wait for at this steady time.
    pub(crate) fn delegate(self, dir: InodeId, steady: Time) -> Result<Option<u64>, Fault> {
        let delegation = self
            .delegation(dir)?
            .filter(|delegation| steady < delegation.deadline);
        Ok(delegation.map(|delegation| delegation.holder))
    }
}

impl ShardState<'_> {
    /// Replaces or ends the delegation of a directory.
    pub(crate) fn put_delegation(&mut self, dir: InodeId, delegation: Option<DelegationRecord>) {
        match delegation {
            Some(delegation) => self.put(keys::DELEGATIONS, &keys::inode(dir), &delegation),
            None => self.store.delete(keys::DELEGATIONS, &keys::inode(dir)),
        }
    }
}
