//! A mirror or a collector reports how far its scheduled job has got.

use eggs_machine::{Fault, StoreRead, Stored};
use eggs_proto::activity::to_label;
use eggs_proto::registry::{
    MIRROR_JOBS_MAX, ReportScheduledJob, SCHEDULE_JOBS_MAX, ScheduledJob, ScheduledJobKind,
    ScheduledJobStatus,
};
use eggs_proto::{Checksum, InvalidArgument, Refusal, Time, encode};
use serde::{Deserialize, Serialize};

use crate::observed_time;
use crate::tables::{self, JOBS};
use crate::transaction::{ApplyRequest, CommandError, Transaction};

/// The last report of a scheduled job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ScheduledJobRecord {
    job: ScheduledJob,
    path: String,
    allowed_lag_ms: u64,
    /// The lag at the time of the report.
    lag_ms: u64,
    /// The observed time of the report.
    reported_ms: u64,
    verified: Option<Time>,
}

impl Stored for ScheduledJobRecord {
    const WHAT: &'static str = "registry_jobs";
}

impl ScheduledJobRecord {
    fn into_status(self, observed_ms: u64) -> ScheduledJobStatus {
        let silent_ms = observed_ms.saturating_sub(self.reported_ms);
        ScheduledJobStatus {
            job: self.job,
            path: self.path,
            verified: self.verified,
            allowed_lag_ms: self.allowed_lag_ms,
            lag_ms: self.lag_ms.saturating_add(silent_ms),
            silent_ms,
        }
    }
}

impl ApplyRequest for ReportScheduledJob {
    fn apply(self, tx: &mut Transaction<'_>) -> Result<(), CommandError> {
        let Self { job, progress } = self;
        let key = Checksum::of_block(&encode(&job));
        let Some(progress) = progress else {
            tables::remove(tx.store, JOBS, key);
            return Ok(());
        };
        let reported_ms = tx.cluster.observed_ms;
        let known: Option<ScheduledJobRecord> = tables::get(tx.store, JOBS, key)?;
        if known.is_none() {
            check_new_job(tx.store, &job)?;
        }
        let known_lag_ms = known.map(|known| known.into_status(reported_ms).lag_ms);
        let record = ScheduledJobRecord {
            job,
            path: to_label(&progress.path),
            verified: progress.verified,
            allowed_lag_ms: progress.allowed_lag_ms,
            lag_ms: progress.lag_ms.or(known_lag_ms).unwrap_or(0),
            reported_ms,
        };
        tables::put(tx.store, JOBS, key, &record);
        Ok(())
    }
}

/// Each kind has a limit of its own, so that schedules cannot crowd out mirrors.
fn check_new_job(store: &dyn StoreRead, job: &ScheduledJob) -> Result<(), CommandError> {
    if !job.tree.is_directory() {
        return Err(Refusal::NotDirectory.into());
    }
    let all = read_jobs(store)?;
    let is_schedule = |known: &&ScheduledJobStatus| known.job.kind == ScheduledJobKind::Schedule;
    let schedules = all.iter().filter(is_schedule).count();
    let has_room = match &job.kind {
        ScheduledJobKind::Schedule => schedules < SCHEDULE_JOBS_MAX,
        ScheduledJobKind::Mirror { target } if to_label(target) != *target => {
            return Err(Refusal::Invalid(InvalidArgument::Range).into());
        }
        ScheduledJobKind::Mirror { .. } => all.len() - schedules < MIRROR_JOBS_MAX,
    };
    if !has_room {
        return Err(Refusal::Invalid(InvalidArgument::List).into());
    }
    Ok(())
}

/// All scheduled jobs in their order, each with its present lag.
pub fn read_jobs(store: &dyn StoreRead) -> Result<Vec<ScheduledJobStatus>, Fault> {
    let observed_ms = observed_time(store)?.0;
    let records = tables::list::<Checksum, ScheduledJobRecord>(store, JOBS)?.into_iter();
    let mut jobs: Vec<_> = records.map(|(_, it)| it.into_status(observed_ms)).collect();
    jobs.sort_by(|a, b| a.job.cmp(&b.job));
    Ok(jobs)
}
