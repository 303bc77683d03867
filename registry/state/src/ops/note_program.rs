//! A process reports its program before it registers.

use eggs_machine::Fault;
use eggs_proto::registry::ReportProgram;
use eggs_proto::upgrade::{Admission, ProgramVersion, VERSION_BYTES_MAX};
use eggs_proto::{InvalidArgument, NodeId, ProcessRole, Refusal};

use crate::map_log::MapEntry;
use crate::record::{LevelRecord, ProgramRecord};
use crate::tables::{self, LEVEL, PROGRAMS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Records the program, unless it does not support the level of the cluster.
impl ApplyRequest for ReportProgram {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<Admission, CommandError> {
        let Self { node, program } = self;
        let is_server = match node.role() {
            ProcessRole::Registry
            | ProcessRole::Shard
            | ProcessRole::Cdc
            | ProcessRole::Blocks
            | ProcessRole::Gc => true,
            ProcessRole::Client => false,
        };
        if !is_server || program.version.len() > VERSION_BYTES_MAX {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        let LevelRecord { level, version } = match tables::get(tx.store, LEVEL, ())? {
            Some(known) => known,
            // A new cluster has no older formats, and nothing to return to.
            None if tx.cluster.nodes == 0 => set_initial_level(tx, &program),
            None => LevelRecord::default(),
        };
        if !program.levels.contains(level) {
            return Ok(Admission::WrongLevel { level, version });
        }
        tables::put(tx.store, PROGRAMS, node, &ProgramRecord { program });
        Ok(Admission::Admitted)
    }
}

/// Sets the level of a new cluster.
fn set_initial_level(tx: &mut Transaction<'_>, first: &ProgramVersion) -> LevelRecord {
    let record = LevelRecord {
        level: first.levels.newest,
        version: first.version.clone(),
    };
    tables::put(tx.store, LEVEL, (), &record);
    tx.advance_epoch(MapEntry::Rules);
    record
}

/// Refuses a process whose last reported program does not support the level of the cluster.
pub(super) fn check_program(tx: &Transaction<'_>, node: NodeId) -> Result<(), CommandError> {
    let level: LevelRecord = tables::get(tx.store, LEVEL, ())?.unwrap_or_default();
    if program_of(tx, node)?.levels.contains(level.level) {
        return Ok(());
    }
    Err(Refusal::Unsupported.into())
}

/// The last reported program of a process.
pub(super) fn program_of(tx: &Transaction<'_>, node: NodeId) -> Result<ProgramVersion, Fault> {
    let known: Option<ProgramRecord> = tables::get(tx.store, PROGRAMS, node)?;
    Ok(known.map_or_else(ProgramVersion::unknown, |record| record.program))
}
