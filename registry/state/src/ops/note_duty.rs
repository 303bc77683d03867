//! A mirror or a collector reports how far its duty has got.

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::activity::to_label;
use eggs_proto::registry::{
    DutyKind, DutyStatus, MIRROR_DUTIES_MAX, ReportSnapshotDuty, SCHEDULE_DUTIES_MAX, SnapshotDuty,
};
use eggs_proto::{Checksum, InvalidArgument, Refusal, Time, encode};
use serde::{Deserialize, Serialize};

use crate::observed_time;
use crate::tables::{self, DUTIES};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// The last report of a duty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct DutyRecord {
    duty: SnapshotDuty,
    path: String,
    allowed_lag_ms: u64,
    /// The lag at the time of the report.
    lag_ms: u64,
    /// The observed time of the report.
    reported_ms: u64,
    verified: Option<Time>,
}

impl Stored for DutyRecord {
    const WHAT: &'static str = "registry_duties";
}

impl DutyRecord {
    fn into_status(self, observed_ms: u64) -> DutyStatus {
        let silent_ms = observed_ms.saturating_sub(self.reported_ms);
        DutyStatus {
            duty: self.duty,
            path: self.path,
            verified: self.verified,
            allowed_lag_ms: self.allowed_lag_ms,
            lag_ms: self.lag_ms.saturating_add(silent_ms),
            silent_ms,
        }
    }
}

impl ApplyRequest for ReportSnapshotDuty {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { duty, progress } = self;
        let key = Checksum::of_block(&encode(&duty));
        let Some(progress) = progress else {
            tables::remove(tx.store, DUTIES, key);
            return Ok(());
        };
        let reported_ms = tx.cluster.observed_ms;
        let known: Option<DutyRecord> = tables::get(tx.store, DUTIES, key)?;
        if known.is_none() {
            check_new_duty(tx.store, &duty)?;
        }
        let known_lag_ms = known.map(|known| known.into_status(reported_ms).lag_ms);
        let record = DutyRecord {
            duty,
            path: to_label(&progress.path),
            verified: progress.verified,
            allowed_lag_ms: progress.allowed_lag_ms,
            lag_ms: progress.lag_ms.or(known_lag_ms).unwrap_or(0),
            reported_ms,
        };
        tables::put(tx.store, DUTIES, key, &record);
        Ok(())
    }
}

/// Each kind has a limit of its own, so that schedules cannot crowd out mirrors.
fn check_new_duty(store: &dyn StoreRead, duty: &SnapshotDuty) -> Result<(), CommandError> {
    if !duty.tree.is_directory() {
        return Err(Refusal::NotDirectory.into());
    }
    let all = read_duties(store)?;
    let is_schedule = |known: &&DutyStatus| known.duty.kind == DutyKind::Schedule;
    let schedules = all.iter().filter(is_schedule).count();
    let has_room = match &duty.kind {
        DutyKind::Schedule => schedules < SCHEDULE_DUTIES_MAX,
        DutyKind::Mirror { target } if to_label(target) != *target => {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        DutyKind::Mirror { .. } => all.len() - schedules < MIRROR_DUTIES_MAX,
    };
    if !has_room {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    Ok(())
}

/// All duties in their order, each with its present lag.
pub fn read_duties(store: &dyn StoreRead) -> Result<Vec<DutyStatus>, Fault> {
    let observed_ms = observed_time(store)?.0;
    let records = tables::list::<Checksum, DutyRecord>(store, DUTIES)?.into_iter();
    let mut duties: Vec<_> = records.map(|(_, it)| it.into_status(observed_ms)).collect();
    duties.sort_by(|a, b| a.duty.cmp(&b.duty));
    Ok(duties)
}
