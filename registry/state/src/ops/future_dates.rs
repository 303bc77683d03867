//! Remembers that the date of the cluster has stepped back, until the operator fixes the dates.

use eggs_machine::Fault;
use eggs_proto::{CLOCK_SKEW_MS_MAX, Time};

use crate::data::DataRecord;
use crate::map_log::MapEntry;
use crate::record::SettingsRecord;
use crate::tables::{self, DATA, SCHEMES, SETTINGS};
use crate::transaction::Transaction;
use crate::{read_settings, schemes};

/// The first leader of a new registry uses its own clock until a majority has answered. No file
/// gets that date, so a step within this observed time does not count.
const GENERATION_MS: u64 = 10_000;

/// Notes a step back since the last command.
pub(crate) fn note_step_back(tx: &mut Transaction<'_>) -> Result<(), Fault> {
    let before = tx.cluster.time;
    if before.ms_since(tx.now) > CLOCK_SKEW_MS_MAX && tx.cluster.observed_ms > GENERATION_MS {
        let mut record = DataRecord::read(tx.store)?;
        record.stepped_back_from = record.stepped_back_from.max(before);
        tables::put(tx.store, DATA, (), &record);
    }
    Ok(())
}

/// Moves the registry's own future dates to the present. A backup from the future would never
/// become old.
pub(super) fn fix_dates(tx: &mut Transaction<'_>, record: &mut DataRecord) -> Result<(), Fault> {
    let now = tx.now;
    record.stepped_back_from = Time(0);
    for scrubbed in record.scrubbed.iter_mut().flatten() {
        *scrubbed = now.min(*scrubbed);
    }
    for (used, mut scheme) in schemes::list(tx.store)? {
        scheme.last_used = now.min(scheme.last_used);
        tables::put(tx.store, SCHEMES, used, &scheme);
    }
    let mut settings = read_settings(tx.store)?;
    if settings.last_backup > Some(now) {
        settings.last_backup = Some(now);
        tables::put(tx.store, SETTINGS, (), &SettingsRecord { settings });
        tx.advance_epoch(MapEntry::Rules);
    }
    Ok(())
}
