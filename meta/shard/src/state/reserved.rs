//! Names that are reserved for files being written.
//!
//! **Invariant:** a reserved dentry and its transient file refer to each other. The dentry ends
//! with the file, or when another file takes the name. The transient file keeps its note of the
//! name until it ends.

use eggs_machine::Fault;
use eggs_proto::{InodeId, Name, Refusal, Time};

use super::{OpenDirectory, ShardState, StateReader};
use crate::records::{FileLifecycle, InodeRecord, ReservedName, TransientState};
use crate::result::{OpError, OpResult};

impl StateReader<'_> {
    /// When the reservation of a name by a transient file ends; `None` if there is none. A draft
    /// keeps the name also after its deadline.
    pub(crate) fn reserved_until(
        self,
        file: InodeId,
        dir: InodeId,
        name: &Name,
    ) -> Result<Option<Time>, Fault> {
        let Some(InodeRecord::File(record)) = self.inode(file)? else {
            return Ok(None);
        };
        let FileLifecycle::Transient(transient) = record.lifecycle else {
            return Ok(None);
        };
        let has = |reserved: &ReservedName| reserved.dir == dir && reserved.name == *name;
        let end = match transient.draft {
            Some(_) => Time(u64::MAX),
            None => transient.deadline,
        };
        Ok(transient.reserves.as_ref().is_some_and(has).then_some(end))
    }
}

impl ShardState<'_> {
    /// Frees the name that a transient file has reserved. The caller then writes the file.
    pub(crate) fn free_reserved(
        &mut self,
        file: InodeId,
        transient: &mut TransientState,
    ) -> OpResult<()> {
        let Some(ReservedName { dir, name }) = transient.reserves.take() else {
            return Ok(());
        };
        let mut dir = match OpenDirectory::open(self, dir) {
            // Another file took the name. Later that file and the directory were removed.
            Err(OpError::Refused(Refusal::NotFound)) => return Ok(()),
            opened => opened?,
        };
        dir.free_reserved(self, &name, file)?;
        dir.close_untouched(self)
    }
}
