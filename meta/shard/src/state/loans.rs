//! The rows of loans. A row stays after its deadline until the directory changes or is gone.

use eggs_machine::{Fault, Stored};
use eggs_proto::{InodeId, Time};
use serde::{Deserialize, Serialize};

use super::{ShardState, StateReader};
use crate::keys;

/// The loan of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoanRecord {
    pub(crate) holder: u64,
    /// From this steady time on, other clients no longer wait for the holder.
    pub(crate) deadline: Time,
}

impl Stored for LoanRecord {
    const WHAT: &'static str = "loans";
}

impl StateReader<'_> {
    /// The loan of a directory, also after its deadline.
    pub(crate) fn loan(self, dir: InodeId) -> Result<Option<LoanRecord>, Fault> {
        self.get(keys::LOANS, &keys::inode(dir))
    }

    /// Returns true if a holder may know newer attributes of an inode. A reply about its name then
    /// leaves them out, so that the client asks for them, which recalls the loan.
    pub(crate) fn is_lent(self, inode: InodeId) -> Result<bool, Fault> {
        Ok(inode.is_directory() && self.loan(inode)?.is_some())
    }

    /// The client that other clients have to wait for at this steady time.
    pub(crate) fn borrower(self, dir: InodeId, steady: Time) -> Result<Option<u64>, Fault> {
        let loan = self.loan(dir)?.filter(|loan| steady < loan.deadline);
        Ok(loan.map(|loan| loan.holder))
    }
}

impl ShardState<'_> {
    /// Replaces or ends the loan of a directory.
    pub(crate) fn put_loan(&mut self, dir: InodeId, loan: Option<LoanRecord>) {
        match loan {
            Some(loan) => self.put(keys::LOANS, &keys::inode(dir), &loan),
            None => self.store.delete(keys::LOANS, &keys::inode(dir)),
        }
    }
}
