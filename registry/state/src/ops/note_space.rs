//! A process reports the free space of its metadata disk.

use eggs_proto::registry::{ReportSpace, SpaceLevel};

use crate::record::SpaceRecord;
use crate::tables::{self, SPACE};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// Records processes with little space, and removes the record of those with enough.
impl ApplyRequest for ReportSpace {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { node, report } = self;
        tx.require_node(node)?;
        if report.level == SpaceLevel::Ample {
            tables::remove(tx.store, SPACE, node);
            return Ok(());
        }
        let known: Option<SpaceRecord> = tables::get(tx.store, SPACE, node)?;
        let since = known.map_or(tx.now, |known| known.since);
        tables::put(tx.store, SPACE, node, &SpaceRecord { report, since });
        Ok(())
    }
}
