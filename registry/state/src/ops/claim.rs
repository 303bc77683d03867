//! A data directory becomes the only one that may act as a process.
//!
//! **Invariant:** a process's name belongs to at most one data directory for ever. A replica that
//! lost its disk cannot return under its old name and break its earlier Raft votes.

use eggs_proto::registry::ClaimName;
use eggs_proto::{InvalidArgument, ProcessRole, Refusal};

use crate::record::{IncarnationRecord, IncarnationState, SuccessorRecord};
use crate::tables::{self, INCARNATIONS, SUCCESSORS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Binds a process to its data directory.
impl ApplyRequest for ClaimName {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, incarnation } = self;
        match node.role() {
            ProcessRole::Registry | ProcessRole::Shard | ProcessRole::Cdc => {}
            // These processes have no replicas, so an empty directory is harmless.
            ProcessRole::Blocks | ProcessRole::Gc | ProcessRole::Client => {
                return Err(Refusal::Invalid(InvalidArgument::Range).into());
            }
        }
        let successor: Option<SuccessorRecord> = tables::get(tx.store, SUCCESSORS, node)?;
        if successor.is_some() {
            return Err(Refusal::Exists.into()); // a successor has replaced this directory
        }
        let known: Option<IncarnationRecord> = tables::get(tx.store, INCARNATIONS, node)?;
        match known {
            None => {
                let record = IncarnationRecord {
                    incarnation,
                    state: IncarnationState::Claimed,
                };
                tables::put(tx.store, INCARNATIONS, node, &record);
                Ok(())
            }
            Some(known)
                if known.incarnation == incarnation && known.state == IncarnationState::Claimed =>
            {
                Ok(())
            }
            Some(_) => Err(Refusal::Exists.into()),
        }
    }
}
